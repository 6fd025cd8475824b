//! The workload `cached-writes`: a client writes into its cache under a write lease, and others have to read that.

use std::time::{Duration, Instant};

use lease::Caching;
use tokio::time::sleep;

use super::super::actor::{Actor, Answer, outcome};
use super::super::client::{Client, Protocol, record};
use super::super::event::What;
use super::super::pace::{MEDIUM, Steps};
use super::super::smb::{Opening, Smb};
use super::Work;

/// How long the writer keeps a write in its cache if no break comes.
const CACHE_FOR: Duration = Duration::from_secs(3);
const WRITE_EVERY: Duration = Duration::from_millis(200);
/// A rival waits so long before a fault, so that the writer's lease has to outlast a node.
const OUTLAST: Duration = Duration::from_secs(2);

pub(super) async fn add(work: &mut Work) -> Answer {
    work.make_folders(&["cached"]).await?;
    let readers = [Protocol::Smb, Protocol::Nfs].map(|protocol| work.client(protocol, "cache-reader", 2, &[]));
    let writer = work.client(Protocol::Smb, "cacher", 1, &[]);
    work.spawn("a caching writer", |steps| cache(steps, writer, readers));
    Ok(())
}

/// Each round has a new file, because the table grants no write caching for a while on one that NFS has used.
async fn cache(mut steps: Steps, mut writer: Client, mut readers: [Client; 2]) {
    while steps.next(MEDIUM).await {
        let (path, reader) =
            (format!("cached/{}.txt", writer.actor().unique()), &mut readers[usize::from(writer.actor().one_in(2))]);
        writer.drift_home();
        reader.drift_home();
        steps.ended(&Box::pin(cache_once(&mut writer, reader, &path)).await);
        writer.close().await;
        writer.actor().expected = &["OBJECT_NAME_NOT_FOUND", "SHARING_VIOLATION"];
        let _recorded = writer.remove(&path).await;
        writer.actor().expected = &[];
    }
}

async fn cache_once(writer: &mut Client, reader: &mut Client, path: &str) -> Answer {
    let durable = writer.actor().world.is_available();
    writer.open(path, Opening { durable, lease: Caching::RWH, ..Opening::CREATE }).await?;
    writer.write_version(path).await?;
    let Some(smb) = writer.as_smb().filter(|smb| smb.lease().writes()) else { return Ok(()) };
    let read = async {
        sleep(rivals_delay(reader.actor())).await;
        reader.fetch_version(path, false).await
    };
    let (written, read) = tokio::join!(write_into_cache(smb, path), read);
    written.and(read)
}

/// How long a rival leaves the holder of a lease or a delegation alone.
pub(super) fn rivals_delay(rival: &mut Actor) -> Duration {
    if rival.pacer().rushes() {
        return OUTLAST;
    }
    if rival.one_in(2) { Duration::ZERO } else { rival.draw_millis(0..400) }
}

/// A write into the cache counts from that moment on, if the client can write it back through the same handle.
async fn write_into_cache(smb: &mut Smb, path: &str) -> Answer {
    let (until, mut dirty) = (Instant::now() + CACHE_FOR, Vec::new());
    smb.is_dirty = true;
    while smb.lease().writes() && Instant::now() < until {
        dirty.push((smb.actor.unique(), smb.actor.now()));
        smb.wait_for_break(Caching::writes, WRITE_EVERY).await;
        if smb.is_persistent() {
            smb.connect().await;
        }
    }
    let written = if let Some((version, _)) = dirty.last() { smb.write(0, &record(*version)).await } else { Ok(()) };
    for (version, cached) in dirty {
        smb.actor.note_between((cached, cached), path, What::Wrote { version, outcome: outcome(&written) });
    }
    // A CLOSE ends a break too.
    if smb.actor.one_in(2) {
        smb.end_write_back().await;
    }
    smb.close().await.ok();
    written
}
