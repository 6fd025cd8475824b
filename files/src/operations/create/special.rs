//! Opens or makes a special file for an SMB client. The lease table never hears of such an open,
//! because a special file has no data to cache or to lock.

use std::sync::Arc;

use lease::{OpenedAs, OplockLevel};
use storage::Error::{AccessDenied, Exists, InvalidName, NotDirectory, NotFound, PathNotFound};
use storage::{Case, SmbPath, Special, SpecialKind};
use tenure_boxed::boxed;

use super::{Created, Wanted};
use crate::base::budget::Kept;
use crate::base::{AccessMask, Cost, CreateAction, CreateDisposition, CreateOptions, Error, Result};
use crate::operations::special::{LinkFollower, LinkView, SpecialFile};
use crate::operations::{Caller, Open};
use crate::share::Share;

/// Linux asks for only these rights when it changes a link itself, and leaves out
/// FILE_OPEN_REPARSE_POINT. Windows always adds further rights.
const CHANGES_OF_LINK_ITSELF: AccessMask =
    AccessMask::WRITE_ATTRIBUTES.union(AccessMask::WRITE_DAC).union(AccessMask::WRITE_OWNER).union(AccessMask::DELETE);

/// The result of an open whose path has led to a special file.
#[derive(Debug)]
pub enum AtSpecial {
    /// The client has opened the special file itself.
    Opened(Created),
    /// The client has to follow this link, or cannot use this pipe, socket or device.
    Stopped {
        /// The special file.
        file: SpecialFile,
        /// The number of the path's names that come after it.
        names_behind: usize,
    },
}

impl Wanted {
    /// True if the client means the special file at the end of its path, and not a link's target.
    pub(super) fn means_itself(&self, kind: SpecialKind, view: LinkView) -> bool {
        let uses_data = self.desired.intersects(AccessMask::READ_DATA | AccessMask::WRITE_DATA | AccessMask::APPEND_DATA);
        let is_implied = if kind != SpecialKind::Symlink {
            !uses_data
        } else if view.follower == LinkFollower::Client {
            CHANGES_OF_LINK_ITSELF.contains(self.desired) && !self.options.contains(CreateOptions::DIRECTORY_FILE)
        } else {
            // Libraries delete and rename a link as they do a file or a folder.
            let changes_name = self.options.contains(CreateOptions::DELETE_ON_CLOSE) || self.desired.contains(AccessMask::DELETE);
            changes_name && !uses_data && self.path.stream_name().is_none()
        };
        self.options.contains(CreateOptions::OPEN_REPARSE_POINT) || is_implied && self.disposition == CreateDisposition::Open
    }
}

impl Share {
    /// Answers an open that has failed, if a special file on its path is the reason. A previous
    /// `version` is named by its second since 1970.
    #[boxed]
    pub async fn open_special(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        wanted: Wanted,
        version: Option<i64>,
    ) -> Result<Option<AtSpecial>> {
        caller.enter(self)?;
        let mut wanted = wanted.checked(&self.config(), &caller.token)?;
        wanted.path = self.spelled(caller, wanted.path).await?;
        let (live, token, resolve) = (Arc::clone(self), Arc::clone(&caller.token), caller.service.settings.resolver());
        let (path, case) = (wanted.path.clone(), wanted.case());
        let find = move || {
            let snapshot = version.map(|seconds| live.as_of(seconds, &path, &resolve)).transpose()?;
            let (share, path) = snapshot.map_or((live, path), |(share, path)| (Arc::new(share), path));
            let found = share.volume.first_special(&path, case)?;
            let Some((special, behind)) = found.filter(|(special, _)| !share.is_top(&special.path)) else { return Ok(None) };
            let maximal = share.rights_to_special(&token, &special)?;
            Ok(Some((share, special, behind, maximal)))
        };
        let Some((share, special, names_behind, maximal)) = caller.run_opening(self, Cost::Long, find).await?.0 else {
            return Ok(None);
        };
        let is_link = special.kind == SpecialKind::Symlink;
        if !maximal.contains(AccessMask::READ_ATTRIBUTES) {
            Err(AccessDenied.into())
        } else if names_behind > 0 && !is_link {
            Err(PathNotFound.into())
        } else if names_behind == 0 && wanted.disposition == CreateDisposition::Create && wanted.path.stream_name().is_none() {
            Err(Exists.into())
        } else if names_behind > 0 || !wanted.means_itself(special.kind, caller.request.needs.links) {
            Ok(Some(AtSpecial::Stopped { file: SpecialFile::of(&special), names_behind }))
        } else if wanted.path.stream_name().is_some() {
            Err(NotFound.into())
        } else if !is_link && wanted.options.contains(CreateOptions::DIRECTORY_FILE) {
            Err(NotDirectory.into())
        } else {
            share.grant_special(caller, &wanted, special, maximal).await.map(|created| Some(AtSpecial::Opened(created)))
        }
    }

