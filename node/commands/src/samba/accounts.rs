//! Samba's users and groups: passwords and SIDs from `pdbedit` and `net`, and Unix ids from the host.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use identity::unix::{self, UnixId, ids_on_host};
use lease::case;
use nix::unistd::{Gid, Group, User};
use tenure_catalog::{from_hex, quoted};
use toml::{Table, Value};

use super::config::{Parameters, run, sections};
use super::logons::{Details, Logons, other_facts};

#[derive(Debug, Default)]
pub(super) struct SambaUser {
    pub(super) name: String,
    pub(super) home: PathBuf,
    /// Empty for a user who cannot log on.
    hash: String,
    sid: String,
    uid: u32,
    /// The primary group is the first.
    pub(super) gids: Vec<u32>,
    /// Groups that are no Unix groups.
    sids: BTreeSet<String>,
}

#[derive(Debug, Default)]
pub(super) struct Accounts {
    /// By their folded names.
    pub(super) users: BTreeMap<String, SambaUser>,
    /// The names of the groups that get a record.
    groups: BTreeMap<u32, String>,
    /// The SID that `net groupmap` gives each gid, and the Windows name.
    mapped: BTreeMap<u32, (String, String)>,
}

fn failed(error: nix::Error) -> String {
    format!("the host's name service has failed: {error}")
}

/// A host's name such as `BUILTIN+users` has winbind's separator, which SMB may forbid in a name.
fn name_in_catalog(name: &str) -> String {
    name.replace(identity::auth::NOT_IN_NAMES, "-")
}

impl SambaUser {
    pub(super) fn can_log_on(&self) -> bool {
        !self.hash.is_empty()
    }
}

impl Accounts {
    pub(super) fn has_member(&self, gid: u32) -> bool {
        self.users.values().any(|user| user.gids.contains(&gid))
    }

    /// True if the host's group of this name has a member who is no user of `pdbedit`.
    pub(super) fn has_other_members(&self, group: &str) -> Result<bool, String> {
        let members = unix::found(Group::from_name(group)).map_err(failed)?.map(|group| group.mem).unwrap_or_default();
        Ok(members.iter().any(|member| !self.users.contains_key(&case::fold(member))))
    }

    /// A list without the users in another. A group that has one of them gives way to its other members.
    pub(super) fn without(&self, names: Vec<String>, others: &[String]) -> Vec<String> {
        let is_in =
            |user: &SambaUser, name: &String| user.name == *name || user.gids.iter().any(|gid| self.groups.get(gid) == Some(name));
        let is_other = |user: &SambaUser| others.iter().any(|other| is_in(user, other));
        let rest = |name: String| {
            let members: Vec<&SambaUser> = self.users.values().filter(|user| is_in(user, &name)).collect();
            if !members.iter().any(|user| is_other(user)) {
                return vec![name];
            }
            members.into_iter().filter(|user| !is_other(user)).map(|user| user.name.clone()).collect()
        };
        names.into_iter().filter(|name| !others.contains(name)).flat_map(rest).collect()
    }

    /// `notes` gets a line for each user who is left out or gets no password.
    pub(super) fn read(file: &Path, server: Parameters<'_>, notes: &mut Vec<String>) -> Result<Accounts, String> {
        let (lines, verbose) = (run("pdbedit", file, &["-L", "-w"])?, run("pdbedit", file, &["-L", "-v"])?);
        let hashes: BTreeMap<&str, &str> =
            lines.lines().filter_map(|line| line.split(':').next().zip(line.split(':').nth(3))).collect();
        let (mut accounts, logons) = (Accounts::default(), Logons::read(server, notes)?);
        // pdbedit puts a line of dashes before each user.
        let all = sections(&format!("\n{verbose}").replace("\n---------------\n", "\n[user]\n"), ':');
        let all: Vec<Details> = all.into_iter().map(|(_, details)| details.into_iter().collect()).collect();
        for details in &all {
            let text = |name: &str| details.get(name).cloned().unwrap_or_default();
            let name = text("unix username");
            if text("account flags").contains(['W', 'S', 'I']) {
                continue;
            }
            let Some(user) = accounts.add_from_host(&name)? else {
                notes.push(format!("user {} is left out: the host has no such account, so smbd refuses it too", quoted(&name)));
                continue;
            };
            let hash = hashes.get(&*name).filter(|hash| from_hex::<16>(hash).is_some());
            (user.sid, user.sids) =
                (text("user sid"), [text("primary group sid")].into_iter().filter(|sid| sid.starts_with("S-1-")).collect());
            let limit = logons.limit(user, details)?;
            match hash.ok_or("the account has none").and_then(|hash| limit.map_or(Ok(hash), Err)) {
                Ok(hash) => (*hash).clone_into(&mut user.hash),
                Err(why) => notes.push(format!("user {} gets no password: {why}", quoted(&name))),
            }
        }
        notes.extend(other_facts(file, &all)?);
        accounts.read_groups(file)?;
        Ok(accounts)
    }

