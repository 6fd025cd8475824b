//! Makes a special file under an intent, and finishes one whose node was lost (docs/intents.md).

use std::sync::Arc;
use std::time::{Duration, Instant};

use lease::{Folder, Intent, PlannedSpecial, Rejection};
use storage::{Case, Link, NewSpecial, Object, Permit, SmbPath, Special, SpecialKind};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::hold::Change;
use super::{By, CONTENDED_FOR};
use crate::base::{Cost, Error, Event, Result};
use crate::operations::Caller;
use crate::share::Share;

/// The pause while another request makes a special file of the same name.
const RIVAL_POLL: Duration = Duration::from_millis(20);

/// The log keeps this value, so the numbers of the kinds must not change.
fn fingerprint(kind: SpecialKind, target: &[u8]) -> u64 {
    let (code, major, minor) = match kind {
        SpecialKind::Symlink => (0, 0, 0),
        SpecialKind::Pipe => (1, 0, 0),
        SpecialKind::Socket => (2, 0, 0),
        SpecialKind::Character(major, minor) => (3, major, minor),
        SpecialKind::Block(major, minor) => (4, major, minor),
    };
    xxh3_64_with_seed(&[&major.to_le_bytes(), &minor.to_le_bytes(), target].concat(), code)
}

/// The change that makes a special file, and the file once that change has succeeded.
fn creation(link: Link, new: NewSpecial, case: Case) -> (Change, impl Future<Output = Result<Special>>) {
    let (sender, receiver) = tokio::sync::oneshot::channel();
    let change = move |share: &Share, permit: Permit<'_>| {
        let (object, changed) = share.volume.create_special_exactly(&link, &new, case, permit)?;
        share.changes.tell(&[Event::linked(link.path)]);
        // The request may have been cancelled meanwhile.
        sender.send(object).ok();
        Ok(changed)
    };
    let made = async {
        match receiver.await {
            Ok(Object::Special(special)) => Ok(*special),
            // A program on the host has replaced it at once.
            Ok(Object::File(_)) | Err(_) => Err(storage::Error::Exists.into()),
        }
    };
    (Box::new(change), made)
}

impl Share {
    /// Makes a special file under a free name.
    pub(crate) async fn add_special(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        by: By,
        link: Link,
        new: NewSpecial,
        case: Case,
    ) -> Result<Special> {
        let begun = Instant::now();
        loop {
            let share = Arc::clone(self);
            let path = link.path.clone();
            let name_changes = caller.service.name_changes();
            // The name must be free before the intent. A resolver would otherwise take an older file
            // for the new one.
            if caller.run(self, Cost::Short, move || share.special_at(&path, case)).await?.is_some() {
                return Err(storage::Error::Exists.into());
            }
            let plan = PlannedSpecial {
                fingerprint: fingerprint(new.kind, &new.target),
                owners: new.owners,
                mode: new.mode,
                name_changes,
            };
            let folder = Folder { volume: self.volume.id(), id: link.folder };
            let intent = Intent::make_special(folder, link.path.to_string().into(), plan);
            let (change, made) = creation(link.clone(), new.clone(), case);
            match self.change_names(caller, by, intent, change).await {
                Err(Error::Rejected(Rejection::SharingViolation)) if begun.elapsed() > CONTENDED_FOR => {
                    return Err(Error::Unavailable);
                }
                Err(Error::Rejected(Rejection::SharingViolation)) => tokio::time::sleep(RIVAL_POLL).await,
                Err(error) => return Err(error),
                Ok(()) => return made.await,
            }
        }
    }

    /// The special file that has this path of the volume. It blocks.
    pub(crate) fn special_at(&self, path: &SmbPath, case: Case) -> storage::Result<Option<Special>> {
        let first = self.volume.first_special(path, case)?;
        Ok(first.filter(|(_, names_behind)| *names_behind == 0).map(|(special, _)| special))
    }

    /// Finishes the special file of an intent in doubt. False if its node has not made it. It
    /// blocks.
    pub(crate) fn finish_special(&self, path: &str, plan: PlannedSpecial) -> storage::Result<bool> {
        use storage::Error::{AccessDenied, InvalidName, NotDirectory, NotFound, PathNotFound};
        // The path has a short name for one that SMB cannot say, and only SMB's lookup finds that.
        let case = if path.contains('~') { Case::Ignored } else { Case::Exact };
        match SmbPath::parse(path).and_then(|path| self.special_at(&path, case)) {
            Ok(Some(special)) if fingerprint(special.kind, &special.target) == plan.fingerprint => {
                self.volume.finish_special(&special, plan.owners, plan.mode).map(|()| true)
            }
            Ok(_) | Err(NotFound | PathNotFound | NotDirectory | InvalidName | AccessDenied) => Ok(false),
            Err(error) => Err(error),
        }
    }
}
