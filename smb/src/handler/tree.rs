//! TREE_CONNECT and TREE_DISCONNECT (MS-SMB2 3.3.5.7, 3.3.5.8).

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use files::budget::Kept;
use files::{Audited, Connecting, Fault, Homes, NotConnected, PIPES, Service, Slot};
use lease::{SessionId, ShareId};

use super::{Answer, malformed};
use crate::dcerpc::Pipes;
use crate::limits::Refusal;
use crate::ntstatus::{over_budget, status};
use crate::request::Context;
use crate::session::{Session, Target};
use crate::wire::negotiate::Dialect;
use crate::wire::simple::Empty;
use crate::wire::tree_connect::{ShareCapabilities, ShareFlags, ShareType, TreeConnectRequest, TreeConnectResponse};
use crate::wire::{NtStatus, Target as Addressed};

/// What one may do with pipes: nothing that changes them.
const PIPES_ALLOW: u32 = 0x0012_00A9;
/// The table repeats breaks when it learns of a client's return. This delay lets the response to
/// the tree connect arrive first. It also saves the log entry if the client has reconnected
/// everything by then.
const RETURN_NOTED_AFTER: Duration = Duration::from_millis(100);

pub(super) async fn connect(context: &mut Context, message: &[u8], out: &mut Vec<u8>) -> Answer {
    let request = TreeConnectRequest::decode(message).map_err(malformed)?;
    let name = request.share().ok_or(NtStatus::BAD_NETWORK_NAME)?;
    let session = Arc::clone(context.session()?);
    let newest = context.connection.negotiated().is_some_and(|negotiated| negotiated.dialect == Dialect::SMB_3_1_1);
    if newest && !session.is_anonymous() && !context.is_protected() {
        // Somebody in between has the session (MS-SMB2 3.3.5.7).
        context.connection.refuse(Refusal::Protocol, "a TREE_CONNECT of 3.1.1 that is neither signed nor encrypted");
        context.connection.end();
        return Err(NtStatus::ACCESS_DENIED);
    }
    let charged = context.connection.origin.client.charge(Kept::Tree).map_err(over_budget)?;
    let (target, body) = if name.eq_ignore_ascii_case(PIPES) {
        (Target::Pipes(Pipes::default()), response(ShareType::Pipe, ShareCapabilities::empty(), PIPES_ALLOW))
    } else {
        let named = context.life.shares.named(name).map(|slot| (slot, None));
        let (slot, home) = named.or_else(|| home(context, &session, name)).ok_or(NtStatus::BAD_NETWORK_NAME)?;
        let connected = connect_to_disk(context, &session, &slot, home).await;
        if slot.config().audits() {
            let result = connected.as_ref().err().copied().unwrap_or(NtStatus::SUCCESS);
            let folder = if let Ok((Target::Disk(share), _)) = &connected { share.home() } else { home.map(str::to_owned) };
            let audited = Audited { action: "connect", path: String::new(), to: None };
            context.log_audited(&slot.config(), folder.as_deref(), &audited, result);
        }
        connected?
    };
    let connected = session.connect_tree(target, context.life.config.limits.trees_per_session_max, charged);
    let tree = connected.inspect_err(|_| context.connection.refuse(Refusal::TreesPerSession, "too many tree connects"))?;
    let encrypts = body.flags.contains(ShareFlags::ENCRYPT_DATA);
    tree.encrypts.store(encrypts, Ordering::Relaxed);
    session.usage.note_request(false, encrypts);
    if let Addressed::Sync { tree_id, .. } = &mut context.header.target {
        *tree_id = tree.id;
    }
    if let Ok(share) = tree.share() {
        tokio::spawn(note_return(Arc::clone(&context.life.service), session.id, share.config().share));
    }
    body.encode(out);
    Ok(NtStatus::SUCCESS)
}

async fn note_return(service: Arc<Service>, session: SessionId, share: ShareId) {
    tokio::time::sleep(RETURN_NOTED_AFTER).await;
    service.note_return(session, share).await;
}

/// The share of home folders, if the client has named a user. With it comes that name, if it is another user's.
fn home<'a>(context: &Context, session: &Session, name: &'a str) -> Option<(Arc<Slot>, Option<&'a str>)> {
    let slot = context.life.shares.homes().filter(|_| !session.is_anonymous())?;
    if session.user_name().rsplit('\\').next().is_some_and(|own| lease::case::same(own, name)) {
        return Some((slot, None));
    }
    (slot.config().homes == Some(Homes::All) && context.life.config.users.known(name).is_some()).then_some((slot, Some(name)))
}

async fn connect_to_disk(
    context: &Context,
    session: &Session,
    slot: &Slot,
    home: Option<&str>,
) -> Result<(Target, TreeConnectResponse), NtStatus> {
    let (config, token) = (slot.config(), session.token());
    let can_encrypt = session.keys.encryption.is_some() && !session.is_anonymous();
    if !context.connection.origin.may_enter(&config, &token) || config.encrypt && !can_encrypt {
        slot.traffic().count(None, Some(Fault::Denied));
        return Err(NtStatus::ACCESS_DENIED);
    }
    let share = context.await_share(slot).await?;
    let client = Connecting { token: &token, user: session.user_name(), home, accounts: context.life.config.accounts() };
    let share = share.connect(Some(&context.life.service), client).await.map_err(|why| {
        tracing::info!(
            user = session.user_name(),
            share = config.name,
            why = why.to_string(),
            "a client cannot connect to a share"
        );
        if let NotConnected::NoIdentity(_) = why { NtStatus::ACCESS_DENIED } else { NtStatus::BAD_NETWORK_NAME }
    })?;
    let mut capabilities = ShareCapabilities::empty();
    // With this capability Linux reconnects all its opens at once after a failover, so it can get
    // them early. Windows would write through instead, and a Mac would give up its leases.
    let opens_early_for_linux = config.early_answers && context.connection.has_negotiated_posix();
    capabilities.set(ShareCapabilities::CONTINUOUS_AVAILABILITY, config.continuously_available || opens_early_for_linux);
    capabilities.set(ShareCapabilities::SCALEOUT, config.scale_out);
    let has_witness = context.life.config.witness.is_some() && context.connection.is_3x();
    capabilities.set(ShareCapabilities::CLUSTER, has_witness && config.continuously_available);
    let mut body = response(ShareType::Disk, capabilities, config.allows(&token).bits());
    body.flags.set(ShareFlags::ENCRYPT_DATA, config.encrypt || config.prefer_encryption && can_encrypt);
    body.flags.set(ShareFlags::ACCESS_BASED_DIRECTORY_ENUM, config.hide_unreadable);
    Ok((Target::Disk(share), body))
}

fn response(share_type: ShareType, capabilities: ShareCapabilities, maximal_access: u32) -> TreeConnectResponse {
    TreeConnectResponse { share_type, flags: ShareFlags::empty(), capabilities, maximal_access }
}

/// Closes what is open on the tree, whatever it was granted to survive (MS-SMB2 3.3.5.8).
pub(super) async fn disconnect(context: &mut Context, out: &mut Vec<u8>) -> Answer {
    let tree = context.tree()?;
    let session = Arc::clone(context.session()?);
    let mut closed = Ok(());
    for open in session.disconnect_tree(tree.id) {
        // Nobody could close the others any more.
        closed = closed.and(open.into_file().release(&mut context.caller()?).await);
    }
    closed.map_err(status)?;
    Empty::default().encode(out);
    Ok(NtStatus::SUCCESS)
}
