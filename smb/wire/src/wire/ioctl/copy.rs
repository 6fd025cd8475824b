//! Copying on the server: FSCTL_SRV_REQUEST_RESUME_KEY and FSCTL_SRV_COPYCHUNK (MS-SMB2 2.2.31.1, 2.2.32.1, 2.2.32.3).

use binrw::{BinRead, BinWrite};

use crate::wire::bytes::{fixed, length, put, put_all, span};
use crate::wire::{FileId, WireError};

/// How the source of a copy is called: by the open that the key was asked of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, BinRead, BinWrite)]
#[brw(little)]
pub struct ResumeKey {
    /// The open.
    pub file_id: FileId,
    /// Zero in the keys that this program gives.
    pub rest: u64,
}

/// SRV_REQUEST_RESUME_KEY Response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, BinRead, BinWrite)]
#[brw(little)]
pub struct ResumeKeyResponse {
    /// The key. No context follows it, but for the four bytes that clients expect there.
    #[brw(pad_after = 8)]
    pub key: ResumeKey,
}

impl ResumeKeyResponse {
    /// How many bytes it takes.
    pub const LENGTH: u32 = 32;

    /// Reads the output.
    pub fn decode(output: &[u8]) -> Result<ResumeKeyResponse, WireError> {
        fixed(output, 0, "SRV_REQUEST_RESUME_KEY Response")
    }

    /// Appends the output.
    pub fn encode(&self, output: &mut Vec<u8>) {
        put(output, self);
    }
}

/// A piece of a file that is copied to another place, or to another file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, BinRead, BinWrite)]
#[brw(little)]
pub struct Chunk {
    /// Where it begins in the source.
    pub source_offset: u64,
    /// Where it goes.
    pub target_offset: u64,
    /// Its bytes.
    #[brw(pad_after = 4)]
    pub length: u32,
}

/// SRV_COPYCHUNK_COPY: what is to be copied into the open that the control is of.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CopyRequest {
    /// The source.
    pub source: ResumeKey,
    /// The pieces, in the order in which they are copied.
    pub chunks: Vec<Chunk>,
}

#[derive(BinRead, BinWrite)]
#[brw(little)]
struct Input {
    source: ResumeKey,
    #[brw(pad_after = 4)]
    chunk_count: u32,
}

const INPUT_LENGTH: usize = 32;
const CHUNK_LENGTH: usize = 24;

impl CopyRequest {
    /// Reads the input.
    pub fn decode(input: &[u8]) -> Result<CopyRequest, WireError> {
        const WHAT: &str = "SRV_COPYCHUNK_COPY";
        let Input { source, chunk_count } = fixed(input, 0, WHAT)?;
        let count = usize::try_from(chunk_count).unwrap_or(usize::MAX);
        let chunks = span(input, INPUT_LENGTH, count.saturating_mul(CHUNK_LENGTH), WHAT)?;
        let chunks = chunks.chunks_exact(CHUNK_LENGTH).map(|chunk| fixed(chunk, 0, WHAT)).collect::<Result<_, _>>()?;
        Ok(CopyRequest { source, chunks })
    }

    /// Appends the input.
    pub fn encode(&self, input: &mut Vec<u8>) {
        put(input, &Input { source: self.source, chunk_count: length(self.chunks.len()) });
        put_all(input, &self.chunks);
    }
}

/// SRV_COPYCHUNK_RESPONSE: what was copied, or how much may be at once.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, BinRead, BinWrite)]
#[brw(little)]
pub struct CopyResponse {
    /// Pieces that were copied as a whole.
    pub chunks: u32,
    /// Bytes that were copied of the next, which failed.
    pub chunk_bytes: u32,
    /// Bytes that were copied in all.
    pub total_bytes: u32,
}

impl CopyResponse {
    /// How many bytes it takes.
    pub const LENGTH: u32 = 12;

    /// Reads the output.
    pub fn decode(output: &[u8]) -> Result<CopyResponse, WireError> {
        fixed(output, 0, "SRV_COPYCHUNK_RESPONSE")
    }

    /// Appends the output.
    pub fn encode(&self, output: &mut Vec<u8>) {
        put(output, self);
    }
}
