//! Each key of a share and each flag as a constant, so that a misspelt one does not compile.
//! `docs/share-keys.md` describes them.

use std::fmt;
use std::ops::Deref;

use super::Type;

/// A key of a record. It derefs to its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Key {
    pub name: &'static str,
    pub of_type: Type,
}

/// A key that is true or false.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Flag(Key);

impl Key {
    const fn new(name: &'static str, of_type: Type) -> Key {
        Key { name, of_type }
    }

    const fn key(&self) -> &Key {
        self
    }
}

impl Flag {
    const fn new(name: &'static str, default: bool) -> Flag {
        Flag(Key::new(name, Type::Flag(default)))
    }

    /// An item of [`Kind::keys`](crate::Kind::keys), if it is a flag.
    pub fn of(name: &'static str, of_type: Type) -> Option<Flag> {
        matches!(of_type, Type::Flag(_)).then(|| Flag(Key::new(name, of_type)))
    }

    pub(super) const fn key(&self) -> &Key {
        &self.0
    }

    /// The item for [`Kind::keys`](crate::Kind::keys).
    pub(super) const fn item(&self) -> (&'static str, Type) {
        (self.0.name, self.0.of_type)
    }
}

impl Deref for Key {
    type Target = str;

    fn deref(&self) -> &str {
        self.name
    }
}

impl Deref for Flag {
    type Target = Key;

