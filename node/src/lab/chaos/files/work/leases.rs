//! A client caches a file or a folder under a lease. Another makes one change, and no further one that could break the lease in its place.

use std::sync::Arc;
use std::time::{Duration, Instant};

use lease::Caching;
use rand::RngExt as _;

use super::super::actor::{Actor, Answer, Failed, World};
use super::super::client::{Client, Protocol, RECORD_BYTES};
use super::super::event::What;
use super::super::smb::{Opening, Smb};
use super::Work;

pub(super) const FILE: &str = "leased/file";
const FOLDER: &str = "watched";
/// Nobody waits for the break of a read lease. If the changing client's node hangs, the table sends it once it has given that node up.
const BREAK_WITHIN: Duration = Duration::from_secs(15);
/// How often a waiting client makes sure that its connection works.
const LOOK_EVERY: Duration = Duration::from_millis(500);

pub(super) fn begin(work: &mut Work, world: &Arc<World>) {
    for (path, node) in [(FILE, 0), (FOLDER, 1)] {
        let watcher = Smb::new(Actor::new(world, format!("smb-watcher-{node}"), node, &[]));
        let changer = |(protocol, step)| Client::new(world, protocol, "changer", node + step, &["SHARING_VIOLATION"]);
        let changers = [(Protocol::Smb, 1), (Protocol::Nfs, 2), (Protocol::Smb, 0)].map(changer);
        work.spawn("a client with a lease", Box::pin(watch(watcher, changers, path)));
    }
}

async fn watch(mut watcher: Smb, mut changers: [Client; 3], path: &'static str) {
    // The name that an earlier round has surely left in the folder.
    let mut name = None;
    while watcher.actor.rest(100..500).await {
        if watcher.actor.goes_home() {
            watcher.hang_up();
        }
        let changer = &mut changers[watcher.actor.dice.random_range(0..3)];
        changer.drift_home();
        let _recorded = Box::pin(watch_once(&mut watcher, changer, path, &mut name)).await;
        watcher.close().await.ok();
    }
}

async fn watch_once(watcher: &mut Smb, changer: &mut Client, path: &str, name: &mut Option<String>) -> Answer {
    let (folder, begun) = (path == FOLDER, watcher.actor.now());
    watcher.open(path, Opening { folder, lease: Caching::RH, ..Opening::READ }).await?;
    // The watcher looks only at the names of this round, because a request of an earlier one may land late.
    let names: Vec<String> = name.iter().cloned().chain([format!("{}.txt", watcher.actor.unique())]).collect();
    let before = look(watcher, folder, &names).await?;
    if !watcher.lease().reads() {
        return Ok(());
    }
    let change =
        async { if folder { change_folder(changer, name, &names[names.len() - 1]).await } else { change_file(changer).await } };
    let (_recorded, ()) = tokio::join!(change, watcher.wait_for_break(Caching::reads, LOOK_EVERY));
    if look(watcher, folder, &names).await? == before {
        return Ok(());
    }
    let until = Instant::now() + BREAK_WITHIN;
    while watcher.lease().reads() && Instant::now() < until {
        watcher.wait_for_break(Caching::reads, LOOK_EVERY).await;
        look(watcher, folder, &names).await?;
    }
    watcher.actor.note(begun, path, What::Cached { folder, broken: !watcher.lease().reads() });
    Ok(())
}

/// The bytes of the file, or a byte for each of the names that says if the folder has it.
async fn look(watcher: &mut Smb, folder: bool, names: &[String]) -> Answer<Vec<u8>> {
    if !folder {
        return watcher.read(0, RECORD_BYTES).await;
    }
    let listed = watcher.entries().await?;
    Ok(names.iter().map(|name| u8::from(listed.contains(name))).collect())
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
    match name.take() {
        Some(old) if changer.actor().one_in(2) => return changer.remove(&path(&old)).await,
        Some(old) => changer.rename(&path(&old), &path(new), false).await?,
        None => {
            if let Some(smb) = changer.as_smb()
                && smb.actor.one_in(2)
            {
                smb.connect().await;
                smb.cut_after = Some(smb.actor.draw_millis(0..8));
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
