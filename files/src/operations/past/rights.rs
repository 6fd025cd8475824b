//! The permissions of a restored entry. Each function blocks.
//!
//! A copy gets the permissions that its version had. Somebody may have narrowed those of its place
//! since then, so a restore checks that first.

use identity::sid::{CREATOR_GROUP, CREATOR_OWNER};
use policy::widening::{acl_gives_more, lets_more_pass, runs_as_other, unix_rights_give_more};
use policy::{Descriptor, ShareSpec, file};
use storage::Error::{AccessDenied, NotFound, PathNotFound};
use storage::{Extra, Handle, Kind, NewFile, SmbPath, UnixChange, UnixRights};

use crate::share::Share;

/// The permissions for a copy of a version.
pub(super) fn of_copy(share: &ShareSpec, version: &Handle) -> storage::Result<NewFile> {
    let own = version.extra(Extra::SecurityDescriptor)?;
    let volume = version.volume();
    if !volume.is_unix() {
        return Ok(NewFile::like(volume, version.kind(), &file::for_copy(share, &own, version.above(), version.kind())));
    }
    let mut rights = UnixRights::decode(&own);
    // The copy would make a cancelled ACL count again.
    if rights.is_cancelled && !share.unix.lists_only {
        rights.descriptor.clear();
    }
    Ok(NewFile { rights: UnixChange::to(rights), ..NewFile::like(volume, version.kind(), &own) })
}

/// True unless the node has put this entry into a bin. A user can also make folders in the user's
/// bin, and so offer a file for any place of the share.
pub(super) fn is_planted(version: &Handle, depth_in_bin: usize) -> storage::Result<bool> {
    if version.kind() == Kind::Directory {
        return Ok(!version.is_copy_in_bin(version.above())?);
    }
    if !version.has_place_from_deletion()? {
        return Ok(true);
    }
    if depth_in_bin == 1 {
        return Ok(false);
    }
    let folder = version.volume().open_existing(&version.path().parent().unwrap_or_default())?;
    Ok(!folder.is_copy_in_bin(folder.above())?)
}

/// A version, and how it is to come back.
pub(super) struct Comparison<'a> {
    pub(super) version: &'a Handle,
    /// The path that it had.
    pub(super) original: &'a SmbPath,
    /// The number of its names below its bin, if it is in one.
    pub(super) depth_in_bin: Option<usize>,
    /// The copy replaces a file, so the rights of its former owner count too.
    pub(super) replaces: bool,
}

