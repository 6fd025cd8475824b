//! Passes a CREATE to the file service: for a file, a previous version or a special file.

use std::sync::Arc;
use std::time::UNIX_EPOCH;

use files::FileError::{AccessDenied, Exists, NotFound, PathNotFound};
use files::posix::SpecialKind;
use files::{AtSpecial, Created, Error, Kind, LinkFollower, Progress, Share, SpecialFile, Waiter as _, Wanted};

use super::check::check;
use crate::handler::names;
use crate::handler::reparse::{self, Place};
use crate::ntstatus::status;
use crate::request::Context;
use crate::wire::create::{AccessMask, CreateDisposition, CreateOptions, CreateRequest};
use crate::wire::info::FileClass;
use crate::wire::ioctl::{IS_FSCTL, IoctlRequest, codes};
use crate::wire::reparse::ReparsePoint;
use crate::wire::set_info::SetInfoRequest;
use crate::wire::{Command, FileTime, HeaderFlags, NtStatus};

/// The most tries of an open whose name other clients give to files and links by turns.
const TRIES_MAX: usize = 2;
/// The most resolutions of a path whose links other clients keep changing.
const RESOLUTIONS_MAX: usize = 8;

/// The reason for which a CREATE has opened nothing.
#[derive(Debug)]
pub(super) enum Refused {
    With(NtStatus),
    /// An earlier try has made the change that the compound asks for.
    DoneBefore,
    /// The client has to follow a symbolic link, and to add the `unparsed` rest of its path.
    AtLink {
        link: ReparsePoint,
        unparsed: String,
    },
}

impl Refused {
    pub(super) fn status(&self) -> NtStatus {
        match self {
            Refused::With(status) => *status,
            Refused::DoneBefore => NtStatus::FILE_CLOSED,
            Refused::AtLink { .. } => NtStatus::STOPPED_ON_SYMLINK,
        }
    }
}

impl From<NtStatus> for Refused {
    fn from(status: NtStatus) -> Refused {
        Refused::With(status)
    }
}

impl From<Error> for Refused {
    fn from(error: Error) -> Refused {
        Refused::With(status(error))
    }
}

/// A CREATE, and the place that its symbolic links lead to.
#[derive(Clone, Copy)]
struct CreateAttempt<'a> {
    request: &'a CreateRequest<'a>,
    /// The second of the previous version that it names.
    version: Option<i64>,
    /// The request with its links resolved, once the node has followed them.
    followed: Option<&'a Wanted>,
}

impl CreateAttempt<'_> {
    fn wanted(self, context: &Context) -> Result<Wanted, NtStatus> {
        self.followed.cloned().map_or_else(|| check(context, self.request), Ok)
    }
}

/// Opens the path as the client has sent it. The node looks for links only after that has failed,
/// so that a path without links costs no further lookup.
pub(super) async fn open(context: &mut Context, share: &Arc<Share>, request: &CreateRequest<'_>) -> Result<Created, Refused> {
    let version = request.contexts.timewarp.map(|time| seconds_of(time).ok_or(NtStatus::OBJECT_NAME_NOT_FOUND)).transpose()?;
    let attempt = CreateAttempt { request, version, followed: None };
    // The table has the first try of a replay under its resolved path.
    if context.header.flags.contains(HeaderFlags::REPLAY)
        && let Some(created) = Box::pin(open_through_links(context, share, attempt)).await?
    {
        return Ok(created);
    }
    match open_path(context, share, attempt).await {
        Err(at_link @ Refused::AtLink { .. }) => Box::pin(open_through_links(context, share, attempt)).await?.ok_or(at_link),
        opened => opened,
    }
}

/// None if the node follows no link for this request.
async fn open_through_links(
    context: &mut Context,
    share: &Arc<Share>,
    attempt: CreateAttempt<'_>,
) -> Result<Option<Created>, Refused> {
    for _ in 0..RESOLUTIONS_MAX {
        let wanted = attempt.wanted(context)?;
        let Some(followed) = share.follow_links(&mut context.caller()?, wanted, attempt.version).await? else { break };
        // After a stop at the link, a library that follows links itself can still delete the file
        // by its real path.
        if followed.is_through_link() && would_refuse_deletion(context, &followed) {
            break;
        }
        context.forget_audited();
        match open_path(context, share, CreateAttempt { followed: Some(&followed), ..attempt }).await {
            // Another client has just put a link on the resolved path.
            Err(Refused::AtLink { .. }) => {}
            Err(taken @ Refused::With(NtStatus::OBJECT_NAME_COLLISION)) => {
                context.note(Progress::NameTaken(&followed.path));
                return Err(taken);
            }
            opened => return opened.map(Some),
        }
    }
    Ok(None)
}

/// True if the compound opens a file behind a link only to delete it, and the node would refuse
/// that.
fn would_refuse_deletion(context: &Context, wanted: &Wanted) -> bool {
    let Some((Command::SetInfo, message)) = context.following.first() else { return false };
    // smbprotocol clears the attributes before it deletes, so any class but a rename counts.
    let renames = SetInfoRequest::decode(message).is_ok_and(|set| set.class == FileClass::Rename.code());
    let deletes = wanted.desired.contains(AccessMask::DELETE) && !wanted.desired.contains(AccessMask::WRITE_DATA) && !renames;
    deletes && context.link_view().follower == LinkFollower::NodeExceptToDelete && !context.is_saving(&wanted.path)
}

