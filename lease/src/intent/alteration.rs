//! A change of a file's size or attributes that its client may repeat (rule level 28,
//! docs/intents.md).

/// The facts by which another server finds out whether a lost one has altered a file.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Alteration {
    /// The part of the file that changes.
    pub aspect: Aspect,
    /// A hash of that part, as a server has last seen it.
    pub value: u64,
    /// The server was lost, and the storage does not show whether it has made the whole change.
    pub is_uncertain: bool,
}

/// The parts of a file that one step of a request can change.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Aspect {
    /// The size, which becomes this one.
    Size(u64),
    /// The owners, the mode and the ACL.
    Permissions,
    /// The attributes of Windows.
    Attributes,
    /// The time of the last write.
    WriteTime,
    /// The extended attributes.
    Extended,
}
