//! The smallest SMB server there is, without the SMB: it attaches to a running cluster, lets one client open a file with a lease,
//! lets another open the same file, passes the break on and acknowledges it.
//!
//! ```sh
//! cargo run -p rpc --example attach -- 127.0.0.1:7101 127.0.0.1:7102 127.0.0.1:7103
//! ```
//!
//! To a cluster with TLS it shows the certificate in the folder that `TENURE_TLS` names, which has to be for server/srv900.

mod common;

use anyhow::Context as _;
use common::{open, options, state};
use lease::{ClientGuid, ConnectionId, LeaseKey};
use tenure_sdk::{Notice, Server};

#[tokio::main]
#[expect(clippy::print_stdout, reason = "it is an example")]
async fn main() -> anyhow::Result<()> {
    let (server, mut notices) = Server::start(options()?).await?;
    let attached = server.attached_to().context("the server has just been attached")?;
    println!("{} {} is attached to {} at {}", server.id(), server.incarnation(), attached.node, attached.address);

    // Two SMB clients log on, each over its own connection.
    let (alice, bob) = (ClientGuid::from_u128(0xa11ce), ClientGuid::from_u128(0xb0b));
    let alices = server.start_session(alice, ConnectionId::new(1)).await?;
    let bobs = server.start_session(bob, ConnectionId::new(2)).await?;

    let opened = server.open(open(alices, LeaseKey::from_u128(1))).await?;
    println!("alice opens the file: {} with {}", opened.open, state(&opened));

    // Bob's open must wait until Alice has written back what she caches.
    let mut waiting = server.begin_open(open(bobs, LeaseKey::from_u128(2)));
    println!("bob opens the same file: {}", if waiting.parked().await { "it waits" } else { "it is answered at once" });

    // This is where an SMB server would send LEASE_BREAK_NOTIFICATION on the connection, and wait for LEASE_BREAK_ACK.
    while let Some(notice) = notices.recv().await {
        if let Notice::Break { notice, .. } = notice {
            println!("alice is told to break from {} to {} on {}", notice.from, notice.into, notice.to.connection);
            let now = server.acknowledge(notice.client, notice.key, notice.into, Some(notice.generation)).await?;
            println!("alice acknowledges, and has {now}");
            break;
        }
    }
    let opened = waiting.finish().await?;
    println!("bob's open goes on: {} with {}", opened.open, state(&opened));

    server.stop().await;
    Ok(())
}
