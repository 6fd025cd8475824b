//! Changes names while the cluster is at an older rule level. The table then has no intent that
//! keeps other clients from those names.

use std::sync::Arc;

use lease::{Command, Folder, ForeignAccess, Intent, NameChange, Operation, Rejection};
use storage::{Case, Link, NewSpecial, Special};

use super::hold::{Change, Hold};
use super::{By, special};
use crate::caller::Caller;
use crate::error::{Error, Result};
use crate::repeats::NameEvent;
use crate::service::Maker;
use crate::share::{Cost, Share};

/// Below rule level 27 the server announces the folder of a special file, and reports the file
/// afterwards.
pub(super) async fn add_special(
    caller: &mut Caller<'_>,
    share: &Arc<Share>,
    by: By,
    link: Link,
    new: NewSpecial,
    case: Case,
) -> Result<Special> {
    caller.check_client_stays()?;
    let maker = Maker::new(&caller.service, share, caller.waiter.departure());
    while !maker.announce(link.folder, &link.path) {
        if !maker.wait().await? {
            return Err(Error::Unavailable);
        }
    }
    let folder = Folder { volume: share.volume.id(), id: link.folder };
    let path: Arc<str> = link.path.to_string().into();
    let syncs = matches!(by, By::Nfs) || share.config().continuously_available;
    let (change, made) = special::creation(link, new, case);
    let changed = share.change_under(caller, (Hold::None, Arc::clone(&path)), (change, syncs), Cost::Long).await;
    if matches!(changed, Ok(()) | Err(Error::File(storage::Error::Io(_)))) {
        caller.service.table.foreign_access(&ForeignAccess::changing_folder(folder)).await?;
    }
    changed?;
    let made = made.await?;
    caller.note_made(made.id)?;
    caller.note_name(share, NameEvent::Given, &path);
    Ok(made)
}

/// Below rule level 12 the server asks before the change, to break the caching that is in the way.
/// It asks again afterwards, to break what the table has granted in between.
pub(super) async fn change_names(
    caller: &mut Caller<'_>,
    share: &Arc<Share>,
    intent: &Intent,
    change: (Change, bool),
) -> Result<()> {
    if matches!(&intent.change, NameChange::Link(name) if name.replaces.is_some()) {
        // Only an intent can ask the clients that have the other file open.
        return Err(storage::Error::AccessDenied.into());
    }
    let (service, asked) = (Arc::clone(&caller.service), intent.without_hold());
    caller.answer_to(service.table.begin_call(&asked)?).await?;
    let _underway = service.changes.token();
    let changed = share.change_under(caller, (Hold::None, Arc::clone(&intent.path)), change, Cost::Long).await;
    let like_asked = |operation| match intent.through {
        Some((session, open)) => Command::Operate { session, open, operation },
        None => Command::ForeignAccess(ForeignAccess { file: intent.file.clone(), parent: Some(intent.folder), operation }),
    };
    let mut reports = vec![asked];
    if let NameChange::Rename(name) = &intent.change {
        // The table has had the file under its new name since the first request.
        if changed.is_err() {
            reports.push(like_asked(Operation::Rename {
                name: Arc::clone(&intent.path),
                parent: Some(intent.folder),
                replaces: None,
            }));
        } else if name.folder != intent.folder && intent.through.is_some() {
            reports.push(like_asked(Operation::Link { parent: Some(intent.folder) }));
        }
    }
    let mut reported = Ok(());
    for command in reports {
        reported = reported.and(report(caller, intent, &command).await);
    }
    changed.and(reported)
}

async fn report(caller: &mut Caller<'_>, intent: &Intent, command: &Command) -> Result<()> {
    let pending = caller.service.table.begin_call(command)?;
    match caller.answer_after_change(pending).await {
        // A client has opened one of the files since, or the open has ended. The leases on the folders still have to break.
        Err(Error::Rejected(
            Rejection::SharingViolation
            | Rejection::AccessDenied
            | Rejection::NoSuchOpen
            | Rejection::NoSuchSession
            | Rejection::Cancelled,
        )) => {
            for folder in [Some(intent.folder), intent.new_name().map(|name| name.folder)].into_iter().flatten() {
                caller.service.table.foreign_access(&ForeignAccess::changing_folder(Folder::beside(&intent.file, folder))).await?;
            }
            Ok(())
        }
        answer => answer.map(drop),
    }
}
