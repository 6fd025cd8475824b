//! Apple's extensions: the create context `AAPL`, Finder's data in listings, and the full sync. The layouts are those that Apple's client reads.

pub use terms::finder::FinderEntry;

use super::bytes::{fixed, length};
use super::create::{AccessMask, CreateContexts};
use super::{WireError, text};
use terms::flags;

/// The name of the create context.
pub const CONTEXT: &[u8] = b"AAPL";
/// The command by which a client asks what the server can do.
const SERVER_QUERY: u32 = 1;
/// The parts of the answer that a client can ask for.
const SERVER_PART: u64 = 1;
const VOLUME_PART: u64 = 2;
const MODEL_PART: u64 = 4;
/// The volume can bring a file to the disk with all that it needs to be found.
const FULL_SYNC: u64 = 4;
/// Where a FLUSH has its field Reserved1.
const FLUSH_MARK_AT: usize = 66;

flags! {
    /// The capabilities of a client or a server.
    AppleCapabilities: u64 {
        /// Listings carry Finder's data.
        DIRECTORY_ATTRIBUTES = 0x01;
        /// A COPYCHUNK without chunks copies the whole file.
        COPY_FILE = 0x02;
        /// The system is a Unix.
        UNIX = 0x04;
        /// Access lists carry the owners and the mode.
        NFS_ENTRIES = 0x08;
        /// Listings also say which files have no streams.
        DIRECTORY_ATTRIBUTES_V2 = 0x10;
    }
}

/// A client's question about the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ServerQuery {
    parts: u64,
    /// The client's own capabilities.
    pub capabilities: AppleCapabilities,
}

impl ServerQuery {
    /// The question among the contexts of a CREATE. None if they have none, or another command of Apple's.
    pub fn find(contexts: &CreateContexts<'_>) -> Result<Option<ServerQuery>, WireError> {
        #[derive(binrw::BinRead)]
        #[br(little)]
        struct Fields {
            #[br(pad_before = 8)]
            parts: u64,
            capabilities: u64,
        }
        let Some(raw) = contexts.others.iter().find(|raw| raw.name == CONTEXT) else { return Ok(None) };
        if !raw.data.starts_with(&SERVER_QUERY.to_le_bytes()) {
            return Ok(None);
        }
        let Fields { parts, capabilities } = fixed(raw.data, 0, "AAPL")?;
        Ok(Some(ServerQuery { parts, capabilities: AppleCapabilities::from_bits_retain(capabilities) }))
    }

    /// The data of the context in the response.
    pub fn answer(&self, server: AppleCapabilities, has_full_sync: bool, model: &str) -> Vec<u8> {
        let parts = self.parts & (SERVER_PART | VOLUME_PART | MODEL_PART);
        let mut data = [u64::from(SERVER_QUERY), parts].map(u64::to_le_bytes).concat();
        for (part, value) in [(SERVER_PART, server.bits()), (VOLUME_PART, if has_full_sync { FULL_SYNC } else { 0 })] {
            data.extend((parts & part != 0).then_some(value.to_le_bytes()).into_iter().flatten());
        }
        if parts & MODEL_PART != 0 {
            data.extend([0_u32, length(text::length(model))].map(u32::to_le_bytes).concat());
            text::append(model, &mut data);
        }
        data
    }
}

/// True if a FLUSH Request asks for a full sync.
pub fn is_full_sync(message: &[u8]) -> bool {
    message.get(FLUSH_MARK_AT..).is_some_and(|mark| mark.starts_with(&[0xff; 2]))
}

/// Where the bytes of a [`FinderEntry`] lie in an entry of a listing.
pub(super) const FINDER_AT: usize = 64;

pub(super) fn finder_bytes(finder: &FinderEntry, capabilities: AppleCapabilities) -> Vec<u8> {
    // The first version has the length of a short name in place of the flags.
    let flags: u16 =
        if capabilities.contains(AppleCapabilities::DIRECTORY_ATTRIBUTES_V2) { (!finder.has_streams).into() } else { 24 };
    // A client takes a size of zero for a server that has forgotten the extensions.
    let maximal = (finder.maximal | AccessMask::SYNCHRONIZE).bits().to_le_bytes();
    // Type, creator and flags; the extended flags; the date at which the file was added.
    let info = [&finder.info[..10], &finder.info[24..26], &finder.info[20..24]].concat();
    [&maximal[..], &flags.to_le_bytes(), &finder.fork_bytes.to_le_bytes(), &info, &finder.mode.to_le_bytes()].concat()
}
