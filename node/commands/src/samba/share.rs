//! Turns one share of Samba into a record of the catalog. An error says why that would give somebody more rights.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use identity::unix::{UnixId, ids_on_host};
use lease::case;
use toml::{Table, Value};

use super::accounts::Accounts;
use super::config::Parameters;
use super::logons::entry_on_host;
use super::versions::{self, NOT_IN_PATTERNS};
use super::{hosts, mounts, parameters, server};
use crate::import::mounts::Mount;

const NOBODY: &str = "S-1-0-0";
const ANONYMOUS: &str = "S-1-5-7";
const AUTHENTICATED: &str = "S-1-5-11";
/// NETWORK: every client.
pub(super) const ANYBODY: &str = "S-1-5-2";

/// One share on its way into the catalog.
pub(super) struct Share<'a> {
    pub(super) name: &'a str,
    pub(super) own: Parameters<'a>,
    pub(super) server: Parameters<'a>,
    /// The folders of the shares that are imported so far.
    pub(super) folders: &'a [PathBuf],
    pub(super) mounts: &'a [Mount],
    pub(super) accounts: &'a mut Accounts,
    /// A line for each setting that the import does not carry over.
    pub(super) notes: &'a mut Vec<String>,
}

impl Share<'_> {
    pub(super) fn record(&mut self) -> Result<Table, String> {
        parameters::obstacle(self.own).map_or(Ok(()), Err)?;
        let (own, mut record) = (self.own, Table::new());
        let root = mounts::point(self.mounts, self.name, own)?;
        let (path, (encrypt, prefer_encryption)) = (self.path(root.as_deref())?, server::encryption(self.server, own)?);
        let fixed: PathBuf = Path::new(&path).iter().take_while(|name| !name.to_string_lossy().contains('%')).collect();
        let snapshots = versions::snapshots(own, (root.as_deref().unwrap_or(Path::new("/")), &fixed), self.notes);
        let mut set = |key: &str, value: Value| record.insert(key.to_owned(), value);
        set("name", self.name.into());
        set("path", path.into());
        set("permissions", "unix".into());
        set("hosts", hosts::admitted(self.server, own, self.notes)?.into());
        set("anonymous", self.admits_guests().into());
        set("encrypt", encrypt.into());
        set("prefer_encryption", prefer_encryption.into());
        set("audit", ["full_audit", "audit", "extd_audit"].iter().any(|module| own.has_module(module)).into());
        set("show_dot_files", (!own.flag("hide dot files")).into());
        set("comment", own.text("comment").into());
        for (key, name) in [
            ("browseable", "browseable"),
            ("follow_symlinks", "follow symlinks"),
            ("hide_unreadable", "hide unreadable"),
            ("delete_vetoed", "delete veto files"),
            ("inherit_permissions", "inherit permissions"),
            ("guest_only", "guest only"),
        ] {
            set(key, own.flag(name).into());
        }
        let lists = if own.flag("guest only") { self.lists_for_guest()? } else { self.lists()? };
        let attribute = Some(own.text("acl_xattr:security_acl_name")).filter(|name| !["", "security.NTACL"].contains(name));
        let optional = [("snapshots", snapshots.as_deref()), ("acl_attribute", attribute.filter(|_| own.has_module("acl_xattr")))];
        let optional = optional.into_iter().filter_map(|(key, value)| Some((key, value?.into())));
        let keys = lists.into_iter().chain(self.forced()?).chain(self.modes()).chain(self.formats()?).chain(optional);
        for (key, value) in keys.chain(versions::recycle(own, self.notes)) {
            set(key, value);
        }
        // Nodes of an earlier release know neither key.
        record.retain(|key, value| !["guest_only", "prefer_encryption"].contains(&key) || value.as_bool() == Some(true));
        self.note_differences(root.as_deref());
        self.check_trusts().map(|()| record)
    }

    /// Names the values that have another effect on the nodes, although their parameters are carried over.
    fn note_differences(&mut self, root: Option<&Path>) {
        let own = self.own;
        let differences = [
            ("comment", own.text("comment").contains('%'), "the nodes show it with its variables unreplaced"),
            ("fruit:resource", own.is("fruit:resource", &["xattr"]), "tenure convert samba does not copy such resource forks"),
        ];
        let differing = differences.into_iter().filter(|(_, differs, _)| *differs);
        self.notes.extend(differing.map(|(name, _, why)| format!("{name} = {}: {why}", own.text(name))));
        if let Some(root) = root.filter(|root| mounts::lacks_acls(root)) {
            self.notes.push(format!("POSIX ACLs: the mount {} hides them, so only modes and Samba's lists count", root.display()));
        }
    }

    /// The nodes admit the users of every trusted domain, if those get Unix ids.
    fn check_trusts(&self) -> Result<(), String> {
        let gives_ids = self.server.is("idmap config *:backend", &["autorid"]) || !self.own.text("force user").is_empty();
        let is_open = self.own.list("valid users").iter().all(|item| item.contains('%')) && !self.own.flag("guest ok");
        if self.server.is_in_domain() && !self.server.flag("allow trusted domains") && gives_ids && is_open {
            return Err("allow trusted domains = No: users of other domains would get in, so give it valid users".to_owned());
        }
        Ok(())
    }

    fn is_homes(&self) -> bool {
        self.name.eq_ignore_ascii_case("homes")
    }

    /// With `guest only`, all users act as the guest account. The nodes' own is nobody.
    fn forced_user(&self) -> &str {
        let guest = self.server.text("guest account");
        match self.own.text("force user") {
            "" if self.own.flag("guest only") && guest != "nobody" => guest,
            user => user,
        }
    }

    fn admits_guests(&mut self) -> bool {
        let is_nobody = self.server.is("guest account", &["nobody"]) || !["", "%U", "%u"].contains(&self.forced_user());
        if self.own.flag("guest ok") && !is_nobody {
            self.notes
                .push(format!("guest ok = yes: guests would act as nobody, and not as {}", self.server.text("guest account")));
        }
        self.own.flag("guest ok") && is_nobody && !self.server.is("restrict anonymous", &["2"])
    }

    /// `root` is the mount point that the path starts from, if smbd uses no mount.
    fn path(&mut self, root: Option<&Path>) -> Result<String, String> {
        let written = if self.is_homes() && self.own.text("path").is_empty() { "%H" } else { self.own.text("path") };
        let acts_as_other = self.own.flag("guest only") || !["", "%U", "%u"].contains(&self.forced_user());
        let has_domain = self.server.is_in_domain() && !self.server.flag("winbind use default domain");
        if written.contains("%u") && (acts_as_other || has_domain) || written.contains("%H") && acts_as_other && !self.is_homes() {
            return Err(format!("path = {written}: its variable means the Unix user, whose name is not the client's here"));
        }
        let mut path = written.replace("%S", if self.is_homes() { "%U" } else { self.name }).replace("%u", "%U");
        if path.contains("%H") {
            path = path.replace("%H", &self.homes()?);
        }
        if path.replace("%U", "").replace("%D", "").contains('%') {
            return Err(format!("path = {written}: only %U, %u, %S, %H and %D can be carried over"));
        }
        if let Some(root) = root {
            path = root.join(path.trim_start_matches('/')).components().collect::<PathBuf>().to_string_lossy().into_owned();
        }
        // smbd goes to the folder as the user. The nodes check only the folders in the share.
        let fixed = Path::new(path.split('%').next().unwrap_or_default());
        let above = fixed.ancestors().skip(usize::from(!path.contains('%') || fixed.is_dir()));
        let mut above = above.take_while(|folder| root.is_none_or(|root| folder.starts_with(root)));
        match above.find(|folder| folder.metadata().is_ok_and(|facts| facts.mode() & 0o001 == 0)) {
            Some(folder) if !self.folders.iter().any(|shared| folder.starts_with(shared)) => {
                Err(format!("not everybody may pass {} above its folder, which the nodes would not check", folder.display()))
            }
            Some(_) | None => Ok(path),
        }
    }

    /// The pattern of most users' home folders.
    fn homes(&mut self) -> Result<String, String> {
        let mut parents = BTreeMap::<&Path, usize>::new();
        for user in self.accounts.users.values().filter(|user| user.home.ends_with(&user.name)) {
            *parents.entry(user.home.parent().unwrap_or(&user.home)).or_default() += 1;
        }
        let Some((parent, _)) = parents.into_iter().max_by_key(|(_, count)| *count) else {
            return Ok(self.server.text("template homedir").replace("/%D/", if self.server.is_in_domain() { "/%D/" } else { "/" }));
        };
        for user in self.accounts.users.values().filter(|user| user.home != parent.join(&user.name) && user.can_log_on()) {
            if parent.join(&user.name).exists() {
                return Err(format!(
                    "{} would get {}, but has the home {}",
                    user.name,
                    parent.join(&user.name).display(),
                    user.home.display()
                ));
            }
            self.notes.push(format!(
                "the home {} of {}: it is not in {}, so add a share for it",
                user.home.display(),
                user.name,
                parent.display()
            ));
        }
        Ok(format!("{}/%U", parent.display()))
    }

    /// The catalog's name for an item of a list. None if it matches nobody, and an error if only smbd can tell whom it matches.
    fn account(&mut self, item: &str) -> Result<Option<String>, String> {
        let name = item.trim_start_matches(['@', '+', '&']);
        let (marks, separator) = (item.strip_suffix(name).unwrap_or_default(), self.server.text("winbind separator"));
        let name = if separator.is_empty() { name.to_owned() } else { name.replace(separator, "\\") };
        let name = name.replace("%S", self.name).replace("%D", self.server.text("workgroup")).replace("%w", "\\");
        let local = ["netbios name"]
            .map(|key| format!("{}\\", self.server.text(key)))
            .into_iter()
            .chain(["Unix User\\".to_owned(), "Unix Group\\".to_owned()]);
        let own = local.into_iter().find_map(|prefix| {
            Some(name.get(prefix.len()..).filter(|_| case::fold(&name).starts_with(&case::fold(&prefix)))?.to_owned())
        });
        let name = own.unwrap_or(name);
        if ["%U", "%u"].contains(&item) {
            return Ok(Some(AUTHENTICATED.to_owned()));
        }
        // smbd tries a name with @ or & as a netgroup.
        if name.contains('%') || marks == "&" || marks.contains(['@', '&']) && entry_on_host("netgroup", &name)?.is_some() {
            return Err(format!("only smbd can tell whom '{item}' means"));
        }
        if name.contains('\\') || name.parse::<identity::Sid>().is_ok() {
            return Ok(self.accounts.of_unix_sid(&name)?.or(Some(name)));
        }
        if !marks.is_empty() && self.server.is_in_domain() && self.accounts.has_other_members(&name)? {
            return Err(format!(
                "the host's group '{name}' has users of the domain, whom a share's lists know only by the domain's groups"
            ));
        }
        // With a Kerberos realm, smbd also admits users of the host who have only a ticket.
        let has_unix_realm = !self.server.text("realm").is_empty() && !self.server.is_in_domain();
        if marks.is_empty() && has_unix_realm && name != "root" && name != self.server.text("guest account") {
            self.accounts.add_from_host(&name)?;
        }
        let of_host = match (marks.is_empty(), self.accounts.users.get(&case::fold(&name))) {
            (true, Some(user)) if user.can_log_on() => Some(user.name.clone()),
            (true, _) if name == self.server.text("guest account") => Some(ANONYMOUS.to_owned()),
            (true, user) => user.map(|user| user.name.clone()),
            (false, _) => self
                .accounts
                .gid(&name)?
                .filter(|gid| !self.server.is_in_domain() || self.accounts.has_member(*gid))
                .map(|gid| self.accounts.group_name(gid))
                .transpose()?,
        };
        let is_of_domain = self.server.is_in_domain() && self.server.flag("winbind use default domain") && name != "root";
        Ok(of_host.or_else(|| is_of_domain.then(|| format!("{}\\{name}", self.server.text("workgroup")))))
    }

    /// A list in the catalog's names. An item that only smbd understands is left out if it gives rights.
    fn names(&mut self, parameter: &str, gives: bool) -> Result<Vec<String>, String> {
        let mut names = Vec::new();
        for item in self.own.list(parameter) {
            let is_owner = self.is_homes() && item.ends_with("%S");
            match if is_owner && parameter == "valid users" {
                Ok(Some(ANYBODY.to_owned()))
            } else if is_owner {
                Err("it depends on the home".to_owned())
            } else {
                self.account(&item)
            } {
                Ok(Some(name)) => names.push(name),
                Ok(None) => self.notes.push(format!("{parameter} = {item}: Samba has no such user or group")),
                Err(why) if gives => self.notes.push(format!("{parameter} = {item}: {why}")),
                Err(why) => return Err(format!("{parameter}: {why}")),
            }
        }
        Ok(names)
    }

    /// In Samba `write list` wins over `read list` and `read only`, and neither list lets anybody in.
    fn lists(&mut self) -> Result<Vec<(&'static str, Value)>, String> {
        let (valid, mut allow, write) =
            (self.own.list("valid users"), self.names("valid users", true)?, self.names("write list", true)?);
        if allow.is_empty() && !valid.is_empty() {
            allow.push(NOBODY.to_owned());
        }
        let mut keys =
            vec![("deny", self.names("invalid users", false)?.into()), ("admins", self.names("admin users", true)?.into())];
        if self.is_homes() {
            let is_own = valid.iter().any(|item| item.ends_with("%S"));
            if is_own && valid.iter().any(|item| !item.ends_with("%S")) {
                self.notes.push("valid users: those beside %S reach only their own homes".to_owned());
            }
            keys.push((
                "homes",
                if is_own || self.own.text("path").to_ascii_uppercase().contains("%U") { "own" } else { "all" }.into(),
            ));
        }
        keys.extend((!allow.iter().any(|name| name == ANYBODY)).then(|| ("allow", allow.into())));
        if self.own.flag("read only") {
            keys.push(if write.is_empty() { ("read_only", true.into()) } else { ("write", write.into()) });
        } else {
            let readers = self.names("read list", false)?;
            keys.push(("deny_write", self.accounts.without(readers, &write).into()));
        }
        Ok(keys)
    }

    /// True if a list of Samba names the guest account or one of its groups.
    fn names_guest(&self, parameter: &str) -> Result<bool, String> {
        let guest = self.server.text("guest account");
        let ids = ids_on_host(guest).map_err(|error| format!("the host's name service has failed: {error}"))?.unwrap_or_default();
        let (separator, mut is_named) = (self.server.text("winbind separator").chars().next().unwrap_or('\\'), false);
        for item in self.own.list(parameter) {
            if item.contains(['%', '&']) || item.parse::<identity::Sid>().is_ok() && item != ANYBODY {
                return Err(format!("{parameter}: only smbd can tell whether '{item}' means the guest account"));
            }
            let name = item.trim_start_matches(['@', '+']).rsplit(['\\', separator]).next().unwrap_or_default();
            let is_member = self.accounts.gid(name)?.is_some_and(|gid| ids.contains(&UnixId::Group(gid)));
            is_named |= item == ANYBODY || case::same(name, guest) || is_member;
        }
        Ok(is_named)
    }

    /// With `guest only`, smbd checks its lists against the guest account, so they give all users the same.
    fn lists_for_guest(&mut self) -> Result<Vec<(&'static str, Value)>, String> {
        if self.names_guest("invalid users")? || !self.own.text("valid users").is_empty() && !self.names_guest("valid users")? {
            return Err("guest only = Yes: its lists keep the guest account out, so nobody can connect to it".to_owned());
        }
        if self.names_guest("admin users")? {
            self.notes.push("admin users: guests do not act as root".to_owned());
        }
        let may_write = self.names_guest("write list")? || !self.own.flag("read only") && !self.names_guest("read list")?;
        Ok(vec![("read_only", (!may_write).into())])
    }

    fn forced(&mut self) -> Result<Vec<(&'static str, Value)>, String> {
        let (user, group, mut keys) = (self.forced_user().to_owned(), self.own.text("force group"), Vec::new());
        if !["", "%U", "%u"].contains(&&*user) {
            let found =
                self.accounts.add_from_host(&user)?.ok_or_else(|| format!("force user = {user}: the host has no such user"))?;
            keys.push(("force_user", found.name.clone().into()));
        }
        if !group.is_empty() {
            let gid = self.accounts.gid(group.trim_start_matches(['+', '@']))?;
            let name =
                self.accounts.group_name(gid.ok_or_else(|| format!("force group = {group}: the host has no such group"))?)?;
            keys.push(("force_group", format!("{}{name}", if group.starts_with('+') { "+" } else { "" }).into()));
        }
        Ok(keys)
    }

    /// The module `acl_xattr` changes some of these by itself. Without it, smbd 4.17 lets the masks limit a default ACL in spite of `inherit acls`.
    fn modes(&mut self) -> Vec<(&'static str, Value)> {
        let (own, has_lists) = (self.own, self.own.has_module("acl_xattr"));
        if own.flag("inherit acls") && !has_lists {
            self.notes.push(
                "inherit acls = Yes: without acl_xattr, smbd may apply the masks too. Set inherit_acls to lift them".to_owned(),
            );
        }
        let lists_only = has_lists && own.flag("acl_xattr:ignore system acls");
        let mode = |name| u32::from_str_radix(own.text(name), 8).unwrap_or_default();
        let (open_file, open_folder) = if lists_only { (0o666, 0o777) } else { (0, 0) };
        let modes = [
            ("create_mask", (mode("create mask") | open_file) & if own.flag("map archive") { 0o7777 } else { 0o7677 }),
            ("directory_mask", mode("directory mask") | open_folder),
            ("force_create_mode", mode("force create mode")),
            ("force_directory_mode", mode("force directory mode")),
        ];
        let modes = modes
            .into_iter()
            .filter(|(key, mode)| *mode != 0 || key.ends_with("mask"))
            .map(|(key, mode)| (key, format!("{mode:04o}").into()));
        modes.chain([("lists_only", lists_only.into()), ("inherit_acls", has_lists.into())]).collect()
    }

    fn formats(&self) -> Result<[(&'static str, Value); 2], String> {
        let (own, fruit) = (self.own, self.own.has_module("fruit"));
        let formats = [
            ("fork_file", fruit && own.is("fruit:resource", &["", "file"])),
            ("netatalk", fruit && own.is("fruit:metadata", &["", "netatalk"])),
            ("native_names", fruit && own.has_module("catia") && own.is("fruit:encoding", &["native"])),
        ];
        // The catalog cannot have some characters, and trims spaces, so it vetoes any character in their place.
        let widened = |pattern: &str| {
            let edge = |trimmed: &str| "?".repeat(pattern.len() - trimmed.len());
            let inner = pattern.trim_matches(' ').replace(NOT_IN_PATTERNS, "?").replace('"', "*");
            if inner.is_empty() {
                edge("")
            } else {
                edge(pattern.trim_start_matches(' ')) + &inner + &edge(pattern.trim_end_matches(' '))
            }
        };
        let patterns = own.text("veto files").split('/').filter(|pattern| !pattern.is_empty());
        let hides_forks = formats[0].1 && !own.is("fruit:veto_appledouble", &["no", "false", "off", "0"]);
        let veto: Vec<String> = patterns.map(widened).chain(hides_forks.then(|| "._*".to_owned())).collect();
        if let Some(pattern) = veto.iter().find(|pattern| pattern.contains('%')) {
            return Err(format!("veto files: only smbd can tell what '{pattern}' means"));
        }
        Ok([
            ("samba_formats", formats.into_iter().filter(|(_, has)| *has).map(|(name, _)| name).collect::<Vec<_>>().into()),
            ("veto", veto.into()),
        ])
    }
}
