//! Redirects a request to the target of a symbolic link, for a client that does not follow links
//! itself (docs/links.md).

use std::sync::Arc;

use storage::{SmbPath, SpecialKind};
use tenure_boxed::boxed;

use super::{Created, Wanted};
use crate::base::{AccessMask, Cost, CreateDisposition, CreateOptions, FileError, Result};
use crate::operations::special::{LastName, LinkFollower};
use crate::operations::{Caller, Open};
use crate::share::Share;

/// The table keeps these two among an open's options, so that they hold after a failover too.
const BEHIND_LINK: CreateOptions = CreateOptions::from_bits_retain(lease::OPTION_BEHIND_LINK);
const NAMED_BY_LINK: CreateOptions = CreateOptions::from_bits_retain(lease::OPTION_NAMED_BY_LINK);
/// An open has one of these options if its client knows it by a path with a link.
pub(super) const THROUGH_LINK: CreateOptions = BEHIND_LINK.union(NAMED_BY_LINK);

impl Wanted {
    /// True if [`Share::follow_links`] has replaced a link on the path.
    pub fn is_through_link(&self) -> bool {
        self.options.intersects(THROUGH_LINK)
    }
}

impl Share {
    /// The same request with the links on its path resolved. None if the client has to follow a link
    /// itself. `version` is the time of a snapshot, in seconds since 1970.
    #[boxed]
    pub async fn follow_links(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        wanted: Wanted,
        version: Option<i64>,
    ) -> Result<Option<Wanted>> {
        let view = caller.request.needs.links;
        if !self.follows_links_for(view) {
            return Ok(None);
        }
        caller.enter(self)?;
        let is_of_stream = wanted.path.stream_name().is_some();
        let is_new = wanted.disposition == CreateDisposition::Create && !is_of_stream;
        let means_link = wanted.clone().checked(&self.config(), &caller.token)?.means_itself(SpecialKind::Symlink, view);
        let last = if is_new || means_link { LastName::Keep } else { LastName::Follow };
        let live = Arc::clone(self);
        let token = Arc::clone(&caller.token);
        let snapshots = caller.service.settings.resolver();
        let path = wanted.path.clone();
        let resolve = move || {
            let share = match version {
                Some(seconds) => Arc::new(live.as_of(seconds, &live.in_volume(path.clone()), &snapshots)?.0),
                None => live,
            };
            share.resolve_links(&token, &path, last)
        };
        let Some(resolved) = caller.run_opening(self, Cost::Long, resolve).await?.0 else { return Ok(None) };
        if !resolved.has_links {
            return Ok(Some(wanted));
        }
        let mark = if resolved.is_named_by_link { NAMED_BY_LINK } else { BEHIND_LINK };
        let deletes_existing = wanted.options.contains(CreateOptions::DELETE_ON_CLOSE) && !is_new && !is_of_stream;
        if deletes_existing && forbids_deletion(caller, mark, &resolved.path) {
            return Ok(None);
        }
        Ok(Some(Wanted { path: resolved.path, options: wanted.options | mark, ..wanted }))
    }

    /// Resolves the links on the way to the new name of a rename or a hard link. Both paths are of
    /// the volume. None if the node follows no link there.
    pub(crate) async fn follow_links_toward(self: &Arc<Self>, caller: &mut Caller<'_>, path: &SmbPath) -> Result<Option<SmbPath>> {
        if !self.follows_links_for(caller.request.needs.links) {
            return Ok(None);
        }
        let share = Arc::clone(self);
        let token = Arc::clone(&caller.token);
        let path = path.seen_from(&self.view.top).ok_or(FileError::PathNotFound)?;
        let resolved = caller.run_opening(self, Cost::Long, move || share.resolve_links(&token, &path, LastName::Keep)).await?.0;
        Ok(resolved.filter(|resolved| resolved.has_links).map(|resolved| self.in_volume(resolved.path)))
    }
}

/// True if an open through a link must not delete the file at this real path.
fn forbids_deletion(caller: &Caller<'_>, options: CreateOptions, path: &SmbPath) -> bool {
    let could_be_deleting_tree =
        caller.request.needs.links.follower == LinkFollower::NodeExceptToDelete && !caller.waiter.is_saving(path);
    options.contains(NAMED_BY_LINK) || could_be_deleting_tree
}

impl Open {
    /// True if the node has followed a link on the client's path.
    pub fn is_through_link(&self) -> bool {
        self.options.intersects(THROUGH_LINK)
    }

    /// Fails if the deletion would hit a link's target, although the client probably means only the
    /// link or the tree that contains the link.
    pub(crate) fn check_deletion_through_link(&self, caller: &Caller<'_>) -> Result<()> {
        if self.is_through_link() && !self.is_stream() && forbids_deletion(caller, self.options, &self.path()) {
            return Err(FileError::AccessDenied.into());
        }
        Ok(())
    }

    /// Fails if the client has named a link to this file. The client then means the link's name, so
    /// the file must keep its own.
    pub(crate) fn refuse_if_named_by_link(&self) -> Result<()> {
        if self.options.contains(NAMED_BY_LINK) { Err(FileError::AccessDenied.into()) } else { Ok(()) }
    }
}

pub(super) fn may_mean_link(share: &Share, wanted: &Wanted) -> bool {
    let only_opens = wanted.disposition == CreateDisposition::Open && wanted.path.stream().is_none();
    wanted.desired.contains(AccessMask::DELETE)
        && only_opens
        && !wanted.has_posix_extensions()
        && share.volume.is_unix()
        && share.config().follow_symlinks
}

/// Opens a symbolic link for a client that wants to delete it, on a share with Unix permissions.
/// The open is one of the link's target, without DELETE. So nothing that the table does for it can
/// delete the target.
pub(super) async fn open_link(caller: &mut Caller<'_>, share: &Arc<Share>, mut wanted: Wanted) -> Result<Created> {
    let actor = share.actor(&caller.token)?.filter(|_| !share.is_read_only_for(&caller.token)).ok_or(FileError::AccessDenied)?;
    let (of_share, path) = (Arc::clone(share), wanted.path.clone());
    let check = move || {
        of_share.check_new_name(&path)?;
        of_share
            .volume
            .remove_entry(&path, true, false, |above, owner| actor.deletes_in(above, owner) && actor.may_unlink(above, owner))
    };
    caller.run(share, Cost::Long, check).await?;
    let (path, deletes) = (wanted.path.clone(), wanted.options.contains(CreateOptions::DELETE_ON_CLOSE));
    wanted.desired = wanted.desired.difference(AccessMask::DELETE) | AccessMask::READ_ATTRIBUTES;
    wanted.options.remove(CreateOptions::DELETE_ON_CLOSE);
    let created = share.open_file(caller, wanted, None).await?;
    created.open.link.lock().replace((path, deletes));
    Ok(created)
}
