//! Copying on the server: FSCTL_SRV_REQUEST_RESUME_KEY, FSCTL_SRV_COPYCHUNK and FSCTL_SRV_COPYCHUNK_WRITE (MS-SMB2 3.3.5.15.5, 3.3.5.15.6).

use files::{Copied, Extent};

use super::Output;
use crate::handler::malformed;
use crate::ntstatus::status;
use crate::open::Open;
use crate::request::Context;
use crate::wire::NtStatus;
use crate::wire::create::AccessMask;
use crate::wire::ioctl::{Chunk, CopyRequest, CopyResponse, IoctlRequest, ResumeKey, ResumeKeyResponse, codes};

/// Pieces that one request copies at most (MS-SMB2 3.3.3, ServerSideCopyMaxNumberofChunks).
const CHUNKS_MAX: u32 = 256;
/// Bytes of one piece (ServerSideCopyMaxChunkSize).
const CHUNK_BYTES_MAX: u32 = 1 << 20;
/// Bytes of all of them (ServerSideCopyMaxDataSize).
const COPY_BYTES_MAX: u32 = 16 << 20;

/// What the open is called as the source of a copy: as everywhere else. A key is good for the session that has the open, and for nobody else.
pub(super) fn resume_key(context: &Context, open: &Open, max_output: u32) -> Result<Vec<u8>, NtStatus> {
    if max_output < ResumeKeyResponse::LENGTH {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    let mut output = Vec::new();
    ResumeKeyResponse { key: ResumeKey { file_id: context.identity().file_id(open.id), rest: 0 } }.encode(&mut output);
    Ok(output)
}

/// Copies pieces of another open into this one. What was copied is said even if the rest failed. Without pieces, a Mac means the whole file.
pub(super) async fn copy(context: &mut Context, target: &Open, request: &IoctlRequest<'_>) -> Result<Output, NtStatus> {
    if request.max_output < CopyResponse::LENGTH {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    let CopyRequest { source, chunks } = CopyRequest::decode(request.input).map_err(malformed)?;
    let source = context.identity().open_id(source.file_id).filter(|_| source.rest == 0).and_then(|id| context.find_open(id, None));
    let source = source.ok_or(NtStatus::OBJECT_NAME_NOT_FOUND)?;
    target.check_copy_from(&source).map_err(status)?;
    if request.code == codes::SRV_COPYCHUNK {
        // The older of the two controls needs this right too.
        target.require(AccessMask::READ_DATA).map_err(status)?;
    }
    let (copied, status) = if chunks.is_empty() && context.is_mac() {
        let bytes = target.copy_whole(&mut context.caller()?, &source).await.map_err(status)?;
        (CopyResponse { chunks: 0, chunk_bytes: 0, total_bytes: u32::try_from(bytes).unwrap_or(u32::MAX) }, NtStatus::SUCCESS)
    } else if within_limits(&chunks) {
        let extent = |chunk: &Chunk| Extent { from: chunk.source_offset, to: chunk.target_offset, length: chunk.length };
        let extents: Vec<Extent> = chunks.iter().map(extent).collect();
        let Copied { extents, error } = target.copy_from(&mut context.caller()?, &source, &extents).await;
        let total_bytes = chunks.iter().take(extents).map(|chunk| chunk.length).sum();
        let copied = CopyResponse { chunks: u32::try_from(extents).unwrap_or(CHUNKS_MAX), chunk_bytes: 0, total_bytes };
        (copied, error.map_or(NtStatus::SUCCESS, status))
    } else {
        // The client learns how much it may ask for (MS-SMB2 3.3.5.15.6.2).
        (
            CopyResponse { chunks: CHUNKS_MAX, chunk_bytes: CHUNK_BYTES_MAX, total_bytes: COPY_BYTES_MAX },
            NtStatus::INVALID_PARAMETER,
        )
    };
    let mut bytes = Vec::new();
    copied.encode(&mut bytes);
    Ok(Output { status, bytes })
}

fn within_limits(chunks: &[Chunk]) -> bool {
    let total: u64 = chunks.iter().map(|chunk| u64::from(chunk.length)).sum();
    chunks.len() as u64 <= u64::from(CHUNKS_MAX)
        && chunks.iter().all(|chunk| (1..=CHUNK_BYTES_MAX).contains(&chunk.length))
        && total <= u64::from(COPY_BYTES_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chunk(source_offset: u64, target_offset: u64, length: u32) -> Chunk {
        Chunk { source_offset, target_offset, length }
    }

    #[test]
    fn a_copy_has_limits() {
        assert!(within_limits(&[]));
        assert!(within_limits(&vec![chunk(0, 0, 1 << 16); 256]));
        for beyond in
            [vec![chunk(0, 0, 1); 257], vec![chunk(0, 0, 0)], vec![chunk(0, 0, (1 << 20) + 1)], vec![chunk(0, 0, 1 << 20); 17]]
        {
            assert!(!within_limits(&beyond));
        }
    }
}
