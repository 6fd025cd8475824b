//! The levels of the rules, and the level that brought each feature.

/// The newest level of the rules that this program knows. A table begins at level 1, and comes to the next by
/// [`Command::RaiseRules`](crate::Command::RaiseRules) once every member knows it: until then what is new is inert, so that nodes of two
/// versions carry out the same entries alike.
///
/// | level | what is new |
/// | --- | --- |
/// | 1 | |
/// | 2 | nobody caches writes for a while on a file that clients of SMB and of NFS have taken from each other ([`State::disputed_until`](crate::State::disputed_until)); leases say since when they are held |
/// | 3 | servers use opens without asking ([`FreeUse`](crate::FreeUse)) |
/// | 4 | paths have up to [`PATH_BYTES_MAX`](crate::limits::PATH_BYTES_MAX) |
/// | 5 | addresses are lent to servers ([`Loan`](crate::Loan)); a dead server is not waited for; a server can decline a deletion |
/// | 6 | folders are lent to servers ([`Custodian`](crate::Custodian)) |
/// | 7 | a new table gets a [seed](crate::State::seed); `Evict` frees NFS locks; two faults of free use beside NFS are mended; the server of a removed node is [not listed](crate::State::listed_servers) |
/// | 8 | servers cache files and folders under [promises](crate::Promises) |
/// | 9 | the table keeps a [catalog](crate::Catalog), and carries out [orders](crate::Order) |
/// | 10 | [lasting opens](crate::Open::lasting) of NFS clients outlive their server, and carry the client's locks |
/// | 11 | for Macs, an open can have a [long timeout](crate::Open::with_long_timeout) and [rename a directory](crate::Open::renaming_as_posix) with open files; a server that an NFS client has left cannot change its locks |
/// | 12 | a change of names is a transaction under an [intent](crate::Intent); the streams of a file share its deletion |
/// | 13 | the files that a silent server may still change wait until its machine is [fenced](crate::FenceOrder) |
/// | 14 | a file can have [more opens](crate::limits::opens_per_file_max); nodes signal the writes to their change journals |
/// | 15 | a lent folder stops only the promises in that folder, not those of its whole volume |
/// | 16 | the catalog has a computer account, administrators and an id map |
/// | 17 | every node knows recycle bins, shares for guests only and preferred encryption, and enforces a share's size |
/// | 18 | lasting opens get [delegations](crate::NfsCommand::Delegate); the table remembers which [NFS request](crate::NfsRequest) has changed a name |
/// | 19 | the table knows which durable opens have unstored writes; an open does not time out in quarantine; NFS cannot remove a file that a server is deleting |
/// | 20 | an open, a file and a client can have more byte-range locks; nodes tell each other their room for the table |
/// | 21 | every node reads a file's id, attributes and ACL from one extended attribute |
/// | 22 | custody is firm: it ends only with its return or with its server, and clients reclaim the durable opens that it has not recorded; writes stay tracked when a share becomes continuously available |
/// | 23 | every node knows the options of an exported network, an NFS client's umask, and folders that a mode has closed |
/// | 24 | a kept open that its returning client does not reconnect soon gives way; SMB opens can follow POSIX; every node serves reparse points |
/// | 25 | no rule of the table: the nodes serve NFS with Kerberos |
/// | 26 | no rule of the table: the nodes refuse disabled users, and serve `tenure web` |
/// | 27 | the opens of SMB clients outlast a drain or the loss of their server, with their locks and leases |
/// | 28 | every change that a client may repeat by its path has a key; Linux keeps its opens however its connection ends |
pub const RULE_LEVEL: u32 = 28;

/// A node serves clients only from this rule level on. Below it, the node applies the log by the
/// older rules, and takes part in Raft.
pub const SERVING_SINCE: u32 = 27;

/// From this rule level on every node reads the record of an ACL that is being changed.
#[doc(hidden)]
pub const ACL_TRANSITIONS_SINCE: u32 = 28;

