//! The life of a stranded open: from the loss of its server until its client reconnects it, or its
//! time is over (rule level 27, docs/stranded.md). `rivals` has what other requests do to it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::Step;
use super::breaks::hold_of;
use super::handle::Loss;
use crate::caching::Caching;
use crate::id::{ClientGuid, FileKey, OpenId, ServerId, SessionId};
use crate::levels::{LINUX_OUTLASTS_RESETS_SINCE, STRANDED_OPENS_SINCE};
use crate::limits::{ABSENT_LINUX_AWAITED, LOST_OPENS_KEPT, RECONNECT_AWAITED};
use crate::mutation::Mutation;
use crate::state::{
    Client, File, Handle, Hold, HoldId, Keyed, LostOpens, News, OpenRecord, Scope, Session, State, Stranded, StrandedStage,
    Survival,
};
use crate::time::LogTime;
use crate::vocabulary::Features;

/// The table notes a client's reconnects at most this often, because each note rewrites a record.
const RECONNECTS_NOTED_EVERY: Duration = Duration::from_millis(250);
/// How often the table checks whether the server of a silent client still lives.
const SERVER_CHECKED_EVERY: Duration = Duration::from_millis(250);
/// If the client's own request waits, a renewal of its server this long before the deadline is
/// enough. A server renews once a second, and such a renewal still comes after the break.
const RENEWAL_AGE_MAX_FOR_OWN_REQUEST: Duration = Duration::from_millis(1250);

impl State {
    /// True if the client's server has renewed its registration shortly before this `deadline` or
    /// later, so that the silence is the client's own.
    fn has_reached_client(&self, file: &File, client: ClientGuid, deadline: LogTime) -> bool {
        let Some(server) = self.route(client).and_then(|route| self.server(route.server)) else { return true };
        let has_renewed_within = |time: Duration| server.until.is_some_and(|until| until.after(time) >= deadline.after(server.ttl));
        has_renewed_within(SERVER_CHECKED_EVERY)
            || has_renewed_within(RENEWAL_AGE_MAX_FOR_OWN_REQUEST) && self.has_request_waiting_for(file, client)
    }

    /// True if a request of this client waits for the file. A rename that would replace the file
    /// is parked on its source file.
    fn has_request_waiting_for(&self, file: &File, client: ClientGuid) -> bool {
        let other_files: BTreeSet<&FileKey> = self.index().waiting_behind(file.key()).collect();
        let elsewhere = other_files.into_iter().filter_map(|other| self.file(other)).flat_map(File::parked);
        let elsewhere = elsewhere.filter(|parked| parked.behind == Some(file.key().behind()));
        file.parked().iter().chain(elsewhere).any(|parked| parked.client == Some(client))
    }

    /// How the sessions of a server end if the cluster or the client gives that server up.
    pub(super) fn loss_by(&self, server: ServerId) -> Loss {
        if self.strands_opens(server) { Loss::Server } else { Loss::Connection }
    }

    /// How the sessions of a healthy server end if they lose their connection.
    pub(super) fn loss_of_connection_to(&self, server: ServerId) -> Loss {
        if self.strands_opens(server) && self.rule_level() >= LINUX_OUTLASTS_RESETS_SINCE { Loss::Reset } else { Loss::Connection }
    }

    /// True if an open with these options gets the rules for Linux' SMB client.
    pub(super) fn keeps_for_linux(&self, options: u32) -> bool {
        self.rule_level() >= STRANDED_OPENS_SINCE && Features::of_options(options).may_be_abandoned
    }

    /// How long a stranded open stays in a stage.
    pub(super) fn time_in_stage(&self, file: &File, open: &OpenRecord, handle: &Handle, stranded: Stranded) -> Duration {
        match stranded.stage {
            // The file has to go soon after its program has closed it, which Linux does not report.
            StrandedStage::Protected if stranded.is_back && handle.is_reconnected_lazily() && file.deleting().is_some() => {
                RECONNECT_AWAITED
            }
            StrandedStage::Protected if handle.is_persistent() => handle.timeout,
            // An absent client delays other clients no longer than one that ignores a break.
            StrandedStage::Protected => handle.timeout.min(self.time_for_break(file, open)),
            // A client that is merely slow must not lose a lock.
            StrandedStage::Asked if file.has_locks_of_linux(open.id) => self.time_for_break(file, open),
            StrandedStage::Asked => RECONNECT_AWAITED,
            StrandedStage::Yielding | StrandedStage::Lost if handle.is_of_linux() && !stranded.is_back => ABSENT_LINUX_AWAITED,
            StrandedStage::Yielding | StrandedStage::Lost => handle.timeout,
        }
    }

