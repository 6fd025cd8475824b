//! Clients keep a file of their own open and locked while they write it. Those of SMB rename it too. Their handles have to survive every fault.

use std::sync::Arc;

use lease::Caching;
use smb::wire::create::AccessMask;

use super::super::actor::{Answer, Expected, Failed, World, is_missing};
use super::super::client::{Client, Protocol};
use super::super::event::{Outcome, What};
use super::super::smb::Opening;
use super::Work;

/// The answers that show if a lock or a name is still there.
const EXPECTED: Expected = &["RANGE_NOT_LOCKED", "DENIED", "OBJECT_NAME_NOT_FOUND", "NOENT"];
/// The writes to one file.
const TURNS: u32 = 12;

pub(super) fn begin(work: &mut Work, world: &Arc<World>) {
    for (protocol, node) in (0..world.servers.len()).map(|node| (Protocol::Smb, node)).chain([(Protocol::Nfs, 0)]) {
        work.spawn("a client that keeps a handle", Box::pin(keep(Client::new(world, protocol, "keeper", node, EXPECTED))));
    }
}

async fn keep(mut client: Client) {
    while client.rest(10..100).await {
        let prefix = format!("kept/{}.", client.actor().unique());
        let _recorded = keep_one(&mut client, &prefix).await;
        client.close().await;
    }
}

async fn keep_one(client: &mut Client, prefix: &str) -> Answer {
    let (mut path, begun) = (format!("{prefix}0"), client.actor().now());
    let access = Opening::WRITE.access | AccessMask::DELETE;
    client.open(&path, Opening { access, lease: Caching::RWH, durable: true, ..Opening::CREATE }).await?;
    client.actor().rest(0..100).await;
    client.set_lock(true).await?;
    let mut has_moved = false;
    for turn in 1..=TURNS {
        client.write_version(prefix).await?;
        // Now and then the client itself goes to another node: that of SMB in the middle of a rename.
        let moves = !has_moved && client.actor().one_in(2 * TURNS);
        has_moved |= moves;
        match client {
            Client::Smb(smb) => {
                path = format!("{prefix}{turn}");
                smb.cut_after = moves.then(|| smb.actor.draw_millis(0..8));
                smb.rename(&path, false).await?;
            }
            Client::Nfs(nfs) if moves => nfs.leave_node(),
            Client::Nfs(_) => {}
        }
        if !client.actor().rest(0..150).await {
            break;
        }
    }
    client.actor().note(begun, &path, What::Named { there: true, outcome: Outcome::Done });
    test_lock(client, prefix).await?;
    client.close().await;
    let begun = client.actor().now();
    let opened = client.open(&path, Opening::READ).await;
    if opened.is_ok() || is_missing(&opened) {
        client.actor().note(begun, &path, What::Looked { there: opened.is_ok() });
    }
    opened?;
    client.read_version(prefix, true).await?;
    client.close().await;
    client.remove(&path).await
}

/// An SMB server refuses to release a lock that is gone. An NFS server does not, so that client asks as another owner.
async fn test_lock(client: &mut Client, prefix: &str) -> Answer {
    let begun = client.actor().now();
    let (has_reconnected, answer, refusal_means_kept) = match client {
        Client::Smb(smb) => (smb.has_reconnected(), smb.set_lock(false).await, false),
        Client::Nfs(nfs) => (nfs.has_reconnected(), nfs.test_lock().await, true),
    };
    let kept = match answer {
        Ok(()) => !refusal_means_kept,
        Err(Failed::Refused(_)) => refusal_means_kept,
        Err(failed) => return Err(failed),
    };
    if has_reconnected || !kept {
        client.actor().note(begun, prefix, What::LockTested { kept });
    }
    Ok(())
}
