//! The terms of Windows' file systems (MS-FSA, MS-FSCC, MS-ERREF): rights, options, outcomes and kinds of change, with their bytes.
//!
//! The file service follows these specifications for every protocol, and SMB sends the terms as
//! they are. So both build on this crate.

pub mod access;
pub mod bytes;
pub mod change;
pub mod create;
pub mod ea;
pub mod finder;
mod flags;
pub mod list;
pub mod reparse;
pub mod status;
pub mod text;

/// Why bytes are not the message that they claim to be. A server answers STATUS_INVALID_PARAMETER or closes the connection,
/// depending on where it met this (MS-SMB2 3.3.5).
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// The message ends inside this structure.
    #[error("{0} is cut off")]
    Truncated(&'static str),
    /// This structure does not begin with the number that it has to begin with: its StructureSize, or the protocol's mark.
    #[error("{0} has a wrong StructureSize or protocol marker")]
    Mark(&'static str),
    /// The offset or the length of this field leads outside of the message, or the field is not aligned as a list needs it.
    #[error("{0} is out of bounds or misaligned")]
    Range(&'static str),
    /// This field has a value without a meaning, and nothing can be read after it.
    #[error("{0} has an invalid value")]
    Value(&'static str),
    /// This name is no UTF-16.
    #[error("{0} is not valid UTF-16")]
    Text(&'static str),
    /// This is longer than what is allowed here.
    #[error("{0} is too long")]
    TooLong(&'static str),
}