    pub(super) fn reconnected_at(&self, client: ClientGuid) -> LogTime {
        self.client(client).map_or(LogTime::ZERO, |known| known.reconnected_at)
    }
}

impl File {
    /// True if the loss of its server strands this open. Persistent and resilient opens of other
    /// clients than Linux outlast that loss by the rules of MS-SMB2.
    pub(super) fn can_be_stranded(&self, open: OpenId) -> bool {
        let Some(handle) = self.handle(open) else { return false };
        let is_kept = handle.survival == Some(Survival::Durable) || handle.survival.is_some() && handle.is_of_linux();
        is_kept && !Mutation::StrandsNothing.is_on()
    }
}

impl Step<'_> {
    /// Strands an open that has just lost its session.
    pub(super) fn strand(&mut self, file: &FileKey, open: OpenId) {
        self.begin_stage(file, open, Stranded::away(StrandedStage::Protected));
    }

    /// Puts a stranded open into a stage, and gives it the whole time of that stage.
    pub(super) fn set_stage(&mut self, file: &FileKey, open: OpenId, stage: StrandedStage) {
        if let Some(before) = self.state.file(file).and_then(|record| record.handle(open)?.stranded) {
            self.begin_stage(file, open, Stranded { stage, ..before });
        }
    }

    fn begin_stage(&mut self, file: &FileKey, open: OpenId, stranded: Stranded) {
        let Some(record) = self.state.file(file) else { return };
        let Some((known, handle)) = record.open(open).zip(record.handle(open)) else { return };
        let was_asked = handle.stranded.is_some_and(|before| before.stage == StrandedStage::Asked);
        let until = self.state.now().after(self.state.time_in_stage(record, known, handle, stranded));
        self.state.edit_file(file).edit_handle(open, |handle| {
            handle.stranded = Some(stranded);
            handle.until = Some(until);
        });
        if was_asked {
            self.wake.insert(file.clone());
        }
    }

    /// Gives a stranded open its rights and its time again, unless it is lost.
    pub(super) fn protect(&mut self, file: &FileKey, open: OpenId) {
        if let Some(stranded) = self.state.file(file).and_then(|record| record.stranded(open)) {
            self.begin_stage(file, open, stranded.protected());
        }
    }

    pub(super) fn edit_stranded(&mut self, file: &FileKey, open: OpenId, edit: impl FnOnce(&mut Stranded)) {
        self.state.edit_file(file).edit_handle(open, |handle| {
            if let Some(stranded) = &mut handle.stranded {
                edit(stranded);
            }
        });
    }

    /// Handles the opens that an earlier failover has stranded, because their client loses these
    /// sessions too.
    pub(super) fn mark_clients_away(&mut self, sessions: &[SessionId], loss: Loss) {
        if self.state.rule_level() < STRANDED_OPENS_SINCE {
            return;
        }
        let mut users: BTreeMap<ClientGuid, BTreeSet<Option<Arc<str>>>> = BTreeMap::new();
        // With Linux' mount option `multiuser`, one account can have several sessions on a
        // connection.
        let has_sibling = |session: &&Session| {
            let mut others = self.state.index().sessions_of(session.route.server, Some(session.route.connection));
            loss == Loss::Logoff && others.any(|other| !sessions.contains(&other) && self.state.user(other) == session.user)
        };
        for session in sessions.iter().filter_map(|id| self.state.session(*id)).filter(|session| !has_sibling(session)) {
            users.entry(session.client).or_default().insert(session.user.clone());
        }
        for (client, users) in users {
            self.keep_lost_opens(client);
            let is_left = |(file, open): &(&File, &OpenRecord)| {
                let was_back = file.stranded(open.id).is_some_and(|stranded| stranded.is_back);
                was_back && file.handle(open.id).is_some_and(|handle| users.contains(&handle.owner))
            };
            let left = self.state.adrift_of(client).filter(is_left).map(|(file, open)| (file.key().clone(), open.id));
            for (file, open) in left.collect::<Vec<_>>() {
                // The session may have borrowed the open for a lock whose answer the client has
                // missed.
                self.doubt_locks_of(&file, open, self.state.meta().tickets);
                self.mark_client_away(&file, open, loss);
            }
        }
    }

    /// The client of a stranded open is away again. If that is the client's own doing, MS-SMB2
    /// would have closed the open, so it stays in no other client's way.
    pub(super) fn mark_client_away(&mut self, file: &FileKey, open: OpenId, loss: Loss) {
        let Some(before) = self.state.file(file).and_then(|record| record.stranded(open)) else { return };
        self.edit_stranded(file, open, |stranded| *stranded = Stranded::away(stranded.stage));
        if before.stage.gives_way() {
            self.set_stage(file, open, before.stage);
        } else if loss.strands(self.state.file(file).and_then(|record| record.handle(open))) {
            self.set_stage(file, open, StrandedStage::Protected);
        } else {
            self.set_stage(file, open, StrandedStage::Yielding);
        }
        if loss == Loss::Logoff {
            // A client that has logged off will not come back for the open.
            let now = self.state.now();
            self.state.edit_file(file).edit_handle(open, |handle| handle.until = Some(now.after(handle.timeout)));
        }
        self.ask_if_needed(file, open);
    }

    /// A client that opens a file is back, even if its server has not said so yet.
    pub(super) fn welcome_opener(&mut self, session: SessionId, file: &FileKey) {
        let Some(record) = self.state.file(file) else { return };
        let is_away = |open: &&OpenRecord| record.stranded(open.id).is_some_and(|stranded| !stranded.is_back);
        let away = record.stranded_opens().filter_map(|open| record.open(open)).filter(is_away);
        let own: Vec<_> =
            away.filter(|open| self.state.is_owner(session, record, open)).map(|open| (open.client, open.id)).collect();
        for (client, open) in own {
            self.note_reconnect(client);
            self.welcome_back(file, open);
        }
    }

    /// The client of a stranded open can act on breaks again. It is told what it has missed.
    pub(super) fn welcome_back(&mut self, file: &FileKey, open: OpenId) {
        let Some(record) = self.state.file(file) else { return };
        let Some(stranded) = record.stranded(open).filter(|stranded| !stranded.is_back) else { return };
        let hold = record.open(open).and_then(OpenRecord::hold);
        let is_back = |other: &OpenRecord| record.stranded(other.id).is_some_and(|stranded| stranded.is_back);
        let is_breaking = |hold: &HoldId| record.hold(*hold).and_then(Hold::breaking).is_some();
        let unreached = hold.filter(is_breaking).filter(|hold| !record.opens_under(*hold).any(is_back));
        let is_of_linux = record.handle(open).is_some_and(Handle::is_of_linux);
        self.begin_stage(file, open, Stranded { is_back: true, ..stranded.protected() });
        if let Some(hold) = unreached {
            self.repeat_break(file, hold);
        }
        if let Some(hold) = hold
            && is_of_linux
            && !Mutation::SkipsMissedBreaks.is_on()
        {
            // Other clients learn the state of their lease from the answer to their reconnect.
            self.tell_end_of_lease(file, hold);
        }
        self.ask_if_needed(file, open);
    }

    /// Tells a client that it caches nothing under a lease, if that is so.
    pub(super) fn tell_end_of_lease(&mut self, file: &FileKey, id: HoldId) {
        let Some(to) = self.state.file(file).and_then(|record| self.state.route_of(record, id)) else { return };
        let mut hold = hold_of(self, file, id);
        if hold.current() != Caching::None {
            return;
        }
        // Linux ignores a break whose epoch it has seen.
        hold.bump_epoch();
        let news = News::Broken { epoch: hold.epoch() };
        self.number_notice(&mut hold, to, news);
        self.tell_notice(file, &hold);
        self.state.put_hold(file, hold);
    }

    /// Notes that a client is busy with its reconnects, so that its other opens go on waiting.
    pub(super) fn note_reconnect(&mut self, client: ClientGuid) {
        let now = self.state.now();
        let is_due = self.state.reconnected_at(client).after(RECONNECTS_NOTED_EVERY) <= now;
        if is_due && self.state.rule_level() >= STRANDED_OPENS_SINCE {
            self.state.edit_client(client, |known| known.reconnected_at = now);
        }
    }

    /// Acts on the deadline of a stranded open.
    pub(super) fn age_stranded(&mut self, file: &FileKey, open: OpenId) {
        let record = self.state.file(file).expect("an open with a deadline has a file");
        let known = record.open(open).expect("the deadline is that of an open");
        let handle = record.handle(open).expect("an open with a deadline has a handle");
        let stranded = handle.stranded.expect("the caller has seen that the open is stranded");
        // Linux may keep a lock without ever reconnecting its open.
        let is_awaited = handle.is_reconnected_lazily() || record.has_locks_of_linux(open);
        let is_idle = stranded.is_back && is_awaited && !Mutation::IdleOpenExpires.is_on();
        let is_needed = record.holds_up_break_or_deletion(known);
        let time = self.state.time_in_stage(record, known, handle, stranded);
        let after_last_reconnect = self.state.reconnected_at(known.client).after(time);
        let is_reconnecting = stranded.is_back && after_last_reconnect > self.state.now();
        let is_reached = handle.until.is_none_or(|deadline| self.state.has_reached_client(record, known.client, deadline));
        if self.state.is_quarantined(|| Scope::of_file(file, None)) {
            // The client cannot go on during the quarantine, so its time stands still.
            self.set_stage(file, open, stranded.stage);
        } else if stranded.stage.gives_way() && is_needed {
            self.give_way(file, open);
        } else if stranded.stage.gives_way() && is_idle {
            self.set_stage(file, open, stranded.stage);
        } else if stranded.stage.gives_way() {
            self.close_stranded(file, open);
        } else if is_reconnecting {
            self.state.edit_file(file).edit_handle(open, |handle| handle.until = Some(after_last_reconnect));
        } else if stranded.stage == StrandedStage::Asked && !is_reached {
            let soon = self.state.now().after(SERVER_CHECKED_EVERY);
            self.state.edit_file(file).edit_handle(open, |handle| handle.until = Some(soon));
        } else if stranded.stage == StrandedStage::Protected && is_idle {
            self.protect(file, open);
            self.ask_if_needed(file, open);
        } else {
            self.give_way(file, open);
        }
    }

    pub(super) fn close_stranded(&mut self, file: &FileKey, open: OpenId) {
        let record = self.state.file(file);
        let is_of_linux = record.and_then(|record| record.handle(open)).is_some_and(Handle::is_of_linux);
        if is_of_linux && let Some(hold) = record.and_then(|record| record.open(open)?.hold()) {
            self.end_unused_lease(file, hold, open);
        }
        self.close_open(file, open, None);
        self.wake.insert(file.clone());
    }

    /// Tells Linux that a lease ends with its `last` open, because Linux would go on caching.
    fn end_unused_lease(&mut self, file: &FileKey, id: HoldId, last: OpenId) {
        let Some(record) = self.state.file(file) else { return };
        let is_alone = record.opens_under(id).all(|open| open.id == last);
        if is_alone && record.hold(id).is_some_and(|hold| hold.current() != Caching::None) {
            let mut hold = hold_of(self, file, id);
            hold.standing = crate::state::Standing::Settled(Caching::None);
            self.state.put_hold(file, hold);
            self.tell_end_of_lease(file, id);
        }
    }

    pub(super) fn remember_lost(&mut self, client: ClientGuid, open: OpenId, path: Option<Arc<str>>) {
        if Mutation::ForgetsLostOpens.is_on() {
            return;
        }
        let until = self.state.now().after(LOST_OPENS_KEPT);
        self.state.edit_client(client, |known| {
            let lost = known.lost_opens.get_or_insert_with(|| Box::new(LostOpens::new(until)));
            lost.add(open, path);
            lost.until = until;
        });
    }

    /// Starts the time again for which the table remembers a client's lost opens.
    fn keep_lost_opens(&mut self, client: ClientGuid) {
        if self.state.client(client).and_then(Client::lost_opens).is_none() {
            return;
        }
        let until = self.state.now().after(LOST_OPENS_KEPT);
        self.state.edit_client(client, |known| known.lost_opens.iter_mut().for_each(|lost| lost.until = until));
    }

    pub(super) fn age_lost_opens(&mut self, client: ClientGuid) {
        if self.state.client(client).is_some_and(|known| !known.connections().is_empty()) {
            self.keep_lost_opens(client);
        } else {
            self.state.edit_client(client, |known| known.lost_opens = None);
        }
    }
}
