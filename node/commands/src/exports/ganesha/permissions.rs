//! Turns Ganesha's permissions for one client into those of a share's network.

use files::{ExportOptions, NfsSecurity};
use tenure_catalog::quoted;

use super::syntax::Block;
use crate::exports::clients::{Access, Rights};

/// The parameters that a `CLIENT`, an `EXPORT` and `EXPORT_DEFAULTS` may all have.
pub(super) const PERMISSIONS: [&str; 11] = [
    "access_type",
    "protocols",
    "transports",
    "anonymous_uid",
    "anonymous_gid",
    "sectype",
    "privilegedport",
    "manage_gids",
    "squash",
    "nfs_commit",
    "delegations",
];
/// Ganesha's anonymous user is not `nobody`, but has the id -2.
const ANONYMOUS: u32 = u32::MAX - 1;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AccessType {
    None,
    /// The client sees names and attributes, but no data.
    Metadata,
    Read,
    Write,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Protocols {
    pub(super) has_3: bool,
    pub(super) has_4: bool,
}

impl Protocols {
    pub(super) const BOTH: Protocols = Protocols { has_3: true, has_4: true };

    pub(super) fn of(block: &Block, name: &str) -> Result<Option<Protocols>, String> {
        let versions = each(block, name, "3, 4 or 9P", |word| match word {
            "3" | "v3" | "nfs3" | "nfsv3" => Some(3),
            "4" | "v4" | "nfs4" | "nfsv4" => Some(4),
            "9p" | "nfs_vsock" | "nfs_rdma" | "rpcrdma" => Some(0),
            _ => None,
        })?;
        Ok(versions.map(|versions| Protocols { has_3: versions.contains(&3), has_4: versions.contains(&4) }))
    }

    pub(super) fn and(self, other: Protocols) -> Protocols {
        Protocols { has_3: self.has_3 && other.has_3, has_4: self.has_4 && other.has_4 }
    }
}

/// What holds for the clients of a block, with what it has inherited.
#[derive(Debug, Clone, Copy)]
pub(super) struct Permissions {
    access_type: AccessType,
    pub(super) protocols: Protocols,
    has_tcp: bool,
    anonymous_uid: u32,
    anonymous_gid: u32,
    /// The weakest flavor that the nodes have too.
    security: Option<NfsSecurity>,
    needs_privileged_port: bool,
    manages_gids: bool,
    /// The option of a share's network. It is empty for the share's default, which squashes root.
    squash: &'static str,
}

fn unknown(block: &Block, name: &str, word: &str, known: &str) -> String {
    format!("the block at {} has {} for {name}: write {known}", block.place, quoted(word))
}

/// The meanings of a parameter's values, which `meaning` gets in lower case.
fn each<T>(block: &Block, name: &str, known: &str, meaning: impl Fn(&str) -> Option<T>) -> Result<Option<Vec<T>>, String> {
    let Some(values) = block.list(name)? else { return Ok(None) };
    let read = |word: &str| meaning(&word.to_lowercase()).ok_or_else(|| unknown(block, name, word, known));
    values.iter().map(|value| read(&value.text)).collect::<Result<_, _>>().map(Some)
}

/// Like [`each`], for a parameter with one value.
fn one<T>(block: &Block, name: &str, known: &str, meaning: impl Fn(&str) -> Option<T>) -> Result<Option<T>, String> {
    let Some(word) = block.text(name)? else { return Ok(None) };
    meaning(&word.to_lowercase()).map(Some).ok_or_else(|| unknown(block, name, word, known))
}

pub(super) fn flag(block: &Block, name: &str) -> Result<Option<bool>, String> {
    one(block, name, "true or false", |word| match word {
        "true" | "yes" | "on" => Some(true),
        "false" | "no" | "off" => Some(false),
        _ => None,
    })
}

/// Reads a number as C writes it. A negative one counts down from 2³².
pub(super) fn number(block: &Block, name: &str) -> Result<Option<u32>, String> {
    one(block, name, "a number", |word| {
        let digits = word.strip_prefix('-').unwrap_or(word);
        let radix = if digits.starts_with("0x") {
            16
        } else if digits.starts_with('0') {
            8
        } else {
            10
        };
        let value = u32::from_str_radix(digits.strip_prefix("0x").unwrap_or(digits), radix).ok()?;
        Some(if word.starts_with('-') { value.wrapping_neg() } else { value })
    })
}

impl Permissions {
    /// What holds where no block says anything.
    pub(super) const BUILT_IN: Permissions = Permissions {
        access_type: AccessType::None,
        protocols: Protocols::BOTH,
        has_tcp: true,
        anonymous_uid: ANONYMOUS,
        anonymous_gid: ANONYMOUS,
        security: Some(NfsSecurity::Sys),
        needs_privileged_port: false,
        manages_gids: false,
        squash: "",
    };
    /// Those of the root of NFS 4, unless an `EXPORT` has the path `/`.
    pub(super) const OF_ROOT: Permissions = Permissions { access_type: AccessType::Metadata, ..Permissions::BUILT_IN };

    /// These permissions with the parameters that a block sets.
    pub(super) fn with(self, block: &Block) -> Result<Permissions, String> {
        let access_type = one(block, "Access_Type", "RW, RO, MDONLY, MDONLY_RO or None", |word| match word {
            "none" => Some(AccessType::None),
            "mdonly" | "mdonly_ro" => Some(AccessType::Metadata),
            "ro" => Some(AccessType::Read),
            "rw" => Some(AccessType::Write),
            _ => None,
        })?;
        let squash = one(block, "Squash", "Root_Squash, Root_Id_Squash, All_Squash or No_Root_Squash", |word| match word {
            "root" | "root_squash" | "rootsquash" | "rootid" | "root_id_squash" | "rootidsquash" => Some(""),
            "all" | "all_squash" | "allsquash" | "all_anonymous" | "allanonymous" => Some("all_squash"),
            "no_root_squash" | "none" | "noidsquash" => Some("no_root_squash"),
            _ => None,
        })?;
        let transports = each(block, "Transports", "TCP, UDP or RDMA", |word| match word {
            "tcp" => Some(true),
            "udp" | "rdma" => Some(false),
            _ => None,
        })?;
        let flavors = each(block, "SecType", "none, sys, krb5, krb5i or krb5p", |word| match word {
            "none" => Some(None),
            flavor => flavor.parse().ok().map(Some),
        })?;
        Ok(Permissions {
            access_type: access_type.unwrap_or(self.access_type),
            protocols: Protocols::of(block, "Protocols")?.unwrap_or(self.protocols),
            has_tcp: transports.map_or(self.has_tcp, |are_tcp| are_tcp.contains(&true)),
            anonymous_uid: number(block, "Anonymous_Uid")?.unwrap_or(self.anonymous_uid),
            anonymous_gid: number(block, "Anonymous_Gid")?.unwrap_or(self.anonymous_gid),
            security: flavors.map_or(self.security, |flavors| flavors.into_iter().flatten().min()),
            needs_privileged_port: flag(block, "PrivilegedPort")?.unwrap_or(self.needs_privileged_port),
            manages_gids: flag(block, "Manage_Gids")?.unwrap_or(self.manages_gids),
            squash: squash.unwrap_or(self.squash),
        })
    }

    /// True if a client of NFS 4 can pass through the export, to one below it.
    pub(super) fn may_pass(self) -> bool {
        self.access_type != AccessType::None && self.protocols.has_4 && self.has_tcp
    }

    /// `admits_unknown_users` is Ganesha's `enable_rpc_cred_fallback`.
    pub(super) fn access(self, admits_unknown_users: bool) -> Access {
        if self.access_type == AccessType::None || !self.protocols.has_3 && !self.protocols.has_4 {
            return Access::Refused;
        }
        self.rights(admits_unknown_users).map_or_else(Access::Unknown, Access::Granted)
    }

    fn rights(self, admits_unknown_users: bool) -> Result<Rights, String> {
        if self.access_type == AccessType::Metadata {
            return Err("a share cannot show names without their data, as MDONLY does: write Access_Type = RO or None".to_owned());
        } else if !self.has_tcp {
            return Err("the nodes serve only TCP: add it to Transports".to_owned());
        }
        let security = self.security.ok_or("SecType names no flavor that the nodes have: write sys, krb5, krb5i or krb5p")?;
        let manages_gids = self.manages_gids && security == NfsSecurity::Sys && self.squash != "all_squash";
        if manages_gids && !admits_unknown_users {
            return Err(
                "with Manage_Gids, Ganesha refuses a uid that its host does not know, and the nodes only give it no further \
                        groups: if that will do, write enable_rpc_cred_fallback = true into NFS_CORE_PARAM"
                    .to_owned(),
            );
        }
        let writing = if self.access_type == AccessType::Write { "rw" } else { "ro" };
        let port = if self.needs_privileged_port { "secure" } else { "insecure" };
        let mut words = vec![format!("{writing},{port},{}", self.squash)];
        if self.squash != "no_root_squash" {
            words.push(format!("anonuid={},anongid={}", self.anonymous_uid, self.anonymous_gid));
        }
        let mut options = ExportOptions::parse(&words.join(",")).map_err(|fault| fault.to_string())?;
        options.manages_gids = manages_gids;
        Ok(Rights { options, security, has_nfs_3: self.protocols.has_3 })
    }
}
