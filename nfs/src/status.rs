//! The results of operations (RFC 8881, 15.1), and the result for each error of the file service.

use files::{Error, Fault, FileError, NoRoom};
use lease::Rejection;

/// An nfsstat4.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Status(pub(crate) u32);

pub(crate) type Result<T> = std::result::Result<T, Status>;

macro_rules! statuses {
    ($($name:ident = $code:literal,)*) => {
        impl Status {
            $(pub(crate) const $name: Status = Status($code);)*

            /// The name without NFS4ERR_, for logs.
            pub(crate) fn name(self) -> &'static str {
                match self.0 {
                    $($code => stringify!($name),)*
                    _ => "unknown",
                }
            }
        }
    };
}

statuses! {
    OK = 0, PERM = 1, NOENT = 2, IO = 5, NXIO = 6, ACCESS = 13, EXIST = 17, XDEV = 18, NOTDIR = 20, ISDIR = 21, INVAL = 22, FBIG = 27,
    NOSPC = 28, ROFS = 30, MLINK = 31, NAMETOOLONG = 63, NOTEMPTY = 66, DQUOT = 69, STALE = 70, BADHANDLE = 10_001,
    NOT_SYNC = 10_002, BAD_COOKIE = 10_003,
    NOTSUPP = 10_004, TOOSMALL = 10_005, SERVERFAULT = 10_006, BADTYPE = 10_007, DELAY = 10_008, SAME = 10_009, DENIED = 10_010,
    LOCKED = 10_012, GRACE = 10_013, SHARE_DENIED = 10_015, CLID_INUSE = 10_017, NOFILEHANDLE = 10_020, MINOR_VERS_MISMATCH = 10_021,
    STALE_CLIENTID = 10_022, OLD_STATEID = 10_024, BAD_STATEID = 10_025, NOT_SAME = 10_027, SYMLINK = 10_029,
    ATTRNOTSUPP = 10_032, NO_GRACE = 10_033, BADXDR = 10_036, LOCKS_HELD = 10_037, OPENMODE = 10_038, BADOWNER = 10_039,
    BADNAME = 10_041, OP_ILLEGAL = 10_044, BADSESSION = 10_052, BADSLOT = 10_053, COMPLETE_ALREADY = 10_054,
    CONN_NOT_BOUND_TO_SESSION = 10_055, SEQ_MISORDERED = 10_063, SEQUENCE_POS = 10_064, REQ_TOO_BIG = 10_065,
    REP_TOO_BIG = 10_066, REP_TOO_BIG_TO_CACHE = 10_067, RETRY_UNCACHED_REP = 10_068, TOO_MANY_OPS = 10_070,
    OP_NOT_IN_SESSION = 10_071, CLIENTID_BUSY = 10_074, ENCR_ALG_UNSUPP = 10_079, NOT_ONLY_OP = 10_081, WRONG_TYPE = 10_083,
    ADMIN_REVOKED = 10_047, SEQ_FALSE_RETRY = 10_076, DELEG_REVOKED = 10_087,
    WRONGSEC = 10_016, WRONG_CRED = 10_082,
    RECLAIM_BAD = 10_034, UNION_NOTSUPP = 10_090, NOXATTR = 10_095, XATTR2BIG = 10_096,
}

impl Status {
    /// Fails with this status if the condition holds.
    pub(crate) fn when(self, condition: bool) -> Result<()> {
        if condition { Err(self) } else { Ok(()) }
    }

    /// NOSPC becomes the status for the cause that the storage has given.
    pub(crate) fn with_cause(self, cause: Option<NoRoom>) -> Status {
        match cause.filter(|_| self == Status::NOSPC) {
            Some(NoRoom::Quota) => Status::DQUOT,
            Some(NoRoom::FileSize) => Status::FBIG,
            None => self,
        }
    }

    /// The status of a close whose stateid the node has already forgotten.
    ///
    /// If the table may still have the open, a repeat in this session would get BAD_STATEID, and
    /// nobody would ever close the open. A new session gets its stateids from the table again.
    pub(crate) fn of_failed_close(error: Error) -> Status {
        let (is_of_storage, status) = (matches!(error, Error::File(_)), Status::from(error));
        if !is_of_storage && status == Status::DELAY { Status::BADSESSION } else { status }
    }

