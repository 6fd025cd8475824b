//! What can go wrong with a file, each case with its NTSTATUS.

use std::cell::Cell;

use rustix::io::Errno;

/// Why an operation on a file did not happen. Each case is one NTSTATUS (MS-ERREF 2.3.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The last component of the path is not there, or the handle's name means another file by now (STATUS_OBJECT_NAME_NOT_FOUND).
    #[error("no such file")]
    NotFound,
    /// A component before the last is not there or is no directory (STATUS_OBJECT_PATH_NOT_FOUND).
    #[error("a directory in the path does not exist")]
    PathNotFound,
    /// The name is taken (STATUS_OBJECT_NAME_COLLISION).
    #[error("the name is taken")]
    Exists,
    /// A file was wanted and this is a directory (STATUS_FILE_IS_A_DIRECTORY).
    #[error("is a directory")]
    IsDirectory,
    /// A directory was wanted and this is a file (STATUS_NOT_A_DIRECTORY).
    #[error("is not a directory")]
    NotDirectory,
    /// A directory with entries can not be removed (STATUS_DIRECTORY_NOT_EMPTY).
    #[error("the directory is not empty")]
    NotEmpty,
    /// The name is none that a file can have (STATUS_OBJECT_NAME_INVALID).
    #[error("invalid file name")]
    InvalidName,
    /// A path that begins with a separator, a position past what the host can address (STATUS_INVALID_PARAMETER).
    #[error("not a valid argument")]
    InvalidParameter,
    /// The host refuses it, or the thing is neither file nor directory (STATUS_ACCESS_DENIED).
    #[error("access denied")]
    AccessDenied,
    /// The host keeps the file from being used that way now (STATUS_SHARING_VIOLATION).
    #[error("in use on the host")]
    Busy,
    /// No space, no quota, or larger than the file system can store (STATUS_DISK_FULL).
    #[error("the disk is full")]
    DiskFull,
    /// The path is longer than the lease table takes (STATUS_NAME_TOO_LONG).
    #[error("the path is too long")]
    TooLong,
    /// The file has no room for these extended attributes (STATUS_EA_TOO_LARGE).
    #[error("the extended attributes are too large")]
    AttributesTooLarge,
    /// The file has no room for this security descriptor (STATUS_ALLOTTED_SPACE_EXCEEDED).
    #[error("the access list is too large")]
    DescriptorTooLarge,
    /// The cluster has not given this node a lock in time, or may have taken it away (STATUS_FILE_NOT_AVAILABLE).
    #[error("the cluster does not grant a lock")]
    Unavailable,
    /// No further name for this file (STATUS_TOO_MANY_LINKS).
    #[error("too many links")]
    TooManyLinks,
    /// The two names are on different file systems (STATUS_NOT_SAME_DEVICE).
    #[error("not on the same file system")]
    NotSameDevice,
    /// The file system is mounted read-only (STATUS_MEDIA_WRITE_PROTECTED).
    #[error("the file system is read-only")]
    WriteProtected,
    /// Out of file descriptors or memory (STATUS_INSUFFICIENT_RESOURCES).
    #[error("out of file descriptors or memory")]
    Exhausted,
    /// The file system can not do that (STATUS_NOT_SUPPORTED).
    #[error("the file system can not do that")]
    Unsupported,
    /// Everything else; the host's error number is kept for the log (STATUS_UNEXPECTED_IO_ERROR).
    #[error("the file system reports an error: {}", text_of(*.0))]
    Io(i32),
}

/// The host's words for an error number. The number is 0 if the host gave none.
fn text_of(errno: i32) -> String {
    if errno == 0 { "a read or write was incomplete".to_owned() } else { std::io::Error::from_raw_os_error(errno).to_string() }
}

/// What operations on files return.
pub type Result<T> = std::result::Result<T, Error>;

/// Turns [`Error::NotFound`] into `None`, for a caller to whom a missing file is an answer.
pub(crate) fn if_found<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(Error::NotFound) => Ok(None),
        result => result.map(Some),
    }
}

/// The cause of an [`Error::DiskFull`] on a file system that has room. SMB has one status for all causes, and NFS has one for each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NoRoom {
    /// A quota is used up.
    Quota,
    /// The file would be larger than the file system can store.
    FileSize,
}

thread_local! {
    /// Programs match on all variants of [`Error`], so the cause stands beside it, as errno does in C.
    static NO_ROOM: Cell<Option<NoRoom>> = const { Cell::new(None) };
}

impl NoRoom {
    /// Runs work on this thread. Also returns the cause of the last [`Error::DiskFull`] that the work has met.
    pub fn during<T>(work: impl FnOnce() -> T) -> (T, Option<NoRoom>) {
        NO_ROOM.set(None);
        (work(), NO_ROOM.take())
    }
}

fn disk_full(cause: Option<NoRoom>) -> Error {
    NO_ROOM.set(cause);
    Error::DiskFull
}

impl From<Errno> for Error {
    fn from(errno: Errno) -> Error {
        match errno {
            // A handle of a network file system whose file another host removed is stale.
            Errno::NOENT | Errno::STALE => Error::NotFound,
            Errno::NOTDIR => Error::NotDirectory,
            Errno::ISDIR => Error::IsDirectory,
            Errno::EXIST => Error::Exists,
            Errno::NOTEMPTY => Error::NotEmpty,
            Errno::ILSEQ | Errno::NAMETOOLONG => Error::InvalidName,
            Errno::INVAL | Errno::OVERFLOW => Error::InvalidParameter,
            // LOOP: a symbolic link where none is followed. BADF: the host let the file be looked at, not read or written.
            Errno::ACCESS | Errno::PERM | Errno::LOOP | Errno::BADF => Error::AccessDenied,
            // AGAIN: another program of the host has a kernel lease on it.
            Errno::BUSY | Errno::TXTBSY | Errno::AGAIN => Error::Busy,
            Errno::NOSPC => disk_full(None),
            Errno::DQUOT => disk_full(Some(NoRoom::Quota)),
            Errno::FBIG => disk_full(Some(NoRoom::FileSize)),
            Errno::MLINK => Error::TooManyLinks,
            Errno::XDEV => Error::NotSameDevice,
            Errno::ROFS => Error::WriteProtected,
            Errno::MFILE | Errno::NFILE | Errno::NOMEM | Errno::NOBUFS => Error::Exhausted,
            Errno::OPNOTSUPP | Errno::NOSYS => Error::Unsupported,
            other => Error::Io(other.raw_os_error()),
        }
    }
}

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Error {
        match Errno::from_io_error(&error) {
            Some(errno) => errno.into(),
            // A length that is none for the host, found before it was asked.
            None if error.kind() == std::io::ErrorKind::InvalidInput => Error::InvalidParameter,
            // The host wrote nothing and gave no reason.
            None => Error::Io(0),
        }
    }
}
