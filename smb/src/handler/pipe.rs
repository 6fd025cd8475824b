//! Requests about named pipes, which come on a tree connect to IPC$.

use files::{Progress, Waiter as _};
use tokio::sync::OwnedMutexGuard;

use super::{Answer, ioctl, malformed, transfer};
use crate::dcerpc::{Client, Pipe, Pipes};
use crate::request::Context;
use crate::wire::buffer::BufferResponse;
use crate::wire::close::{CloseRequest, CloseResponse};
use crate::wire::create::{CreateRequest, CreateResponse};
use crate::wire::ioctl::{IS_FSCTL, IoctlRequest, IoctlResponse, codes};
use crate::wire::query_info::QueryInfoRequest;
use crate::wire::read::{ReadRequest, ReadResponse};
use crate::wire::write::{WriteRequest, WriteResponse};
use crate::wire::{Command, FileId, NtStatus, text};

/// The allocation size that Windows reports for a pipe.
const ALLOCATION_BYTES: u64 = 4096;
/// SMB2_0_INFO_FILE and FileStandardInformation.
const STANDARD_INFORMATION: (u8, u8) = (1, 5);

pub(super) fn has_answer_to(command: Command) -> bool {
    matches!(
        command,
        Command::Create
            | Command::Close
            | Command::Read
            | Command::Write
            | Command::Ioctl
            | Command::QueryInfo
            | Command::SetInfo
            | Command::Flush
    )
}

pub(super) async fn answer(context: &mut Context, pipes: &Pipes, message: &[u8], out: &mut Vec<u8>) -> Answer {
    #[expect(clippy::wildcard_enum_match_arm, reason = "a pipe has nothing to set or to flush")]
    match context.header.command {
        Command::Create => create(context, pipes, message)?.encode(out),
        Command::Close => {
            pipes.close(context.open_id(CloseRequest::decode(message).map_err(malformed)?.file_id)?)?;
            CloseResponse::default().encode(out);
        }
        Command::Write => {
            let WriteRequest { file_id, data, .. } = WriteRequest::decode(message).map_err(malformed)?;
            let count = u32::try_from(data.len()).unwrap_or(u32::MAX);
            let mut pipe = find(context, pipes, file_id, count).await?;
            write(context, &mut pipe, data).await?;
            WriteResponse { count }.encode(out);
        }
        Command::Read => {
            let ReadRequest { file_id, length, .. } = ReadRequest::decode(message).map_err(malformed)?;
            let pipe = find(context, pipes, file_id, length).await?;
            let (status, data) = read(context, pipes, file_id, pipe, length).await?;
            ReadResponse { data: &data }.encode(out);
            return Ok(status);
        }
        Command::Ioctl => return transceive(context, pipes, message, out).await,
        Command::QueryInfo => {
            let QueryInfoRequest { file_id, info_type, class, .. } = QueryInfoRequest::decode(message).map_err(malformed)?;
            pipes.get(context.open_id(file_id)?)?;
            if (info_type, class) != STANDARD_INFORMATION {
                return Err(NtStatus::NOT_SUPPORTED);
            }
            // No data, and one link.
            BufferResponse { data: &[ALLOCATION_BYTES, 0, 1].map(u64::to_le_bytes).concat() }.encode(out);
        }
        _ => return Err(NtStatus::NOT_SUPPORTED),
    }
    Ok(NtStatus::SUCCESS)
}

/// Waits for the requests that have come for the pipe before.
async fn find(context: &mut Context, pipes: &Pipes, id: FileId, bytes: u32) -> Result<OwnedMutexGuard<Pipe>, NtStatus> {
    transfer::check(context, bytes)?;
    // A lookup may wait for a domain controller.
    context.note(Progress::Parked);
    Ok(pipes.get(context.open_id(id)?)?.lock_owned().await)
}

/// The session's present token counts for an administrator's calls, so that an open pipe keeps no right that its user has lost.
async fn write(context: &Context, pipe: &mut Pipe, bytes: &[u8]) -> Result<(), NtStatus> {
    let session = context.session()?;
    let client = Client { token: &session.token(), user: session.user_name(), address: &context.connection.peer };
    pipe.write((&context.life.config, &context.life.shares), client, bytes).await
}

/// Takes the next message, and waits while the pipe is empty (MS-SMB2 3.3.5.12).
async fn read(
    context: &mut Context,
    pipes: &Pipes,
    id: FileId,
    mut pipe: OwnedMutexGuard<Pipe>,
    bytes_max: u32,
) -> Result<(NtStatus, Vec<u8>), NtStatus> {
    loop {
        match pipe.read(bytes_max) {
            // Only the last request of a compound may wait without an end (MS-SMB2 3.3.5.2.7).
            Err(NtStatus::PIPE_EMPTY) if !context.is_last() => return Err(NtStatus::INTERNAL_ERROR),
            Err(NtStatus::PIPE_EMPTY) => {}
            done => return done,
        }
        let mut written = pipe.next_write();
        drop(pipe);
        context.pend()?;
        // The wait ends at a write, and also when the pipe is closed.
        context.cancel.run_until_cancelled(written.changed()).await.ok_or(NtStatus::CANCELLED)?.ok();
        pipe = pipes.get(context.open_id(id)?).map_err(|_| NtStatus::PIPE_BROKEN)?.lock_owned().await;
    }
}

/// The name in FSCTL_PIPE_WAIT. Before it are a timeout, its length, a flag and padding (MS-FSCC 2.3).
fn awaited_name(input: &[u8]) -> Option<String> {
    let length = u32::from_le_bytes(*input.get(8..)?.first_chunk()?);
    text::decode(input.get(14..)?.get(..length as usize)?, "Name").ok()
}

async fn transceive(context: &mut Context, pipes: &Pipes, message: &[u8], out: &mut Vec<u8>) -> Answer {
    let IoctlRequest { code, file_id, input, max_output, flags, .. } = IoctlRequest::decode(message).map_err(malformed)?;
    if (code, flags) == (codes::PIPE_WAIT, IS_FSCTL) {
        // Each CREATE makes a new instance of a pipe, so there is nothing to wait for (MS-SMB2 3.3.5.15.10).
        awaited_name(input).filter(|name| Pipes::exists(name)).ok_or(NtStatus::OBJECT_NAME_NOT_FOUND)?;
        IoctlResponse { code, file_id: FileId::RELATED, output: &[] }.encode(out);
        return Ok(NtStatus::SUCCESS);
    } else if (code, flags) != (codes::PIPE_TRANSCEIVE, IS_FSCTL) {
        return ioctl::answer(context, message, out).await;
    }
    let mut pipe = find(context, pipes, file_id, max_output).await?;
    write(context, &mut pipe, input).await?;
    let (status, output) = read(context, pipes, file_id, pipe, max_output).await?;
    IoctlResponse { code, file_id, output: &output }.encode(out);
    Ok(status)
}

fn create(context: &mut Context, pipes: &Pipes, message: &[u8]) -> Result<CreateResponse, NtStatus> {
    let name = CreateRequest::decode(message).map_err(malformed)?.name;
    let (connection, token) = (&context.connection, context.session()?.token());
    let opened = pipes.open(&name, &connection.config, &connection.peer, token, &connection.origin);
    context.relate(opened);
    Ok(CreateResponse { allocation_size: ALLOCATION_BYTES, ..super::create::without_file(context.identity().file_id(opened?)) })
}