/// From this rule level on there are disputes.
pub(crate) const DISPUTES_SINCE: u32 = 2;
/// From this rule level on there is free use.
pub(crate) const FREE_USE_SINCE: u32 = 3;
/// From this rule level on paths can be longer than stream names.
pub(crate) const LONG_PATHS_SINCE: u32 = 4;
/// From this rule level on servers hand work over to each other.
pub(crate) const FAILOVER_SINCE: u32 = 5;
/// The rule level that brought custody.
pub(crate) const CUSTODY_SINCE: u32 = 6;
/// From this rule level on a table gets a [seed](crate::State::seed) when its first server starts.
pub(crate) const SEED_SINCE: u32 = 7;
/// From this rule level on [`Command::Evict`](crate::Command::Evict) also frees the client's NFS locks.
pub(crate) const NFS_EVICTION_SINCE: u32 = 7;
/// From this rule level on free use beside NFS locks and delegations raises no false violation.
pub(crate) const FREE_USE_BESIDE_NFS_SINCE: u32 = 7;
/// From this rule level on the table notes that a server's node was removed.
pub(crate) const REMOVALS_SINCE: u32 = 7;
/// The rule level that brought promises.
pub const PROMISES_SINCE: u32 = 8;
/// From this rule level on the table has a catalog, and carries out an [`Order`](crate::Order).
pub const CATALOG_SINCE: u32 = 9;
/// From this rule level on the table knows [lasting opens](crate::Open::lasting).
pub(crate) const LASTING_SINCE: u32 = 10;
/// From this rule level on every SMB server of the cluster answers Apple's extensions, and knows snapshots.
pub(crate) const MACS_SINCE: u32 = 11;
/// From this rule level on the table knows [intents](crate::Intent).
pub const INTENTS_SINCE: u32 = 12;
/// From this rule level on the opens of named streams can forbid or delay the deletion of their file.
pub(crate) const STREAMS_SHARE_DELETION_SINCE: u32 = 12;
/// From this rule level on the table knows [fences](crate::FenceOrder).
pub(crate) const FENCING_SINCE: u32 = 13;
/// From this rule level on a file can have an open for each client of the largest sites.
pub(crate) const MANY_OPENS_SINCE: u32 = 14;
/// From this rule level on a volume can have both promises and lent folders.
pub(crate) const PROMISES_BESIDE_CUSTODY_SINCE: u32 = 15;
/// From this rule level on the table knows [`NfsCommand`](crate::NfsCommand), and every node reads the compact index of NFS file handles.
pub(crate) const DELEGATIONS_SINCE: u32 = 18;
/// From this rule level on the table knows the [`Writes`](crate::Writes) of each durable open, and
/// nodes answer `TryStorage`.
pub(crate) const OUTAGES_SINCE: u32 = 19;
/// From this rule level on the limits on byte-range locks are higher, because a database may hold
/// all of its locks through one open.
pub(crate) const MANY_LOCKS_SINCE: u32 = 20;
/// From this rule level on the table knows [`EarlyCommand`](crate::EarlyCommand).
#[doc(hidden)]
pub const FIRM_CUSTODY_SINCE: u32 = 22;
/// From this rule level on an open's writes stay tracked when its share becomes continuously
/// available.
pub(crate) const WRITES_STAY_TRACKED_SINCE: u32 = 22;
/// From this rule level on every node serves reparse points and the POSIX extensions of SMB.
pub(crate) const UNIX_FILES_SINCE: u32 = 24;
/// From this rule level on a kept open gives way if its client is back and does not reconnect it.
pub(crate) const ABANDONED_OPENS_SINCE: u32 = 24;
/// From this rule level on the table knows [`FailoverCommand`](crate::FailoverCommand), and keeps
/// stranded opens.
pub(crate) const STRANDED_OPENS_SINCE: u32 = 27;
/// From this rule level on the table knows [`RequestKey`](crate::RequestKey), and holds the files
/// of such a request while its change is in doubt.
pub(crate) const REQUEST_KEYS_SINCE: u32 = 27;
/// From this rule level on creations, truncations and changes of attributes have keys too.
pub const ALL_CHANGES_KEYED_SINCE: u32 = 28;
/// From this rule level on the blocking locks of a file leave room for its other parked requests.
pub(crate) const BLOCKING_LOCKS_APART_SINCE: u32 = 27;
/// From this rule level on every node knows a new file that has no owner or ACL yet.
pub(crate) const UNFINISHED_FILES_SINCE: u32 = 27;
/// From this rule level on the loss of a connection strands the opens of Linux, whatever its cause.
pub(crate) const LINUX_OUTLASTS_RESETS_SINCE: u32 = 28;
/// From this rule level on the table knows which process of Linux has a lock, and strands each open
/// through which Linux has locked.
pub(crate) const LOCKING_PROCESSES_SINCE: u32 = 28;
/// From this rule level on the table keeps the waiting locks and the deny modes of NLM through a
/// failover.
pub const NLM_RECORDS_SINCE: u32 = 28;
/// From this rule level on a client of the built-in NFS server locks only a file that it has open.
pub(crate) const LOCKS_NEED_OPENS_SINCE: u32 = 28;
/// A network of NFS may have the option `manage_gids`. An older node would skip such a network, and apply a wider one's rights.
pub const MANAGE_GIDS_SINCE: u32 = 28;
