//! The POSIX extensions of SMB 3.1.1, in the layout that Linux' client reads.

use super::bytes::{length, put_all};
use super::create::CreateContexts;
use super::info::directory::DirectoryEntry;
use super::negotiate::NegotiateContext;
use super::{WireError, text};

/// The name of the create context, and the data of the negotiate context.
pub const TAG: &[u8] = &0x93AD_2550_9CB4_11E7_B423_83DE_968B_CD7C_u128.to_be_bytes();
/// The information class for files, listings and file systems.
pub const CLASS: u8 = 0x64;
/// The type of the negotiate context.
const NEGOTIATE_KIND: u16 = 0x0100;

/// The context with which a client offers the extensions, and a server accepts them.
pub fn negotiate_context() -> NegotiateContext {
    NegotiateContext::Other { kind: NEGOTIATE_KIND, data: TAG.to_vec() }
}

/// The mode in the create context. None if the request has no such context.
pub fn requested_mode(contexts: &CreateContexts<'_>) -> Result<Option<u32>, WireError> {
    let mode = |data: &[u8]| data.first_chunk().copied().map(u32::from_le_bytes).ok_or(WireError::Value("the POSIX context"));
    contexts.others.iter().find(|context| context.name == TAG).map(|context| mode(context.data)).transpose()
}

/// The type of a file, in the bits above its permissions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PosixType {
    File,
    Folder,
    Symlink,
    Character,
    Block,
    Pipe,
    Socket,
}

/// The attributes that only a POSIX client gets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PosixAttributes {
    pub links: u32,
    pub reparse_tag: u32,
    pub file_type: PosixType,
    /// The permissions, with the setuid, setgid and sticky bits.
    pub mode: u32,
    /// The SID of the owner.
    pub owner: Vec<u8>,
    /// The SID of the group.
    pub group: Vec<u8>,
}

impl PosixAttributes {
    /// The data of the context in a CREATE Response.
    pub fn context(&self) -> Vec<u8> {
        let numbers = [self.links, self.reparse_tag, (self.file_type as u32) << 12 | self.mode].map(u32::to_le_bytes);
        [numbers.as_flattened(), &self.owner, &self.group].concat()
    }

    /// The answer to a QUERY_INFO of the file.
    pub fn information(&self, file: &DirectoryEntry) -> Vec<u8> {
        let mut bytes = Vec::new();
        put_all(&mut bytes, &[file.creation_time, file.last_access_time, file.last_write_time, file.change_time]);
        bytes.extend([file.end_of_file, file.allocation_size].map(u64::to_le_bytes).as_flattened());
        bytes.extend(file.attributes.bits().to_le_bytes());
        bytes.extend(file.file_id.iter().take(8));
        // The number of the volume's device, and reserved bytes.
        bytes.extend([0; 8]);
        bytes.extend(self.context());
        bytes
    }

    /// The file's entry in a listing, without the offset of the next.
    pub fn entry(&self, file: &DirectoryEntry) -> Vec<u8> {
        let name = text::encode(&file.name);
        [&[0; 8][..], &self.information(file), &length::<u32>(name.len()).to_le_bytes(), &name].concat()
    }
}
