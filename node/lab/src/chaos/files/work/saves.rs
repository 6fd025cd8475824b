//! The workload `saves`: editors write a new file and rename it over a document, while other clients open and read the document.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use lease::Caching;
use parking_lot::Mutex;
use smb_wire::wire::create::ShareAccess;
use tokio::time::sleep;

use super::super::actor::{Answer, Expected, Failed, is_refused, is_taken, outcome};
use super::super::check::Rule;
use super::super::client::Protocol::{Nfs, Smb};
use super::super::client::{Client, Protocol, RECORD_BYTES, version_in};
use super::super::event::What;
use super::super::pace::{LONG, MEDIUM, Poke, SHORT, Steps};
use super::super::smb::Opening;
use super::{Probe, Work};

/// The history has rules of their own for a name that is missing or taken.
const MISSING: Expected = &["OBJECT_NAME_NOT_FOUND", "NOENT", "DELETE_PENDING"];
/// The statuses of a rename over a document that an SMB client may have open.
const OF_RENAMES: Expected =
    &["OBJECT_NAME_NOT_FOUND", "NOENT", "DELETE_PENDING", "OBJECT_NAME_COLLISION", "EXIST", "ACCESS_DENIED", "ACCESS"];
/// Nothing may refuse a rename over a document that only NFS clients use.
const OF_NFS_RENAMES: Expected = &["NOENT", "EXIST"];
/// An NFS client loses a file that another client has replaced.
const OF_VIEWERS: Expected = &["OBJECT_NAME_NOT_FOUND", "NOENT", "DELETE_PENDING", "STALE"];
/// A viewer that shares only reading can meet the handle with which an editor has renamed the file.
const OF_STRICT_VIEWERS: Expected = &["OBJECT_NAME_NOT_FOUND", "DELETE_PENDING", "SHARING_VIOLATION"];
/// How often an editor tries to replace a document that is open.
const ATTEMPTS: usize = 5;
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// A document, with the protocol and the node of each of its clients.
struct Cast {
    path: &'static str,
    editors: &'static [(Protocol, usize)],
    viewers: &'static [(Protocol, usize)],
    pause: Range<u64>,
}

const CASTS: [Cast; 4] = [
    Cast { path: "saves/smb", editors: &[(Smb, 0)], viewers: &[(Smb, 1), (Smb, 2)], pause: MEDIUM },
    Cast { path: "saves/mixed", editors: &[(Nfs, 1), (Smb, 2)], viewers: &[(Smb, 0), (Smb, 1), (Nfs, 2)], pause: SHORT },
    Cast { path: "saves/nfs", editors: &[(Nfs, 0), (Nfs, 2)], viewers: &[(Nfs, 1)], pause: SHORT },
    Cast { path: "saves/quiet/rare", editors: &[(Smb, 2)], viewers: &[(Smb, 0), (Nfs, 1), (Smb, 2)], pause: LONG },
];

#[derive(Clone)]
struct Document {
    path: &'static str,
    of_renames: Expected,
    renames: Arc<Mutex<Renames>>,
}

/// What viewers know of the renames, so that their opens meet these.
#[derive(Debug, Clone, Copy, Default)]
struct Renames {
    sent: u64,
    answered: u64,
    /// How long a rename takes.
    took: Duration,
}

pub(super) async fn add(work: &mut Work) -> Answer {
    work.make_folders(&["saves", "saves/quiet"]).await?;
    for Cast { path, editors, viewers, pause } in CASTS {
        work.make_file(path, 1).await?;
        let has_smb = editors.iter().chain(viewers).any(|(protocol, _)| *protocol == Smb);
        let document = Document { path, of_renames: if has_smb { OF_RENAMES } else { OF_NFS_RENAMES }, renames: Arc::default() };
        let viewers = viewers.iter().map(|(protocol, node)| Client::watcher(&work.world, *protocol, "viewer", *node, OF_VIEWERS));
        let viewers = viewers.collect();
        let poke = work.observe("a viewer", viewers, &document);
        let editors = editors.iter().map(|(protocol, node)| work.client(*protocol, "editor", *node, &[])).collect();
        work.spawn("an editor", |steps| document.edit(steps, editors, pause, poke));
    }
    Ok(())
}

