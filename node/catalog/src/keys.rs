//! The kinds of records, and the keys of each. `docs/catalog.md` and `docs/share-keys.md` describe them.

use lease::limits::{ADDRESSES_MAX, SHARES_MAX};
use lease::{CatalogKey, case};

use super::suggestion::nearest_key;
use super::{Refusal, key, quoted};

/// A kind of record. The table stores its number, so that must never change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Kind {
    Share = 1,
    Group = 2,
    Address = 3,
    Server = 4,
    /// The name of the user or group with a SID.
    Sid = 5,
    /// The next ids, and whether the nodes' files still count.
    Cluster = 6,
    /// A node that has joined with a token. The leader adds and promotes it.
    Newcomer = 7,
    /// The last interval for which a share has had its scheduled snapshot, and why the last one has failed. It is named by the share's id.
    Schedule = 8,
    /// The keys of a member's certificates, and the authority that it follows. It is named by the node's id.
    Machine = 9,
    /// A revoked key, authority or role of a node.
    Revoked = 10,
    /// How the SIDs of the domain become Unix ids.
    Idmap = 11,
    /// A part of the uids and gids that the leader has copied from the directory.
    DirectoryIds = 12,
    /// An operator's change, named by its number.
    PastChange = 13,
    /// The values that undo the change with this number.
    Reversal = 14,
    /// The keys of the last share that has left a folder. It is named by that share's path.
    Vacated = 15,
    /// The name or the Unix id of a removed account, named by the SID that follows from it.
    Former = 16,
    User = CatalogKey::FIRST_SECRET_KIND,
    Domain = CatalogKey::FIRST_SECRET_KIND + 1,
    /// The certificate authority that `tenure init` has made.
    Authority = CatalogKey::FIRST_SECRET_KIND + 2,
    /// A join token, named by its hash.
    Token = CatalogKey::FIRST_SECRET_KIND + 3,
    /// The computer account of a cluster that has joined its domain, or of a join that is under way.
    Computer = CatalogKey::FIRST_SECRET_KIND + 4,
    /// The port and the certificate for administration in the browser, which is off without them.
    Web = CatalogKey::FIRST_SECRET_KIND + 5,
    /// An administrator's logon in a browser, named by the hash of its cookie.
    WebLogon = CatalogKey::FIRST_SECRET_KIND + 6,
    /// A reversal that has a password hash or a keytab.
    SecretReversal = CatalogKey::FIRST_SECRET_KIND + 7,
    /// The key that encrypts the backups of the catalog in the shares.
    BackupKey = CatalogKey::FIRST_SECRET_KIND + 8,
}

/// The type of a key's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Type {
    /// With its default.
    Flag(bool),
    /// A number from 1 on.
    Id,
    /// A uid or a gid.
    UnixId,
    /// Unix permission bits, in octal.
    Mode,
    /// One of these words.
    Choice(&'static [&'static str]),
    /// Any of these words.
    Choices(&'static [&'static str]),
    /// Names of files, with `*` and `?`.
    Patterns,
    Text,
    Path,
    Paths,
    Time,
    /// The time between two snapshots or passwords.
    Interval,
    /// How long a recycle bin keeps a file.
    Age,
    /// The name of an extended attribute of the host.
    Attribute,
    /// A number of snapshots.
    Count,
    /// A number of bytes.
    Capacity,
    Sid,
    Dialect,
    Interface,
    /// Users and groups.
    Names,
    Networks,
    /// Networks with the options of an NFS export.
    Exports,
    Hosts,
    /// The lines of a SID map.
    SidPairs,
    /// The parts of an id map.
    Schemes,
    Slots,
    FixedIds,
    /// An NT hash, which is a secret.
    Hash,
    /// A keytab in Base64, which is a secret.
    Keytab,
    /// A password. Only its hash is stored.
    Password,
}

impl Type {
    pub fn is_list(self) -> bool {
        matches!(self, Type::Names | Type::Networks | Type::Exports | Type::Hosts | Type::Choices(_) | Type::Patterns | Type::Paths)
            || self.is_table()
    }

    /// True for a list whose items have several words, and which may be as long as a domain is large.
    pub fn is_table(self) -> bool {
        matches!(self, Type::SidPairs | Type::Schemes | Type::Slots | Type::FixedIds)
    }

    pub fn is_secret(self) -> bool {
        matches!(self, Type::Hash | Type::Keytab | Type::Password)
    }
}

const OF_USER: &[(&str, Type)] = &[
    ("sid", Type::Sid),
    ("uid", Type::UnixId),
    ("gid", Type::UnixId),
    ("groups", Type::Names),
    key::DISABLED.item(),
    ("password_hash", Type::Hash),
    ("password", Type::Password),
];
/// The users store their groups, so `members` is only a way to change them.
const OF_GROUP: &[(&str, Type)] = &[("sid", Type::Sid), ("gid", Type::UnixId), ("members", Type::Names)];
const OF_ADDRESS: &[(&str, Type)] = &[("interface", Type::Interface), key::PROBE.item()];
const OF_SERVER: &[(&str, Type)] = &[
    key::ENCRYPT.item(),
    key::PREFER_ENCRYPTION.item(),
    ("min_dialect", Type::Dialect),
    key::UNKNOWN_USERS_AS_GUESTS.item(),
    (key::VIEWERS.name, key::VIEWERS.of_type),
    (key::HELP_DESK.name, key::HELP_DESK.of_type),
    (key::NODE_UID.name, key::NODE_UID.of_type),
    (key::NODE_PRIVILEGES.name, key::NODE_PRIVILEGES.of_type),
];
const OF_DOMAIN: &[(&str, Type)] = &[
    ("keytab", Type::Keytab),
    ("controllers", Type::Hosts),
    key::WINBIND.item(),
    key::NTLM.item(),
    ("administrators", Type::Names),
    ("sid_map", Type::SidPairs),
    ("password_every", Type::Interval),
];
const OF_IDMAP: &[(&str, Type)] = &[("schemes", Type::Schemes), ("slots", Type::Slots), ("table", Type::FixedIds)];

