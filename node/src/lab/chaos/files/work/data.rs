//! Each file has one writer, and a reader on each node. Another client writes into its cache under a write lease.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use lease::Caching;

use super::Work;
use crate::lab::chaos::args::ShareKind;
use crate::lab::chaos::files::actor::{Answer, Failed, World, outcome};
use crate::lab::chaos::files::client::{Client, Protocol};
use crate::lab::chaos::files::event::What;
use crate::lab::chaos::files::smb::Opening;

pub(super) const FILES: [&str; 3] = ["data/smb", "data/nfs", "data/rare"];

pub(super) fn begin(work: &mut Work, world: &Arc<World>) {
    // The third writer comes so rarely that the readers' nodes cache the file in between.
    for (number, (path, pause)) in FILES.into_iter().zip([50..300, 50..300, 2300..4000]).enumerate() {
        work.spawn(
            "a writer",
            Box::pin(write(Client::new(world, Protocol::alternating(number), "writer", number, &[]), path, pause)),
        );
        for node in 0..world.servers.len() {
            let reader = Client::new(world, Protocol::alternating(number + node), "reader", node, &[]);
            work.spawn("a reader", Box::pin(read(reader, path)));
        }
    }
    let readers = [Protocol::Smb, Protocol::Nfs].map(|protocol| Client::new(world, protocol, "cache-reader", 2, &[]));
    work.spawn("a caching writer", Box::pin(cache(Client::new(world, Protocol::Smb, "cacher", 1, &[]), readers)));
}

async fn write(mut client: Client, path: &'static str, pause: Range<u64>) {
    let durable = client.actor().world.share == ShareKind::Available;
    while client.rest(pause.clone()).await {
        if client.is_open() || client.open(path, Opening { durable, lease: Caching::R, ..Opening::WRITE }).await.is_ok() {
            let written = client.write_version(path).await;
            if written.is_err() || pause.start > 1000 || client.actor().one_in(30) {
                client.close().await;
            }
        }
    }
    client.close().await;
}

async fn read(mut client: Client, path: &'static str) {
    while client.rest(100..400).await {
        if client.is_open() || client.open(path, Opening::READ).await.is_ok() {
            let read = client.read_version(path, false).await;
            if read.is_err() || client.actor().one_in(8) {
                client.close().await;
            }
        }
    }
    client.close().await;
}

/// Each round has a new file, because the table grants no write caching for a while on one that NFS has used.
async fn cache(mut writer: Client, mut readers: [Client; 2]) {
    while writer.rest(200..800).await {
        let (path, reader) =
            (format!("cached/{}.txt", writer.actor().unique()), &mut readers[usize::from(writer.actor().one_in(2))]);
        reader.drift_home();
        let _recorded = cache_once(&mut writer, reader, &path).await;
        writer.close().await;
        writer.actor().expected = &["OBJECT_NAME_NOT_FOUND", "SHARING_VIOLATION"];
        let _recorded = writer.remove(&path).await;
        writer.actor().expected = &[];
    }
}

/// A write into the cache counts from that moment on, if the client can write it back through the same handle.
async fn cache_once(writer: &mut Client, reader: &mut Client, path: &str) -> Answer {
    let durable = writer.actor().world.share == ShareKind::Available;
    writer.open(path, Opening { durable, lease: Caching::RWH, ..Opening::CREATE }).await?;
    writer.write_version(path).await?;
    let (version, cached) = (writer.actor().unique(), writer.actor().now());
    writer.as_smb().filter(|smb| smb.lease().writes()).ok_or(Failed::Unclear)?.is_dirty = true;
    let write_back = async {
        if let Some(smb) = writer.as_smb() {
            smb.wait_for_break(Caching::writes, Duration::from_secs(2)).await;
        }
        let written = writer.write(0, version).await;
        writer.actor().note_between((cached, cached), path, What::Wrote { version, outcome: outcome(&written) });
        writer.close().await;
    };
    let read = async {
        let read = async { reader.open(path, Opening::READ).await.and(reader.read_version(path, false).await) }.await;
        reader.close().await;
        read
    };
    tokio::join!(write_back, read).1
}
