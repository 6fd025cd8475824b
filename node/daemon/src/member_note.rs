//! Notes the other members in the data folder, so that commands find them while this node is down.

use std::path::PathBuf;
use std::time::Duration;

use raft::Coordinator;
use tenure_common::catalog_files::note_other_members;

const EVERY: Duration = Duration::from_secs(1);
const RETRY_AFTER: Duration = Duration::from_secs(60);

/// Runs until the node stops.
pub(super) async fn keep(data: PathBuf, coordinator: Coordinator) {
    let mut noted = None;
    while let Ok(status) = coordinator.status().await {
        let others = status.members.iter().filter(|member| member.node != status.node);
        let addresses: Vec<String> = others.map(|member| member.member.address.clone()).collect();
        if !status.members.is_empty() && noted.as_ref() != Some(&addresses) {
            let data = data.clone();
            let written = tokio::task::spawn_blocking(move || note_other_members(&data, &addresses).map(|()| addresses)).await;
            match written.unwrap_or_else(|error| Err(error.into())) {
                Ok(addresses) => noted = Some(addresses),
                Err(error) => {
                    tracing::warn!(%error, "cannot note the other members; commands may need --endpoint while this node is down");
                    tokio::time::sleep(RETRY_AFTER).await;
                }
            }
        }
        tenure_sdk::aligned::sleep_until_next(EVERY).await;
    }
}