    /// Reads lines such as `Staff (S-1-5-21-1-2-3-2002) -> staff`, and the members of local groups.
    fn read_groups(&mut self, file: &Path) -> Result<(), String> {
        let (list, mut aliases) = (run("net", file, &["groupmap", "list"])?, Vec::new());
        for (name, sid, unix) in list.lines().filter_map(|line| {
            let (windows, unix) = line.rsplit_once(") -> ")?;
            windows.rsplit_once(" (").map(|(name, sid)| (name, sid, unix))
        }) {
            let gid =
                unix::found(Group::from_name(unix)).map_err(failed)?.map(|group| group.gid.as_raw()).or_else(|| unix.parse().ok());
            self.mapped.extend(gid.map(|gid| (gid, (sid.to_owned(), name.to_owned()))));
            // It fails for a group that is no alias, and so has only its Unix members.
            aliases.extend(run("net", file, &["groupmap", "listmem", sid]).map(|members| (sid, gid, members)));
        }
        for user in self.users.values_mut() {
            for (sid, gid, members) in &aliases {
                let is_own = |member: &str| {
                    member == user.sid
                        || user.sids.contains(member)
                        || user.gids.iter().any(|gid| group_sid(&self.mapped, *gid) == member)
                };
                if members.lines().any(is_own) {
                    user.sids.insert((*sid).to_owned());
                    user.gids.extend(gid);
                }
            }
        }
        Ok(())
    }

    /// The user of this name. One that only the host knows is added without a password.
    pub(super) fn add_from_host(&mut self, name: &str) -> Result<Option<&mut SambaUser>, String> {
        if !self.users.contains_key(&case::fold(name))
            && let Some((user, ids)) = unix::found(User::from_name(name)).map_err(failed)?.zip(ids_on_host(name).map_err(failed)?)
        {
            let gids = ids.into_iter().filter_map(|id| if let UnixId::Group(gid) = id { Some(gid) } else { None }).collect();
            let (uid, sid) = (user.uid.as_raw(), UnixId::User(user.uid.as_raw()).sid().to_string());
            self.users.insert(
                case::fold(name),
                SambaUser { name: name_in_catalog(name), home: user.dir, uid, sid, gids, ..SambaUser::default() },
            );
        }
        Ok(self.users.get_mut(&case::fold(name)))
    }

    /// The catalog's name for the SID that Samba makes of a uid or gid. None for any other SID.
    pub(super) fn of_unix_sid(&mut self, sid: &str) -> Result<Option<String>, String> {
        let id = |prefix| sid.strip_prefix(prefix)?.parse::<u32>().ok();
        let user = id("S-1-22-1-").and_then(|uid| self.users.values().find(|user| user.uid == uid)).map(|user| user.name.clone());
        let gid = id("S-1-22-2-").filter(|gid| self.has_member(*gid));
        Ok(user.or(gid.map(|gid| self.group_name(gid)).transpose()?))
    }

    /// The gid of a group that the host or `net groupmap` knows by this name.
    pub(super) fn gid(&self, name: &str) -> Result<Option<u32>, String> {
        let mapped = self.mapped.iter().find(|(_, (_, windows))| case::same(windows, name)).map(|(gid, _)| *gid);
        Ok(mapped.or(unix::found(Group::from_name(name)).map_err(failed)?.map(|group| group.gid.as_raw())))
    }

    /// The name of a group in the catalog, where no group may have the name of a user.
    pub(super) fn group_name(&mut self, gid: u32) -> Result<String, String> {
        if let Some(name) = self.groups.get(&gid) {
            return Ok(name.clone());
        }
        let name = unix::found(Group::from_gid(Gid::from_raw(gid)))
            .map_err(failed)?
            .map_or_else(|| format!("gid-{gid}"), |group| name_in_catalog(&group.name));
        let is_taken =
            self.users.contains_key(&case::fold(&name)) || unix::found(User::from_name(&name)).map_err(failed)?.is_some();
        Ok(self.groups.entry(gid).or_insert(if is_taken { format!("{name}-group") } else { name }).clone())
    }

    /// The records of the users and of the groups. A primary group gets none, unless a share names it or Samba has a SID for it.
    pub(super) fn records(&mut self) -> Result<(Vec<Value>, Vec<Value>), String> {
        let further = |user: &SambaUser| user.gids.iter().copied().filter(|gid| Some(gid) != user.gids.first()).collect::<Vec<_>>();
        for gid in self.users.values().flat_map(further).chain(self.mapped.keys().copied()).collect::<BTreeSet<_>>() {
            self.group_name(gid)?;
        }
        let table = |keys: Vec<(&str, Value)>| {
            Value::Table(keys.into_iter().map(|(key, value)| (key.to_owned(), value)).collect::<Table>())
        };
        let user = |user: &SambaUser| {
            let groups: BTreeSet<&String> = user.gids.iter().filter_map(|gid| self.groups.get(gid)).chain(&user.sids).collect();
            let mut keys = vec![
                ("name", (&*user.name).into()),
                ("sid", (&*user.sid).into()),
                ("uid", user.uid.into()),
                ("password_hash", (&*user.hash).into()),
            ];
            keys.extend(user.gids.first().map(|gid| ("gid", (*gid).into())));
            keys.push(("groups", groups.into_iter().cloned().collect::<Vec<_>>().into()));
            table(keys)
        };
        let group = |(gid, name): (&u32, &String)| {
            table(vec![("name", (&**name).into()), ("gid", (*gid).into()), ("sid", group_sid(&self.mapped, *gid).into())])
        };
        Ok((self.users.values().map(user).collect(), self.groups.iter().map(group).collect()))
    }
}

fn group_sid(mapped: &BTreeMap<u32, (String, String)>, gid: u32) -> String {
    mapped.get(&gid).map_or_else(|| UnixId::Group(gid).sid().to_string(), |(sid, _)| sid.clone())
}
