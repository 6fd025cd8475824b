//! The cost of each kind of state that a node keeps between a client's requests (docs/budgets.md).
//!
//! Each structure that a client can create in bulk has a [`Charged`] field, so no code can build
//! one without charging a budget. Dropping the structure releases the charge.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use storage::{Handle, Name, SmbPath};

use super::{Budget, Charge, Client};
use crate::base::error::Error;

static REFUSALS: AtomicU64 = AtomicU64::new(0);

/// Something that a node keeps for a client.
#[derive(Debug, Clone, Copy)]
pub enum Kept {
    /// A TCP connection of any protocol, with its tasks and its buffer.
    Connection,
    /// One step of an unfinished logon, with the token's length in bytes.
    Logon(usize),
    /// An SMB session or an NFS client, with its keys and its user's groups.
    Session,
    /// One of the node's sessions in the lease table.
    SessionInTable,
    /// A guest's session, which is charged in addition to `SessionInTable`.
    GuestInTable,
    /// An SMB tree connect.
    Tree,
    /// An open, with the memory of its path in bytes.
    Open(usize),
    /// A watch on a folder, with the memory of its path in bytes.
    Watch(usize),
    /// A change that a watch has not reported yet, with the name's length in bytes.
    Change(usize),
    /// The number of names that an unfinished listing keeps.
    ListedNames(usize),
    /// A request or an NFS lock that waits for other clients.
    Waiting,
    /// The bytes of a named pipe, a cached NFS reply, or a response that the client has not read.
    Buffer(usize),
    /// An NFS session, with its number of slots. Each slot can cache a
    /// [short reply](Kept::SHORT_REPLY_BYTES).
    NfsSession(u32),
    /// A small record of an NFS client, with the length of the record's name in bytes.
    NfsRecord(usize),
    /// A namespace change that the lease table remembers until the NFS client has the reply.
    NfsChange,
    /// One of the node's Kerberos contexts of NFS users, without its memory.
    NfsContext,
}

impl Kept {
    /// The reply size that an NFS session prepays for each slot. A client at its limit still needs
    /// the reply to a CLOSE cached.
    pub const SHORT_REPLY_BYTES: usize = 256;

    pub(crate) fn path_bytes(path: &SmbPath) -> usize {
        Kept::names_bytes(path.names())
    }

    pub(crate) fn names_bytes(names: &[Name]) -> usize {
        names.iter().map(|name| 64 + name.as_str().len()).sum()
    }

    pub(crate) fn of_handle(handle: &Handle) -> Kept {
        Kept::Open(Kept::path_bytes(&handle.path()) + handle.above().iter().map(Vec::len).sum::<usize>())
    }

    fn price(self) -> (Budget, usize) {
        match self {
            Kept::Connection => (Budget::State, 32 << 10),
            Kept::Logon(token) => (Budget::State, 2048 + 2 * token),
            Kept::Session | Kept::Waiting => (Budget::State, 8 << 10),
            Kept::SessionInTable => (Budget::Sessions, 1),
            Kept::GuestInTable => (Budget::GuestSessions, 1),
            Kept::Tree => (Budget::State, 1024),
            Kept::Open(path) | Kept::Watch(path) => (Budget::State, 2048 + path),
            Kept::Change(name) => (Budget::State, 128 + name),
            Kept::ListedNames(names) => (Budget::Listings, 256 * names),
            Kept::Buffer(bytes) => (Budget::State, bytes),
            Kept::NfsSession(slots) => (Budget::State, 2048 + slots as usize * (128 + Kept::SHORT_REPLY_BYTES)),
            Kept::NfsRecord(name) => (Budget::State, 256 + name),
            Kept::NfsContext => (Budget::NfsContexts, 1),
            Kept::NfsChange => (Budget::NfsChanges, 1),
        }
    }
}

/// A charge to a client for state that the node keeps. Dropping the value releases the charge.
#[derive(Debug)]
#[must_use]
pub struct Charged(Option<Charge>);

// Public types that hold a charge must stay unwind-safe. A charge changes only atomic counters.
impl std::panic::UnwindSafe for Charged {}
impl std::panic::RefUnwindSafe for Charged {}

/// The client has its fair part of a budget already.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the client has used up its part of the node's memory")]
pub struct OverBudget;

impl From<OverBudget> for Error {
    fn from(OverBudget: OverBudget) -> Error {
        storage::Error::Exhausted.into()
    }
}

impl Charged {
    /// An empty charge for the node's own work, which has no client.
    pub(crate) fn to_nobody() -> Charged {
        Charged(None)
    }

    /// Charges the same client for further state, and logs a refusal.
    pub fn charge(&self, kept: Kept) -> Result<Charged, OverBudget> {
        self.client().map_or(Ok(Charged(None)), |client| client.charge(kept))
    }

    /// Charges the same client for optional state. None if the client has no room.
    pub fn charge_if_room(&self, kept: Kept) -> Option<Charged> {
        self.client().map_or(Some(Charged(None)), |client| client.charge_if_room(kept))
    }

    fn client(&self) -> Option<&Arc<Client>> {
        self.0.as_ref()?.client()
    }
}

impl Client {
    /// Charges this client. The node logs a refusal, so the caller only has to refuse the request.
    pub fn charge(self: &Arc<Self>, kept: Kept) -> Result<Charged, OverBudget> {
        self.charge_if_room(kept).ok_or_else(|| note_refusal(&self.host, &format_args!("{kept:?}")))
    }

    /// Charges this client for an SMB session or an NFS client id.
    pub fn charge_session(self: &Arc<Self>, is_guest: bool) -> Result<Vec<Charged>, OverBudget> {
        // A client counts as logged on if it has more sessions than guest sessions. So the guest
        // session is charged first, and the memory last.
        let kept = is_guest.then_some(Kept::GuestInTable).into_iter().chain([Kept::SessionInTable, Kept::Session]);
        kept.map(|kept| self.charge(kept)).collect()
    }

    /// Charges this client for optional state. A refusal is not logged.
    pub fn charge_if_room(self: &Arc<Self>, kept: Kept) -> Option<Charged> {
        let (budget, amount) = kept.price();
        budget.try_take(amount as u64, Some(self)).map(|charge| Charged(Some(charge)))
    }

    /// Charges this client even beyond the budget, for state that exists already.
    pub(crate) fn charge_anyway(self: &Arc<Self>, kept: Kept) -> Charged {
        let (budget, amount) = kept.price();
        let charge = budget.force(amount as u64);
        charge.assign(self);
        Charged(Some(charge))
    }
}

/// Counts a refusal. Logging backs off exponentially, so that a flood cannot fill the disk.
pub(super) fn note_refusal(client: &dyn std::fmt::Display, wanted: &dyn std::fmt::Display) -> OverBudget {
    let count = REFUSALS.fetch_add(1, Ordering::Relaxed) + 1;
    if count <= 16 || count.is_power_of_two() {
        tracing::warn!(%client, %wanted, count, "a client was refused, because it has its part of a budget; see docs/limits.md");
    }
    OverBudget
}

/// The number of requests and connections that the node has refused at a budget of memory.
pub fn budget_refusals() -> u64 {
    REFUSALS.load(Ordering::Relaxed)
}

/// The bytes of client state on this node, and the budget for that state.
pub fn state_in_use() -> (u64, u64) {
    (Budget::State.ledger().used.load(Ordering::Relaxed), Budget::State.total())
}
