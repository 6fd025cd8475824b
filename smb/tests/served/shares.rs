//! The name of a share, and handles that are older than its setting `read_only`.

use files::ShareConfig;
use lease::{CreateGuid, ShareId};
use smb::Limits;
use smb_wire::wire::create::contexts::{DurableFlags, DurableReconnectV2, DurableRequestV2};
use smb_wire::wire::create::{CreateOptions, CreateRequest};
use smb_wire::wire::tree_connect::{TreeConnectFlags, TreeConnectRequest};
use smb_wire::wire::{Command, NtStatus};

use super::peer::{Peer, create};
use super::stage::{SHARE, Stage};

/// SMB2_OPLOCK_LEVEL_BATCH, with which a handle can be durable.
const BATCH: u8 = 9;

async fn user_on(stage: &Stage, share: &str) -> Peer {
    let mut peer = Peer::connect(stage).await;
    assert_eq!(peer.log_on_as_user().await, NtStatus::SUCCESS);
    let mut connect = peer.message(Command::TreeConnect);
    TreeConnectRequest { flags: TreeConnectFlags::empty(), path: format!(r"\\server\{share}") }.encode(&mut connect);
    assert_eq!(peer.exchange(&connect).await.expect("an answer").0, NtStatus::SUCCESS, "{share}");
    peer
}

/// A second, read-only share of the same folder stands for the share after a restart.
#[tokio::test(flavor = "multi_thread")]
async fn a_handle_that_returns_on_a_read_only_share_changes_nothing() {
    let stage = Stage::with_shares(Limits::default(), |shares| {
        shares.push(ShareConfig { name: "Büro".to_owned(), share: ShareId::new(3), read_only: true, ..shares[0].clone() });
    })
    .await;
    let (create_guid, flags) = (CreateGuid::from_u128(1), DurableFlags::empty());
    let mut request = CreateRequest { oplock_level: BATCH, ..create("ledger", CreateOptions::DELETE_ON_CLOSE) };
    request.contexts.durable_v2 = Some(DurableRequestV2 { timeout: 60_000, flags, create_guid });
    let mut before = user_on(&stage, SHARE).await;
    let file_id = before.create(&request).await.expect("made").file_id;
    assert_eq!(before.write_data(file_id, 0, b"before").await, NtStatus::SUCCESS);
    drop(before);
    stage.settle(|figures| figures.sessions == 0).await;

    let mut after = user_on(&stage, "BÜRO").await;
    let mut again = create("ledger", CreateOptions::empty());
    again.contexts.durable_reconnect_v2 = Some(DurableReconnectV2 { file_id, create_guid, flags });
    let begun = std::time::Instant::now();
    while let Err(status) = after.create(&again).await {
        assert!(begun.elapsed() < super::stage::PATIENCE, "{status:?}");
    }
    assert_eq!(after.read_data(file_id).await, b"before");
    assert_eq!(after.write_data(file_id, 0, b"after!").await, NtStatus::ACCESS_DENIED);
    assert_eq!(after.rename(file_id, "other", false).await, NtStatus::ACCESS_DENIED);
    assert_eq!(after.dispose(file_id).await, NtStatus::ACCESS_DENIED);
    after.close(file_id).await;
    assert_eq!(std::fs::read(stage.folder.path().join("ledger")).expect("it is not deleted"), b"before");
    let reopened = after.opened("ledger").await;
    assert_eq!(after.read_data(reopened).await, b"before");
    drop(after);
    stage.strike().await;
}
