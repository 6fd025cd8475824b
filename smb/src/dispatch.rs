//! Passes the requests of a frame to their handlers, one after the other, and sends the answers (MS-SMB2 3.3.5.2, 3.3.4.1).

mod socket;

use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use files::budget::Memory;
use files::{Purpose, Share, waits};
use futures::future::BoxFuture;
use tenure_sdk::TRACE_TARGET;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tracing::Instrument as _;

use self::socket::Ending;
pub(crate) use self::socket::serve;
use crate::connection::{Connection, Held, Reserved};
use crate::inbound::{Arrival, BYTES_PER_CREDIT, Requests};
use crate::life::Life;
use crate::limits::Refusal;
use crate::request::{Compound, Context, check_signature, sealing_session, session_of};
use crate::wire::close::CloseRequest;
use crate::wire::header::HEADER_LENGTH;
use crate::wire::info::{FileClass, InfoType};
use crate::wire::set_info::SetInfoRequest;
use crate::wire::{Command, Header, HeaderFlags, NtStatus, Target};
use crate::{buffers, handler};

/// The length of a frame has 24 bits (MS-SMB2 2.1).
const FRAME_BYTES_MAX: usize = 1 << 24;

/// Commands with short responses. They reserve little memory, because the requests that fill the
/// budget may be waiting for them.
const SHORT_RESPONSE_COMMANDS: [Command; 6] =
    [Command::OplockBreak, Command::Close, Command::Cancel, Command::Echo, Command::TreeDisconnect, Command::Logoff];
const SHORT_RESPONSE_BYTES: usize = 1024;

/// Requests that have begun: the header of each, where in the frame it lies, and what ends it early.
type Begun = Vec<(Header, Range<usize>, CancellationToken)>;

/// A frame as the client has sent it, with the node's memory and the connection's room for it.
struct Frame {
    bytes: Bytes,
    memory: Memory,
    held: Reserved,
}

/// The memory to reserve for the response to a request of this length.
fn longest_response(header: &Header, request_bytes: usize) -> usize {
    let paid = usize::from(header.credit_charge.max(1)) * BYTES_PER_CREDIT;
    let data = if SHORT_RESPONSE_COMMANDS.contains(&header.command) {
        0
    } else if header.command == Command::Write {
        paid.saturating_sub(request_bytes)
    } else {
        // A client can pad its request, and still gets all that its credits pay for.
        paid
    };
    data + SHORT_RESPONSE_BYTES
}

/// Takes a frame. Returns the work that answers it, unless that is done.
async fn receive(
    life: &Arc<Life>,
    connection: &Arc<Connection>,
    Frame { bytes, memory: of_request, mut held }: Frame,
) -> Result<Option<BoxFuture<'static, ()>>, Ending> {
    let arrived = match connection.inbound.take(bytes, connection.phase(), |id| sealing_session(life, connection, id))? {
        Arrival::Smb1(frame) => return receive_smb1(life, connection, &frame).map(|()| None),
        Arrival::Requests(arrived) => arrived,
    };
    connection.room.take_more(&mut held, arrived.paid()).await;
    let Requests { frame, sealed, elements } = arrived;
    // The charge is attached after the decryption, which replaces the buffer.
    let frame = buffers::counted(frame, of_request);
    let longest: usize = elements.iter().map(|(header, range)| longest_response(header, range.len())).sum();
    let memory = connection.memory.for_response(longest.min(FRAME_BYTES_MAX)).await;
    let mut requests = Begun::new();
    for (header, range) in elements {
        if header.command == Command::Cancel {
            receive_cancel(life, connection, (&header, &frame[range]), sealed.is_some());
            // The cancelled request should be answered before the next one (smb2.session.expire2s).
            tokio::task::yield_now().await;
        } else {
            requests.push((header, range, connection.begin_request(header.message_id, frame.len())));
        }
    }
    let Some(&(first, ..)) = requests.first() else { return Ok(None) };
    let changes_names = requests.iter().any(|(header, ..)| header.command == Command::SetInfo);
    let (before, mut underway) =
        connection.order((first.session_id, first.target.tree_id().unwrap_or_default()), changes_names, held);
    let (life, connection) = (Arc::clone(life), Arc::clone(connection));
    let chain = Box::pin(async move {
        // An acknowledgement may be what the other waits for.
        if let Some(before) = before.filter(|_| !matches!(first.command, Command::OplockBreak | Command::Echo)) {
            while timeout(Share::SLOW_AFTER, before.cancelled()).await.is_err() {
                connection.note_slow(&mut underway);
            }
        }
        connection.note_begun(&mut underway);
        let (mut compound, count) = (Compound::new(sealed, underway, memory), requests.len());
        let mut purpose = purpose_of_open(&frame, &requests);
        let related = requests[1..].iter().take_while(|(header, ..)| header.flags.contains(HeaderFlags::RELATED));
        let mut following: Vec<_> = related.map(|(header, range, _)| (header.command, frame.slice(range.clone()))).collect();
        for (number, (header, range, cancel)) in requests.into_iter().enumerate() {
            let mut context = Context::new((&life, &connection), (header, frame.clone(), cancel), compound, number + 1 == count);
            (context.purpose, context.following) = (purpose.take(), std::mem::take(&mut following));
            let response = answer(&mut context, &frame[range]).await;
            compound = context.finish(response, count == 1);
            if count > 1 && compound.is_too_long() {
                connection.refuse(Refusal::Protocol, "the responses to a compound do not fit into one frame");
                return connection.end();
            }
        }
        compound.send(&connection);
    });
    // What follows a NEGOTIATE depends on it.
    if first.command == Command::Negotiate {
        chain.await;
        return Ok(None);
    }
    Ok(Some(chain))
}

