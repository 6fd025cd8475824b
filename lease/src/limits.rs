//! How much there can be of each thing. Reaching a limit is a [`Rejection`](crate::Rejection), the same on every node.

use std::time::Duration;

use crate::levels::{LONG_PATHS_SINCE, MANY_LOCKS_SINCE, MANY_OPENS_SINCE};

/// SMB servers that the cluster knows.
pub const SERVERS_MAX: usize = 1024;
/// Addresses of the pool.
pub const ADDRESSES_MAX: usize = 64;
/// Sessions of one SMB server.
pub const SESSIONS_PER_SERVER_MAX: usize = 65_536;
/// Connections that one client has to all servers together.
pub const CONNECTIONS_PER_CLIENT_MAX: usize = 64;
/// Opens of one stream of one file, below rule level 14.
pub const OPENS_PER_FILE_MAX: usize = 16_384;
/// Opens of one stream, from rule level 14 on. Each of 50,000 clients may have the root of a share open several times.
const MANY_OPENS_PER_FILE_MAX: usize = 262_144;
/// Requests that wait on one stream of one file. From rule level 27 as many blocking locks can wait
/// beside them.
pub const PARKED_OPENS_PER_FILE_MAX: usize = 1024;
/// Opens below a directory that its rename waits for, without those of delegations. With more it is refused as if one of them would not go.
pub const OPENS_BELOW_MAX: usize = 1024;
/// Opens of one client, those included that are waiting for it to come back.
pub const OPENS_PER_CLIENT_MAX: usize = 262_144;
/// Leases of one client: less than there can be opens. One open more is granted none.
pub const LEASES_PER_CLIENT_MAX: usize = 131_072;
/// Byte-range locks of one client, of NFS or SMB, below rule level 20.
pub const LOCKS_PER_CLIENT_MAX: usize = 65_536;
/// Requests of one client that wait.
pub const PARKED_PER_CLIENT_MAX: usize = 4096;
/// The longest time that a client can be barred from caching writes and handles.
pub const BARRED_MAX: Duration = Duration::from_secs(86_400);
/// Volumes that are in a grace period at the same time.
pub const GRACE_PERIODS_MAX: usize = 64;
/// The longest grace period.
pub const GRACE_MAX: Duration = Duration::from_secs(600);
/// How long nobody caches writes on a file after clients of SMB and of NFS have taken it from each other.
pub const DISPUTE: Duration = Duration::from_secs(30);
/// Files that this is remembered of at the same time; of more it is not.
pub const DISPUTES_MAX: usize = 1024;
/// Shares of which anything is set.
pub const SHARES_MAX: usize = 1024;
/// The longest time that an open without a connection is kept (MS-SMB2 3.3.5.9.10, 3.3.5.15.9).
pub const DURABLE_TIMEOUT_MAX: Duration = Duration::from_secs(300);
/// That time for an open [with a long timeout](crate::Open::with_long_timeout). Apple's client asks for no more.
pub const LONG_TIMEOUT_MAX: Duration = Duration::from_secs(960);
/// Bytes of the name of a user, in UTF-8.
pub const USER_BYTES_MAX: usize = 256;
/// Byte-range locks on one stream of one file, below rule level 20.
pub const LOCKS_PER_FILE_MAX: usize = 32_768;
/// Byte-range locks of one open, below rule level 20.
pub const LOCKS_PER_OPEN_MAX: usize = 8192;
/// Ranges that one request locks or unlocks.
pub const RANGES_PER_REQUEST_MAX: usize = 128;
/// Buckets of lock sequences of an open (MS-SMB2 3.3.1.10).
pub const LOCK_SEQUENCE_BUCKETS: usize = 64;
/// Bytes of a stream name, in UTF-8. Below rule level 4 a path has no more either.
pub const NAME_BYTES_MAX: usize = 2048;
/// Bytes of a path from rule level 4 on, in UTF-8: `PATH_MAX` of Linux.
pub const PATH_BYTES_MAX: usize = 4096;
/// Outcomes remembered for one server. When it asks for more, the oldest is forgotten and its floor rises.
pub const ANSWERS_PER_SERVER_MAX: usize = 16_384;
/// The shortest and the longest life that a server may ask for between renewals.
pub const SERVER_TTL_MIN: Duration = Duration::from_millis(200);
/// See [`SERVER_TTL_MIN`].
pub const SERVER_TTL_MAX: Duration = Duration::from_secs(600);
/// How long a server may go on using an open without asking after it has sent the last request that was answered. So long others wait for a server
/// that does not confirm that its free use has ended.
pub const FREE_USE: Duration = Duration::from_millis(500);
/// How long a server keeps a request back for which nobody waits, so that it shares a log entry with the next one.
pub const DEFERRED_FOR: Duration = Duration::from_millis(100);
/// How long a promise lasts from its grant, and how long a server does not get it again after a recall.
pub const PROMISE: Duration = Duration::from_secs(2);

