//! The operations by name (RFC 8881, 16.2 and 19.2; RFC 7862, 11; RFC 8276, 8.6).

use files::Audited;

macro_rules! operations {
    ($($name:ident = $code:literal,)*) => {
        /// An nfs_opnum4.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(crate) enum Op {
            $($name = $code,)*
        }

        impl Op {
            fn with_code(code: u32) -> Option<Op> {
                match code {
                    $($code => Some(Op::$name),)*
                    _ => None,
                }
            }
        }
    };
}

operations! {
    Access = 3, Close = 4, Commit = 5, Create = 6, DelegPurge = 7, DelegReturn = 8, GetAttr = 9, GetFh = 10, Link = 11,
    Lock = 12, LockT = 13, LockU = 14, Lookup = 15, LookupP = 16, NVerify = 17, Open = 18, OpenAttr = 19, OpenConfirm = 20,
    OpenDowngrade = 21, PutFh = 22, PutPubFh = 23, PutRootFh = 24, Read = 25, ReadDir = 26, ReadLink = 27, Remove = 28,
    Rename = 29, Renew = 30, RestoreFh = 31, SaveFh = 32, SecInfo = 33, SetAttr = 34, SetClientId = 35,
    SetClientIdConfirm = 36, Verify = 37, Write = 38, ReleaseLockOwner = 39,
    // NFS 4.1.
    BackchannelCtl = 40, BindConnToSession = 41, ExchangeId = 42, CreateSession = 43, DestroySession = 44, FreeStateId = 45,
    GetDirDelegation = 46, GetDeviceInfo = 47, GetDeviceList = 48, LayoutCommit = 49, LayoutGet = 50, LayoutReturn = 51,
    SecInfoNoName = 52, Sequence = 53, SetSsv = 54, TestStateId = 55, WantDelegation = 56, DestroyClientId = 57,
    ReclaimComplete = 58,
    // NFS 4.2.
    Allocate = 59, Copy = 60, CopyNotify = 61, Deallocate = 62, IoAdvise = 63, LayoutError = 64, LayoutStats = 65,
    OffloadCancel = 66, OffloadStatus = 67, ReadPlus = 68, Seek = 69, WriteSame = 70, Clone = 71,
    GetXattr = 72, SetXattr = 73, ListXattrs = 74, RemoveXattr = 75,
    Illegal = 10_044,
}

/// What an operation does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Effect {
    /// The action in the audit log, if the operation is refused before the file service has named one.
    pub(crate) action: &'static str,
    /// False if the operation surely changes no attribute of any file.
    pub(crate) may_change: bool,
}

impl Op {
    /// The operation that a request names. A code that its minor version lacks gives [`Op::Illegal`].
    pub(crate) fn of(code: u32, minor_version: u32) -> Op {
        let last = if minor_version == 1 { Op::ReclaimComplete } else { Op::RemoveXattr };
        Op::with_code(code).filter(|_| code <= last.code()).unwrap_or(Op::Illegal)
    }

    pub(crate) fn code(self) -> u32 {
        self as u32
    }

    /// True if a user whom a share's keys keep out may send it: root has to mount the share, and a
    /// client has to give up its state. The file service shows such a user only the top folder.
    #[rustfmt::skip]
    pub(crate) fn is_for_any_user(self) -> bool {
        matches!(
            self,
            Op::PutFh | Op::PutPubFh | Op::PutRootFh | Op::GetFh | Op::SaveFh | Op::RestoreFh | Op::SecInfoNoName
            | Op::GetAttr | Op::Access | Op::Close | Op::OpenDowngrade | Op::LockU | Op::DelegReturn
            | Op::TestStateId | Op::FreeStateId | Op::ReclaimComplete
        )
    }

    #[rustfmt::skip]
    pub(crate) fn effect(self) -> Effect {
        let changes = |action| Effect { action, may_change: true };
        let keeps = |action| Effect { action, may_change: false };
        match self {
            Op::Create => changes("create"),
            Op::Link => changes("link"),
            Op::Remove => changes("delete"),
            Op::Rename => changes("rename"),
            Op::Open => changes(Audited::OPEN),
            Op::Write | Op::Commit | Op::Allocate | Op::Deallocate | Op::Copy => changes("write"),
            Op::SetAttr | Op::SetXattr | Op::RemoveXattr => changes("set"),
            Op::Read | Op::ReadLink | Op::Seek => keeps("read"),
            Op::Lookup | Op::SecInfo => keeps("lookup"),
            Op::ReadDir => keeps("list"),
            Op::Lock | Op::LockT | Op::LockU => keeps("lock"),
            Op::OpenDowngrade | Op::Close | Op::DelegReturn => keeps("other"),
            // Attributes and handles.
            Op::Access | Op::GetAttr | Op::Verify | Op::NVerify | Op::GetXattr | Op::ListXattrs | Op::SecInfoNoName
            | Op::GetFh | Op::PutFh | Op::PutPubFh | Op::PutRootFh | Op::SaveFh | Op::RestoreFh | Op::LookupP
            // Clients, sessions and stateids.
            | Op::ExchangeId | Op::DestroyClientId | Op::CreateSession | Op::DestroySession | Op::BindConnToSession
            | Op::BackchannelCtl | Op::Sequence | Op::ReclaimComplete | Op::TestStateId | Op::FreeStateId
            // The server carries out none of these.
            | Op::OpenConfirm | Op::Renew | Op::SetClientId | Op::SetClientIdConfirm | Op::ReleaseLockOwner
            | Op::DelegPurge | Op::OpenAttr | Op::GetDirDelegation | Op::WantDelegation | Op::SetSsv
            | Op::GetDeviceInfo | Op::GetDeviceList | Op::LayoutCommit | Op::LayoutGet | Op::LayoutReturn
            | Op::LayoutError | Op::LayoutStats | Op::CopyNotify | Op::OffloadCancel | Op::OffloadStatus
            | Op::IoAdvise | Op::ReadPlus | Op::WriteSame | Op::Clone | Op::Illegal => keeps("query"),
        }
    }
}

/// The values of nfs_cb_opnum4 that the server sends.
#[derive(Debug, Clone, Copy)]
pub(crate) enum CallbackOp {
    Recall = 4,
    Sequence = 11,
    NotifyLock = 13,
}

impl CallbackOp {
    pub(crate) fn code(self) -> u32 {
        self as u32
    }
}