/// Opens a path without following a link.
async fn open_path(context: &mut Context, share: &Arc<Share>, attempt: CreateAttempt<'_>) -> Result<Created, Refused> {
    let CreateAttempt { request, version, .. } = attempt;
    let mut wanted = attempt.wanted(context)?;
    let mut opened = match (version, announced_special(context, share, &wanted)) {
        (Some(seconds), _) => share.open_version(&mut context.caller()?, wanted, seconds).await,
        (None, Some(file)) => Box::pin(make_special(context, share, wanted, file)).await?,
        (None, None) => open_file(context, share, attempt, wanted).await?,
    };
    for tries in 0..TRIES_MAX {
        // The service fails with one of these errors at a special file.
        if !matches!(opened, Err(Error::File(AccessDenied | PathNotFound | Exists))) || !share.shows_specials(context.posix) {
            break;
        }
        wanted = attempt.wanted(context)?;
        let at_last_name = Error::File(if context.posix { Exists } else { AccessDenied });
        let may_have_gone =
            version.is_none() && wanted.disposition != CreateDisposition::Create && opened.as_ref().err() == Some(&at_last_name);
        match share.open_special(&mut context.caller()?, wanted.clone(), version).await {
            Ok(Some(AtSpecial::Opened(created))) => return Ok(created),
            Ok(Some(AtSpecial::Stopped { file, names_behind })) if file.kind == SpecialKind::Symlink => {
                let unparsed = names::unparsed(&request.name, &wanted.path, names_behind);
                return Err(Refused::AtLink { link: reparse::of_host(&file, context.posix), unparsed });
            }
            Ok(Some(AtSpecial::Stopped { .. })) => return Err(NtStatus::IO_REPARSE_TAG_NOT_HANDLED.into()),
            // Another client may have deleted or replaced a special file between the two lookups.
            Ok(None) | Err(Error::File(NotFound)) if may_have_gone && tries + 1 < TRIES_MAX => {
                context.forget_audited();
                opened = Box::pin(open_file(context, share, attempt, wanted)).await?;
            }
            Ok(None) => break,
            Err(error) => return Err(error.into()),
        }
    }
    Ok(opened?)
}

fn seconds_of(time: FileTime) -> Option<i64> {
    Some(time.to_system()?.duration_since(UNIX_EPOCH).ok()?.as_secs().cast_signed())
}

/// The special file into which the next request of the frame turns a new entry. Linux makes each
/// link so, and no other client then sees an empty file in its place.
fn announced_special(context: &Context, share: &Share, wanted: &Wanted) -> Option<SpecialFile> {
    let (_, message) = context.following.first().filter(|(command, _)| *command == Command::Ioctl)?;
    let control = IoctlRequest::decode(message)
        .ok()
        .filter(|control| (control.code, control.flags) == (codes::SET_REPARSE_POINT, IS_FSCTL))?;
    let kind = if wanted.options.contains(CreateOptions::DIRECTORY_FILE) { Kind::Directory } else { Kind::File };
    let would_succeed = wanted.disposition == CreateDisposition::Create && wanted.desired.contains(AccessMask::WRITE_ATTRIBUTES);
    // The control itself reports a wrong buffer.
    let file = reparse::to_host(control.input, Place { path: &wanted.path, kind, is_posix: context.posix }).ok()?;
    (would_succeed && share.shows_specials(context.posix) && context.is_next_authentic()).then_some(file)
}

async fn make_special(
    context: &mut Context,
    share: &Arc<Share>,
    wanted: Wanted,
    file: SpecialFile,
) -> Result<files::Result<Created>, NtStatus> {
    let is_repeat = context.client_repeats_requests() && context.begin_special(share, &wanted.path, &file).await?;
    let caller = &mut context.caller()?;
    Ok(if is_repeat {
        share.open_special_as_repeat(caller, wanted, file).await
    } else {
        share.make_special(caller, wanted, file).await
    })
}

/// Opens or makes a file or a folder. The inner result is that of the file service.
async fn open_file(
    context: &mut Context,
    share: &Arc<Share>,
    attempt: CreateAttempt<'_>,
    wanted: Wanted,
) -> Result<files::Result<Created>, NtStatus> {
    context.begin_opening(wanted.lease.map(|lease| lease.key))?;
    if let Some(guid) = wanted.create_guid() {
        // It can be asked for again on another connection, and is found by its CreateGuid.
        context.outlive_connection()?;
        if wanted.replay {
            context.life.tell_use(context.session()?.client, guid).await;
        }
    }
    // A Mac repeats a CREATE with its CreateGuid, but without the replay flag.
    let may_be_unflagged = wanted.create_guid().is_some() && !wanted.replay && context.is_mac() && context.is_of_returned_client();
    let may_outlive_name = context.posix || context.is_linux() || wanted.is_through_link();
    Ok(match share.open(&mut context.caller()?, wanted).await {
        Err(Error::File(Exists) | Error::Rejected(lease::Rejection::DuplicateObjectId)) if may_be_unflagged => {
            let wanted = Wanted { replay: true, ..attempt.wanted(context)? };
            Box::pin(share.open(&mut context.caller()?, wanted)).await
        }
        // The path leads to another file now. The client still has the old one open under this key.
        Err(Error::Rejected(lease::Rejection::KeyOnOtherFile)) if may_outlive_name => {
            let wanted = Wanted { lease: None, ..attempt.wanted(context)? };
            Box::pin(share.open(&mut context.caller()?, wanted)).await
        }
        opened => opened,
    })
}