impl Comparison<'_> {
    /// True if the version lets somebody read or write whom today's permissions do not.
    pub(super) fn gives_more_than(&self, today: &Share) -> storage::Result<bool> {
        let config = today.config();
        let version = self.version;
        let former = version.extra(Extra::SecurityDescriptor)?;
        let acl = |own: &[u8], above: &[Vec<u8>], kind| Descriptor::kept(own).completed(&config, above, kind);
        let (levels_up, nearest) = nearest_entry(today, self.original)?;
        let present = nearest.extra(Extra::SecurityDescriptor)?;

        if today.volume.is_unix() {
            // With Unix permissions a user has to pass today's folders to reach the copy. So only
            // an entry that has the same path today is compared.
            if levels_up > 0 {
                return Ok(runs_as_other(&UnixRights::decode(&former), 0));
            }
            return Ok(self.gives_more_in_unix(&config, &former, &present));
        }
        let former_acl = acl(&former, version.above(), version.kind());
        let present_acl = acl(&present, nearest.above(), nearest.kind());
        if levels_up == 0 {
            let inherited = |acl: &Descriptor| acl.handed_down(Kind::File, &CREATOR_OWNER, &CREATOR_GROUP);
            let for_new_files = inherited(&former_acl).zip(inherited(&present_acl));
            let hands_more_down = for_new_files.is_some_and(|(former, present)| acl_gives_more(&former, &present, false));
            return Ok(hands_more_down || acl_gives_more(&former_acl, &present_acl, !self.replaces));
        }
        // Today's folder protects a file with a mode, and gives its ACL to one that has had none.
        if former_acl.has_unix_rules() || file::has_default_acl(&former, version.above()) {
            return Ok(false);
        }
        // A file may always have been more open than its folder, and that is no new right. So the
        // check is needed only if the folder's ACL has been narrowed since. A snapshot has the
        // folder's former ACL. A bin lacks it, so the folder then counts as narrowed.
        let has_narrowed = self.depth_in_bin.is_some()
            || version.above().len().checked_sub(levels_up).is_none_or(|depth| {
                acl_gives_more(&acl(&version.above()[depth], &version.above()[..depth], Kind::Directory), &present_acl, false)
            });
        let with_same_owners =
            Descriptor { owner: former_acl.owner.clone(), group: former_acl.group.clone(), ..Descriptor::default() };
        let of_new_entry = with_same_owners.completed(&config, &nearest.with_above()?, version.kind());
        Ok(has_narrowed && acl_gives_more(&former_acl, &of_new_entry, true))
    }

    /// True if the version's folders may have kept somebody out whom today's folders let pass. A
    /// user could otherwise make a folder with a lost one's name, and have its files restored into it.
    pub(super) fn has_lost_protection(&self, today: &Share) -> storage::Result<bool> {
        let config = today.config();
        let acl = |own: &[u8], above: &[Vec<u8>], kind| Descriptor::kept(own).completed(&config, above, kind);
        let former = self.version.above();
        let own = self.version.extra(Extra::SecurityDescriptor)?;
        // An ACL protects its file in any folder.
        if !today.volume.is_unix() && !acl(&own, former, self.version.kind()).has_unix_rules() {
            return Ok(false);
        }
        // Only the folders below a bin are copies of former ones.
        let known = self.depth_in_bin.map_or(former.len(), |depth| depth.saturating_sub(1));
        if self.depth_in_bin.is_some() {
            for copy in std::iter::successors(self.version.path().parent(), SmbPath::parent).take(known) {
                if self.version.volume().open_existing(&copy)?.has_had_other_permissions()? {
                    return Ok(true);
                }
            }
        }
        // The restore makes the missing folders as they were.
        let (missing, nearest) = nearest_entry(today, &self.original.parent().unwrap_or_default())?;
        let present = nearest.with_above()?;
        let former_depths = (0..former.len()).rev().take(known).skip(missing);
        let mut pairs = former_depths.zip((0..present.len()).rev());
        Ok(pairs.any(|(before, now)| {
            if today.volume.is_unix() {
                return lets_more_pass(&UnixRights::decode(&present[now]), &UnixRights::decode(&former[before]));
            }
            let former_acl = acl(&former[before], &former[..before], Kind::Directory);
            acl_gives_more(&acl(&present[now], &present[..now], Kind::Directory), &former_acl, false)
        }))
    }

    fn gives_more_in_unix(&self, share: &ShareSpec, former: &[u8], present: &[u8]) -> bool {
        let [former, present] = [former, present].map(UnixRights::decode);
        let stored = |rights: &UnixRights| {
            if rights.is_cancelled && !share.unix.lists_only {
                return None;
            }
            let acl = Descriptor::kept(&rights.descriptor);
            if acl.has_list() { Some(acl) } else { None }
        };
        let by_acl = |present| stored(&former).is_none_or(|former| acl_gives_more(&former, &present, !self.replaces));
        unix_rights_give_more(&former, &present, !self.replaces) || stored(&present).is_some_and(by_acl)
    }
}

/// The entry at a path, or else the nearest folder above it, with the number of levels up to that.
fn nearest_entry(today: &Share, path: &SmbPath) -> storage::Result<(usize, Handle)> {
    for (levels_up, path) in std::iter::successors(Some(path.clone()), SmbPath::parent).enumerate() {
        match today.volume.open_existing(&path) {
            // A special file has the name.
            Err(NotFound | PathNotFound | AccessDenied) => {}
            found => return Ok((levels_up, found?)),
        }
    }
    Err(PathNotFound)
}
