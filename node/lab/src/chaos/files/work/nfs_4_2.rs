//! The workload `nfs-4.2`: a client has the server copy versions into a file, and sets an extended attribute. Others read both.

use super::super::actor::{Actor, Answer, Failed, RETRY_AFTER, outcome};
use super::super::client::{Client, Protocol, RECORD_BYTES, record, version_in};
use super::super::event::What;
use super::super::nfs::Nfs;
use super::super::pace::{MEDIUM, Poke, Steps};
use super::super::smb::Opening;
use super::{Probe, Work, surely};

const SOURCE: &str = "modern/source";
const TARGET: &str = "modern/target";
const XATTR: &str = "value";
/// What the history calls the extended attribute.
const XATTR_KEY: &str = "modern/target.#xattr";

#[derive(Clone)]
struct Target;

pub(super) async fn add(work: &mut Work) -> Answer {
    work.make_folders(&["modern"]).await?;
    work.make_file(SOURCE, 1).await?;
    work.make_file(TARGET, 1).await?;
    let modern = |node| {
        let mut nfs = Nfs::new(Actor::new(&work.world, "nfs-modern", node, &[]));
        nfs.minor_version = 2;
        nfs
    };
    let (mut changer, watcher) = (modern(0), |node| Client::Nfs(Box::new(modern(node))));
    let watchers = vec![watcher(1), watcher(2), Client::watcher(&work.world, Protocol::Smb, "reader", 1, &[])];
    surely!(set_xattr(&mut changer))?;
    let poke = work.observe("a reader of copies", watchers, &Target);
    work.spawn("a client that copies", |steps| change(steps, changer, poke));
    Ok(())
}

async fn change(mut steps: Steps, mut nfs: Nfs, poke: Poke) {
    while steps.next(MEDIUM).await {
        let copied = Box::pin(copy(&mut nfs)).await;
        nfs.close().await.ok();
        steps.ended(&copied.and(set_xattr(&mut nfs).await));
        poke.send();
    }
}

async fn copy(nfs: &mut Nfs) -> Answer {
    let version = nfs.actor.unique();
    nfs.open(SOURCE, Opening::WRITE).await?;
    nfs.write(0, &record(version)).await?;
    let begun = nfs.actor.now();
    let copied = nfs.copy_to(TARGET, RECORD_BYTES.into()).await;
    nfs.actor.note(begun, TARGET, What::Wrote { version, outcome: outcome(&copied) });
    copied
}

async fn set_xattr(nfs: &mut Nfs) -> Answer {
    let (version, begun) = (nfs.actor.unique(), nfs.actor.now());
    let set = nfs.set_xattr(TARGET, XATTR, &record(version)).await;
    nfs.actor.note(begun, XATTR_KEY, What::Wrote { version, outcome: outcome(&set) });
    set
}

impl Probe for Target {
    async fn look(&self, client: &mut Client, last: bool) -> Answer {
        client.fetch_version(TARGET, last).await?;
        let Client::Nfs(nfs) = client else { return Ok(()) };
        let begun = nfs.actor.now();
        let version = version_in(&nfs.xattr(TARGET, XATTR).await?);
        nfs.actor.note(begun, XATTR_KEY, What::Queried { version });
        Ok(())
    }
}