/// Promises of one server. The table refuses further ones, and the server does without.
pub const PROMISES_PER_SERVER_MAX: usize = 16_384;

/// Intents of one server, those in doubt included. The table refuses a further one with `FileNotAvailable`.
pub const INTENTS_PER_SERVER_MAX: usize = 65_536;
/// How long the table remembers the change of an NFS request whose client has not confirmed the reply. No client's lease is longer.
pub const CHANGE_KEPT: Duration = DURABLE_TIMEOUT_MAX;
/// How long an open waits for an intent in order to get a lease on its folder. After that it gets none.
pub const INTENT_AWAITED: Duration = Duration::from_millis(500);

/// How long requests wait for a server that does not return a recalled folder. It is longer than an election.
/// From rule level 22 this limit holds only for the opens of new files.
pub const CUSTODY: Duration = Duration::from_millis(1500);
/// A server answers nothing early while one of its early answers is this old and not in the log.
pub const UNRECORDED_MAX: Duration = Duration::from_millis(50);
/// Ids of opens that come with a folder. A server that has used them up returns the folder and borrows it again.
pub const OPENS_PER_CUSTODY: u64 = 4096;
/// Folders that are lent at a time. In further folders the log decides each request.
pub const LENT_FOLDERS_MAX: usize = 8192;
/// The shortest and the longest time that a client can be given to acknowledge a break. Shorter settings count as the shortest: a break
/// that is over in the entry that begins it would be none.
pub const BREAK_TIMEOUT_MIN: Duration = Duration::from_millis(1);
/// See [`BREAK_TIMEOUT_MIN`].
pub const BREAK_TIMEOUT_MAX: Duration = Duration::from_secs(3600);

/// Bytes of a path at a level of the rules, in UTF-8.
pub const fn path_bytes_max(rule_level: u32) -> usize {
    if rule_level >= LONG_PATHS_SINCE { PATH_BYTES_MAX } else { NAME_BYTES_MAX }
}

/// Opens of one stream of one file at a level of the rules.
pub const fn opens_per_file_max(rule_level: u32) -> usize {
    if rule_level >= MANY_OPENS_SINCE { MANY_OPENS_PER_FILE_MAX } else { OPENS_PER_FILE_MAX }
}

/// The limits on byte-range locks at one rule level.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LockLimits {
    pub(crate) of_open: usize,
    pub(crate) of_file: usize,
    pub(crate) of_client: usize,
    /// The most lock comparisons for one request. All clients wait while the table compares.
    pub(crate) compared: usize,
}

impl LockLimits {
    pub(crate) const fn at(rule_level: u32) -> LockLimits {
        if rule_level >= MANY_LOCKS_SINCE {
            LockLimits { of_open: 131_072, of_file: 262_144, of_client: 1_048_576, compared: 262_144 }
        } else {
            LockLimits {
                of_open: LOCKS_PER_OPEN_MAX,
                of_file: LOCKS_PER_FILE_MAX,
                of_client: LOCKS_PER_CLIENT_MAX,
                compared: usize::MAX,
            }
        }
    }
}

/// A connected client has this long to reconnect a kept open that is in another request's way.
pub(crate) const RECONNECT_AWAITED: Duration = Duration::from_secs(2);
/// How long the table keeps a stranded open of an absent Linux client, if no other client needs the
/// file. Without an address pool, Linux needs three minutes to notice a silent node.
pub(crate) const ABSENT_LINUX_AWAITED: Duration = Duration::from_secs(3600);
/// How long the table remembers which opens a client has lost, once that client is not connected.
pub(crate) const LOST_OPENS_KEPT: Duration = Duration::from_secs(86_400);
/// How long other clients wait for the reclaims in a folder that a lost server had borrowed. Linux
/// pauses for 3 s after a refused connection.
pub(crate) const RECLAIMS_AWAITED: Duration = Duration::from_secs(5);
/// The most clients that get durable opens early under one custody. For others the log decides.
pub(crate) const CLIENTS_PER_CUSTODY_MAX: usize = 16;

/// Waiting locks and deny modes of all NLM clients.
pub(crate) const NLM_RECORDS_MAX: usize = 65_536;
/// Bytes of the call that such a record keeps. Real clients need under 500.
pub(crate) const NLM_CALL_BYTES_MAX: usize = 2048;
/// The locks that a process may have within the range for which it waits.
pub(crate) const LOCKS_BEFORE_WAIT_MAX: usize = 64;
