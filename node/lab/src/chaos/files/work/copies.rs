//! The workload `copies`: clients write files that the node may keep in its cache, and then flush.
//!
//! A fault may end a copy with an error. Once the FLUSH or COMMIT has succeeded, the file has to
//! stay whole (docs/outages.md).

use std::collections::BTreeSet;
use std::ops::Range;

use lease::Caching;

use super::super::actor::{Answer, again};
use super::super::client::{Client, Protocol, RECORD_BYTES, record, version_in};
use super::super::event::What;
use super::super::nfs::Nfs;
use super::super::pace::Steps;
use super::super::smb::{Opening, Smb};
use super::Work;

const BLOCKS: u32 = 8;
const BLOCK_BYTES: u32 = 4096;
/// The pause between two writes, in milliseconds. A copy lasts so long that faults meet it.
const BETWEEN_WRITES: Range<u64> = 100..400;

pub(super) async fn add(work: &mut Work) -> Answer {
    work.make_folders(&["copies"]).await?;
    for (protocol, node) in (0..work.world.nodes()).map(|node| (Protocol::Smb, node)).chain([(Protocol::Nfs, 1)]) {
        let client = work.client(protocol, "copier", node, &[]);
        work.spawn("a client that copies", |steps| copy_files(steps, client));
    }
    Ok(())
}

/// The client reads each file back after its next copy, so that a fault can strike in between.
async fn copy_files(mut steps: Steps, mut client: Client) {
    let mut unread: Option<String> = None;
    while steps.next_unqueued().await {
        client.drift_home();
        let version = client.actor().unique();
        let path = format!("copies/{version}");
        let copied = Box::pin(copy(&mut client, &path, version)).await;
        client.close().await;
        if let Some(earlier) = unread.take() {
            read_back(&mut client, &earlier).await;
        }
        unread = copied.is_ok().then_some(path);
        steps.ended(&copied);
    }
    if let Some(last) = unread {
        read_back(&mut client, &last).await;
    }
}

async fn copy(client: &mut Client, path: &str, version: u64) -> Answer {
    let (begun, block) = (client.actor().now(), record(version).repeat((BLOCK_BYTES / RECORD_BYTES) as usize));
    client.open(path, Opening { lease: Caching::RWH, durable: true, ..Opening::CREATE }).await?;
    match client {
        Client::Smb(smb) => write_and_flush(smb, &block).await?,
        Client::Nfs(nfs) => write_and_commit(nfs, &block).await?,
    }
    for place in 0..BLOCKS as usize {
        client.actor().note(begun, path, What::Appended { place, version });
    }
    Ok(())
}

fn offsets() -> impl Iterator<Item = u64> {
    (0..BLOCKS).map(|number| u64::from(number * BLOCK_BYTES))
}

async fn write_and_flush(smb: &mut Smb, block: &[u8]) -> Answer {
    for offset in offsets() {
        smb.write(offset, block).await?;
        smb.actor.pacer().dawdle(BETWEEN_WRITES, false).await;
    }
    smb.flush().await
}

/// A client has to write again if the COMMIT has another verifier than a WRITE (RFC 8881, 18.3.3).
async fn write_and_commit(nfs: &mut Nfs, block: &[u8]) -> Answer {
    let mut verifiers = BTreeSet::new();
    while verifiers.len() != 1 {
        let is_first_try = std::mem::take(&mut verifiers).is_empty();
        for offset in offsets() {
            verifiers.insert(nfs.write_unstable(offset, block).await?);
            if is_first_try {
                nfs.actor.pacer().dawdle(BETWEEN_WRITES, false).await;
            }
        }
        verifiers.insert(nfs.commit().await?);
    }
    Ok(())
}

async fn read_back(client: &mut Client, path: &str) {
    while again(Box::pin(note_contents(client, path)).await).await {}
    client.close().await;
}

async fn note_contents(client: &mut Client, path: &str) -> Answer {
    client.open(path, Opening::READ).await?;
    let begun = client.actor().now();
    let bytes = client.read(0, BLOCKS * BLOCK_BYTES).await?;
    let version_of = |block: &[u8]| {
        let first = block.get(..RECORD_BYTES as usize)?;
        version_in(first).filter(|_| block == first.repeat((BLOCK_BYTES / RECORD_BYTES) as usize))
    };
    client.actor().note(begun, path, What::Contents { versions: bytes.chunks(BLOCK_BYTES as usize).map(version_of).collect() });
    Ok(())
}
