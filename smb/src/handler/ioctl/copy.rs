//! Copying on the server: FSCTL_SRV_REQUEST_RESUME_KEY, FSCTL_SRV_COPYCHUNK and FSCTL_SRV_COPYCHUNK_WRITE (MS-SMB2 3.3.5.15.5, 3.3.5.15.6).

use std::sync::Arc;
use std::time::Instant;

use lease::{ByteRange, Operation};
use smb_files::Kind;

use super::Output;
use crate::connection::Context;
use crate::handler::write::{FILE_BYTES_MAX, check_room, is_through};
use crate::handler::{malformed, operate};
use crate::notify::Event;
use crate::ntstatus::of_file;
use crate::open::Open;
use crate::wire::NtStatus;
use crate::wire::create::AccessMask;
use crate::wire::ioctl::{Chunk, CopyRequest, CopyResponse, IoctlRequest, ResumeKey, ResumeKeyResponse, codes};
use crate::wire::write::WriteFlags;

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

/// Copies pieces of another open into this one. What was copied is said even if the rest failed.
pub(super) async fn copy(context: &mut Context, target: &Arc<Open>, request: &IoctlRequest<'_>) -> Result<Output, NtStatus> {
    if request.max_output < CopyResponse::LENGTH {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    let CopyRequest { source, chunks } = CopyRequest::decode(request.input).map_err(malformed)?;
    let source =
        context.identity().open_id(source.file_id).filter(|_| source.rest == 0).and_then(|id| context.session().ok()?.open(id));
    let source = source.ok_or(NtStatus::OBJECT_NAME_NOT_FOUND)?;
    allowed(&source, target, request.code)?;
    let (mut copied, mut status) = (CopyResponse::default(), NtStatus::SUCCESS);
    if within_limits(&chunks) {
        for run in chunks.chunk_by(follows) {
            status = copy_run(context, (&source, target), run, &mut copied).await.err().unwrap_or_default();
            if status != NtStatus::SUCCESS {
                break;
            }
        }
    } else {
        // The client learns how much it may ask for (MS-SMB2 3.3.5.15.6.2).
        copied = CopyResponse { chunks: CHUNKS_MAX, chunk_bytes: CHUNK_BYTES_MAX, total_bytes: COPY_BYTES_MAX };
        status = NtStatus::INVALID_PARAMETER;
    }
    let mut bytes = Vec::new();
    copied.encode(&mut bytes);
    Ok(Output { status, bytes })
}

/// Whether the source may be read and the target written, and read too by the older of the two controls.
fn allowed(source: &Open, target: &Open, code: u32) -> Result<(), NtStatus> {
    if source.handle.kind() == Kind::Directory || target.handle.kind() == Kind::Directory {
        return Err(NtStatus::INVALID_DEVICE_REQUEST);
    }
    let reads = source.access.intersects(AccessMask::READ_DATA | AccessMask::EXECUTE);
    let writes = target.access.intersects(AccessMask::WRITE_DATA | AccessMask::APPEND_DATA);
    let enough = code == codes::SRV_COPYCHUNK_WRITE || target.access.contains(AccessMask::READ_DATA);
    if reads && writes && enough { Ok(()) } else { Err(NtStatus::ACCESS_DENIED) }
}

fn within_limits(chunks: &[Chunk]) -> bool {
    let total: u64 = chunks.iter().map(|chunk| u64::from(chunk.length)).sum();
    chunks.len() as u64 <= u64::from(CHUNKS_MAX)
        && chunks.iter().all(|chunk| (1..=CHUNK_BYTES_MAX).contains(&chunk.length))
        && total <= u64::from(COPY_BYTES_MAX)
}

/// Whether a piece goes on where the one before it ends, on both sides.
fn follows(one: &Chunk, next: &Chunk) -> bool {
    let length = u64::from(one.length);
    one.source_offset.checked_add(length) == Some(next.source_offset)
        && one.target_offset.checked_add(length) == Some(next.target_offset)
}

/// Copies pieces that follow each other: the table is asked about them as about one read and one write.
async fn copy_run(
    context: &mut Context,
    (source, target): (&Arc<Open>, &Arc<Open>),
    run: &[Chunk],
    copied: &mut CopyResponse,
) -> Result<(), NtStatus> {
    let Some(first) = run.first().copied() else { return Ok(()) };
    let length: u64 = run.iter().map(|chunk| u64::from(chunk.length)).sum();
    let fits = |offset: u64| offset.checked_add(length).is_some_and(|end| end <= FILE_BYTES_MAX);
    if !fits(first.source_offset) || !fits(first.target_offset) {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    let write = Operation::Write { range: Some(ByteRange::new(first.target_offset, length)) };
    let asked = Instant::now();
    operate::ask(context, target, &write).await?;
    // Last, so that what is read is as new as it is for READ.
    let read = Operation::Read { range: Some(ByteRange::new(first.source_offset, length)) };
    operate::ask(context, source, &read).await?;
    let (from, chunks, through) = (Arc::clone(&source.handle), run.to_vec(), is_through(target, WriteFlags::empty()));
    let made = operate::make(context, target, &write, asked, move |handle| {
        check_room(handle, first.target_offset, length)?;
        let mut done = CopyResponse::default();
        let mut status = NtStatus::SUCCESS;
        for chunk in chunks {
            let length = usize::try_from(chunk.length).unwrap_or(usize::MAX);
            status = match handle.copy_from(&from, chunk.source_offset, chunk.target_offset, length) {
                Ok(true) => NtStatus::SUCCESS,
                Ok(false) => NtStatus::INVALID_VIEW_SIZE,
                Err(error) => of_file(error),
            };
            if status != NtStatus::SUCCESS {
                break;
            }
            done.chunks += 1;
            done.total_bytes += chunk.length;
        }
        if through {
            handle.flush()?;
        }
        Ok((done, status))
    });
    let (done, status) = made.await?;
    copied.chunks += done.chunks;
    copied.total_bytes += done.total_bytes;
    if done.chunks > 0 {
        target.share.changes.tell(&[Event::written(&target.handle)]);
    }
    if status == NtStatus::SUCCESS { Ok(()) } else { Err(status) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chunk(source_offset: u64, target_offset: u64, length: u32) -> Chunk {
        Chunk { source_offset, target_offset, length }
    }

    #[test]
    fn what_follows_is_copied_at_once() {
        let chunks = [chunk(0, 8, 4), chunk(4, 12, 4), chunk(8, 17, 4), chunk(u64::MAX, 21, 4), chunk(3, 25, 4)];
        let runs: Vec<usize> = chunks.chunk_by(follows).map(<[Chunk]>::len).collect();
        assert_eq!(runs, [2, 1, 1, 1]);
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
