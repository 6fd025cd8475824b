//! Why the service has not carried out a request. Each front end maps all cases to the codes of its protocol.

use lease::Rejection;
use tenure_sdk::CallError;

use crate::base::terms::FileError;

/// Why the service has not carried out a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The file system refuses it, or the service does for the same reason.
    #[error(transparent)]
    File(#[from] FileError),
    /// The lease table refuses it.
    #[error("rejected: {0}")]
    Rejected(Rejection),
    /// The outcome is unknown, or this node may not change files now. The client tries again, here or on another node.
    #[error("the cluster does not answer, or has fenced this node")]
    Unavailable,
    /// The file is read-only, or it is the root of the share.
    #[error("the file cannot be deleted")]
    CannotDelete,
    /// Only administrators may do this.
    #[error("the user lacks a privilege")]
    NotPrivileged,
    /// The user may not give the file to this owner.
    #[error("the user may not assign this owner")]
    InvalidOwner,
    /// The bytes are no security descriptor.
    #[error("invalid security descriptor")]
    InvalidDescriptor,
    /// A folder cannot be read, written or copied.
    #[error("a folder has no data")]
    NoData,
    /// A copy reaches behind the end of its source.
    #[error("the source of the copy is shorter")]
    BeyondSource,
    /// Finder info has a fixed length.
    #[error("the stream cannot be so long")]
    StreamTooLong,
    /// No entry of the folder matches the pattern.
    #[error("no entry matches")]
    NoMatch,
    /// The listing has ended.
    #[error("no further entries")]
    NoMoreEntries,
    /// The next entry of a listing does not fit into an empty page.
    #[error("the page is too small for the entry")]
    PageTooSmall,
}

/// The result of a request.
pub type Result<T> = std::result::Result<T, Error>;

impl From<CallError> for Error {
    fn from(error: CallError) -> Error {
        match error {
            CallError::Rejected(rejection) => Error::Rejected(rejection),
            CallError::Unavailable(_) | CallError::Fenced => Error::Unavailable,
            CallError::Invalid(_) => Error::File(FileError::InvalidParameter),
        }
    }
}
