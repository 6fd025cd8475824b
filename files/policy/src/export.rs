//! The rules for one network of NFS clients, written as in `/etc/exports`: `10.0.0.0/24(ro)`.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use identity::unix::NOBODY;
use ipnet::IpNet;

use crate::spec::ShareSpec;

/// The protection of an NFS request, from the weakest to the strongest.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum NfsSecurity {
    /// The client names its user without a proof.
    #[default]
    Sys,
    /// Kerberos proves the user.
    Krb5,
    /// The request and the reply are signed too.
    Krb5i,
    /// The request and the reply are encrypted.
    Krb5p,
}

/// A text that is no value of the mount option `sec`.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("write sys, krb5, krb5i or krb5p")]
pub struct UnknownSecurity;

impl FromStr for NfsSecurity {
    type Err = UnknownSecurity;

    fn from_str(text: &str) -> Result<NfsSecurity, UnknownSecurity> {
        match text {
            "sys" => Ok(NfsSecurity::Sys),
            "krb5" => Ok(NfsSecurity::Krb5),
            "krb5i" => Ok(NfsSecurity::Krb5i),
            "krb5p" => Ok(NfsSecurity::Krb5p),
            _ => Err(UnknownSecurity),
        }
    }
}

/// The users that an export maps to the anonymous user, from none to all.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Squash {
    Off,
    Root,
    All,
}

/// The options of one network.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ExportOptions {
    /// The clients may change nothing.
    pub read_only: bool,
    /// None leaves it to the share's key `nfs_root_squash`.
    squash: Option<Squash>,
    anonymous_uid: Option<u32>,
    anonymous_gid: Option<u32>,
    /// None leaves it to the node's key `nfs.privileged_port`.
    needs_privileged_port: Option<bool>,
    /// A user's further groups are those that the node knows, and not those that the client sends.
    pub manages_gids: bool,
}

/// The options of `/etc/exports` that tune Linux' own server, and grant or refuse nothing here.
const IGNORED: [&str; 20] = [
    "sync",
    "async",
    "wdelay",
    "no_wdelay",
    "subtree_check",
    "no_subtree_check",
    "hide",
    "nohide",
    "crossmnt",
    "nocrossmnt",
    "secure_locks",
    "insecure_locks",
    "auth_nlm",
    "no_auth_nlm",
    "acl",
    "no_acl",
    "pnfs",
    "no_pnfs",
    "nordirplus",
    "security_label",
];
/// Only root can use a port below this one.
const FIRST_UNPRIVILEGED_PORT: u16 = 1024;

/// An option of an export that the nodes cannot follow, with what to write instead.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the option {word} {advice}")]
pub struct UnknownOption {
    word: String,
    advice: &'static str,
}

impl UnknownOption {
    fn new(word: &str) -> UnknownOption {
        let advice = match word.split('=').next() {
            Some("anonuid" | "anongid") => "needs a number, as in anonuid=65534",
            Some("sec") => "holds for a whole share: leave it out, and set a key such as nfs_security=krb5",
            Some("xprtsec") => "needs TLS, which the nodes lack: leave it out, and set nfs_security=krb5p to encrypt",
            Some("refer" | "replicas") => "has no equivalent: leave it out, and let clients mount the other server",
            Some("mp" | "mountpoint") => "has no equivalent: leave it out",
            _ => {
                "is unknown: write ro, rw, root_squash, no_root_squash, all_squash, anonuid=N, anongid=N, manage_gids, secure or insecure"
            }
        };
        UnknownOption { word: word.to_owned(), advice }
    }
}

/// Reads a uid or a gid. Old files write `nobody` as -2.
fn anonymous_id(text: &str) -> Option<u32> {
    let id = text.parse().or_else(|_| text.parse().map(i32::cast_unsigned)).ok()?;
    (id != u32::MAX).then_some(id)
}

