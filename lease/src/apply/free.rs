//! Free use: promised with an answer, and taken back before anybody is granted what would conflict.
//!
//! A server hears what it is told in the order of the log. So it knows of the end of its free use before it tells a client of its own what that
//! was granted instead, and is not waited for. Other servers are, until they have confirmed it or can not go on any more.

use std::collections::BTreeSet;

use super::Step;
use crate::caching::Caching;
use crate::effect::{Effect, Route};
use crate::free::FreeUse;
use crate::id::{FileKey, Incarnation, NoticeNumber, OpenId, RequestId, ServerId, SessionId};
use crate::levels::FREE_USE_SINCE;
use crate::limits::FREE_USE;
use crate::mutation::Mutation;
use crate::outcome::{Outcome, Rejection};
use crate::state::{Answer, File, OpenRecord, Own, Returning, Session, State};

/// What somebody is about to be granted, as far as free use is in the way of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wanted {
    /// To cache this.
    Caching(Caching),
    /// A lock: what is read and written is looked up among the locks from then on, whoever does it.
    Lock,
}

impl Wanted {
    /// Whether free use through an open is in the way, where `own` is spared.
    fn conflicts(self, open: &OpenRecord, own: Own) -> bool {
        match (self, open.free) {
            (_, None) => false,
            (Wanted::Lock, Some(_)) => true,
            (Wanted::Caching(state), Some(free)) => {
                let is_own = open.hold().is_some_and(|hold| own.has(hold));
                !is_own && (state.writes() || state != Caching::None && free == FreeUse::Write)
            }
        }
    }

    /// Whether anything at all can be in the way, as the counts of a file tell.
    fn may_conflict(self, file: &File) -> bool {
        let (reads, writes) = file.tally().free_reads_and_writes();
        match self {
            Wanted::Caching(Caching::None) => false,
            Wanted::Caching(state) => writes > 0 || reads > 0 && state.writes(),
            Wanted::Lock => reads + writes > 0,
        }
    }
}

impl State {
    /// The life of a server that a session is one of, and its connection, if the server knows what free use is.
    pub(super) fn frees(&self, session: Option<SessionId>) -> Option<Route> {
        let route = self.session(session?).filter(|session| !session.evicted)?.route;
        self.server(route.server).is_some_and(|server| server.uses_freely).then_some(route)
    }
}

