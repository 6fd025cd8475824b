//! The keys of a share that decide on permissions, on hidden files and on recycle bins.

use lease::Catalog;
use smb::files::Pattern;
use smb::{Homes, Permissions, Recycling, ShareSpec, Token};

use super::accounts::{group_sids, unix_id};
use super::{Draft, Kind, Record, Refusal, quoted, values};

/// The keys that do nothing without Unix permissions.
const OF_UNIX: [&str; 13] = [
    "guest_only",
    "acl_attribute",
    "admins",
    "force_user",
    "force_group",
    "create_mask",
    "directory_mask",
    "force_create_mode",
    "force_directory_mode",
    "inherit_acls",
    "inherit_permissions",
    "lists_only",
    "show_dot_files",
];

/// The name of the forced group, and true if a `+` before it forces it only on its members.
fn forced_group(share: &Record) -> Option<(&str, bool)> {
    share.text("force_group").map(|name| (name.trim_start_matches(['+', '@']), name.starts_with('+')))
}

impl Draft {
    /// Refuses keys that would be ignored.
    pub(super) fn check_permissions(&self, share: &Record) -> Result<(), Refusal> {
        if let Some(key) = OF_UNIX.iter().find(|key| share.text(key).is_some() && share.text("permissions") != Some("unix")) {
            return Err(Refusal::Invalid(format!("{share} has the key {key}, which counts only with permissions=unix")));
        }
        let is_personal = share.text("path").is_some_and(|path| path.contains("%U"));
        if let Some(key) = ["homes", "make_folders"].into_iter().find(|key| share.text(key).is_some() && !is_personal) {
            return Err(Refusal::Invalid(format!("{share} has the key {key}, so its path needs %U, as in /srv/homes/%U")));
        }
        if share.text("recycle_except").is_some() && share.text("recycle").is_none() {
            return Err(Refusal::Invalid(format!(
                "{share} has the key recycle_except, which counts only with a key such as recycle=30d"
            )));
        }
        for (kind, name, id) in
            [(Kind::User, share.text("force_user"), "uid"), (Kind::Group, forced_group(share).map(|(name, _)| name), "gid")]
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
pub(super) fn read(share: &Record, catalog: &Catalog, spec: &mut ShareSpec) {
    spec.permissions =
        share.text("permissions").map(|which| if which == "unix" { Permissions::Unix } else { Permissions::Windows });
    spec.homes = share.text("homes").map(|which| if which == "all" { Homes::All } else { Homes::Own });
    (spec.hide_unreadable, spec.delete_vetoed) = (share.flag("hide_unreadable"), share.flag("delete_vetoed"));
    let patterns = |key| share.list(key).iter().filter_map(|pattern| Pattern::parse(pattern).ok()).collect();
    spec.veto = patterns("veto");
    spec.recycle = share.text("recycle").map(|age| {
        let mut recycling = Recycling::default();
        (recycling.age, recycling.except) = (values::age_of(age), patterns("recycle_except"));
        recycling
    });
    (spec.make_folders, spec.acl_attribute) = (share.flag("make_folders"), share.text("acl_attribute").map(str::to_owned));
    spec.unix.guest_only = share.flag("guest_only");
    let (unix, mode) = (&mut spec.unix, |key, default| share.text(key).and_then(values::mode).unwrap_or(default));
    unix.file_mode = (mode("create_mask", unix.file_mode.0), mode("force_create_mode", 0));
    unix.folder_mode = (mode("directory_mask", unix.folder_mode.0), mode("force_directory_mode", 0));
    (unix.inherit_acls, unix.inherit_mode) = (share.flag("inherit_acls"), share.flag("inherit_permissions"));
    (unix.lists_only, unix.show_dot_files) = (share.flag("lists_only"), share.flag("show_dot_files"));
    if let Some(name) = share.text("force_user") {
        let token = Record::find(catalog, Kind::User, name)
            .and_then(|user| Some(Token::of_user(user.parsed("sid")?, &group_sids(catalog, &user))));
        unix.force_user = token.filter(|token| token.uid().is_some());
        unix.missing_account = unix.force_user.is_none().then(|| name.to_owned());
    }
    if let Some((name, only_members)) = forced_group(share) {
        unix.force_group = Record::find(catalog, Kind::Group, name).and_then(|group| group.parsed("sid").zip(group.parsed("gid")));
        unix.forces_only_members = only_members;
        unix.missing_account = unix.missing_account.take().or_else(|| unix.force_group.is_none().then(|| name.to_owned()));
    }
}
