//! CHANGE_NOTIFY (MS-SMB2 2.2.35, 2.2.36) and what it tells (MS-FSCC 2.7.1).

use binrw::{BinRead, BinWrite};
pub use terms::change::{Change, ChangeAction, CompletionFilter};

use super::bytes::{body, fixed, length, put, span};
use super::info::list::{List, entries};
use super::{FileId, WireError, text};
use terms::flags;

flags! {
    /// Flags of the request.
    ChangeNotifyFlags: u16 {
        /// SMB2_WATCH_TREE: directories below as well.
        WATCH_TREE = 0x0001;
    }
}

/// CHANGE_NOTIFY Request (MS-SMB2 2.2.35).
#[derive(Debug, Clone, Copy, PartialEq, Eq, BinRead, BinWrite)]
#[brw(little, magic = 32u16)]
pub struct ChangeNotifyRequest {
    /// The flags.
    pub flags: ChangeNotifyFlags,
    /// How many bytes the answer may take.
    pub output_length: u32,
    /// The open of the directory.
    pub file_id: FileId,
    /// What is of interest.
    #[brw(pad_after = 4)]
    pub filter: CompletionFilter,
}

impl ChangeNotifyRequest {
    /// Reads the request.
    pub fn decode(message: &[u8]) -> Result<ChangeNotifyRequest, WireError> {
        body(message, "CHANGE_NOTIFY Request")
    }

    /// Appends the request behind its header.
    pub fn encode(&self, message: &mut Vec<u8>) {
        put(message, self);
    }
}

#[derive(BinRead, BinWrite)]
#[brw(little)]
struct Entry {
    next: u32,
    action: ChangeAction,
    name_length: u32,
}

const ENTRY_LENGTH: usize = 12;
/// Entries begin at multiples of this many bytes.
const ENTRY_ALIGNMENT: usize = 4;

/// The changes in at most so many bytes, in their order; none if they do not all fit, which a client is told by STATUS_NOTIFY_ENUM_DIR.
pub fn encode_changes<'a>(changes: impl IntoIterator<Item = &'a Change>, budget: usize) -> Option<Vec<u8>> {
    let mut list = List::new(ENTRY_ALIGNMENT, budget);
    for Change { action, name } in changes {
        let mut entry = Vec::new();
        put(&mut entry, &Entry { next: 0, action: *action, name_length: length(text::length(name)) });
        text::append(name, &mut entry);
        if !list.push(&entry) {
            return None;
        }
    }
    Some(list.finish())
}

/// Bytes that a change takes at least among others.
pub fn encoded_length(change: &Change) -> usize {
    ENTRY_LENGTH + text::length(&change.name)
}

/// Reads the changes.
pub fn decode_changes(data: &[u8]) -> Result<Vec<Change>, WireError> {
    const WHAT: &str = "FILE_NOTIFY_INFORMATION";
    let change = |entry: &[u8]| {
        let Entry { next: _, action, name_length } = fixed(entry, 0, WHAT)?;
        Ok(Change { action, name: text::decode(span(entry, ENTRY_LENGTH, name_length, WHAT)?, WHAT)? })
    };
    entries(data, ENTRY_ALIGNMENT, WHAT).map(|entry| entry.and_then(change)).collect()
}
