//! What a client can have of each thing.

use crate::id::{ClientGuid, FileKey, Incarnation, RequestId, Sequence, ServerId};
use crate::levels::{BLOCKING_LOCKS_APART_SINCE, REQUEST_KEYS_SINCE};
use crate::limits::{
    INTENTS_PER_SERVER_MAX, LEASES_PER_CLIENT_MAX, LockLimits, NAME_BYTES_MAX, OPENS_PER_CLIENT_MAX, PARKED_OPENS_PER_FILE_MAX,
    PARKED_PER_CLIENT_MAX, path_bytes_max,
};
use crate::outcome::{Limit, Rejection};
use crate::state::{File, Granted, State, Waiting};

/// Refuses when there is so much of something already.
fn below(count: usize, most: usize, limit: Limit) -> Result<(), Rejection> {
    if count < most { Ok(()) } else { Err(Rejection::LimitReached(limit)) }
}

impl State {
    /// Refuses a path or a stream name that is longer than the table keeps.
    pub(super) fn check_names(&self, path: &str, file: &FileKey) -> Result<(), Rejection> {
        below(path.len(), path_bytes_max(self.rule_level()) + 1, Limit::NameBytes)?;
        below(file.stream.as_deref().map_or(0, str::len), NAME_BYTES_MAX + 1, Limit::NameBytes)
    }

    pub(super) fn room_for_open(&self, client: ClientGuid) -> Result<(), Rejection> {
        below(self.index().owners.of(client).opens, OPENS_PER_CLIENT_MAX, Limit::OpensPerClient)
    }

    /// Whether a client can have one more lease. Without it an open goes without.
    pub(super) fn room_for_lease(&self, client: ClientGuid) -> bool {
        self.index().owners.of(client).leases < LEASES_PER_CLIENT_MAX
    }

    pub(super) fn room_for_lock(&self, client: ClientGuid) -> Result<(), Rejection> {
        below(self.index().owners.of(client).locks, LockLimits::at(self.rule_level()).of_client, Limit::LocksPerClient)
    }

    /// Refuses one more intent of a server. Those of its earlier incarnations count while they are in doubt.
    fn room_for_intent(&self, server: ServerId) -> Result<(), Rejection> {
        let count = self.index().intents_per_server.get(&server).copied().unwrap_or_default();
        if count < INTENTS_PER_SERVER_MAX { Ok(()) } else { Err(Rejection::FileNotAvailable) }
    }

    /// Refuses a server that has too many intents. From rule level 27 its oldest record for a
    /// repeat goes first, so that the records of vanished clients block no change.
    pub(super) fn make_room_for_intent(&mut self, server: ServerId) -> Result<(), Rejection> {
        if self.room_for_intent(server).is_err() && self.rule_level() >= REQUEST_KEYS_SINCE {
            let first = RequestId { server, incarnation: Incarnation::new(0), sequence: Sequence::new(0) };
            let own = self.index().intents_asked.range(first..).take_while(|(request, _)| request.server == server);
            let oldest = own.map(|(_, number)| *number).find(|number| self.intent(*number).is_some_and(Granted::is_only_kept));
            if let Some(number) = oldest {
                self.set_intent(number, None);
            }
        }
        self.room_for_intent(server)
    }

    /// The parked locks that have a limit of their own. They can wait for ever, so they must not
    /// take the places of the requests that wait for a break.
    fn blocking_locks(&self, line: &FileKey) -> usize {
        if self.rule_level() < BLOCKING_LOCKS_APART_SINCE {
            return 0;
        }
        let blocks = |waiting: &Waiting| match waiting {
            Waiting::Lock(lock) => lock.wait,
            Waiting::NfsLock(lock) => lock.wait,
            Waiting::Open(_) | Waiting::Operation { .. } | Waiting::Access(_) | Waiting::Intent(_) => false,
        };
        self.file(line).into_iter().flat_map(File::parked).filter(|parked| blocks(&parked.waiting)).count()
    }

    pub(super) fn room_for_blocking_lock(&self, line: &FileKey) -> Result<(), Rejection> {
        below(self.blocking_locks(line), PARKED_OPENS_PER_FILE_MAX, Limit::ParkedOpensPerFile)
    }

    /// Whether one more request can be put in line on a file: of this client, if it is one's.
    pub(super) fn room_in_line(&self, line: &FileKey, client: Option<ClientGuid>) -> Result<(), Rejection> {
        let all = self.file(line).map_or(0, |file| file.parked().len());
        if all >= PARKED_OPENS_PER_FILE_MAX {
            below(all - self.blocking_locks(line), PARKED_OPENS_PER_FILE_MAX, Limit::ParkedOpensPerFile)?;
        }
        let parked = client.map_or(0, |client| self.index().owners.of(client).parked);
        below(parked, PARKED_PER_CLIENT_MAX, Limit::ParkedPerClient)
    }
}