    fn deref(&self) -> &Key {
        &self.0
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

/// Declares each key with its type or its default, in the order in which operators see them.
macro_rules! share_keys {
    ($($constant:ident: $kind:ident($name:literal, $value:expr);)*) => {
        $(pub const $constant: &$kind = &$kind::new($name, $value);)*
        pub(super) const OF_SHARE: &[(&str, Type)] = &[$(($name, $constant.key().of_type)),*];
    };
}

share_keys! {
    ID: Key("id", Type::Id);
    PATH: Key("path", Type::Path);
    COMMENT: Key("comment", Type::Text);
    BROWSEABLE: Flag("browseable", true);
    ALLOW: Key("allow", Type::Names);
    READ: Key("read", Type::Names);
    DENY: Key("deny", Type::Names);
    WRITE: Key("write", Type::Names);
    DENY_WRITE: Key("deny_write", Type::Names);
    HOSTS: Key("hosts", Type::Networks);
    SMB: Flag("smb", true);
    NFS: Key("nfs", Type::Exports);
    NFS3: Flag("nfs3", false);
    NFS_PATH: Key("nfs_path", Type::Paths);
    NFS_SECURITY: Key("nfs_security", Type::Choice(&["sys", "krb5", "krb5i", "krb5p"]));
    NFS_ROOT_SQUASH: Flag("nfs_root_squash", true);
    NFS_DELEGATIONS: Flag("nfs_delegations", true);
    NFS_SNAPSHOTS: Flag("nfs_snapshots", true);
    PERMISSIONS: Key("permissions", Type::Choice(&["unix", "windows"]));
    ADMINS: Key("admins", Type::Names);
    FORCE_USER: Key("force_user", Type::Text);
    FORCE_GROUP: Key("force_group", Type::Text);
    GUEST_ONLY: Flag("guest_only", false);
    ACL_ATTRIBUTE: Key("acl_attribute", Type::Attribute);
    CREATE_MASK: Key("create_mask", Type::Mode);
    DIRECTORY_MASK: Key("directory_mask", Type::Mode);
    FORCE_CREATE_MODE: Key("force_create_mode", Type::Mode);
    FORCE_DIRECTORY_MODE: Key("force_directory_mode", Type::Mode);
    INHERIT_ACLS: Flag("inherit_acls", false);
    INHERIT_PERMISSIONS: Flag("inherit_permissions", false);
    LISTS_ONLY: Flag("lists_only", false);
    SHOW_DOT_FILES: Flag("show_dot_files", false);
    HOMES: Key("homes", Type::Choice(&["own", "all"]));
    MAKE_FOLDERS: Flag("make_folders", false);
    RECYCLE: Key("recycle", Type::Age);
    RECYCLE_EXCEPT: Key("recycle_except", Type::Patterns);
    HIDE_UNREADABLE: Flag("hide_unreadable", false);
    VETO: Key("veto", Type::Patterns);
    DELETE_VETOED: Flag("delete_vetoed", false);
    SAMBA_FORMATS: Key("samba_formats", Type::Choices(&["fork_file", "netatalk", "native_names"]));
    SNAPSHOTS: Key("snapshots", Type::Text);
    SNAPSHOT_EVERY: Key("snapshot_every", Type::Interval);
    SNAPSHOT_KEEP: Key("snapshot_keep", Type::Count);
    SNAPSHOT_KEEP_HOURLY: Key("snapshot_keep_hourly", Type::Count);
    SNAPSHOT_KEEP_DAILY: Key("snapshot_keep_daily", Type::Count);
    SNAPSHOT_KEEP_WEEKLY: Key("snapshot_keep_weekly", Type::Count);
    SNAPSHOT_KEEP_MONTHLY: Key("snapshot_keep_monthly", Type::Count);
    SNAPSHOT_LIMIT: Key("snapshot_limit", Type::Count);
    MIRRORED: Flag("mirrored", false);
    CATALOG_BACKUP: Flag("catalog_backup", false);
    RETENTION_GRACE: Key("retention_grace", Type::Interval);
    SIZE: Key("size", Type::Capacity);
    MAX_IOPS: Key("max_iops", Type::Id);
    MAX_BANDWIDTH: Key("max_bandwidth", Type::Capacity);
    TIME_MACHINE: Flag("time_machine", false);
    MAC_MODES: Flag("mac_modes", false);
    MAC_STREAMS: Flag("mac_streams", true);
    ANONYMOUS: Flag("anonymous", false);
    READ_ONLY: Flag("read_only", false);
    ENCRYPT: Flag("encrypt", false);
    PREFER_ENCRYPTION: Flag("prefer_encryption", false);
    AUDIT: Flag("audit", false);
    // A new share gets a time, so a record keeps this key even if it is `false`.
    AUDIT_KEEP: Key("audit_keep", Type::Age);
    FOLLOW_SYMLINKS: Flag("follow_symlinks", false);
    // A new share gets `true`, so a record keeps this flag even if it is `false`.
    UNIX_FILES: Flag("unix_files", false);
    HIDE_IF_DENIED: Flag("hide_if_denied", false);
    // A record keeps this flag even if it is `true`. Without the key it is off on a continuously
    // available share.
    EARLY_ANSWERS: Flag("early_answers", true);
    CONTINUOUSLY_AVAILABLE: Flag("continuously_available", false);
    SCALE_OUT: Flag("scale_out", false);
    FORCE_LEVEL2_OPLOCK: Flag("force_level2_oplock", false);
    RESTRICT_EXCLUSIVE_OPENS: Flag("restrict_exclusive_opens", false);
    FORCE_SHARED_DELETE: Flag("force_shared_delete", false);
    STAGES_SHARE_EPOCH: Flag("stages_share_epoch", false);
    BREAK_TIMEOUT: Key("break_timeout", Type::Time);
    PERSISTENT_LEASE_BREAK_TIMEOUT: Key("persistent_lease_break_timeout", Type::Time);
    PERSISTENT_OPLOCK_BREAK_TIMEOUT: Key("persistent_oplock_break_timeout", Type::Time);
    DURABLE_TIMEOUT: Key("durable_timeout", Type::Time);
}

/// True for a key that a record keeps whatever its value is.
pub(super) fn is_kept_at_default(name: &str) -> bool {
    [EARLY_ANSWERS.name, UNIX_FILES.name, AUDIT_KEEP.name].contains(&name)
}

/// A user with this flag cannot log on, and keeps the password, the SID and the groups.
pub const DISABLED: &Flag = &Flag::new("disabled", false);
/// Of an address: a node first asks whether another machine has it.
pub const PROBE: &Flag = &Flag::new("probe", true);
/// Of the server.
pub const UNKNOWN_USERS_AS_GUESTS: &Flag = &Flag::new("unknown_users_as_guests", false);
/// Of the server: these users and groups may read the pages in the browser.
pub const VIEWERS: &Key = &Key::new("viewers", Type::Names);
/// Of the server: these may also close files there, and give ordinary users new passwords.
pub const HELP_DESK: &Key = &Key::new("help_desk", Type::Names);
/// Of the server: the uid of the user `tenure` on every node's machine.
pub const NODE_UID: &Key = &Key::new("node_uid", Type::UnixId);
/// Of the server: the drop-ins that every node's service has.
pub const NODE_PRIVILEGES: &Key = &Key::new("node_privileges", Type::Choices(&["unix", "quotas", "devices"]));
/// Of the domain.
pub const WINBIND: &Flag = &Flag::new("winbind", false);
/// Of the domain.
pub const NTLM: &Flag = &Flag::new("ntlm", true);
/// Of a share of an older version, whose path means `%U` and `%D` literally.
pub const LITERAL_PATH: &Flag = &Flag::new("literal_path", false);
/// Of a share: the path that it had when its cluster was restored. Operators do not see this key.
pub const RESTORED_PATH: &Key = &Key::new("restored_path", Type::Path);
/// Of the cluster: the nodes' files no longer count.
pub const FILES_IMPORTED: &Flag = &Flag::new("files_imported", false);
/// Of the authority: its rotation goes past the first step.
pub const PROCEEDS: &Flag = &Flag::new("proceeds", false);
/// Of a logon in a browser: its user was no administrator then.
pub const IS_NO_ADMINISTRATOR: &Flag = &Flag::new("is_viewer", false);
/// Of such a logon: its user belonged to the help desk.
pub const IS_HELP_DESK: &Flag = &Flag::new("is_help_desk", false);
/// Of a newcomer: the leader has made it a member.
pub const ADDED: &Flag = &Flag::new("added", false);
