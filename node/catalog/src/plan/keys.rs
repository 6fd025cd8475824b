//! The steps for a share's keys, except for those that give users and NFS clients their rights.

use ipnet::IpNet;

use super::{Effect, Plan};
use crate::key::{self, Flag, Key};
use crate::retention::{Retained, grace_of};
use crate::{Draft, Kind, Period, Record, TIERS, quoted, values};

/// A flag of which one value exposes something.
struct Exposure {
    flag: &'static Flag,
    value: bool,
    /// The consequence of that value.
    gain: &'static str,
    /// The consequence of the other value, if somebody loses a right by it.
    loss: Option<&'static str>,
}

const EXPOSURES: [Exposure; 10] = [
    Exposure { flag: key::SMB, value: true, gain: "SMB clients can use it", loss: Some("SMB clients can no longer use it") },
    Exposure {
        flag: key::NFS3,
        value: true,
        gain: "its NFS clients can use NFS 3, for which the nodes answer on port 111 too",
        loss: Some("mounts with NFS 3 no longer work"),
    },
    Exposure { flag: key::INHERIT_PERMISSIONS, value: true, gain: "the masks no longer limit the modes of new files", loss: None },
    Exposure { flag: key::INHERIT_ACLS, value: true, gain: "the masks no longer limit a folder's default ACL", loss: None },
    Exposure { flag: key::AUDIT, value: false, gain: "the nodes' logs no longer show what clients do", loss: None },
    Exposure {
        flag: key::ANONYMOUS,
        value: true,
        gain: "clients without a user get in, unless its lists keep them out",
        loss: Some("guests no longer get in"),
    },
    Exposure {
        flag: key::ENCRYPT,
        value: false,
        gain: "clients get in without encryption",
        loss: Some("clients that cannot encrypt no longer get in"),
    },
    Exposure {
        flag: key::NFS_ROOT_SQUASH,
        value: false,
        gain: "root of each NFS client may do everything",
        loss: Some("root of NFS clients acts as the anonymous user"),
    },
    Exposure {
        flag: key::HIDE_UNREADABLE,
        value: false,
        gain: "users see the names of files that they may not read",
        loss: Some("users no longer see unreadable files"),
    },
    Exposure {
        flag: key::FOLLOW_SYMLINKS,
        value: true,
        gain: "clients reach the targets of symbolic links",
        loss: Some("the nodes no longer follow symbolic links"),
    },
];
/// The keys whose every change may give users other files than before.
const OF_IDENTITY: [(&Key, &str); 5] = [
    (key::FORCE_USER, "its users act under another uid"),
    (key::FORCE_GROUP, "its users act in another group"),
    (key::GUEST_ONLY.key(), "its users act under another uid"),
    (key::LISTS_ONLY.key(), "a different set of stored ACLs decides access"),
    (key::ACL_ATTRIBUTE, "the ACLs in the former attribute no longer count"),
];
/// The keys for the modes of new files, with their defaults.
const MODES: [(&Key, u32); 4] =
    [(key::CREATE_MASK, 0o744), (key::DIRECTORY_MASK, 0o755), (key::FORCE_CREATE_MODE, 0), (key::FORCE_DIRECTORY_MODE, 0)];

pub(super) fn add_share(plan: &mut Plan, before: Option<&Record>, after: Option<&Record>, draft: &Draft) {
    let predecessor = after.and_then(|share| draft.predecessor(share));
    match (before.or(predecessor.as_ref()), after) {
        (Some(before), Some(after)) => ShareChange { plan, before, after, subject: after.to_string() }.add_all(),
        (None, Some(share)) => add_new_share(plan, share),
        (Some(share), None) => {
            plan.risk(Effect::Deletion, format!("{share} is removed, and its clients are disconnected. Its files stay"));
            if share.text(key::NFS).is_some() {
                let advice = "its NFS mounts are stale until an undo, or until you add a share with its name and path";
                plan.step(Effect::Loss, format!("{share}: {advice}"));
            }
        }
        (None, None) => {}
    }
    if let Some(share) = after
        && predecessor.is_some()
        && let Some(former) = draft.former_self(share)
        && former.text(key::NFS).is_some()
        && former.text(key::ID) != share.text(key::ID)
    {
        plan.step(Effect::Loss, format!("{share} gets another id than before, so its NFS clients have to mount again"));
    }
    if let (Some(_), Some(before), Some(after)) = (before, &predecessor, after) {
        ShareChange {
            plan,
            before,
            after,
            subject: format!("{after}, compared with {before}, which has served that folder before"),
        }
        .add_all();
    }
}

