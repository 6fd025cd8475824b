//! The errors of the file service, as NTSTATUS. Exhaustive: a new error has to be given its place here.

use files::budget::OverBudget;
use files::{Error as ServiceError, FileError as Error};
use lease::Rejection;

use crate::wire::NtStatus;

/// What a client is told when the service has not carried out its request.
pub(crate) fn status(error: ServiceError) -> NtStatus {
    match error {
        ServiceError::File(error) => of_file(error),
        ServiceError::Rejected(rejection) => of_rejection(rejection),
        // Nothing is granted on a guess: the client tries again, here or on another node.
        ServiceError::Unavailable => NtStatus::FILE_NOT_AVAILABLE,
        ServiceError::CannotDelete => NtStatus::CANNOT_DELETE,
        ServiceError::NotPrivileged => NtStatus::PRIVILEGE_NOT_HELD,
        ServiceError::InvalidOwner => NtStatus::INVALID_OWNER,
        ServiceError::InvalidDescriptor => NtStatus::INVALID_SECURITY_DESCR,
        ServiceError::NoData => NtStatus::INVALID_DEVICE_REQUEST,
        ServiceError::BeyondSource => NtStatus::INVALID_VIEW_SIZE,
        ServiceError::StreamTooLong => NtStatus::ALLOTTED_SPACE_EXCEEDED,
        ServiceError::NoMatch => NtStatus::NO_SUCH_FILE,
        ServiceError::NoMoreEntries => NtStatus::NO_MORE_FILES,
        ServiceError::PageTooSmall => NtStatus::INFO_LENGTH_MISMATCH,
    }
}

pub(crate) fn over_budget(_: OverBudget) -> NtStatus {
    NtStatus::INSUFFICIENT_RESOURCES
}

/// What a client is told when the table says no (docs/protocol.md has the table).
fn of_rejection(rejection: Rejection) -> NtStatus {
    match rejection {
        Rejection::StaleIncarnation { .. } | Rejection::Forgotten | Rejection::FileNotAvailable | Rejection::Grace => {
            NtStatus::FILE_NOT_AVAILABLE
        }
        Rejection::NoSuchSession => NtStatus::USER_SESSION_DELETED,
        Rejection::NoSuchOpen => NtStatus::FILE_CLOSED,
        Rejection::NoSuchLease | Rejection::NoSuchDurableOpen => NtStatus::OBJECT_NAME_NOT_FOUND,
        Rejection::NotBreaking => NtStatus::UNSUCCESSFUL,
        Rejection::OplockNotBreaking => NtStatus::INVALID_DEVICE_STATE,
        Rejection::InvalidOplockProtocol => NtStatus::INVALID_OPLOCK_PROTOCOL,
        Rejection::AckExceedsTarget => NtStatus::REQUEST_NOT_ACCEPTED,
        Rejection::KeyOnOtherFile | Rejection::NoSuchDelegation | Rejection::NoGrace | Rejection::InvalidParameter => {
            NtStatus::INVALID_PARAMETER
        }
        Rejection::ContextMismatch => NtStatus::CONTEXT_MISMATCH,
        Rejection::SharingViolation => NtStatus::SHARING_VIOLATION,
        Rejection::DeletePending | Rejection::BeingDeleted => NtStatus::DELETE_PENDING,
        Rejection::AccessDenied => NtStatus::ACCESS_DENIED,
        Rejection::DuplicateObjectId => NtStatus::DUPLICATE_OBJECTID,
        Rejection::FileForcedClosed => NtStatus::FILE_FORCED_CLOSED,
        Rejection::LockNotGranted => NtStatus::LOCK_NOT_GRANTED,
        Rejection::RangeNotLocked => NtStatus::RANGE_NOT_LOCKED,
        Rejection::InvalidLockRange => NtStatus::INVALID_LOCK_RANGE,
        Rejection::FileLockConflict => NtStatus::FILE_LOCK_CONFLICT,
        Rejection::Cancelled => NtStatus::CANCELLED,
        Rejection::LimitReached(_) => NtStatus::INSUFFICIENT_RESOURCES,
    }
}

/// True for the statuses that say that the file system is full or has failed, or that the cluster has not answered.
pub(crate) fn is_of_storage(status: NtStatus) -> bool {
    matches!(status, NtStatus::DISK_FULL | NtStatus::UNEXPECTED_IO_ERROR | NtStatus::FILE_NOT_AVAILABLE)
}

/// What a client is told when the host says no.
pub(crate) fn of_file(error: Error) -> NtStatus {
    match error {
        Error::NotFound => NtStatus::OBJECT_NAME_NOT_FOUND,
        Error::PathNotFound => NtStatus::OBJECT_PATH_NOT_FOUND,
        Error::Exists => NtStatus::OBJECT_NAME_COLLISION,
        Error::IsDirectory => NtStatus::FILE_IS_A_DIRECTORY,
        Error::NotDirectory => NtStatus::NOT_A_DIRECTORY,
        Error::NotEmpty => NtStatus::DIRECTORY_NOT_EMPTY,
        Error::InvalidName => NtStatus::OBJECT_NAME_INVALID,
        Error::InvalidParameter => NtStatus::INVALID_PARAMETER,
        Error::AccessDenied => NtStatus::ACCESS_DENIED,
        Error::Busy => NtStatus::SHARING_VIOLATION,
        Error::DiskFull => NtStatus::DISK_FULL,
        Error::TooLong => NtStatus::NAME_TOO_LONG,
        Error::AttributesTooLarge => NtStatus::EA_TOO_LARGE,
        Error::DescriptorTooLarge => NtStatus::ALLOTTED_SPACE_EXCEEDED,
        Error::Unavailable => NtStatus::FILE_NOT_AVAILABLE,
        Error::TooManyLinks => NtStatus::TOO_MANY_LINKS,
        Error::NotSameDevice => NtStatus::NOT_SAME_DEVICE,
        Error::WriteProtected => NtStatus::MEDIA_WRITE_PROTECTED,
        Error::Exhausted => NtStatus::INSUFFICIENT_RESOURCES,
        Error::Unsupported => NtStatus::NOT_SUPPORTED,
        Error::Io(errno) => {
            tracing::warn!(errno, %error, "unexpected file system error");
            NtStatus::UNEXPECTED_IO_ERROR
        }
    }
}