impl Document {
    /// In every second step all editors save at the same moment.
    async fn edit(self, mut steps: Steps, mut editors: Vec<Client>, pause: Range<u64>, poke: Poke) {
        while steps.next(pause.clone()).await {
            editors.rotate_left(1);
            let count = if rand::random() { editors.len() } else { 1 };
            let drafts = join_all(editors[..count].iter_mut().map(|editor| self.draft(editor))).await;
            let saves = editors.iter_mut().zip(drafts).map(|(editor, version)| async { self.save(editor, version?, &poke).await });
            steps.ended(&join_all(saves).await.into_iter().collect::<Answer>());
        }
    }

    fn draft_path(&self, version: u64) -> String {
        format!("{}.{version}.tmp", self.path)
    }

    async fn draft(&self, editor: &mut Client) -> Answer<u64> {
        editor.drift_home();
        let version = editor.actor().unique();
        editor.open(&self.draft_path(version), Opening::CREATE).await?;
        let written = editor.write(0, version).await;
        editor.close().await;
        written.map(|()| version)
    }

    async fn save(&self, editor: &mut Client, version: u64, poke: &Poke) -> Answer {
        poke.send();
        for _ in 0..ATTEMPTS {
            match self.rename(editor, version).await {
                Err(Failed::Refused(_)) => editor.actor().rest(10..60).await,
                renamed => return renamed.map(|()| poke.send()),
            };
        }
        editor.remove(&self.draft_path(version)).await
    }

    async fn rename(&self, editor: &mut Client, version: u64) -> Answer {
        let begun = editor.actor().now();
        self.renames.lock().sent += 1;
        editor.actor().expected = self.of_renames;
        let renamed = editor.change_own_name(&self.draft_path(version), Some(self.path), true).await;
        let actor = editor.actor();
        actor.expected = &[];
        actor.note(begun, self.path, What::Wrote { version, outcome: outcome(&renamed) });
        if is_refused(&renamed, MISSING) {
            actor.note(begun, self.path, What::Sought { found: false });
        } else if renamed.is_ok() || is_taken(&renamed) {
            let problem = renamed.is_err().then(|| "is told that the document is in the way".to_owned());
            actor.note_test(Rule::SaveRefused, self.path, problem);
        }
        let mut all = self.renames.lock();
        all.answered += 1;
        all.took = Duration::from_secs(1).min((all.took + actor.now().since(begun)) / 2);
        renamed
    }

    async fn view(&self, client: &mut Client, last: bool) -> Answer {
        let Renames { sent, answered, took } = *self.renames.lock();
        if sent > answered {
            sleep(took.mul_f64(rand::random())).await;
        }
        let is_strict = client.as_smb().is_some() && client.actor().one_in(2);
        let sharing = if is_strict { ShareAccess::READ } else { Opening::READ.sharing };
        let lease = if client.actor().one_in(2) { Caching::RH } else { Caching::None };
        client.actor().expected = if is_strict { OF_STRICT_VIEWERS } else { OF_VIEWERS };
        let begun = client.actor().now();
        let opening = client.open(self.path, Opening { sharing, lease, ..Opening::READ }).await;
        let opened = client.actor().now();
        if opening.is_ok() || is_refused(&opening, MISSING) {
            client.actor().note(begun, self.path, What::Sought { found: opening.is_ok() });
        }
        opening?;
        client.actor().expected = &["STALE"];
        // The open chooses the file, so the read counts from its beginning.
        let version = version_in(&client.read(0, RECORD_BYTES).await?);
        client.actor().note(begun, self.path, What::Read { version, last });
        let (Some(smb), Some(version)) = (client.as_smb(), version) else { return Ok(()) };
        // The viewer keeps the document open until the renames so far have their answers. Some give way at a break.
        let (awaited, gives_way) = (self.renames.lock().sent, smb.lease().handles() && smb.actor.one_in(2));
        while smb.is_open() && self.renames.lock().answered < awaited && (!gives_way || smb.lease().handles()) {
            smb.wait_for_break(|_| true, LOOK_EVERY).await;
        }
        let sent = smb.actor.now();
        smb.read(0, RECORD_BYTES).await?;
        smb.actor.note_between((opened, sent), self.path, What::KeptOpen { version });
        Ok(())
    }
}

impl Probe for Document {
    async fn look(&self, client: &mut Client, last: bool) -> Answer {
        let viewed = Box::pin(self.view(client, last)).await;
        client.close().await;
        viewed
    }
}
