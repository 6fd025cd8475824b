//! The settings of a share and of the whole server, and who may use a share. A new key of a share
//! becomes a field of [`ShareSpec`].

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::net::IpAddr;
use std::ops::Deref;
use std::path::PathBuf;

use identity::unix::UnixId;
use identity::{Sid, Token};
use ipnet::IpNet;
use lease::{ShareId, VolumeId};
use storage::{HostView, Name, Pattern, SnapshotFolder};
use terms::access::AccessMask;

use crate::export::{ExportOptions, NfsSecurity};
use crate::recycling::Recycling;
use crate::retention::Retention;
use crate::unix::{Permissions, UnixRules};

/// The share of named pipes, which every server has.
pub const PIPES: &str = "IPC$";
/// What a share's name has none of (MS-FSCC 2.1.6).
const NOT_IN_NAMES: &[char] = &['"', '\\', '/', '[', ']', ':', '|', '<', '>', '+', '=', ';', ',', '*', '?'];

/// All settings of a share. It derefs to those that a node's file can have.
///
/// `Default` switches everything off. An operator's defaults come with `From<ShareConfig>`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each is a setting of its own, as an operator writes it")]
pub struct ShareSpec {
    /// The settings that a node's file can have.
    pub config: ShareConfig,
    /// Only these users and groups, and those in `read`, may use the share. None lets everybody in.
    pub allow: Option<Vec<Sid>>,
    /// These may only read, even if `allow` has them.
    pub read: Vec<Sid>,
    /// These may not use it, whatever the other lists say.
    pub deny: Vec<Sid>,
    /// Only these may change anything. None lets everybody who is let in.
    pub write: Option<Vec<Sid>>,
    /// These may change nothing. Unlike `read`, it lets nobody in.
    pub deny_write: Vec<Sid>,
    /// None acts as Windows, if the folder has no other permissions that would be ignored.
    pub permissions: Option<Permissions>,
    /// The settings for Unix permissions.
    pub unix: UnixRules,
    /// Listings and notifications leave out what the user may not read.
    pub hide_unreadable: bool,
    /// Clients can neither see, open nor make files with such names.
    pub veto: Vec<Pattern>,
    /// Those files do not keep a client from deleting their folder.
    pub delete_vetoed: bool,
    /// The share whose folder contains this one's. It has the volume.
    pub inside: Option<ShareId>,
    /// The names from the root of the volume to the folder that clients see. `%U` stands for the user's name, and `%D` for the user's domain.
    pub top: Vec<String>,
    /// Clients can also connect to it under the name of a user.
    pub homes: Option<Homes>,
    /// The networks of its clients. An empty list lets all in.
    pub hosts: Vec<IpNet>,
    /// The networks whose clients may mount it with NFS. An empty list lets none in.
    pub nfs: Vec<IpNet>,
    /// The options of the networks in `nfs`.
    pub nfs_options: BTreeMap<IpNet, ExportOptions>,
    /// Root of an NFS client acts as `nobody`.
    pub nfs_root_squash: bool,
    /// The least protection that an NFS request needs.
    pub nfs_security: NfsSecurity,
    /// NFS clients get delegations.
    pub nfs_delegations: bool,
    /// NFS clients find previous versions in `.snapshot`.
    pub nfs_snapshots: bool,
    /// Clients may also use NFS 3.
    pub nfs3: bool,
    /// The absolute paths under which NFS clients find it, besides its name.
    pub nfs_paths: Vec<String>,
    /// SMB clients may use it.
    pub smb: bool,
    /// The folder with the snapshots of its volume. None means those of CephFS.
    pub snapshots: Option<SnapshotFolder>,
    /// Why the last snapshot of its schedule has failed, or has left older ones behind.
    pub schedule_problem: Option<String>,
    /// The share has come from a restored catalog, so nodes have served its files before.
    pub was_restored: bool,
    /// A restored share has moved since, so its folder may be a new and empty one.
    pub may_be_empty: bool,
    /// The size that clients see, in bytes. CephFS enforces it.
    pub size: Option<u64>,
    /// The node makes a user's folder at the first connect.
    pub make_folders: bool,
    /// Set if a deletion moves a file to its user's recycle bin.
    pub recycle: Option<Recycling>,
    /// The extended attribute in which Samba has stored its ACLs. None means `security.NTACL`, or else `user.NTACL`.
    pub acl_attribute: Option<String>,
    /// The reads and writes that all its clients may make in a second, on all nodes together.
    pub max_iops: Option<u64>,
    /// The bytes that they may read and write in a second.
    pub max_bandwidth: Option<u64>,
    /// The names in `allow`, `deny` and the other keys of access that are not in the catalog, with their SIDs. The host may know their Unix ids.
    pub foreign_names: Vec<(String, Sid)>,
    /// Macs can keep their backups on it.
    pub time_machine: bool,
    /// Macs read and set Unix modes.
    pub mac_modes: bool,
    /// The streams for Finder info and resource forks behave as on a Mac's server.
    pub mac_streams: bool,
    /// SMB clients see and make symbolic links and other special files, and can use the POSIX
    /// extensions.
    pub unix_files: bool,
    /// Clients have to encrypt.
    pub encrypt: bool,
    /// Clients that can encrypt are told to. The others may use it too.
    pub prefer_encryption: bool,
    /// The list of shares shows it.
    pub browseable: bool,
    /// Its remark in that list.
    pub comment: String,
    /// The node writes each change of a file, and each refusal, to its own log.
    pub logs_audit: bool,
    /// Set if the node stores those events in the share.
    pub audit_keep: Option<Retention>,
    /// The share lacks the key `early_answers`, and is not continuously available. So it gets early
    /// answers, although Linux does not get them for its opens.
    pub early_by_default: bool,
    /// It is a record of the cluster's catalog, so every node with a file service has it, or is about to.
    pub of_catalog: bool,
    /// Keys and values that only the lease table uses. `tenure doctor` compares them too.
    pub further_settings: Vec<(&'static str, String)>,
}

/// The home folders that a client can name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Homes {
    /// Only that of its own user.
    Own,
    /// Also that of any user in the catalog.
    All,
}

