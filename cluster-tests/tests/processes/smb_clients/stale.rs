//! Writes on one node race against leases that others are granted on another: nobody may be left with what was there before.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use cluster_tests::cluster::Options;
use cluster_tests::served::{PATIENCE, Served};
use lease::{Caching, LeaseKey};
use smb::client::{Client, Handle};
use smb_wire::wire::FileId;
use tokio::time::{sleep, timeout};

/// Races of each pair of nodes.
const RACES: u32 = 150;
/// Files of each pair, which take turns.
const FILES: u32 = 3;
/// By how much whoever lost a race begins sooner in the next: so they stay at the point where either may win, however fast the machine is.
const STEP: Duration = Duration::from_micros(500);

/// Who writes, through a handle that caches nothing, and who opens the file to cache what it reads.
struct Pair {
    name: String,
    writer: Client,
    files: Vec<FileId>,
    reader: Client,
    /// By how much the writer lets the reader go ahead, and the reader the writer.
    ahead: (Duration, Duration),
}

impl Pair {
    async fn new(served: &Served, from: usize, to: usize) -> Result<Pair> {
        let name = format!("from-{from}-to-{to}");
        let guid = (from * 16 + to * 4) as u128;
        let mut writer = served.client(from, guid + 1, None).await?;
        let mut files = Vec::new();
        for file in 0..FILES {
            let file = writer.open_for(&format!("{name}-{file}"), None, Handle::Plain).await?.file_id;
            writer.write(file, 0, &0_u32.to_le_bytes()).await?;
            files.push(file);
        }
        Ok(Pair { name, writer, files, reader: served.client(to, guid + 2, None).await?, ahead: (Duration::ZERO, Duration::ZERO) })
    }

    /// Lets both begin, one a little after the other; whether the reader had the old data, and was told so.
    async fn race(&mut self, number: u32) -> Result<bool> {
        let file = number % FILES;
        let (name, written) = (format!("{}-{file}", self.name), self.files[file as usize]);
        let key = LeaseKey::from_u128(number.into());
        let (reader_ahead, writer_ahead) = self.ahead;
        let writes = async {
            sleep(reader_ahead).await;
            Ok(self.writer.write(written, 0, &number.to_le_bytes()).await?)
        };
        let reads = async {
            sleep(writer_ahead).await;
            let opened = self.reader.open_for(&name, Some((key, Caching::R)), Handle::Plain).await?;
            let data = self.reader.read(opened.file_id, 0, 4).await?;
            anyhow::Ok((opened, u32::from_le_bytes(data.as_slice().try_into()?)))
        };
        let ((), (opened, seen)) = timeout(PATIENCE, async { tokio::try_join!(writes, reads) }).await.context("hangs")??;
        let caches = opened.contexts.lease.is_some_and(|lease| lease.state == Caching::R.bits());
        let stale = caches && seen != number;
        let (winner, loser) = if stale { (&mut self.ahead.0, &mut self.ahead.1) } else { (&mut self.ahead.1, &mut self.ahead.0) };
        if winner.is_zero() {
            *loser += STEP;
        } else {
            *winner = winner.saturating_sub(STEP);
        }
        if stale {
            let told = async {
                // What is about a lease of an earlier race may still be on its way.
                while self.reader.next_break().await?.key != key {}
                anyhow::Ok(())
            };
            timeout(PATIENCE, told).await.with_context(|| format!("{name} goes on caching {seen} beside {number}"))??;
        }
        self.reader.close(opened.file_id).await?;
        Ok(stale)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nobody_is_left_with_a_stale_cache() -> Result<()> {
    let served = Served::start(Options { name: "stale".to_owned(), ..Options::default() }).await?;
    let mut racing = Vec::new();
    for (writes, reads) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
        let mut pair = Pair::new(&served, writes, reads).await?;
        racing.push(tokio::spawn(async move {
            let mut stale = 0;
            for number in 1..=RACES {
                stale += u32::from(pair.race(number).await?);
            }
            anyhow::Ok(stale)
        }));
    }
    for racing in racing {
        let stale = racing.await??;
        ensure!((1..RACES).contains(&stale), "{stale} of {RACES} races went to the reader: they are no races");
    }
    served.cluster.done();
    Ok(())
}