impl Kind {
    /// The kinds that operators edit, in the order of an export.
    pub const OF_OPERATORS: [Kind; 7] =
        [Kind::Server, Kind::Domain, Kind::Idmap, Kind::Share, Kind::Address, Kind::Group, Kind::User];

    pub fn name(self) -> &'static str {
        match self {
            Kind::Share => "share",
            Kind::Group => "group",
            Kind::Address => "address",
            Kind::Server => "server",
            Kind::Sid => "sid",
            Kind::Cluster => "cluster",
            Kind::Newcomer => "newcomer",
            Kind::Schedule => "schedule",
            Kind::Machine => "machine",
            Kind::Revoked => "revoked",
            Kind::Idmap => "idmap",
            Kind::DirectoryIds => "directory ids",
            Kind::Computer => "computer",
            Kind::User => "user",
            Kind::Domain => "domain",
            Kind::Authority => "authority",
            Kind::Token => "token",
            Kind::Web => "web",
            Kind::WebLogon => "web logon",
            Kind::PastChange => "change",
            Kind::Reversal => "reversal",
            Kind::Vacated => "vacated folder",
            Kind::Former => "former",
            Kind::SecretReversal => "secret reversal",
            Kind::BackupKey => "backup key",
        }
    }

    /// The kind that an operator names, in any case, and also in the plural.
    pub fn named(text: &str) -> Result<Kind, Refusal> {
        let name = text.trim().to_ascii_lowercase();
        let is_meant = |kind: &Kind| name.strip_prefix(kind.name()).is_some_and(|end| ["", "s", "es"].contains(&end));
        Kind::OF_OPERATORS.into_iter().find(is_meant).ok_or_else(|| {
            Refusal::Invalid(format!(
                "{} is no kind of record: write {}",
                quoted(text),
                Kind::OF_OPERATORS.map(Kind::name).join(", ")
            ))
        })
    }

    /// True if the catalog has at most one such record, without a name.
    pub fn is_single(self) -> bool {
        matches!(self, Kind::Server | Kind::Domain | Kind::Idmap | Kind::Cluster | Kind::Authority | Kind::Web | Kind::BackupKey)
    }

    /// The most records of this kind.
    pub(super) fn limit(self) -> usize {
        match self {
            Kind::Share => SHARES_MAX,
            Kind::Address => ADDRESSES_MAX,
            Kind::User => 200_000,
            Kind::Group | Kind::Revoked => 20_000,
            Kind::Token | Kind::Newcomer => 1_000,
            Kind::Server
            | Kind::Sid
            | Kind::Cluster
            | Kind::Schedule
            | Kind::Machine
            | Kind::Domain
            | Kind::Idmap
            | Kind::DirectoryIds
            | Kind::Computer
            | Kind::Web
            | Kind::WebLogon
            | Kind::PastChange
            | Kind::Reversal
            | Kind::Vacated
            | Kind::Former
            | Kind::SecretReversal
            | Kind::BackupKey
            | Kind::Authority => usize::MAX,
        }
    }

    /// The keys that operators set.
    pub fn keys(self) -> &'static [(&'static str, Type)] {
        match self {
            Kind::Share => key::OF_SHARE,
            Kind::User => OF_USER,
            Kind::Group => OF_GROUP,
            Kind::Address => OF_ADDRESS,
            Kind::Server => OF_SERVER,
            Kind::Domain => OF_DOMAIN,
            Kind::Idmap => OF_IDMAP,
            Kind::Sid
            | Kind::DirectoryIds
            | Kind::Computer
            | Kind::Cluster
            | Kind::Newcomer
            | Kind::Schedule
            | Kind::Machine
            | Kind::Revoked
            | Kind::Authority
            | Kind::Web
            | Kind::WebLogon
            | Kind::PastChange
            | Kind::Reversal
            | Kind::Vacated
            | Kind::Former
            | Kind::SecretReversal
            | Kind::BackupKey
            | Kind::Token => &[],
        }
    }

    /// The key that an operator names, in any case, with `-` or spaces for `_`.
    pub fn key(self, text: &str) -> Result<(&'static str, Type), String> {
        let name = text.trim().to_ascii_lowercase().replace(['-', ' '], "_").replace("browsable", "browseable");
        self.keys().iter().find(|(key, _)| *key == name).copied().ok_or_else(|| {
            let names = || self.keys().iter().map(|(key, _)| *key);
            let advice = nearest_key(&name, &names().collect::<Vec<_>>()).map_or_else(
                || format!("the keys are {}", names().collect::<Vec<_>>().join(", ")),
                |near| format!("did you mean {near}?"),
            );
            format!("there is no key {}; {advice}", quoted(text))
        })
    }

    /// Where the table stores the record with this name. An address is known by its IP alone.
    pub fn place(self, name: &str) -> CatalogKey {
        let ip = || name.split(['/', ' ']).next()?.trim_matches(['[', ']']).parse::<std::net::IpAddr>().ok();
        match (self == Kind::Address).then(ip).flatten() {
            Some(ip) => CatalogKey::new(self as u8, &ip.to_canonical().to_string()),
            None => CatalogKey::new(self as u8, &case::fold(name)),
        }
    }
}