/// Settings of the whole server that can change while it runs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ServerRules {
    /// Every session has to encrypt.
    pub encrypt: bool,
    /// Sessions that can encrypt are told to. The others may log on too.
    pub prefer_encryption: bool,
    /// The lowest dialect of SMB, as its number on the wire.
    pub min_dialect: u16,
}

impl From<ShareConfig> for ShareSpec {
    fn from(config: ShareConfig) -> ShareSpec {
        ShareSpec {
            config,
            nfs_root_squash: true,
            nfs_delegations: true,
            nfs_snapshots: true,
            smb: true,
            mac_streams: true,
            browseable: true,
            ..ShareSpec::default()
        }
    }
}

impl Deref for ShareSpec {
    type Target = ShareConfig;

    fn deref(&self) -> &ShareConfig {
        &self.config
    }
}

/// True if this name in a share's path depends on the user.
pub fn is_variable(name: &str) -> bool {
    name.contains("%U") || name.contains("%D")
}

/// True if the list has the user, or one of its groups.
pub fn names(list: &[Sid], token: &Token) -> bool {
    list.iter().any(|sid| token.is(sid.as_bytes()))
}

/// Like [`names`], for a list that takes rights away. A user whose ids are unknown could be any of
/// its Unix accounts, and must not gain rights by an outage of the name service.
fn could_include_user(list: &[Sid], token: &Token) -> bool {
    names(list, token) || token.has_unknown_ids() && list.iter().any(|sid| UnixId::of(sid.as_bytes()).is_some())
}

impl ShareSpec {
    /// How its volume treats the host's permissions.
    pub fn host_view(&self) -> HostView {
        match (self.permissions, self.unix.show_dot_files) {
            (Some(Permissions::Unix), true) => HostView::Unix,
            (Some(Permissions::Unix), false) => HostView::UnixHidingDotFiles,
            (Some(Permissions::Windows) | None, _) => HostView::Windows,
        }
    }

    /// True if the node logs or stores what clients do.
    pub fn audits(&self) -> bool {
        self.logs_audit || self.audit_keep.is_some()
    }

    /// The names of its top up to the first that depends on the user. Operators' paths begin there.
    pub fn fixed_top(&self) -> &[String] {
        self.top.split(|name| is_variable(name)).next().unwrap_or_default()
    }

    /// True if its folder depends on the user.
    pub fn is_personal(&self) -> bool {
        self.top.iter().any(|name| is_variable(name))
    }

    /// True if some user may get this folder of the volume as the share's top.
    pub fn may_have_top(&self, folder: &[Name]) -> bool {
        self.top.len() == folder.len() && self.may_have_top_at_or_below(folder)
    }

    /// True if some user's top of the share may be this folder of the volume, or lie below it.
    pub fn may_have_top_at_or_below(&self, folder: &[Name]) -> bool {
        self.top.len() >= folder.len() && self.top.iter().zip(folder).all(|(own, name)| is_variable(own) || name.same(own))
    }

    /// True if the lists let this user in.
    pub fn lists_admit(&self, token: &Token) -> bool {
        token.with_logon().all(|token| {
            !token.is_barred()
                && !could_include_user(&self.deny, token)
                && self.allow.as_ref().is_none_or(|allow| names(allow, token) || names(&self.read, token))
        })
    }

    /// True if this user may connect to the share with SMB.
    pub fn admits(&self, token: &Token) -> bool {
        self.smb && (self.anonymous || !token.is_anonymous()) && self.lists_admit(token)
    }

    /// True if a client with this address may use the share.
    pub fn admits_host(&self, address: Option<IpAddr>) -> bool {
        self.hosts.is_empty() || address.is_some_and(|address| self.hosts.iter().any(|network| network.contains(&address)))
    }

    /// True if a client with this address may use the share with NFS.
    pub fn exports_to(&self, address: IpAddr) -> bool {
        self.nfs.iter().any(|network| network.contains(&address)) && self.admits_host(Some(address))
    }

