//! One file for each request (MS-SMB2 3.3.5). A handler decodes it, calls the file service, and encodes the result.

mod acknowledge;
mod change_notify;
mod close;
mod create;
pub(crate) mod cut_listing;
mod extended;
mod ioctl;
mod lock;
mod names;
pub(crate) mod negotiate;
mod old_handle;
mod pipe;
mod posix;
mod query_directory;
mod query_info;
mod read;
mod reparse;
mod repeats;
mod session_setup;
mod set_info;
mod transfer;
mod tree;
mod write;

use crate::request::Context;
use crate::session::Target;
use crate::wire::simple::Empty;
use crate::wire::{Command, NtStatus, WireError};

/// What a request comes to: a status with the body that was appended, or one without.
pub(crate) type Answer = Result<NtStatus, NtStatus>;

/// Carries a request out, and appends the body of its response behind the header.
pub(crate) async fn answer(context: &mut Context, message: &[u8], out: &mut Vec<u8>) -> Answer {
    let answered = answer_command(context, message, out).await;
    let answered = match context.missing_open.take() {
        Some((open, seal)) if answered.is_err() && context.is_of_returned_client() => {
            old_handle::answer(context, open, seal, message, out).await
        }
        _ => answered,
    };
    match answered {
        Err(refusal) => Err(Box::pin(repeats::harmless_refusal(context, message, refusal)).await),
        answered => answered,
    }
}

async fn answer_command(context: &mut Context, message: &[u8], out: &mut Vec<u8>) -> Answer {
    if pipe::has_answer_to(context.header.command)
        && let Ok(tree) = context.tree()
        && let Target::Pipes(pipes) = &tree.target
    {
        // Boxed, so that requests about files do not carry its size.
        return Box::pin(pipe::answer(context, pipes, message, out)).await;
    }
    // The largest futures are boxed too, since each request would copy their size.
    match context.header.command {
        Command::Negotiate => negotiate::answer(context, message, out),
        Command::SessionSetup => session_setup::answer(context, message, out).await,
        Command::Logoff => session_setup::log_off(context, out).await,
        Command::TreeConnect => tree::connect(context, message, out).await,
        Command::TreeDisconnect => tree::disconnect(context, out).await,
        Command::Create => Box::pin(create::answer(context, message, out)).await,
        Command::SetInfo | Command::Close if context.is_related_to_done() => Ok(repeats::answer_related(context, out)),
        Command::Close => close::answer(context, message, out).await,
        Command::Echo => {
            // ECHO (MS-SMB2 3.3.5.17).
            Empty::default().encode(out);
            Ok(NtStatus::SUCCESS)
        }
        Command::OplockBreak => acknowledge::answer(context, message, out).await,
        Command::Flush => write::flush(context, message, out).await,
        Command::Read => read::answer(context, message, out).await,
        Command::Write => write::answer(context, message, out).await,
        Command::QueryDirectory => query_directory::answer(context, message, out).await,
        Command::ChangeNotify => change_notify::answer(context, message, out).await,
        Command::QueryInfo => query_info::answer(context, message, out).await,
        Command::SetInfo => Box::pin(set_info::answer(context, message, out)).await,
        Command::Lock => lock::answer(context, message, out).await,
        Command::Ioctl => Box::pin(ioctl::answer(context, message, out)).await,
        // CANCEL is carried out where it is received.
        Command::Cancel | Command::Unknown(_) => Err(NtStatus::INVALID_PARAMETER),
    }
}

/// What a message that can not be read is answered with.
pub(crate) fn malformed(error: WireError) -> NtStatus {
    tracing::debug!(%error, "malformed SMB request; answering STATUS_INVALID_PARAMETER");
    NtStatus::INVALID_PARAMETER
}