impl ExportOptions {
    /// Reads options such as `ro,no_root_squash`.
    pub fn parse(text: &str) -> Result<ExportOptions, UnknownOption> {
        let mut options = ExportOptions::default();
        let mut squashes_all = false;
        for word in text.to_ascii_lowercase().split([',', ';', ' ']).filter(|word| !word.is_empty()) {
            let id = |text| anonymous_id(text).ok_or_else(|| UnknownOption::new(word));
            match word.split_once('=').unwrap_or((word, "")) {
                ("ro" | "rw", "") => options.read_only = word == "ro",
                ("root_squash", "") => options.squash = Some(Squash::Root),
                ("no_root_squash", "") => options.squash = Some(Squash::Off),
                ("all_squash" | "no_all_squash", "") => squashes_all = word == "all_squash",
                ("anonuid", uid) => options.anonymous_uid = Some(id(uid)?),
                ("anongid", gid) => options.anonymous_gid = Some(id(gid)?),
                ("secure" | "insecure", "") => options.needs_privileged_port = Some(word == "secure"),
                ("manage_gids", "") => options.manages_gids = true,
                ("sec", flavors) if flavors.split(':').any(|flavor| flavor == "sys") => {}
                ("xprtsec", modes) if modes.split(':').any(|mode| mode == "none") => {}
                // The share's id is the fsid.
                ("fsid", _) => {}
                _ if IGNORED.contains(&word) => {}
                _ => return Err(UnknownOption::new(word)),
            }
        }
        Ok(if squashes_all { ExportOptions { squash: Some(Squash::All), ..options } } else { options })
    }

    /// True if a client may get a right with these options that it lacks with the others.
    pub fn may_allow_more_than(self, other: ExportOptions) -> bool {
        let squash = |options: ExportOptions| options.squash.unwrap_or(Squash::Root);
        let has_other_ids = (self.anonymous_uid, self.anonymous_gid) != (other.anonymous_uid, other.anonymous_gid);
        let admits_more_ports = self.needs_privileged_port == Some(false) && other.needs_privileged_port != Some(false);
        // A squashed user gets the files of the anonymous one, who may be anybody.
        let lends_ids = squash(self) > squash(other) && (self.uid(0) != NOBODY || self.gid(0) != NOBODY);
        let has_other_groups = self.manages_gids != other.manages_gids;
        let writes_more = other.read_only && !self.read_only;
        writes_more || squash(self) < squash(other) || lends_ids || has_other_ids || has_other_groups || admits_more_ports
    }

    /// The uid under which a client's user acts.
    pub fn uid(self, claimed: u32) -> u32 {
        if self.squashes(claimed) { self.anonymous_uid.unwrap_or(NOBODY) } else { claimed }
    }

    /// The gid that counts for one of that user's groups.
    pub fn gid(self, claimed: u32) -> u32 {
        if self.squashes(claimed) { self.anonymous_gid.unwrap_or(NOBODY) } else { claimed }
    }

    /// True if a client with this uid or gid acts as the anonymous user or group.
    pub fn squashes(self, id: u32) -> bool {
        self.squash == Some(Squash::All) || id == 0 && self.squash != Some(Squash::Off)
    }
}

/// In parentheses, or nothing for the defaults.
impl fmt::Display for ExportOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let squash = self.squash.map(|squash| match squash {
            Squash::Off => "no_root_squash",
            Squash::Root => "root_squash",
            Squash::All => "all_squash",
        });
        let mut words: Vec<String> = self.read_only.then_some("ro").into_iter().chain(squash).map(str::to_owned).collect();
        words.extend(self.anonymous_uid.map(|uid| format!("anonuid={uid}")));
        words.extend(self.anonymous_gid.map(|gid| format!("anongid={gid}")));
        words.extend(self.needs_privileged_port.map(|needs| if needs { "secure" } else { "insecure" }.to_owned()));
        if self.manages_gids {
            words.push("manage_gids".to_owned());
        }
        if words.is_empty() { Ok(()) } else { write!(f, "({})", words.join(",")) }
    }
}

impl ShareSpec {
    /// True if an NFS client may send requests from its port. `is_privilege_needed` holds for a
    /// network that has neither `secure` nor `insecure`.
    pub fn admits_nfs_port(&self, client: SocketAddr, is_privilege_needed: bool) -> bool {
        client.port() < FIRST_UNPRIVILEGED_PORT
            || !self.export_options(Some(client.ip())).needs_privileged_port.unwrap_or(is_privilege_needed)
    }

    /// The options of the smallest exported network that has this client.
    pub fn export_options(&self, client: Option<IpAddr>) -> ExportOptions {
        let has_client = |network: &&IpNet| client.is_some_and(|client| network.contains(&client.to_canonical()));
        let network = self.nfs.iter().filter(has_client).max_by_key(|network| network.prefix_len());
        let options = network.and_then(|network| self.nfs_options.get(network)).copied().unwrap_or_default();
        ExportOptions { squash: options.squash.or((!self.nfs_root_squash).then_some(Squash::Off)), ..options }
    }
}