    /// Makes a special file in one step, for a client that has sent its reparse data together with
    /// the CREATE.
    #[boxed]
    pub async fn make_special(self: &Arc<Self>, caller: &mut Caller<'_>, wanted: Wanted, file: SpecialFile) -> Result<Created> {
        caller.enter(self)?;
        caller.audit(self, "create", || wanted.path.clone(), None);
        let wanted = wanted.checked(&self.config(), &caller.token)?;
        // A client without room for the open must make nothing.
        drop(caller.charge(Kept::Open(Kept::path_bytes(&wanted.path)))?);
        let path =
            Some(self.spelled(caller, wanted.path.clone()).await?).filter(|path| path.stream().is_none()).ok_or(InvalidName)?;
        let made = self.make_special_at(caller, &path, file, wanted.case()).await?;
        Ok(Created { action: CreateAction::Created, ..self.grant_special(caller, &wanted, made, AccessMask::FILE_ALL).await? })
    }

    /// Answers the reconnect of an open whose file is gone, if its client has made that file only
    /// to turn it into a special one. Windows makes each link so.
    pub(super) async fn open_in_place_of_placeholder(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        before: &OpenedAs,
    ) -> Result<Option<Created>> {
        let options = CreateOptions::from_bits_retain(before.options);
        if before.action != lease::CreateAction::Created || !options.contains(CreateOptions::OPEN_REPARSE_POINT) {
            return Ok(None);
        }
        let share = Arc::clone(self);
        let path = SmbPath::parse(&before.name)?;
        let token = Arc::clone(&caller.token);
        let find = move || {
            let special = if share.reaches(&path) { share.special_at(&path, Case::Exact)? } else { None };
            special.map(|special| Ok((share.rights_to_special(&token, &special)?, special))).transpose()
        };
        let (maximal, special) = match caller.run_opening(self, Cost::Short, find).await {
            Ok((Some(found), _)) => found,
            Ok((None, _)) | Err(Error::File(NotFound | PathNotFound)) => return Ok(None),
            Err(error) => return Err(error),
        };
        // Another client may have replaced the file, so the open must not change it. WRITE_DATA
        // only lets the client repeat the request that has made the file.
        let reading = AccessMask::from_bits_retain(before.access.0) & AccessMask::FILE_GENERIC_READ;
        let access = reading & maximal | AccessMask::WRITE_DATA;
        let wanted = Wanted::new(special.path.clone(), access, CreateDisposition::Open);
        let created = self.grant_special(caller, &wanted, special, access).await?;
        created.open.note_found_by_name();
        Ok(Some(created))
    }

    /// Opens a special file with the desired rights, if they are among the `maximal` ones.
    pub(crate) async fn grant_special(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        wanted: &Wanted,
        special: Special,
        maximal: AccessMask,
    ) -> Result<Created> {
        let (named, deletes) =
            (wanted.desired.difference(AccessMask::MAXIMUM_ALLOWED), wanted.options.contains(CreateOptions::DELETE_ON_CLOSE));
        if !maximal.contains(named.difference(AccessMask::ACCESS_SYSTEM_SECURITY))
            || deletes && !maximal.contains(AccessMask::DELETE)
        {
            return Err(AccessDenied.into());
        }
        let _room = caller.charge(Kept::Open(Kept::path_bytes(&special.path)))?;
        let granted = if wanted.desired.contains(AccessMask::MAXIMUM_ALLOWED) { named | maximal } else { named };
        let share = Arc::clone(self);
        let token = Arc::clone(&caller.token);
        let view = caller.request.needs.links;
        let hold = move || Ok((share.volume.hold_special(&special)?, share.stat_of_special(&token, &special, view)?, special));
        let ((handle, stat, special), _descriptors) = caller.run_opening(self, Cost::Short, hold).await?;
        let mut open = Open::new(caller.service.next_look(), self, Arc::new(handle), granted, wanted.options);
        if self.view.version.is_some() {
            open.key.file = self.shown_id(caller, &open.handle).await?;
            caller.client().inspect(|client| self.descriptors.assign(client));
        }
        let open = Arc::new(open.of_special(special, stat));
        caller.hold(&open);
        if deletes {
            caller.audit_open(&open, "delete", None);
        }
        Ok(Created { open, action: CreateAction::Opened, lease: None, oplock: OplockLevel::None, durable: None, stat, maximal })
    }
}
