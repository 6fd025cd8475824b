//! The entries of a folder that a client does not see: vetoed and unreadable files, and links to
//! what it cannot reach. The vetoed ones go when their folder is deleted.

use std::borrow::Cow;
use std::sync::Arc;

use identity::Token;
use policy::{has_bins_in, may_be_parent_of_bins};
use storage::{Handle, Kind, Listing, Name, Pattern, SmbPath};
use tenure_boxed::boxed;

use super::Open;
use crate::base::notify::Notification;
use crate::base::{AccessMask, ChangeAction, Cost, Result};
use crate::operations::Caller;
use crate::operations::special::reparse_tag;
use crate::share::Share;

/// The host's name for an entry of a listing. A short name must not get a file past a veto.
fn on_host<'a>(share: &Share, folder: &Handle, name: &'a str) -> storage::Result<Cow<'a, str>> {
    if !name.contains('~') || share.config().veto.is_empty() {
        return Ok(name.into());
    }
    let found = share.volume.lookup(&SmbPath::parse(name)?.below(folder.path().names()))?.found;
    Ok(found.and_then(|found| found.name).map_or(name.into(), |name| name.host_text().into_owned().into()))
}

/// True if a listing of this folder shows the entry.
pub(super) fn is_listed(share: &Share, token: &Token, folder: &Handle, name: &str) -> storage::Result<bool> {
    let config = share.config();
    let checks_links = config.follow_symlinks && (share.volume.is_unix() || !config.top.is_empty());
    let checks_each = config.hide_unreadable || may_be_parent_of_bins(&folder.path());
    if matches!(name, "." | "..") || !checks_each && !checks_links && config.veto.is_empty() {
        return Ok(true);
    }
    if share.vetoes(&on_host(share, folder, name)?) {
        return Ok(false);
    }
    if !checks_each && (!checks_links || !folder.has_symlink(&Name::file(name)?)?) {
        return Ok(true);
    }
    share.shows(token, &SmbPath::parse(name)?.below(folder.path().names()), config.hide_unreadable)
}

/// True if a folder has no entry but vetoed files that go with it. With `really` it deletes those.
pub(crate) fn clear_vetoed(share: &Share, token: &Token, folder: &Handle, really: bool) -> storage::Result<bool> {
    let (config, mut listing, mut paths) = (share.config(), Listing::new(Pattern::parse("*")?), Vec::new());
    listing.show_specials(config.unix_files);
    while let Some(entry) = listing.next_entry(folder)?.filter(|_| !config.veto.is_empty()) {
        // Samba's resource forks stay behind when a client deletes their files.
        let name = listing.last_name().map(Name::host_text).unwrap_or_default();
        let goes = entry.stat.kind == Kind::File && share.vetoes(&name) && (config.delete_vetoed || name.starts_with("._"));
        match &*entry.name {
            "." | ".." => {}
            name if goes => paths.push((SmbPath::parse(name)?, reparse_tag(&entry.stat).is_some())),
            _ => return Ok(false),
        }
    }
    let actor = share.actor(token)?;
    for (path, is_link) in &paths {
        let path = &path.clone().below(folder.path().names());
        share.volume.remove_entry(path, *is_link, really, |above, owner| {
            actor.as_ref().is_none_or(|actor| actor.may_unlink(above, owner))
        })?;
    }
    Ok(!paths.is_empty())
}

impl Open {
    /// The changes of this folder that the client may hear of. None if there are none.
    #[boxed]
    pub async fn shown(&self, caller: &mut Caller<'_>, told: Notification) -> Result<Option<Notification>> {
        caller.enter(&self.share)?;
        let (config, share, token) = (self.share.config(), Arc::clone(&self.share), Arc::clone(&caller.token));
        let Notification::Changes(changes) = told else { return Ok(Some(told)) };
        // The user may not be allowed into a subfolder, or may see only one of the recycle bins.
        let is_deep = may_be_parent_of_bins(&self.path()) || changes.iter().any(|change| change.name.contains('\\'));
        if !config.hide_unreadable && config.veto.is_empty() && !is_deep {
            return Ok(Some(Notification::Changes(changes)));
        }
        let filter = move |watched: &Handle| {
            let mut shown = Vec::new();
            for change in changes {
                let path = SmbPath::parse(&change.name)?.below(watched.path().names());
                let only_modes_hide =
                    !config.hide_unreadable && config.veto.is_empty() && !share.volume.is_unix() && !has_bins_in(&path);
                if only_modes_hide {
                    // As on Windows, a watch covers subfolders whatever their ACLs. Only a mode
                    // closes one.
                    match share.check_passing(&token, &path) {
                        Err(storage::Error::AccessDenied) => {}
                        passes => shown.push(passes.map(|()| change)?),
                    }
                    continue;
                }
                let may_list = match share.volume.open_existing(&path.parent().unwrap_or_default()) {
                    // Nobody can tell any more who could see it, so the client has to list the folder.
                    Err(storage::Error::NotFound | storage::Error::PathNotFound) => return Ok(Some(Notification::TooMany)),
                    folder => {
                        folder.and_then(|folder| share.allowed(&token, &folder, folder.above()))?.contains(AccessMask::READ_DATA)
                    }
                };
                if !may_list || !share.reaches(&path) {
                    continue;
                }
                if config.hide_unreadable && matches!(change.action, ChangeAction::Removed | ChangeAction::RenamedOldName) {
                    return Ok(Some(Notification::TooMany));
                }
                let may_be_bin = path.parent().is_some_and(|folder| may_be_parent_of_bins(&folder));
                if !config.hide_unreadable && !may_be_bin || share.shows(&token, &path, config.hide_unreadable)? {
                    shown.push(change);
                }
            }
            Ok((!shown.is_empty()).then_some(Notification::Changes(shown)))
        };
        Ok(self.run(caller, Cost::Long, filter).await?)
    }
}
