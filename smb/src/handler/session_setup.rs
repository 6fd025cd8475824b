//! SESSION_SETUP and LOGOFF (MS-SMB2 3.3.5.5, 3.3.5.6).

mod bind;

use std::sync::Arc;

use files::budget::Kept;
use files::{Progress, Waiter as _};
use identity::Token;
use identity::auth::{Acceptor, Identity, Step};
use lease::{ClientGuid, SessionId};
use parking_lot::Mutex;
use rand::RngExt as _;

use super::{Answer, malformed};
use crate::connection::{Connection, Negotiated, SETUPS_MAX, Setup};
use crate::crypto::{KeySchedule, Opener, Sealer, SessionKeys, Signer};
use crate::life::Life;
use crate::limits::Refusal;
use crate::ntstatus::{over_budget, status};
use crate::request::Context;
use crate::session::{ANONYMOUS, Encryption, Keys, Session, Settled};
use crate::wire::NtStatus;
use crate::wire::negotiate::{Dialect, SecurityMode};
use crate::wire::session_setup::{SessionFlags, SessionSetupFlags, SessionSetupRequest, SessionSetupResponse};
use crate::wire::simple::Empty;

const NO_LOGON_SERVERS: NtStatus = NtStatus(0xC000_005E);

pub(super) async fn answer(context: &mut Context, message: &[u8], out: &mut Vec<u8>) -> Answer {
    let request = SessionSetupRequest::decode(message).map_err(malformed)?;
    let connection = Arc::clone(&context.connection);
    connection.negotiated().ok_or(NtStatus::INVALID_PARAMETER)?;
    if request.flags.contains(SessionSetupFlags::BINDING) {
        return bind::answer(context, message, &request, out).await;
    }
    if context.header.session_id == 0 {
        context.header.session_id = begin(context)?.get();
    } else if session_of(context, SessionId::new(context.header.session_id))?.is_some() {
        // A session that logs on again keeps its keys, and for the table it stays who it was.
        begin_again(context, SessionId::new(context.header.session_id))?;
    }
    let id = SessionId::new(context.header.session_id);
    let mut setup = take(&connection, id).ok_or(NtStatus::USER_SESSION_DELETED)?;
    setup.preauth.update(message);
    let step = match advance(context, &mut setup, request.security_buffer).await {
        Ok(step) => step,
        Err(status) => {
            // A session whose client can not say again who it is ends, on all of its connections (MS-SMB2 3.3.5.5.3).
            // Clock skew, an unreachable domain controller or a full budget casts no doubt on the
            // user's identity, so the session stays.
            let is_temporary = [NO_LOGON_SERVERS, NtStatus::INSUFFICIENT_RESOURCES].contains(&status);
            if session_of(context, id)?.is_some() && !setup.acceptor.has_met_skew() && !is_temporary {
                end(&context.life, id).await?;
            }
            return Err(status);
        }
    };
    let (token, identity, session_key) = match step {
        Step::Continue { token } => {
            connection.add_setup(id, setup);
            SessionSetupResponse { flags: SessionFlags::empty(), security_buffer: &token }.encode(out);
            return Ok(NtStatus::MORE_PROCESSING_REQUIRED);
        }
        Step::Done { token, identity, session_key } => (token, identity, session_key),
    };
    let mut flags = SessionFlags::empty();
    let security_context = setup.acceptor.token(&identity, &connection.config.users);
    if let Some(session) = session_of(context, id)? {
        if user_of(&identity) != &*session.user {
            // The session keeps its keys, so a relayed logon would let their owner act as another user.
            // Windows also refuses the change to the anonymous user.
            tracing::warn!(client = connection.peer, session = %id, "ending a session that reauthenticated as another user");
            end(&context.life, id).await?;
            return Err(NtStatus::ACCESS_DENIED);
        }
        session.set_token(security_context);
        session.note_logon(&setup.acceptor);
        for (_, share) in session.disk_trees() {
            share.renew_ids(&session.token(), session.user_name()).await;
        }
        if let Some(channel) = session.channel(connection.id).filter(|_| !session.is_anonymous()) {
            context.sign(channel.signer);
        }
    } else {
        flags = start(context, &request, (&setup, &identity, &session_key), security_context).await?;
    }
    SessionSetupResponse { flags, security_buffer: &token }.encode(out);
    Ok(NtStatus::SUCCESS)
}

/// The name under which the table knows a session's user.
fn user_of(identity: &Identity) -> &str {
    if let Identity::User(name) = identity { name } else { ANONYMOUS }
}

