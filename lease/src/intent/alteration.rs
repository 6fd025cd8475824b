//! A change of a file's size or attributes that its client may repeat (rule level 28,
//! docs/repeats.md).

/// The facts by which another server finds out whether a lost one has altered a file.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Alteration {
    /// The part of the file that changes.
    pub aspect: Aspect,
    /// The new size. For any other aspect it is a hash of the value that a server has last seen.
    pub value: u64,
    /// The server was lost, and the storage does not show whether it has made the whole change.
    pub is_uncertain: bool,
}

/// The parts of a file that one step of a request can change. The log stores these numbers.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration)]
pub enum Aspect {
    /// The size.
    Size = 0,
    /// The owners, the mode and the ACL.
    Permissions = 1,
    /// The attributes of Windows.
    Attributes = 2,
    /// The time of the last write.
    WriteTime = 3,
    /// The extended attributes.
    Extended = 4,
}
