//! The constants of the protocol (RFC 5662, RFC 7863, RFC 8276).

macro_rules! numbered {
    ($kind:ident: $($name:ident = $code:literal,)*) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(crate) enum $kind {
            $($name = $code,)*
        }

        impl $kind {
            pub(crate) fn of(code: u32) -> $kind {
                match code {
                    $($code => $kind::$name,)*
                    _ => panic!("no test expects the {} {code}", stringify!($kind)),
                }
            }
        }
    };
}

numbered! { Op:
    Access = 3, Close = 4, Commit = 5, Create = 6, DelegReturn = 8, GetAttr = 9, GetFh = 10, Link = 11, Lock = 12, LockT = 13,
    LockU = 14, Lookup = 15, LookupP = 16, NVerify = 17, Open = 18, OpenAttr = 19, OpenConfirm = 20, OpenDowngrade = 21,
    PutFh = 22, PutPubFh = 23, PutRootFh = 24, Read = 25, ReadDir = 26, ReadLink = 27, Remove = 28, Rename = 29, Renew = 30,
    RestoreFh = 31, SaveFh = 32, SecInfo = 33, SetAttr = 34, SetClientId = 35, SetClientIdConfirm = 36, Verify = 37, Write = 38,
    ReleaseLockOwner = 39, BackchannelCtl = 40, BindConnToSession = 41, ExchangeId = 42, CreateSession = 43, DestroySession = 44,
    FreeStateId = 45, LayoutGet = 50, SecInfoNoName = 52, Sequence = 53, TestStateId = 55, DestroyClientId = 57,
    ReclaimComplete = 58, Allocate = 59, Copy = 60, Deallocate = 62, ReadPlus = 68, Seek = 69, Clone = 71, GetXattr = 72,
    SetXattr = 73, ListXattrs = 74, RemoveXattr = 75, Illegal = 10_044,
}

numbered! { CallbackOp: Recall = 4, Sequence = 11, NotifyLock = 13, }

numbered! { Status:
    Ok = 0, Perm = 1, NoEnt = 2, NxIo = 6, Access = 13, Exist = 17, XDev = 18, NotDir = 20, IsDir = 21, Inval = 22, FBig = 27,
    RoFs = 30, NameTooLong = 63, NotEmpty = 66, Stale = 70, BadHandle = 10_001, BadCookie = 10_003, NotSupp = 10_004,
    TooSmall = 10_005, BadType = 10_007, Delay = 10_008, Same = 10_009, Denied = 10_010, Locked = 10_012, Grace = 10_013,
    ShareDenied = 10_015, ClidInUse = 10_017, NoFileHandle = 10_020, MinorVersMismatch = 10_021, StaleClientId = 10_022,
    OldStateId = 10_024, BadStateId = 10_025, NotSame = 10_027, Symlink = 10_029, AttrNotSupp = 10_032, NoGrace = 10_033,
    BadXdr = 10_036, LocksHeld = 10_037, OpenMode = 10_038, BadName = 10_041, OpIllegal = 10_044, BadSession = 10_052,
    BadSlot = 10_053, CompleteAlready = 10_054, ConnNotBoundToSession = 10_055, SeqMisordered = 10_063, SequencePos = 10_064,
    ReqTooBig = 10_065, RepTooBig = 10_066, RepTooBigToCache = 10_067, RetryUncachedRep = 10_068, TooManyOps = 10_070,
    OpNotInSession = 10_071, ClientIdBusy = 10_074, NotOnlyOp = 10_081, WrongType = 10_083, UnionNotSupp = 10_090,
    NoXattr = 10_095, Xattr2Big = 10_096, WrongSec = 10_016, SeqFalseRetry = 10_076, WrongCred = 10_082,
}

/// The bits of share_access and share_deny.
pub(crate) const READ: u32 = 1;
pub(crate) const WRITE: u32 = 2;
pub(crate) const BOTH: u32 = 3;

/// The values of stable_how4.
pub(crate) const UNSTABLE: u32 = 0;
pub(crate) const FILE_SYNC: u32 = 2;

/// The values of nfs_ftype4.
pub(crate) mod kind {
    pub(crate) const FILE: u32 = 1;
    pub(crate) const FOLDER: u32 = 2;
    pub(crate) const SYMLINK: u32 = 5;
    pub(crate) const FIFO: u32 = 7;
}

/// The numbers of attributes.
pub(crate) mod attr {
    pub(crate) const SUPPORTED: u32 = 0;
    pub(crate) const TYPE: u32 = 1;
    pub(crate) const CHANGE: u32 = 3;
    pub(crate) const SIZE: u32 = 4;
    pub(crate) const FSID: u32 = 8;
    pub(crate) const LEASE_TIME: u32 = 10;
    pub(crate) const ARCHIVE: u32 = 14;
    pub(crate) const HANDLE: u32 = 19;
    pub(crate) const FILE_ID: u32 = 20;
    pub(crate) const MODE: u32 = 33;
    pub(crate) const LINKS: u32 = 35;
    pub(crate) const OWNER: u32 = 36;
    pub(crate) const MODIFIED: u32 = 53;
    pub(crate) const MODIFIED_SET: u32 = 54;
}
