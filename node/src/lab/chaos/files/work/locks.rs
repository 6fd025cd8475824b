//! Clients append to one file under a byte-range lock, and to another under an open that shares nothing.

use std::sync::Arc;

use smb::wire::create::ShareAccess;

use super::Work;
use crate::lab::chaos::args::ShareKind;
use crate::lab::chaos::files::actor::{Answer, Failed, World};
use crate::lab::chaos::files::client::{Client, Protocol, RECORD_BYTES, version_in};
use crate::lab::chaos::files::event::What;
use crate::lab::chaos::files::smb::Opening;

const LOCKED: &str = "logs/locked";
const UNSHARED: &str = "logs/unshared";
pub(super) const LOGS: [&str; 2] = [LOCKED, UNSHARED];

pub(super) fn begin(work: &mut Work, world: &Arc<World>) {
    for node in 0..world.servers.len() {
        // One client of each file has a plain handle on every kind of share.
        let opening = Opening { durable: world.share == ShareKind::Available && node != 2, ..Opening::WRITE };
        let locker = Client::new(world, Protocol::alternating(node), "locker", node, &["LOCK_NOT_GRANTED", "DENIED"]);
        work.spawn("a client that locks", Box::pin(append_locked(locker, opening)));
        let alone = Client::new(world, Protocol::Smb, "exclusive", node, &["SHARING_VIOLATION"]);
        let unshared = Opening { sharing: ShareAccess::empty(), ..opening };
        work.spawn("a client that shares nothing", Box::pin(append_alone(alone, unshared)));
    }
}

async fn append_locked(mut client: Client, opening: Opening) {
    while client.rest(100..500).await {
        if !client.is_open() && client.open(LOCKED, opening).await.is_err() {
            continue;
        }
        let is_in_order = match client.set_lock(true).await {
            Ok(()) => append(&mut client, LOCKED).await.is_ok() && client.set_lock(false).await.is_ok(),
            Err(failed) => matches!(failed, Failed::Refused(_)),
        };
        if !is_in_order || client.actor().one_in(20) {
            client.close().await;
        }
    }
    client.close().await;
}

async fn append_alone(mut client: Client, opening: Opening) {
    while client.rest(200..700).await {
        if client.open(UNSHARED, opening).await.is_ok() {
            let _recorded = append(&mut client, UNSHARED).await;
            client.close().await;
        }
    }
}

/// The client surely is the holder from the grant until it sends a write that then succeeds.
async fn append(client: &mut Client, path: &str) -> Answer {
    let granted = client.actor().now();
    let place = client.size().await?.div_ceil(RECORD_BYTES.into());
    client.actor().rest(0..80).await;
    let (version, sent) = (client.actor().unique(), client.actor().now());
    client.write(place * u64::from(RECORD_BYTES), version).await?;
    client.actor().note_between((granted, sent), path, What::Held);
    client.actor().note(sent, path, What::Appended { place: usize::try_from(place).unwrap_or(usize::MAX), version });
    Ok(())
}

/// Reads all records of the open file.
pub(super) async fn read_all(client: &mut Client, path: &str) -> Answer {
    let (begun, mut bytes) = (client.actor().now(), Vec::new());
    loop {
        let piece = client.read(bytes.len() as u64, 32 * 1024).await?;
        if piece.is_empty() {
            let versions = bytes.chunks(RECORD_BYTES as usize).map(version_in).collect();
            client.actor().note(begun, path, What::Contents { versions });
            return Ok(());
        }
        bytes.extend(piece);
    }
}
