//! The delegations of one client (RFC 8881, 10.4). Each has an open of its own in the table, whose name has the delegation's stateid.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use files::posix::InodeAttributes;
use identity::Token;
use lease::{Delegation, FileKey, OpenId};

use crate::credential::Credential;
use crate::decode::Sequence;
use crate::host_changes::Watch;
use crate::state::{Other, Part, StateId};
use crate::status::{Result, Status};

/// Linux returns the delegations of closed files once it has 5,000.
const DELEGATIONS_MAX: usize = 8192;
/// The users of one client that the node remembers. With so many, each change of the catalog
/// recalls all of its delegations.
pub(crate) const USERS_MAX: usize = 16;

/// A user whose rights the client may have cached under a delegation.
#[derive(Debug, Clone)]
pub(crate) struct CachedUser {
    pub(crate) share: u64,
    pub(crate) credential: Arc<Credential>,
    /// The accounts and groups that the credential stood for then.
    pub(crate) token: Arc<Token>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The table has granted it, and the OPEN has not told the client yet.
    Granted,
    Held,
    Recalled,
    /// The table has taken it away at this time. Its open stays until the client has learned that.
    Revoked(Instant),
}

#[derive(Debug, Clone)]
pub(crate) struct Delegated {
    pub(crate) file: FileKey,
    pub(crate) kind: Delegation,
    pub(crate) stage: Stage,
    /// Its open in the table. The node has the file open only while the client reads or writes without another open.
    pub(crate) part: Part,
    /// The request whose reply has told the client. None if another node has done that.
    pub(crate) told_by: Option<Sequence>,
    pub(crate) watch: Arc<Watch>,
}

impl Delegated {
    pub(crate) fn id(&self) -> StateId {
        StateId { number: 1, other: self.part.other }
    }

    pub(crate) fn is_revoked(&self) -> bool {
        matches!(self.stage, Stage::Revoked(_))
    }
}

#[derive(Debug, Default)]
pub(crate) struct Delegations {
    all: BTreeMap<Other, Delegated>,
    by_file: BTreeMap<FileKey, Other>,
    by_open: BTreeMap<OpenId, Other>,
    revoked: BTreeSet<Other>,
    /// The stateids that running OPENs have asked the table for.
    pub(crate) wanted: BTreeSet<Other>,
    /// The delegations whose file the node has open, and the last use of each.
    pub(crate) in_use: BTreeMap<Other, Instant>,
    /// The attributes of files under read delegations. No other client can change them, and each change by this one drops them all.
    attributes: BTreeMap<Other, InodeAttributes>,
    /// The numbers of the client's changes that have begun, and that have ended.
    changes: (u64, u64),
    pub(crate) users: Vec<CachedUser>,
}

impl Delegations {
    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// True if the client has a delegation that is not revoked, or is about to get one.
    pub(crate) fn has_valid(&self) -> bool {
        self.all.len() > self.revoked.len() || !self.wanted.is_empty()
    }

    pub(crate) fn note_user(&mut self, share: u64, credential: &Arc<Credential>, token: &Arc<Token>) {
        let is_known = |user: &CachedUser| user.share == share && user.credential == *credential;
        if !self.is_empty() && self.users.len() < USERS_MAX && !self.users.iter().any(is_known) {
            self.users.push(CachedUser { share, credential: Arc::clone(credential), token: Arc::clone(token) });
        }
    }

    pub(crate) fn has_room(&self) -> bool {
        self.all.len() + self.wanted.len() < DELEGATIONS_MAX
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Delegated> {
        self.all.values()
    }

    pub(crate) fn revoked(&self) -> impl Iterator<Item = &Delegated> {
        self.revoked.iter().filter_map(|other| self.all.get(other))
    }

    pub(crate) fn add(&mut self, new: Delegated) {
        let other = new.part.other;
        if new.is_revoked() {
            self.revoked.insert(other);
        } else {
            self.by_file.insert(new.file.clone(), other);
        }
        self.by_open.insert(new.part.id, other);
        self.all.insert(other, new);
    }

    pub(crate) fn remove(&mut self, other: &Other) -> Option<Delegated> {
        let gone = self.all.remove(other)?;
        if self.by_file.get(&gone.file) == Some(other) {
            self.by_file.remove(&gone.file);
        }
        self.by_open.remove(&gone.part.id);
        self.revoked.remove(other);
        self.in_use.remove(other);
        self.attributes.remove(other);
        Some(gone)
    }

    pub(crate) fn get(&mut self, other: &Other) -> Option<&mut Delegated> {
        self.all.get_mut(other)
    }

    /// The delegation of a file, unless it is revoked.
    pub(crate) fn of_file(&self, file: &FileKey) -> Option<&Delegated> {
        self.all.get(self.by_file.get(file)?)
    }

    pub(crate) fn with_open(&self, open: OpenId) -> Option<Other> {
        self.by_open.get(&open).copied()
    }

    pub(crate) fn begin_change(&mut self) {
        self.changes.0 += 1;
        self.attributes.clear();
    }

    pub(crate) fn end_change(&mut self) {
        self.changes.1 += 1;
    }

    /// A mark that stays the same for as long as the attributes of this file cannot change. None if they can now.
    pub(crate) fn steady(&self, file: &FileKey, share: u64) -> Option<(Other, u64)> {
        let held = self
            .of_file(file)
            .filter(|held| held.kind == Delegation::Read && held.stage == Stage::Held && held.part.share == share)?;
        (self.changes.0 == self.changes.1).then_some((held.part.other, self.changes.0))
    }

    pub(crate) fn attributes(&self, (other, _): (Other, u64)) -> Option<InodeAttributes> {
        self.attributes.get(&other).copied()
    }

    pub(crate) fn keep_attributes(&mut self, (other, _): (Other, u64), attributes: InodeAttributes) {
        self.attributes.insert(other, attributes);
    }

    /// Checks a stateid that a client has sent, for a file if the request names one.
    pub(crate) fn check(&mut self, id: StateId, file: Option<&FileKey>) -> Result<&mut Delegated> {
        let found = self.all.get_mut(&id.other).filter(|found| id.number <= 1 && file.is_none_or(|file| found.file == *file));
        let found = found.ok_or(Status::BAD_STATEID)?;
        Status::DELEG_REVOKED.when(found.is_revoked()).map(|()| found)
    }
}
