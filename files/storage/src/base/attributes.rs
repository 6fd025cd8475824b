//! File attributes that the host has no place for.

use std::fmt;

use super::stat::Kind;

/// File attributes (MS-FSCC 2.6).
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Attributes(u32);

bitflags::bitflags! {
    impl Attributes: u32 {
        /// FILE_ATTRIBUTE_READONLY.
        const READONLY = 0x0001;
        /// FILE_ATTRIBUTE_HIDDEN.
        const HIDDEN = 0x0002;
        /// The file belongs to the client's operating system (FILE_ATTRIBUTE_SYSTEM).
        const SYSTEM = 0x0004;
        /// FILE_ATTRIBUTE_DIRECTORY. It follows from what the thing is, and is never stored.
        const DIRECTORY = 0x0010;
        /// FILE_ATTRIBUTE_ARCHIVE.
        const ARCHIVE = 0x0020;
        /// FILE_ATTRIBUTE_NORMAL: none of the others. It is never stored.
        const NORMAL = 0x0080;
        /// FILE_ATTRIBUTE_TEMPORARY.
        const TEMPORARY = 0x0100;
        /// FILE_ATTRIBUTE_SPARSE_FILE. No client sets it with the others: it has a control of its own.
        const SPARSE = 0x0200;
        /// A symbolic link or another special file. It is never stored.
        const REPARSE_POINT = 0x0400;
        /// FILE_ATTRIBUTE_OFFLINE.
        const OFFLINE = 0x1000;
        /// FILE_ATTRIBUTE_NOT_CONTENT_INDEXED.
        const NOT_CONTENT_INDEXED = 0x2000;
    }
}

impl Attributes {
    /// Those that a client may set (MS-FSA 2.1.5.15.2); what else it says is dropped.
    const SETTABLE: u32 = 0x0001 | 0x0002 | 0x0004 | 0x0020 | 0x0100 | 0x1000 | 0x2000;

    /// The attributes with these bits, all of them.
    pub const fn new(bits: u32) -> Attributes {
        Attributes(bits)
    }

    /// Those of a file or directory of which nothing is stored, and which every new one has.
    pub(crate) const fn of_new(kind: Kind) -> Attributes {
        match kind {
            Kind::File => Attributes::ARCHIVE,
            Kind::Directory => Attributes(0),
        }
    }

    /// What a client may set of them.
    pub(crate) const fn stored(self) -> Attributes {
        Attributes(self.0 & Attributes::SETTABLE)
    }

    /// What is stored of them.
    pub(crate) const fn kept(self) -> Attributes {
        Attributes(self.0 & (Attributes::SETTABLE | Attributes::SPARSE.0))
    }

    /// What a client sees of those stored: a directory is one, and what has no attribute is NORMAL.
    pub(crate) const fn shown(self, directory: bool) -> Attributes {
        match (self.0, directory) {
            (stored, true) => Attributes(stored | Attributes::DIRECTORY.0),
            (0, false) => Attributes::NORMAL,
            (stored, false) => Attributes(stored),
        }
    }
}

impl fmt::Debug for Attributes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Attributes({:#06x})", self.0)
    }
}
