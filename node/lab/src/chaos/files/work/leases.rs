//! The workload `leases`: a client caches a file or a folder under a lease. Another makes one change, and no further one that could break the lease in its place.

use std::time::{Duration, Instant};

use lease::Caching;
use rand::RngExt as _;
use tokio_util::sync::CancellationToken;

use super::super::actor::{Actor, Answer, Failed};
use super::super::client::{Client, Protocol, RECORD_BYTES};
use super::super::event::What;
use super::super::pace::{SHORT, Steps};
use super::super::smb::{Opening, Smb};
use super::Work;

const FILE: &str = "leased/file";
const FOLDER: &str = "watched";
/// Nobody waits for the break of a read lease. If the changing client's node hangs, the table sends it once it has given that node up.
const BREAK_WITHIN: Duration = Duration::from_secs(15);
/// How often a waiting client makes sure that its connection works.
const LOOK_EVERY: Duration = Duration::from_millis(500);

pub(super) async fn add(work: &mut Work) -> Answer {
    work.make_folders(&["leased", FOLDER]).await?;
    work.make_file(FILE, 1).await?;
    for (path, node) in [(FILE, 0), (FOLDER, 1)] {
        let watcher = Smb::new(Actor::new(&work.world, "smb-watcher", node, &[]));
        let changer = |(protocol, step)| work.client(protocol, "changer", node + step, &[]);
        let changers = [(Protocol::Smb, 1), (Protocol::Nfs, 2), (Protocol::Smb, 0)].map(changer);
        work.spawn("a client with a lease", |steps| watch(steps, watcher, changers, path));
    }
    Ok(())
}

async fn watch(mut steps: Steps, mut watcher: Smb, mut changers: [Client; 3], path: &'static str) {
    // The name that an earlier round has surely left in the folder.
    let mut name = None;
    while steps.next(SHORT).await {
        if watcher.actor.goes_home() {
            watcher.hang_up();
        }
        let changer = &mut changers[watcher.actor.dice.random_range(0..3)];
        changer.drift_home();
        steps.ended(&Box::pin(watch_once(&mut watcher, changer, path, &mut name)).await);
        watcher.close().await.ok();
    }
}

/// The change begins before the lease is granted, or after the first look.
async fn watch_once(watcher: &mut Smb, changer: &mut Client, path: &str, name: &mut Option<String>) -> Answer {
    let (folder, begun, new) = (path == FOLDER, watcher.actor.now(), format!("{}.txt", watcher.actor.unique()));
    let (is_early, looked) = (watcher.actor.dice.random_bool(0.4), CancellationToken::new());
    let done = CancellationToken::new();
    let change = async {
        let _done = done.drop_guard_ref();
        if !is_early {
            looked.cancelled().await;
        }
        let _recorded = if folder { change_folder(changer, name, &new).await } else { change_file(changer).await };
    };
    let cache = async {
        let first_look = looked.drop_guard_ref();
        watcher.actor.rest(0..20).await;
        watcher.open(path, Opening { lease: Caching::RH, ..if folder { Opening::FOLDER } else { Opening::READ } }).await?;
        let before = look(watcher, folder).await?;
        drop(first_look);
        let has_lease = watcher.lease().reads();
        watcher.hear_until(done.cancelled()).await;
        Ok(has_lease.then_some(before))
    };
    let ((), before) = tokio::join!(change, cache);
    let Some(before) = before? else { return Ok(()) };
    if look(watcher, folder).await? == before {
        return Ok(());
    }
    let until = Instant::now() + BREAK_WITHIN;
    while watcher.lease().reads() && Instant::now() < until {
        watcher.wait_for_break(Caching::reads, LOOK_EVERY).await;
        look(watcher, folder).await?;
    }
    watcher.actor.note(begun, path, What::Cached { folder, broken: !watcher.lease().reads() });
    Ok(())
}

/// The bytes of the file, or the names in the folder.
async fn look(watcher: &mut Smb, folder: bool) -> Answer<Vec<u8>> {
    if !folder {
        return watcher.read(0, RECORD_BYTES).await;
    }
    let mut names: Vec<String> = watcher.entries().await?.into_iter().map(|(name, _)| name).collect();
    names.sort();
    Ok(names.join("/").into_bytes())
}

async fn change_file(changer: &mut Client) -> Answer {
    changer.open(FILE, Opening::WRITE).await?;
    let written = changer.write_version(FILE).await;
    changer.close().await;
    written
}

/// Makes, renames or deletes a file. An SMB client sometimes ends its connection in the middle of the CREATE.
async fn change_folder(changer: &mut Client, name: &mut Option<String>, new: &str) -> Answer {
    let path = |name: &str| format!("{FOLDER}/{name}");
    // The open of a client that has lost its node may still be there.
    changer.actor().expected = if name.is_some() { &["SHARING_VIOLATION"] } else { &[] };
    match name.take() {
        Some(old) if changer.actor().one_in(2) => return changer.remove(&path(&old)).await,
        Some(old) => changer.rename(&path(&old), &path(new), false).await?,
        None => {
            if let Some(smb) = changer.as_smb()
                && !smb.actor.one_in(4)
            {
                smb.connect().await;
                smb.cut_after = Some(smb.actor.draw_millis(0..5));
            }
            let made = changer.create(&path(new)).await;
            if made == Err(Failed::Unanswered) {
                changer.actor().rest(300..301).await;
            }
            made?;
        }
    }
    *name = Some(new.to_owned());
    Ok(())
}
