//! The workload `delegations`: an NFS client reads or writes its own cache until the recall, while a rival comes in between.

use std::time::{Duration, Instant};

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::super::actor::{Actor, Answer, again, outcome};
use super::super::check::Rule;
use super::super::client::{Client, Protocol, RECORD_BYTES, record, version_in};
use super::super::event::What;
use super::super::nfs::Nfs;
use super::super::pace::{SHORT, Steps};
use super::super::smb::Opening;
use super::Work;
use super::cached::rivals_delay;

/// How long the holder keeps a delegation that nobody recalls.
const HOLD_FOR: Duration = Duration::from_secs(10);
const USE_EVERY: Duration = Duration::from_millis(100);

struct Contest {
    holder: Nfs,
    rivals: [Client; 2],
    granted: u64,
}

pub(super) async fn add(work: &mut Work) -> Answer {
    work.make_folders(&["delegated"]).await?;
    let mut holder = Nfs::new(Actor::new(&work.world, "nfs-holder", 0, &[]));
    holder.takes_callbacks = true;
    let rivals = [work.client(Protocol::Smb, "disturber", 1, &[]), work.client(Protocol::Nfs, "disturber", 2, &[])];
    work.spawn("a holder of delegations", |steps| Contest { holder, rivals, granted: 0 }.repeat(steps));
    Ok(())
}

impl Contest {
    async fn repeat(mut self, mut steps: Steps) {
        while steps.next(SHORT).await {
            steps.ended(&Box::pin(self.contend()).await);
        }
        steps.settled().await;
        // The faults may have met each round of a short run.
        while self.granted == 0 && again(Box::pin(self.contend()).await).await {}
        let problem = (self.granted == 0).then(|| "has got no delegation".to_owned());
        self.holder.actor.note_test(Rule::Granted, "delegated", problem);
    }

    /// The table disputes a file after a recall, so each round has a new one.
    async fn contend(&mut self) -> Answer {
        let Contest { holder, rivals, .. } = self;
        let (path, writes) = (format!("delegated/{}.txt", holder.actor.unique()), holder.actor.one_in(2));
        let rival = &mut rivals[usize::from(holder.actor.one_in(2))];
        rival.drift_home();
        let opened = fill_cache(holder, &path, writes).await;
        holder.close().await.ok();
        self.granted += u64::from(holder.has_delegation());
        let rival_is_done = CancellationToken::new();
        let caching = async {
            let held = if let Ok(cached) = opened { use_cache(holder, &path, cached, writes).await } else { Ok(()) };
            holder.return_delegation().await.ok();
            // An OPEN whose reply was lost may have got a delegation. The holder has to answer its
            // recall, and it reads callbacks only during its own requests.
            while rival_is_done.run_until_cancelled(sleep(USE_EVERY)).await.is_some() {
                holder.renew(&path).await.ok();
            }
            held
        };
        let disturb = async {
            let _done = rival_is_done.drop_guard_ref();
            opened.clone()?;
            sleep(rivals_delay(rival.actor())).await;
            if writes {
                return rival.fetch_version(&path, false).await;
            }
            rival.open(&path, Opening::WRITE).await?;
            let written = rival.write_version(&path).await;
            rival.close().await;
            written
        };
        let (held, came) = tokio::join!(caching, disturb);
        held.and(came)
    }
}

/// Makes a file, opens it again, and returns the version that the holder reads.
async fn fill_cache(holder: &mut Nfs, path: &str, writes: bool) -> Answer<Option<u64>> {
    holder.open(path, Opening::CREATE).await?;
    let (version, begun) = (holder.actor.unique(), holder.actor.now());
    let written = holder.write(0, &record(version)).await;
    holder.actor.note(begun, path, What::Wrote { version, outcome: outcome(&written) });
    written?;
    // A creation that is not exclusive gets a write delegation, which would stand in for the next one.
    holder.close().await?;
    holder.return_delegation().await?;
    holder.open(path, if writes { Opening::WRITE } else { Opening::READ }).await?;
    Ok(version_in(&holder.read(0, RECORD_BYTES).await?))
}

/// A write into the cache counts from that moment on, if the holder can write it back.
async fn use_cache(holder: &mut Nfs, path: &str, cached: Option<u64>, writes: bool) -> Answer {
    let (until, mut dirty) = (Instant::now() + HOLD_FOR, Vec::new());
    while holder.may_cache() && Instant::now() < until {
        let now = holder.actor.now();
        if writes {
            dirty.push((holder.actor.unique(), now));
        } else {
            holder.actor.note(now, path, What::Read { version: cached, last: false });
        }
        sleep(USE_EVERY).await;
        if holder.renew(path).await.is_err() {
            break;
        }
    }
    let written = if let Some((version, _)) = dirty.last() { holder.write_back(&record(*version)).await } else { Ok(()) };
    for (version, cached) in dirty {
        holder.actor.note_between((cached, cached), path, What::Wrote { version, outcome: outcome(&written) });
    }
    written
}