/// Starts the session of a client that has logged on.
async fn start(
    context: &mut Context,
    request: &SessionSetupRequest<'_>,
    (setup, identity, session_key): (&Setup, &Identity, &[u8; 16]),
    security_context: Token,
) -> Result<SessionFlags, NtStatus> {
    let (connection, id) = (Arc::clone(&context.connection), SessionId::new(context.header.session_id));
    let negotiated = connection.negotiated().ok_or(NtStatus::INVALID_PARAMETER)?;
    let (anonymous, rules) = (*identity == Identity::Anonymous, context.life.shares.server_rules());
    let can_encrypt = !anonymous && negotiated.cipher.is_some();
    let encrypt = can_encrypt && (rules.encrypt || rules.prefer_encryption);
    if rules.encrypt && !can_encrypt {
        tracing::info!(
            client = connection.peer,
            "a logon failed: the server requires encryption, which needs SMB 3 and a user's key"
        );
        return Err(NtStatus::ACCESS_DENIED);
    }
    let mut flags = if encrypt { SessionFlags::ENCRYPT_DATA } else { SessionFlags::empty() };
    let keys = keys(negotiated, id, session_key, setup);
    let required = connection.signing_required || request.security_mode.contains(SecurityMode::SIGNING_REQUIRED);
    let user = user_of(identity);
    if speaks_another_dialect(&context.life, negotiated, user) {
        tracing::info!(client = connection.peer, "a logon failed: a session with the same ClientGuid uses another dialect");
        return Err(NtStatus::USER_SESSION_DELETED);
    }
    let previous = Some(SessionId::new(request.previous_session_id)).filter(|previous| previous.get() != 0 && *previous != id);
    let charged = connection.origin.client.charge_session(anonymous).map_err(over_budget)?;
    enter(context, negotiated, id, user, previous).await?;
    context.life.service.note_owner(negotiated.client, &connection.origin, anonymous);
    let (user, client) = (Arc::from(user), (negotiated.client, settled(negotiated)));
    let session = Arc::new(Session::new(id, client, &connection, (user, security_context), keys, required && !anonymous, charged));
    session.note_logon(&setup.acceptor);
    session.usage.note_logon(setup.acceptor.domain_user(), encrypt);
    if let Some(previous) = previous {
        session.previous.get_or_init(|| previous);
    }
    context.life.add_session(&session);
    if connection.has_ended() {
        // The loss was noted before the session was there.
        context.life.lose_connection(connection.id).await;
        return Err(NtStatus::USER_SESSION_DELETED);
    }
    if anonymous {
        // A client that has named somebody expects to be let in as a guest at most.
        let named = setup.acceptor.user().is_some_and(|user| !user.is_empty());
        flags |= if named { SessionFlags::IS_GUEST } else { SessionFlags::IS_NULL };
    } else {
        context.sign(Arc::clone(&session.keys.signer));
    }
    Ok(flags)
}

/// True if the client has a session in another dialect on this node (MS-SMB2 3.3.5.5.3). Dialect 2.0.2 has no ClientGuid.
///
/// Only sessions of the same user count, so that nobody can lock a client out by using its ClientGuid.
fn speaks_another_dialect(life: &Life, negotiated: &Negotiated, user: &str) -> bool {
    let differs = |session: &Arc<Session>| {
        &*session.user == user && ![negotiated.dialect, Dialect::SMB_2_0_2].contains(&session.settled.dialect)
    };
    negotiated.dialect != Dialect::SMB_2_0_2
        && negotiated.client != ClientGuid::default()
        && life.sessions_of(negotiated.client).iter().any(differs)
}

/// Takes the client's next token.
async fn advance(context: &mut Context, setup: &mut Setup, token: &[u8]) -> Result<Step, NtStatus> {
    setup.charged.push(context.connection.origin.client.charge(Kept::Logon(token.len())).map_err(over_budget)?);
    // A logon may wait for a domain controller. The breaks of the connection's other sessions must not wait with it.
    context.note(Progress::Parked);
    Box::pin(setup.acceptor.advance(&context.connection.peer, token, &context.connection.config.users)).await
}

/// What other connections of a session have to have come to as well.
fn settled(negotiated: &Negotiated) -> Settled {
    let Negotiated { dialect, cipher, signing, .. } = *negotiated;
    Settled { dialect, cipher, signing }
}

/// Begins a logon under an id that nobody guesses: a client may name the session of another as its own previous one.
fn begin(context: &Context) -> Result<SessionId, NtStatus> {
    let id = SessionId::new(SessionId::CHOSEN_MIN.get() | rand::rng().random::<u64>());
    begin_again(context, id)?;
    Ok(id)
}

