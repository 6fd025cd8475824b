//! Makes, finds and ends the contexts of RPCSEC_GSS (RFC 2203, 5.2 to 5.4).

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Instant;

use files::KerberosUser;
use files::budget::{Charged, Client, Kept, OverBudget, host};
use identity::auth::{GssKey, GssLogon, TicketRefused, user_digest};
use identity::domain::{Domain, now};
use parking_lot::Mutex;

use super::window::{WIDTH, Window};
use super::{Header, Procedure, Refused, SERVICES, TOKEN_BYTES_MAX, Verified, signed_head};
use crate::onc::{self, AuthError};
use crate::xdr::{Reader, Writer};

/// For one user on one machine. Linux has a context for each level and each address of the server.
const CONTEXTS_PER_USER_MAX: usize = 64;
/// A context ends at this sequence number.
const MAXSEQ: u32 = 1 << 31;
/// A ticket that ends within so many seconds ends soon. A client's clock may be 300 s ahead.
const ENDS_SOON: u64 = 360;
const GSS_S_FAILURE: u32 = 13 << 16;

#[derive(Debug)]
pub(super) struct Context {
    pub(super) key: GssKey,
    /// The `KerberosUser` holds this context's memory charge.
    pub(super) user: Arc<KerberosUser>,
    pub(super) digest: NonZeroU64,
    /// The end of the ticket, in seconds since 1970.
    until: u64,
    machine: IpAddr,
    window: Mutex<Window>,
    used_at: Mutex<Instant>,
    _place: Charged,
}

#[derive(Debug, thiserror::Error)]
enum LogonError {
    #[error(transparent)]
    Ticket(#[from] TicketRefused),
    #[error(transparent)]
    Budget(#[from] OverBudget),
}

/// The contexts by their handles.
///
/// The first half of a handle is a hash of the user and the machine, which keeps their contexts
/// together. The second half is random. Each call signs its handle, so a recorded ticket and
/// recorded calls are useless at another node.
#[derive(Debug, Default)]
pub(crate) struct Contexts {
    all: Mutex<BTreeMap<u128, Arc<Context>>>,
    hasher: RandomState,
    /// The machines on which a user's ticket ends soon, as of the last sweep.
    ending: Mutex<BTreeSet<IpAddr>>,
}

impl Contexts {
    /// Returns the reply to RPCSEC_GSS_INIT. Kerberos needs no second round.
    pub(crate) async fn create(&self, domain: &Domain, client: IpAddr, xid: u32, mut body: Reader) -> Vec<u8> {
        let Ok(token) = body.bytes(TOKEN_BYTES_MAX) else { return onc::garbage(xid) };
        let created = async { self.add(domain.accept_gss(&token).await?, client, xid) };
        created.await.unwrap_or_else(|error| {
            tracing::info!(%client, %error, "an NFS logon with Kerberos has failed");
            let mut out = onc::success(xid);
            out.bytes(&[]).u32(GSS_S_FAILURE).u32(0).u32(0).bytes(&[]);
            out
        })
    }

    fn add(&self, logon: GssLogon, client: IpAddr, xid: u32) -> Result<Vec<u8>, LogonError> {
        let GssLogon { name, token, until, reply, key } = logon;
        let digest = user_digest(token.user(), 0);
        let first = u128::from(self.hasher.hash_one((host(client), digest))) << 64;
        let (handle, mut out) = (first | u128::from(rand::random::<u64>()), signed_head(&onc::success(xid), &key, WIDTH));
        out.bytes(&handle.to_be_bytes()).u32(0).u32(0).u32(WIDTH).bytes(&reply);

        let machine = Client::at(client);
        let place = machine.charge_if_room(Kept::NfsContext);
        let mut all = self.all.lock();
        let own = all.range(first..=first | u128::from(u64::MAX));
        // A restarted machine leaves its contexts behind, so the least recently used one goes.
        if (own.clone().count() >= CONTEXTS_PER_USER_MAX || place.is_none())
            && let Some((&oldest, _)) = own.min_by_key(|(_, context)| *context.used_at.lock())
        {
            all.remove(&oldest);
        }
        let place = place.map_or_else(|| machine.charge(Kept::NfsContext), Ok)?;
        let user = Arc::new(KerberosUser::new(name, token, &machine)?);
        let context = Context {
            key,
            user,
            digest,
            until,
            machine: host(client),
            window: Window::new().into(),
            used_at: Instant::now().into(),
            _place: place,
        };
        all.insert(handle, Arc::new(context));
        Ok(out)
    }

    /// Checks the header of a call under a context, and carries RPCSEC_GSS_DESTROY out.
    pub(crate) fn verify(&self, header: &Header) -> Result<Verified, Refused> {
        let unknown = Refused::Denied(AuthError::CredentialProblem);
        let handle = header.handle[..].try_into().map(u128::from_be_bytes).map_err(|_| unknown)?;
        let context = self.all.lock().get(&handle).cloned().ok_or(unknown)?;
        let is_signed = header.signature.as_ref().is_some_and(|signature| context.key.verifies(&header.signed, signature));
        if !is_signed || header.procedure == Procedure::ContinueInit {
            return Err(unknown);
        }
        if header.number >= MAXSEQ || context.until <= now() {
            return Err(Refused::Denied(AuthError::ContextProblem));
        }
        let service = SERVICES.into_iter().find(|(number, _)| *number == header.service);
        let (_, security) = service.ok_or(Refused::Denied(AuthError::BadCredential))?;
        if !context.window.lock().admit(header.number) {
            return Err(Refused::Replay);
        }
        *context.used_at.lock() = Instant::now();
        if header.procedure == Procedure::Destroy {
            self.all.lock().remove(&handle);
        }
        Ok(Verified { context, number: header.number, security })
    }

    /// Frees the contexts whose tickets have ended, or all if the cluster has left its domain.
    pub(crate) fn sweep(&self, has_domain: bool) {
        let now = now();
        let mut all = self.all.lock();
        all.retain(|_, context| has_domain && context.until > now);
        // A machine gets a new ticket from its keytab at any time.
        let ending = all.values().filter(|context| context.until <= now + ENDS_SOON && !context.user.is_machine());
        *self.ending.lock() = ending.map(|context| context.machine).collect();
    }

    /// True if the ticket of a user on this client ends soon.
    pub(crate) fn has_ending_ticket(&self, client: IpAddr) -> bool {
        self.ending.lock().contains(&host(client))
    }
}