/// The purpose of the open with which a frame begins, if the frame closes it again.
fn purpose_of_open(frame: &[u8], requests: &Begun) -> Option<Purpose> {
    let [(create, ..), between @ .., (close, closing, _)] = requests.as_slice() else { return None };
    let follows = |header: &Header, command| header.command == command && header.flags.contains(HeaderFlags::RELATED);
    if create.command != Command::Create
        || !follows(close, Command::Close)
        || CloseRequest::decode(&frame[closing.clone()]).is_err()
    {
        return None;
    }
    let renames =
        |request: SetInfoRequest<'_>| (request.info_type, request.class) == (InfoType::File.code(), FileClass::Rename.code());
    match between {
        [] => Some(Purpose::Close),
        [(set, range, _)] if follows(set, Command::SetInfo) && SetInfoRequest::decode(&frame[range.clone()]).is_ok_and(renames) => {
            Some(Purpose::Rename)
        }
        _ => None,
    }
}

/// The NEGOTIATE of a client that knows SMB 1 too (MS-SMB2 3.3.5.3.1).
fn receive_smb1(life: &Life, connection: &Connection, frame: &[u8]) -> Result<(), Ending> {
    let message = handler::negotiate::answer_smb1(life, connection, frame).map_err(Ending::protocol)?.ok_or(Ending::OnlySmb1)?;
    connection.grant_credits(1);
    connection.send_frame(message, Held::default()).ok();
    Ok(())
}

/// CANCEL (MS-SMB2 3.3.5.16): nothing answers it. One that should be signed and is not is none.
fn receive_cancel(life: &Life, connection: &Connection, (header, message): (&Header, &[u8]), sealed: bool) {
    let session = session_of(life, connection, header.session_id);
    let signer = session.as_ref().and_then(|session| session.channel(connection.id)).map(|channel| channel.signer);
    let unsigned =
        session.zip(signer).is_some_and(|(session, signer)| check_signature(&session, &signer, header, message).is_err());
    if sealed || !unsigned {
        let async_id = if let Target::Async { async_id } = header.target { Some(async_id) } else { None };
        connection.cancel_request(async_id, header.message_id);
    }
}

/// Carries one request out. Returns its response.
async fn answer(context: &mut Context, message: &[u8]) -> Vec<u8> {
    let mut out = vec![0; HEADER_LENGTH];
    let (begun, mut share) = (context.begun, None);
    let (mut answered, waits) = waits::measured(pin!(async {
        context.find_session(message)?;
        share = context.share();
        context.check_settings(share.as_deref())?;
        context.admit().await?;
        let span = tracing::trace_span!(target: TRACE_TARGET, "command", name = ?context.header.command);
        handler::answer(context, message, &mut out).instrument(span).await
    }))
    .await;
    if let Some(share) = share {
        answered = answered.map_err(|status| context.as_outage(&share, status));
        if answered == Err(NtStatus::FILE_NOT_AVAILABLE) {
            answered = Box::pin(answer_after_outage(context, &share, message, &mut out)).await;
        }
        context.record(&share, answered.unwrap_or_else(|status| status), (begun.elapsed(), waits));
    }
    if context.is_last() && context.has_records() {
        Box::pin(context.finish_records()).await;
    }
    let answered = answered.or_else(|refusal| handler::cut_listing::instead_of(refusal, context, message, &mut out));
    context.respond(answered, out)
}

/// Tries a request again that has got STATUS_FILE_NOT_AVAILABLE, if its client would give up.
async fn answer_after_outage(context: &mut Context, share: &Share, message: &[u8], out: &mut Vec<u8>) -> handler::Answer {
    let flags = context.header.flags;
    let mut answered = Err(NtStatus::FILE_NOT_AVAILABLE);
    while answered == Err(NtStatus::FILE_NOT_AVAILABLE) && context.pause_for_outage(share).await {
        out.truncate(HEADER_LENGTH);
        // The table may have granted the first try of a CREATE.
        context.header.flags.insert(HeaderFlags::REPLAY);
        answered = handler::answer(context, message, out).await.map_err(|status| context.as_outage(share, status));
        context.header.flags = flags;
    }
    answered
}