/// Begins a logon, unless it has begun.
fn begin_again(context: &Context, id: SessionId) -> Result<(), NtStatus> {
    let connection = &context.connection;
    let preauth = connection.preauth.lock().clone();
    let sessions = context.life.session_count(connection.id);
    let mut setups = connection.setups.lock();
    let sessions_max = connection.config.limits.sessions_per_connection_max;
    if setups.len() >= SETUPS_MAX.min(sessions_max.saturating_sub(sessions)) {
        // Logons that were given up after a KRB-ERROR must not keep other users of the client out.
        setups.retain(|other, setup| *other == id || !setup.acceptor.has_refused_ticket());
    }
    if sessions + setups.len() >= sessions_max && context.life.session(id).is_none() {
        connection.refuse(Refusal::SessionsPerConnection, "too many sessions");
        return Err(NtStatus::INSUFFICIENT_RESOURCES);
    }
    if setups.len() >= SETUPS_MAX && !setups.contains_key(&id) {
        return Err(NtStatus::INSUFFICIENT_RESOURCES);
    }
    setups.entry(id).or_insert_with(|| Setup {
        acceptor: Acceptor::of(connection.config.accounts()),
        preauth,
        charged: Vec::new(),
    });
    Ok(())
}

fn take(connection: &Connection, id: SessionId) -> Option<Setup> {
    connection.setups.lock().remove(&id)
}

/// What a session signs and seals with (MS-SMB2 3.3.5.5.3).
fn keys(negotiated: &Negotiated, id: SessionId, session_key: &[u8; 16], Setup { acceptor, preauth, .. }: &Setup) -> Keys {
    let schedule = match negotiated.dialect {
        Dialect::SMB_3_1_1 => KeySchedule::Smb311 { preauth, cipher: negotiated.cipher },
        dialect if dialect.is_3x() => KeySchedule::Smb30,
        _ => KeySchedule::Smb2,
    };
    let full_key = acceptor.ticket_key().unwrap_or(&session_key[..]);
    let keys = SessionKeys::derive_with(session_key, full_key, schedule);
    let encryption = keys.encryption.filter(|_| negotiated.cipher.is_some()).map(|keys| Encryption {
        sealer: Mutex::new(Sealer::new(&keys.server_to_client, id.get(), 0)),
        opener: Opener::new(&keys.client_to_server),
    });
    Keys { signer: Arc::new(Signer::new(negotiated.signing, &keys.signing)), encryption }
}

/// Enters the session in the table, in place of the one that the client gives up.
async fn enter(
    context: &Context,
    negotiated: &Negotiated,
    id: SessionId,
    user: &str,
    previous: Option<SessionId>,
) -> Result<(), NtStatus> {
    let (life, connection) = (&context.life, &context.connection);
    if let Some(previous) = previous.filter(|previous| life.session(*previous).is_none()) {
        life.service.await_early_answers_elsewhere().await;
        life.finish_handover(previous).await;
    }
    let entered = life.service.start_session((negotiated.client, connection.id), user, previous, Some(id)).await;
    entered.map_err(status)?;
    // What it takes the place of may have been here: the table has closed its opens already, if it is the same user's.
    let own = previous.and_then(|previous| life.session(previous)).filter(|previous| &*previous.user == user);
    if let Some(previous) = own.and_then(|own| life.remove_session(own.id)) {
        previous.take_opens();
    }
    Ok(())
}

/// A session of this connection, if it has logged on. One that it is not bound to is none of its business (MS-SMB2 3.3.5.5).
fn session_of(context: &Context, id: SessionId) -> Result<Option<Arc<Session>>, NtStatus> {
    match context.life.session(id) {
        Some(session) if session.channel(context.connection.id).is_none() => Err(NtStatus::USER_SESSION_DELETED),
        session => Ok(session),
    }
}

/// LOGOFF: the table closes what is open, but for what is kept for the client.
pub(super) async fn log_off(context: &mut Context, out: &mut Vec<u8>) -> Answer {
    let id = context.session()?.id;
    context.session()?.slots.forget_all(&context.life.service);
    end(&Arc::clone(&context.life), id).await?;
    Empty::default().encode(out);
    Ok(NtStatus::SUCCESS)
}

/// Ends a session, if there is one of this id.
async fn end(life: &Life, id: SessionId) -> Result<(), NtStatus> {
    let Some(session) = life.remove_session(id) else { return Ok(()) };
    session.take_opens();
    life.service.end_session(id).await.map_err(status)
}