fn is_unix(share: &Record) -> bool {
    share.text(key::PERMISSIONS) == Some("unix")
}

fn add_new_share(plan: &mut Plan, share: &Record) {
    let defaults = Record::new(Kind::Share, "");
    for Exposure { flag, value: exposing, gain: consequence, .. } in EXPOSURES {
        if share.flag(flag) == exposing && defaults.flag(flag) != exposing {
            plan.step(Effect::Gain, format!("{share}: {consequence}"));
        }
    }
}

struct ShareChange<'a> {
    plan: &'a mut Plan,
    before: &'a Record,
    after: &'a Record,
    /// The words with which each step begins.
    subject: String,
}

impl ShareChange<'_> {
    fn add_all(mut self) {
        self.add_path();
        self.add_permissions();
        self.add_flags();
        self.add_hosts();
        self.add_exports();
        self.add_patterns();
        self.add_retentions();
    }

    fn risk(&mut self, effect: Effect, consequence: &str) {
        self.plan.risk(effect, format!("{}: {consequence}", self.subject));
    }

    fn step(&mut self, effect: Effect, consequence: &str) {
        self.plan.step(effect, format!("{}: {consequence}", self.subject));
    }

    fn differs(&self, key: &str) -> bool {
        self.before.list(key) != self.after.list(key)
    }

    fn add_path(&mut self) {
        match (self.before.text(key::PATH), self.after.text(key::PATH)) {
            (Some(_), None) => self.risk(Effect::Loss, "without a path, no node serves it"),
            (Some(old), Some(new)) if old.contains("%U") && !new.contains("%U") => {
                self.risk(Effect::Gain, "its path has no %U any more, so all its users get the same folder");
            }
            (old, Some(new)) if old != Some(new) => self.risk(Effect::Gain, &format!("its users get the files in {}", quoted(new))),
            (Some(_) | None, _) => {}
        }
    }

    fn add_permissions(&mut self) {
        match (is_unix(self.before), is_unix(self.after)) {
            (true, false) => {
                self.risk(
                    Effect::Gain,
                    "owners and modes no longer protect root's files, so all its users get those that are not private",
                );
            }
            (false, true) => {
                self.risk(Effect::Gain, "the host's owners and modes decide, so files that only an ACL has protected may be open");
            }
            (true, true) | (false, false) => {}
        }
        for (key, consequence) in OF_IDENTITY {
            if self.differs(key) {
                self.risk(Effect::Gain, &format!("{key} changes, so {consequence}"));
            }
        }
        if self.differs(key::HOMES) && self.after.text(key::HOMES) == Some("all") {
            self.risk(Effect::Gain, "each user can connect to the folder of any other");
        }
        for (key, default) in MODES {
            let [old, new] = [self.before, self.after].map(|share| share.text(key).and_then(values::mode).unwrap_or(default));
            if is_unix(self.after) && new & !old & 0o077 != 0 {
                self.risk(Effect::Gain, &format!("with {key} {new:04o}, other users get more rights to new files"));
            }
        }
    }

    fn add_flags(&mut self) {
        for Exposure { flag, value: exposing, gain, loss } in EXPOSURES {
            let value = self.after.flag(flag);
            if value == self.before.flag(flag) {
                continue;
            }
            if value == exposing {
                self.risk(Effect::Gain, gain);
            } else if let Some(loss) = loss {
                self.step(Effect::Loss, loss);
            }
        }
    }

    fn add_hosts(&mut self) {
        let [old, new] = [self.before, self.after]
            .map(|share| -> Vec<IpNet> { share.list(key::HOSTS).iter().filter_map(|network| network.parse().ok()).collect() });
        let admits = |list: &[IpNet], network: &IpNet| list.is_empty() || list.iter().any(|own| own.contains(network));
        if old.is_empty() && !new.is_empty() {
            self.step(Effect::Loss, "machines that the key hosts does not list no longer get in");
        } else if new.is_empty() && !old.is_empty() {
            self.risk(Effect::Gain, "the machines of all networks get in");
        }
        for network in new.iter().filter(|network| !admits(&old, network)) {
            self.risk(Effect::Gain, &format!("the machines of {network} get in"));
        }
        for network in old.iter().filter(|network| !admits(&new, network)) {
            self.step(Effect::Loss, &format!("machines of {network} no longer get in"));
        }
    }

    fn add_exports(&mut self) {
        if let Some(paths) = Self::only_in(self.before, self.after, key::NFS_PATH) {
            self.step(Effect::Loss, &format!("NFS clients can no longer mount it as {paths}"));
        }
        // The names of the levels of Kerberos sort from the weakest to the strongest.
        let [old_level, new_level] =
            [self.before, self.after].map(|share| share.text(key::NFS_SECURITY).filter(|level| *level != "sys"));
        let name = new_level.unwrap_or("sys");
        if new_level < old_level {
            self.risk(Effect::Gain, &format!("NFS clients get in with only sec={name}"));
        } else if new_level > old_level {
            self.step(Effect::Loss, &format!("NFS clients need sec={name}"));
        }
    }

    /// The items of a list that only the first record has, for a sentence. None if there are none.
    fn only_in(one: &Record, other: &Record, key: &Key) -> Option<String> {
        let items: Vec<&str> = one.list(key).iter().filter(|item| !other.list(key).contains(item)).map(String::as_str).collect();
        (!items.is_empty()).then(|| quoted(&items.join(", ")))
    }

    fn add_patterns(&mut self) {
        if let Some(shown) = Self::only_in(self.before, self.after, key::VETO) {
            self.risk(Effect::Gain, &format!("clients reach the files named {shown}"));
        }
        let hidden = Self::only_in(self.after, self.before, key::VETO);
        if let Some(hidden) = &hidden {
            self.step(Effect::Loss, &format!("clients no longer reach the files named {hidden}"));
        }
        if self.after.flag(key::DELETE_VETOED) && (hidden.is_some() || self.differs(key::DELETE_VETOED)) {
            self.risk(Effect::Deletion, "a client that deletes a folder also deletes the vetoed files in it");
        }
        if let (Some(patterns), Some(_)) =
            (Self::only_in(self.after, self.before, key::RECYCLE_EXCEPT), self.before.text(key::RECYCLE))
        {
            self.risk(Effect::Deletion, &format!("deleted files named {patterns} no longer go to a recycle bin"));
        }
    }

    fn add_retentions(&mut self) {
        let [before, after] = [self.before, self.after];
        let grace = Period(grace_of(after));
        let text = |key: &Key| after.text(key).unwrap_or_default();
        if Retained::Bins.deletes_sooner(before, after) {
            let age = text(key::RECYCLE);
            self.risk(
                Effect::Deletion,
                &format!("after a grace of {grace}, its recycle bins lose all files that are older than {age}"),
            );
        }
        if Retained::Events.deletes_sooner(before, after) {
            let age = Retained::Events.age(after).unwrap_or_default();
            self.risk(
                Effect::Deletion,
                &format!("after a grace of {grace}, its audit log loses all events that are older than {age}"),
            );
        }
        if Retained::Snapshots.deletes_sooner(before, after) {
            let [keep, every] = [key::SNAPSHOT_KEEP, key::SNAPSHOT_EVERY].map(text);
            let of_tiers = TIERS.iter().filter_map(|tier| Some(format!(" and those of {}={}", tier.key, after.text(tier.key)?)));
            let of_tiers: String = of_tiers.collect();
            self.risk(
                Effect::Deletion,
                &format!(
                    "after a grace of {grace}, its schedule takes a snapshot every {every}, and deletes all but the newest \
                     {keep}{of_tiers}"
                ),
            );
        }
        for (flag, consequence) in [
            (key::MIRRORED, "a mirror of its later snapshots cannot be restored"),
            (key::CATALOG_BACKUP, "its backup of the catalog gets no more changes"),
        ] {
            if before.flag(flag) && !after.flag(flag) {
                self.risk(Effect::Deletion, consequence);
            }
        }
        for (retained, consequence) in [
            (Retained::Bins, "deleted files no longer go to a recycle bin"),
            (Retained::Snapshots, "it gets no more snapshots"),
            (Retained::Events, "its audit log gets no more events"),
        ] {
            if retained.retention(before).is_some() && retained.retention(after).is_none() {
                self.risk(Effect::Deletion, consequence);
            }
        }
    }
}
