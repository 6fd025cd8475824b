//! Step 4 of a CREATE: decides whether the open may exist beside the file's other opens, and what
//! its client may cache. The first of these modules that can decide does so:
//!
//! | module | decides |
//! | --- | --- |
//! | [`look`] | an open that only reads or sets attributes |
//! | [`early`] | the only open of a file in a folder that this node has borrowed |
//! | [`look::brief`] | an open that only renames or deletes a file that nobody has open |
//! | [`ask`] | any other open, through the log |

pub(super) mod ask;
pub(super) mod early;
pub(super) mod look;

use std::sync::Arc;
use std::time::Instant;

use lease::{Folder, Rejection, Seal};
use storage::SmbPath;
use tenure_sdk::Opened;

use super::resolve::Target;
use super::{Created, Wanted};
use crate::base::{AccessMask, CreateOptions, Error, Result};
use crate::operations::Caller;
use crate::operations::caller::Purpose;
use crate::share::Share;
use crate::table::NamesMark;

pub(super) enum Decision {
    /// The open needs no grant, and is complete.
    Unrecorded(Created),
    Granted(Granted),
}

/// An open that the table or the custodian has granted.
pub(super) struct Granted {
    pub(super) opened: Opened,
    pub(super) asked_at: Instant,
    /// The custodian has granted it.
    pub(super) is_early: bool,
    /// Present for an early open that its client can reclaim.
    pub(super) seal: Option<Seal>,
    /// The path by which the file was found, if the file may have lost it since.
    pub(super) doubted_path: Option<SmbPath>,
}

/// `mark` is the count of the changes of names from before the lookup of `target`.
pub(super) async fn grant(
    caller: &mut Caller<'_>,
    share: &Arc<Share>,
    wanted: &Wanted,
    target: &Target,
    mark: NamesMark,
) -> Result<Decision> {
    let path = target.handle.path();
    let asked_at = Instant::now();
    let parent = target.handle.parent();
    let deletes = wanted.options.contains(CreateOptions::DELETE_ON_CLOSE);
    let folder = Folder::beside(&target.handle.key(), parent).key();
    if target.made && target.handle.stream_name().is_none() && caller.service.deletes(&folder).await == Some(true) {
        // MS-FSA 2.1.5.1: a folder that is marked for deletion gets no new entry.
        return Err(Error::Rejected(Rejection::DeletePending));
    }
    let writes = wanted.overwrites() || wanted.desired.intersects(AccessMask::WRITE_DATA | AccessMask::APPEND_DATA);
    if writes && target.handle.is_used_in_other_share() {
        return Err(Error::Rejected(Rejection::SharingViolation));
    }
    if let Some(created) = look::open(caller, share, wanted, target).await? {
        return Ok(Decision::Unrecorded(created));
    }
    if deletes {
        // A file that is made for deletion is a program's temporary one.
        if !target.made {
            share.prepare_deletion(caller, &target.handle).await?;
        }
        caller.service.tell_looks_at(&target.handle.key()).await;
    }
    if target.may_be_new {
        caller.service.await_maker(&target.handle.key(), target.handle.parent()).await;
    }
    let mut granted = if let Some(early) = early::open(caller, share, wanted, target).await {
        Granted { opened: early.opened, asked_at, is_early: true, seal: early.seal, doubted_path: None }
    } else if matches!(caller.request.purpose, Some(Purpose::Close | Purpose::Rename))
        // The search for a recycle bin can find the file under a name that a rival has given it.
        && target.handle.path() == path
        && let Some(created) = Box::pin(look::brief(caller, share, wanted, target)).await?
    {
        return Ok(Decision::Unrecorded(created));
    } else {
        if deletes || caller.request.purpose == Some(Purpose::Mark) {
            caller.note_deletion(share, &target.handle)?;
        }
        let opened = ask::ask(caller, share, wanted, target).await?;
        Granted { opened, asked_at, is_early: false, seal: None, doubted_path: None }
    };
    // The last step catches a file that has moved, but skips new files. An early overwrite needs
    // the present number of links before it empties the file.
    let needs_check =
        if target.made { caller.service.may_have_changed_names(mark) } else { granted.is_early && wanted.overwrites() };
    let early_id = granted.is_early.then_some(granted.opened.open);
    let has_moved = needs_check && Box::pin(early::check_folder(caller, share, target, parent, early_id)).await?;
    // The table holds an open back while a name of its file changes, and then grants it for the
    // file that had the name.
    if !target.made && (has_moved || caller.service.may_have_changed_names(mark)) {
        granted.doubted_path = Some(path);
    }
    Ok(Decision::Granted(granted))
}