    /// The kind of failure, for the metrics of a share.
    pub(crate) fn fault(self) -> Option<Fault> {
        match self {
            Status::OK => None,
            Status::PERM | Status::ACCESS | Status::ROFS | Status::WRONGSEC | Status::WRONG_CRED => Some(Fault::Denied),
            Status::IO | Status::NOSPC => Some(Fault::Storage),
            _ => Some(Fault::Other),
        }
    }
}

impl From<files::budget::OverBudget> for Status {
    fn from(_: files::budget::OverBudget) -> Status {
        Status::DELAY
    }
}

impl From<FileError> for Status {
    fn from(error: FileError) -> Status {
        match error {
            FileError::NotFound | FileError::PathNotFound => Status::NOENT,
            FileError::Exists => Status::EXIST,
            FileError::IsDirectory => Status::ISDIR,
            FileError::NotDirectory => Status::NOTDIR,
            FileError::NotEmpty => Status::NOTEMPTY,
            FileError::InvalidName => Status::BADNAME,
            FileError::InvalidParameter => Status::INVAL,
            FileError::AccessDenied => Status::ACCESS,
            FileError::Busy | FileError::Unavailable | FileError::Exhausted => Status::DELAY,
            FileError::DiskFull | FileError::AttributesTooLarge | FileError::DescriptorTooLarge => Status::NOSPC,
            FileError::TooLong => Status::NAMETOOLONG,
            FileError::TooManyLinks => Status::MLINK,
            FileError::NotSameDevice => Status::XDEV,
            FileError::WriteProtected => Status::ROFS,
            FileError::Unsupported => Status::NOTSUPP,
            FileError::Io(_) => Status::IO,
        }
    }
}

/// The result for each refusal of the table that an NFS client can meet.
const REJECTIONS: [(Rejection, Status); 15] = [
    (Rejection::SharingViolation, Status::SHARE_DENIED),
    (Rejection::AccessDenied, Status::ACCESS),
    (Rejection::DeletePending, Status::ACCESS),
    // Linux retries a write that gets LOCKED for ever.
    (Rejection::FileLockConflict, Status::ACCESS),
    (Rejection::LockNotGranted, Status::DENIED),
    (Rejection::InvalidLockRange, Status::INVAL),
    (Rejection::InvalidParameter, Status::INVAL),
    (Rejection::NoSuchOpen, Status::BAD_STATEID),
    (Rejection::NoSuchSession, Status::BADSESSION),
    (Rejection::BeingDeleted, Status::DELAY),
    (Rejection::Cancelled, Status::DELAY),
    (Rejection::DuplicateObjectId, Status::DELAY),
    (Rejection::FileNotAvailable, Status::DELAY),
    (Rejection::Grace, Status::DELAY),
    (Rejection::LimitReached(lease::Limit::NameBytes), Status::NAMETOOLONG),
];

impl From<Error> for Status {
    fn from(error: Error) -> Status {
        match error {
            Error::File(error) => error.into(),
            Error::Rejected(rejection) => {
                // A node that has lost its incarnation drops the connection, and the client then repeats its request.
                let passes =
                    matches!(rejection, Rejection::LimitReached(_) | Rejection::StaleIncarnation { .. } | Rejection::Forgotten);
                let other = if passes { Status::DELAY } else { Status::SERVERFAULT };
                REJECTIONS.iter().find(|(known, _)| *known == rejection).map_or(other, |(_, status)| *status)
            }
            Error::Unavailable => Status::DELAY,
            Error::CannotDelete => Status::ACCESS,
            Error::NotPrivileged | Error::InvalidOwner => Status::PERM,
            Error::NoData => Status::ISDIR,
            Error::InvalidDescriptor
            | Error::BeyondSource
            | Error::StreamTooLong
            | Error::NoMatch
            | Error::NoMoreEntries
            | Error::PageTooSmall => Status::SERVERFAULT,
        }
    }
}
