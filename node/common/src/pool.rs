//! Moves an address of the pool to another node, through the API.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use lease::ServerId;
use raft::types::NodeId;
use tenure_sdk::Admin;

use crate::exit::Failure;
use crate::status::survey;

/// How often a move looks whether the address has arrived.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// Moves an address, and waits until the node has it.
pub async fn move_address(cluster: &Admin, address: IpAddr, node: NodeId, timeout: Duration) -> Result<(), Failure> {
    let (deadline, mut asked) = (Instant::now() + timeout, false);
    loop {
        let (_, answers) = survey::ask(cluster, timeout).await?;
        let answer =
            answers.get(&node.get()).ok_or_else(|| Failure::Refused(format!("{node} is not a member, or does not answer")))?;
        let status = answer.addresses.iter().find(|status| status.address.parse() == Ok(address));
        let status = status
            .ok_or_else(|| Failure::Refused(format!("{address} is not in smb.addresses of {node}; see tenure address list")))?;
        if !status.problem.is_empty() {
            return Err(Failure::Refused(format!("{node} cannot take {address}: {}", status.problem)));
        } else if status.held {
            return Ok(());
        } else if !std::mem::replace(&mut asked, true) {
            cluster.move_address(address, ServerId::new(status.server)).await?;
        } else if Instant::now() > deadline {
            return Err(Failure::Unavailable(format!("{address} has not arrived at {node} yet; see tenure address list")));
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}