    /// True if this user may change nothing on the share.
    pub fn is_read_only_for(&self, token: &Token) -> bool {
        let is_listed = |token| {
            could_include_user(&self.read, token)
                || could_include_user(&self.deny_write, token)
                || self.write.as_ref().is_some_and(|write| !names(write, token))
        };
        self.read_only || token.only_reads() || !self.lists_admit(token) || token.with_logon().any(is_listed)
    }

    /// The most that this user may do on the share (MS-SMB2 2.2.10, MaximalAccess).
    pub fn allows(&self, token: &Token) -> AccessMask {
        if self.is_read_only_for(token) {
            AccessMask::FILE_GENERIC_READ | AccessMask::FILE_GENERIC_EXECUTE
        } else {
            AccessMask::FILE_ALL
        }
    }

    /// True if the share has early answers, by its key or by default.
    pub fn answers_early(&self) -> bool {
        self.early_answers || self.early_by_default
    }

    /// True if a share that is served with these settings can go on with the others, without closing its opens.
    pub fn can_become(&self, other: &ShareSpec) -> bool {
        let fixed = |spec: &ShareSpec| (spec.share, spec.volume, spec.follow_symlinks, spec.early_answers, spec.scale_out);
        let acts = |spec: &ShareSpec| (spec.host_view(), spec.inside, spec.homes, spec.unix.guest_only);
        let forces_alike = self.unix.force_user.as_ref().map(Token::uid) == other.unix.force_user.as_ref().map(Token::uid);
        fixed(self) == fixed(other)
            && acts(self) == acts(other)
            && forces_alike
            && self.top == other.top
            && self.acl_attribute == other.acl_attribute
            && self.path == other.path
            && lease::case::same(&self.name, &other.name)
    }

    /// True if the share's present keys let this user in from this address.
    pub fn lets_in_from(&self, token: &Token, protocol: Protocol, address: IpAddr) -> bool {
        match protocol {
            Protocol::Smb => self.admits(token) && self.admits_host(Some(address)),
            Protocol::Nfs => self.exports_to(address) && self.lists_admit(token),
        }
    }

    /// The user's standing under the share's present keys.
    pub fn standing(&self, token: &Token) -> Standing {
        let unix = &self.unix;
        let mut hasher = DefaultHasher::new();
        for token in [token].into_iter().chain(&unix.force_user) {
            token.hash_identity(&mut hasher);
        }
        let forced_gid = unix.force_group.as_ref().map(|(_, gid)| gid);
        (forced_gid, unix.forces_only_members, unix.guest_only, &unix.missing_account).hash(&mut hasher);
        (self.permissions == Some(Permissions::Unix), unix.lists_only, &self.veto).hash(&mut hasher);
        (names(&unix.admins, token), self.is_read_only_for(token)).hash(&mut hasher);
        Standing(hasher.finish())
    }
}

/// The protocol of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// The client has proven its user, or is a guest.
    Smb,
    /// The client's address lets it in. The front end checks the share's `nfs_security`.
    Nfs,
}

/// One share.
#[expect(clippy::struct_excessive_bools, reason = "each is a setting of its own, as an operator writes it")]
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ShareConfig {
    /// What clients call it, in whatever case.
    pub name: String,
    /// The directory of the host that is served. Every node serves the same one.
    pub path: PathBuf,
    /// The volume that its files are on, for the lease table: the same on every node, and no other share's.
    pub volume: VolumeId,
    /// The share whose settings hold, for the lease table; 0 for one without.
    pub share: ShareId,
    /// Whether a client that does not say who it is may use it.
    pub anonymous: bool,
    /// Whether nothing on it may be changed.
    pub read_only: bool,
    /// Symbolic links are followed if their target is in the share.
    pub follow_symlinks: bool,
    /// The list of shares shows it only to users who may list its top folder.
    pub hide_if_denied: bool,
    /// The server may answer in folders that it alone uses before the log has the request.
    /// A node sets this only for `early_answers = true`, and not for a share that lacks the key.
    pub early_answers: bool,
    /// SMB2_SHARE_CAP_CONTINUOUS_AVAILABILITY (MS-SMB2 2.2.10): persistent handles are granted on it.
    pub continuously_available: bool,
    /// SMB2_SHARE_CAP_SCALEOUT (MS-SMB2 2.2.10): clients know then that nobody caches writes or handles on it.
    pub scale_out: bool,
}

impl ShareConfig {
    /// Why no client could connect to a share that is called so, if none could.
    pub fn unreachable_as(name: &str) -> Option<&'static str> {
        if name.eq_ignore_ascii_case(PIPES) {
            return Some("that is the share of named pipes");
        }
        name.contains(NOT_IN_NAMES).then_some("the name of a share has none of \" \\ / [ ] : | < > + = ; , * ?")
    }
}

/// A hash of all that the catalog decides about a user's rights to the files of a share.
///
/// An open keeps its rights when its file's permissions change, as on Windows and in POSIX. So a
/// front end checks an open again only if its user's standing has changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Standing(u64);
