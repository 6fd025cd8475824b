//! The keys of a share that decide on permissions, on hidden files and on recycle bins.

use files::{Homes, Permissions, Recycling, ShareSpec};
use identity::Token;
use storage::Pattern;

use super::accounts::{group_sids, unix_id};
use super::draft::Records;
use super::key::{self, Key};
use super::retention::Retained;
use super::{Draft, Kind, Record, Refusal, quoted, values};

/// The keys that do nothing without Unix permissions.
const OF_UNIX: [&Key; 13] = [
    key::GUEST_ONLY.key(),
    key::ACL_ATTRIBUTE,
    key::ADMINS,
    key::FORCE_USER,
    key::FORCE_GROUP,
    key::CREATE_MASK,
    key::DIRECTORY_MASK,
    key::FORCE_CREATE_MODE,
    key::FORCE_DIRECTORY_MODE,
    key::INHERIT_ACLS.key(),
    key::INHERIT_PERMISSIONS.key(),
    key::LISTS_ONLY.key(),
    key::SHOW_DOT_FILES.key(),
];

/// The name of the forced group, and true if a `+` before it forces it only on its members.
fn forced_group(share: &Record) -> Option<(&str, bool)> {
    share.text(key::FORCE_GROUP).map(|name| (name.trim_start_matches(['+', '@']), name.starts_with('+')))
}

impl Draft {
    /// Refuses keys that would be ignored.
    pub(super) fn check_permissions(&self, share: &Record) -> Result<(), Refusal> {
        if let Some(key) = OF_UNIX.iter().find(|key| share.text(key).is_some() && share.text(key::PERMISSIONS) != Some("unix")) {
            return Err(Refusal::Invalid(format!("{share} has the key {key}, which counts only with permissions=unix")));
        }
        let is_personal = share.text(key::PATH).is_some_and(|path| path.contains("%U"));
        if let Some(key) = [key::HOMES, key::MAKE_FOLDERS.key()].into_iter().find(|key| share.text(key).is_some() && !is_personal) {
            return Err(Refusal::Invalid(format!("{share} has the key {key}, so its path needs %U, as in /srv/homes/%U")));
        }
        if share.text(key::RECYCLE_EXCEPT).is_some() && share.text(key::RECYCLE).is_none() {
            return Err(Refusal::Invalid(format!(
                "{share} has the key recycle_except, which counts only with a key such as recycle=30d"
            )));
        }
        for (kind, name, id) in
            [(Kind::User, share.text(key::FORCE_USER), "uid"), (Kind::Group, forced_group(share).map(|(name, _)| name), "gid")]
        {
            if let Some(name) = name.filter(|name| self.get(kind, name).as_ref().and_then(unix_id).is_none()) {
                return Err(Refusal::Conflict(format!(
                    "{share} forces {}, but the catalog has no such {} with a {id}",
                    quoted(name),
                    kind.name()
                )));
            }
        }
        Ok(())
    }
}

/// Gives the SMB server's settings these keys, except for the lists of users.
pub(super) fn read(share: &Record, catalog: &impl Records, spec: &mut ShareSpec) {
    spec.permissions =
        share.text(key::PERMISSIONS).map(|which| if which == "unix" { Permissions::Unix } else { Permissions::Windows });
    spec.homes = share.text(key::HOMES).map(|which| if which == "all" { Homes::All } else { Homes::Own });
    (spec.hide_unreadable, spec.delete_vetoed) = (share.flag(key::HIDE_UNREADABLE), share.flag(key::DELETE_VETOED));
    let patterns = |key: &Key| share.list(key).iter().filter_map(|pattern| Pattern::parse(pattern).ok()).collect();
    spec.veto = patterns(key::VETO);
    spec.recycle = Retained::Bins.for_files(share).map(|retention| Recycling {
        retention,
        except: patterns(key::RECYCLE_EXCEPT),
        is_required: false,
    });
    spec.audit_keep = Retained::Events.for_files(share);
    (spec.make_folders, spec.acl_attribute) = (share.flag(key::MAKE_FOLDERS), share.text(key::ACL_ATTRIBUTE).map(str::to_owned));
    spec.unix.guest_only = share.flag(key::GUEST_ONLY);
    let (unix, mode) = (&mut spec.unix, |key: &Key, default| share.text(key).and_then(values::mode).unwrap_or(default));
    unix.file_mode = (mode(key::CREATE_MASK, unix.file_mode.0), mode(key::FORCE_CREATE_MODE, 0));
    unix.folder_mode = (mode(key::DIRECTORY_MASK, unix.folder_mode.0), mode(key::FORCE_DIRECTORY_MODE, 0));
    (unix.inherit_acls, unix.inherit_mode) = (share.flag(key::INHERIT_ACLS), share.flag(key::INHERIT_PERMISSIONS));
    (unix.lists_only, unix.show_dot_files) = (share.flag(key::LISTS_ONLY), share.flag(key::SHOW_DOT_FILES));
    if let Some(name) = share.text(key::FORCE_USER) {
        let token = catalog
            .record(Kind::User, name)
            .and_then(|user| Some(Token::of_user(user.parsed("sid")?, &group_sids(catalog, &user))));
        unix.force_user = token.filter(|token| token.uid().is_some());
        unix.missing_account = unix.force_user.is_none().then(|| name.to_owned());
    }
    if let Some((name, only_members)) = forced_group(share) {
        unix.force_group = catalog.record(Kind::Group, name).and_then(|group| group.parsed("sid").zip(group.parsed("gid")));
        unix.forces_only_members = only_members;
        unix.missing_account = unix.missing_account.take().or_else(|| unix.force_group.is_none().then(|| name.to_owned()));
    }
}