impl Step<'_> {
    /// A server says that it knows what free use is.
    pub(super) fn accept_free_use(&mut self, id: RequestId) -> Answer {
        if self.state.rule_level() < FREE_USE_SINCE {
            return Err(Rejection::InvalidParameter);
        }
        self.state.edit_server(id.server, |server| server.uses_freely = true);
        Ok(Outcome::Noted)
    }

    /// Tells a server what it may do through an open from here on.
    pub(super) fn tell_free_use(&mut self, file: &FileKey, to: Route, session: SessionId, open: OpenId, free: FreeUse) {
        self.effects.push(Effect::FreeUse { to, session, open, file: file.clone(), free });
    }

    /// A server had to ask about a read or a write: it need not the next time, if nothing is in the way of that.
    pub(super) fn free(&mut self, file: &FileKey, open: OpenId) {
        let Some(known) = self.state.file(file).and_then(|record| record.open(open)).copied() else { return };
        let Some((to, session)) = self.state.frees(known.session).zip(known.session) else { return };
        let free = self.state.file(file).and_then(|record| record.free_use(&known));
        // An open that was reconnected through this server has recalled no promise yet. Its first write will.
        let free = free.filter(|free| *free == FreeUse::Read || !self.state.others_may_cache(file, to.server));
        let Some(free) = free.filter(|_| !self.state.awaits_return(file, Some(to.server))) else { return };
        self.state.edit_file(file).edit_open(open, |open| {
            open.free = Some(free);
            open.unseen |= free == FreeUse::Write;
        });
        self.tell_free_use(file, to, session, open, free);
    }

    /// Ends the free use of a file that is in the way of what a client of `asking` is about to be granted. Whether a server has to be waited for.
    pub(super) fn end_free_use(&mut self, file: &FileKey, own: Own, asking: Option<ServerId>, wanted: Wanted) -> bool {
        let spared = Mutation::FreeUseStays.is_on() || wanted == Wanted::Lock && Mutation::FreeUseOfLocked.is_on();
        if wanted == Wanted::Caching(Caching::None) || spared {
            return false;
        }
        if let Some(record) = self.state.file(file).filter(|record| wanted.may_conflict(record)) {
            let conflicting = record.opens().iter().filter(|open| wanted.conflicts(open, own));
            let servers: BTreeSet<(ServerId, Incarnation)> = conflicting.filter_map(|open| self.life_of(open.session)).collect();
            for (server, incarnation) in servers {
                self.end_free_use_of(file, (server, incarnation));
            }
        }
        self.state.awaits_return(file, asking) && !Mutation::FreeUseEndsUnheard.is_on()
    }

    /// The life of a server that has a session.
    fn life_of(&self, session: Option<SessionId>) -> Option<(ServerId, Incarnation)> {
        self.state.session(session?).map(|Session { route, .. }| (route.server, route.incarnation))
    }

    /// Ends all free use that a server has of a file. Others wait for its word.
    fn end_free_use_of(&mut self, file: &FileKey, life: (ServerId, Incarnation)) {
        let opens = self.state.file(file).into_iter().flat_map(File::opens).filter(|open| open.free.is_some());
        let opens: Vec<OpenId> = opens.filter(|open| self.life_of(open.session) == Some(life)).map(|open| open.id).collect();
        for open in opens {
            self.state.edit_file(file).edit_open(open, |open| open.free = None);
        }
        self.tell_end_of_free_use(file, life);
    }

    pub(super) fn tell_end_of_free_use(&mut self, file: &FileKey, (to, incarnation): (ServerId, Incarnation)) {
        let notice = self.state.edit_server(to, |server| {
            server.notices = NoticeNumber::new(server.notices.get() + 1);
            server.notices
        });
        let ordinal = self.state.meta().breaks + 1;
        self.state.meta_mut().breaks = ordinal;
        let until = self.state.now().after(FREE_USE);
        self.state.add_returning(to, notice, Returning { incarnation, file: file.clone(), until, ordinal });
        self.effects.push(Effect::FreeUseEnds { to, incarnation, file: Some(file.clone()), notice });
    }

    /// An open loses its session, or ends. Where its server has not said so itself, it does not know, and may go on using the open.
    pub(super) fn leave_free_use(&mut self, file: &FileKey, open: &OpenRecord) {
        if open.free.is_none() || open.session.is_some_and(|session| self.given_up.contains(&session)) {
            return;
        }
        if let Some(life) = self.life_of(open.session) {
            self.state.edit_file(file).edit_open(open.id, |open| open.free = None);
            self.tell_end_of_free_use(file, life);
        }
    }

    /// A server has confirmed all notices up to this one.
    pub(super) fn confirm_free_use(&mut self, server: ServerId, incarnation: Incarnation, seen: NoticeNumber) {
        let Some(known) = self.state.server(server) else { return };
        if known.returning.is_empty() {
            return;
        }
        // What an earlier life had, the next one can not give up.
        let confirmed = known.returning.range(..=seen).filter(|(_, returning)| returning.incarnation == incarnation);
        let confirmed: Vec<NoticeNumber> = confirmed.map(|(number, _)| *number).collect();
        for number in confirmed {
            self.forget_return(server, number);
        }
        // Whoever waited goes on even if the request that says so is a repeat.
        self.resume();
    }

    /// Nobody waits for a server any more to confirm the end of its free use: it has, or can not go on any more.
    pub(super) fn forget_return(&mut self, server: ServerId, number: NoticeNumber) {
        if let Some(returning) = self.state.remove_returning(server, number) {
            self.wake.insert(returning.file);
        }
    }

    /// A life is over, and its server knew before its time was over: nothing of it is waited for.
    pub(super) fn forget_returns(&mut self, server: ServerId) {
        let numbers: Vec<NoticeNumber> =
            self.state.server(server).into_iter().flat_map(|known| known.returning.keys().copied()).collect();
        for number in numbers {
            self.forget_return(server, number);
        }
    }
}
