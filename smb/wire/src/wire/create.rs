//! CREATE (MS-SMB2 2.2.13, 2.2.14).

pub mod contexts;
pub mod names;
pub mod response;

/// Rights, sharing and attributes (MS-SMB2 2.2.13, 2.2.13.1, MS-FSCC 2.6).
pub mod access {
    pub use terms::access::{AccessMask, FileAttributes, ShareAccess};
}

pub use access::{AccessMask, FileAttributes, ShareAccess};
use binrw::{BinRead, BinWrite};
pub use contexts::{CreateContexts, RawContext};
pub use response::{CreateAction, CreateResponse, ResponseContexts};
pub use terms::create::{CreateDisposition, CreateOptions};

use super::bytes::{align, body, length, patch, put, variable};
use super::{WireError, text};

/// The greatest ImpersonationLevel there is, "delegate"; a greater one is answered STATUS_BAD_IMPERSONATION_LEVEL (MS-SMB2 3.3.5.9).
pub const IMPERSONATION_LEVEL_MAX: u32 = 3;

/// CREATE Request (MS-SMB2 2.2.13).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateRequest<'a> {
    /// RequestedOplockLevel, as the byte of the wire: a level of [`lease::OplockLevel`], or [`lease::OPLOCK_LEVEL_LEASE`].
    pub oplock_level: u8,
    /// ImpersonationLevel, at most [`IMPERSONATION_LEVEL_MAX`].
    pub impersonation_level: u32,
    /// What the open is for.
    pub desired_access: AccessMask,
    /// The attributes of a file that is created.
    pub attributes: FileAttributes,
    /// What others may do meanwhile.
    pub share_access: ShareAccess,
    /// What to do if the file is there, and if not. None for a number that stands for nothing, which only a reconnect may say.
    pub disposition: Option<CreateDisposition>,
    /// How to open it.
    pub options: CreateOptions,
    /// The name from the top of the share, with `\` between its parts. Not checked further than that it is text.
    pub name: String,
    /// The contexts.
    pub contexts: CreateContexts<'a>,
}

#[derive(BinRead, BinWrite)]
#[brw(little, magic = 57u16)]
struct Request {
    // SecurityFlags and, behind the level, SmbCreateFlags and Reserved: all three are ignored.
    security_flags: u8,
    oplock_level: u8,
    #[brw(pad_after = 16)]
    impersonation_level: u32,
    desired_access: AccessMask,
    attributes: FileAttributes,
    share_access: ShareAccess,
    disposition: u32,
    options: CreateOptions,
    name_offset: u16,
    name_length: u16,
    contexts_offset: u32,
    contexts_length: u32,
}

/// How long the fixed part is, and where the two fields on the contexts lie in it.
const REQUEST_LENGTH: usize = 56;
const CONTEXTS_OFFSET_AT: usize = 48;
const CONTEXTS_LENGTH_AT: usize = 52;

impl<'a> CreateRequest<'a> {
    /// Reads the request.
    pub fn decode(message: &'a [u8]) -> Result<CreateRequest<'a>, WireError> {
        let fixed: Request = body(message, "CREATE Request")?;
        let name = variable(message, fixed.name_offset, fixed.name_length, "the name in CREATE")?;
        let contexts = variable(message, fixed.contexts_offset, fixed.contexts_length, "CreateContexts")?;
        Ok(CreateRequest {
            oplock_level: fixed.oplock_level,
            impersonation_level: fixed.impersonation_level,
            desired_access: fixed.desired_access,
            attributes: fixed.attributes,
            share_access: fixed.share_access,
            disposition: CreateDisposition::from_code(fixed.disposition),
            options: fixed.options,
            name: text::decode(name, "the name in CREATE")?,
            contexts: CreateContexts::decode(contexts)?,
        })
    }

    /// Appends the request behind its header.
    pub fn encode(&self, message: &mut Vec<u8>) {
        let start = message.len();
        let name_at = start.saturating_add(REQUEST_LENGTH);
        let fixed = Request {
            security_flags: 0,
            oplock_level: self.oplock_level,
            impersonation_level: self.impersonation_level,
            desired_access: self.desired_access,
            attributes: self.attributes,
            share_access: self.share_access,
            disposition: self.disposition.map_or(u32::MAX, CreateDisposition::code),
            options: self.options,
            name_offset: length(name_at),
            name_length: length(text::length(&self.name)),
            contexts_offset: 0,
            contexts_length: 0,
        };
        put(message, &fixed);
        text::append(&self.name, message);
        // The buffer may not be empty.
        if message.len() == name_at {
            message.push(0);
        }
        append_chain(&self.contexts.chain(), start, CONTEXTS_OFFSET_AT, CONTEXTS_LENGTH_AT, message);
    }
}

/// Appends encoded contexts, if there are any, and says in the fixed part where they lie.
fn append_chain(chain: &[u8], start: usize, offset_at: usize, length_at: usize, message: &mut Vec<u8>) {
    if chain.is_empty() {
        return;
    }
    align(message);
    let offset = length(message.len());
    patch(message, start.saturating_add(offset_at), offset);
    patch(message, start.saturating_add(length_at), length(chain.len()));
    message.extend_from_slice(chain);
}
