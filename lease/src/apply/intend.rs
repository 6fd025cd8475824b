//! Grants an intent once nothing is in the way of its change (MS-FSA 2.1.5.15.7, 2.1.5.15.12).

use std::sync::Arc;

use super::Step;
use super::demand::{Actor, Demands, Taken, Taker};
use super::park::Wait;
use crate::id::RequestId;
use crate::intent::{Intent, IntentCommand, NameChange};
use crate::levels::{ALL_CHANGES_KEYED_SINCE, INTENTS_SINCE, OUTAGES_SINCE};
use crate::limits::INTENT_AWAITED;
use crate::outcome::{Outcome, Rejection};
use crate::promise::Subject;
use crate::state::{Answer, Granted, Keyed, Needs, Phase, Scope, State, Subjects, Waiting, directory};

impl Step<'_> {
    pub(super) fn carry_out_intent(&mut self, id: RequestId, command: &IntentCommand) -> Option<Answer> {
        if self.state.rule_level() < INTENTS_SINCE {
            return Some(Err(Rejection::InvalidParameter));
        }
        match command {
            IntentCommand::Intend(intent) => return self.intend(id, intent),
            IntentCommand::KeepAtClose { session, open } => return Some(self.keep_at_close(id, *session, *open)),
            IntentCommand::Repeat(command) => return Some(self.carry_out_repeat(id, command)),
            IntentCommand::Accept => self.state.edit_server(id.server, |server| server.uses_intents = true),
            IntentCommand::Settle { intent, settlement } => self.settle(RequestId { sequence: *intent, ..id }, *settlement),
            IntentCommand::Resolve { number, done } => self.resolve(*number, *done),
        }
        Some(Ok(Outcome::Noted))
    }

    /// Answers, or parks the request and says so.
    fn intend(&mut self, id: RequestId, intent: &Arc<Intent>) -> Option<Answer> {
        if let Err(rejection) = self.check_intent(id, intent) {
            return Some(Err(rejection));
        }
        if intent.only_announces() {
            if let Err(rejection) = self.state.make_room_for_intent(id.server) {
                return Some(Err(rejection));
            }
            self.keep_intent(Some(id), Arc::clone(intent), Phase::Standing);
            let folder = intent.file.clone().into();
            if self.state.custody(folder).is_some_and(|custody| custody.firm.is_some() && !custody.is_of(id)) {
                // The asking server will open its new file next, and would then have to wait for
                // this recall.
                self.recall_folder(folder);
            }
            return Some(Ok(Outcome::Clear));
        }
        self.note_intended_names(id, intent);
        if let Some((_, open)) = intent.through {
            self.use_open(&intent.file, open);
        }
        let wait = match self.attempt_intent(id, intent, false) {
            Ok(answer) => return Some(answer),
            Err(wait) => wait,
        };
        let client = intent.through.and_then(|(session, _)| self.state.session(session)).map(|session| session.client);
        let line = self.line_for(&intent.file, wait.behind);
        if let Err(rejection) = self.make_spare_line(&line, client) {
            return Some(Err(rejection));
        }
        self.park_for(id, &line, client, Waiting::Intent(Arc::clone(intent)), wait);
        None
    }

    pub(super) fn check_intent(&self, id: RequestId, intent: &Intent) -> Result<(), Rejection> {
        self.state.check_names(&intent.path, &intent.file)?;
        intent.new_name().map_or(Ok(()), |name| self.state.check_names(&name.path, &intent.file))?;
        let is_its_open = |(session, open)| Ok(self.file_of(id, session, open)? == intent.file);
        if intent.file.stream.is_some()
            || self.state.rule_level() < intent.rule_level()
            || intent.key.is_some() && intent.only_announces()
            || intent.key.is_none() && intent.only_holds()
            || intent.special.is_some() && !matches!(intent.change, NameChange::Link(_))
            || !intent.through.map_or(Ok(true), is_its_open)?
        {
            return Err(Rejection::InvalidParameter);
        }
        Ok(())
    }

    /// Tries an intent, from the beginning each time. The error is what it waits for.
    pub(super) fn attempt_intent(&mut self, id: RequestId, intent: &Arc<Intent>, parked: bool) -> Result<Answer, Wait> {
        if let Err(rejection) = self.state.check_session_of(intent) {
            return Ok(Err(rejection));
        }
        if self.state.is_quarantined(|| Scope::of_intent(intent)) {
            return Err(Wait::default());
        }
        if intent.special.is_some() && self.state.intent_making_name_of(intent).is_some() {
            // The table refuses instead of parking. After a wait the rival's file would exist, and
            // a resolver could take it for this intent's.
            return Ok(Err(Rejection::SharingViolation));
        }
        if let Some(number) = self.state.intent_before(intent) {
            return Err(Wait::for_intent(number));
        }
        if intent.only_holds() {
            let room = self.state.make_room_for_intent(id.server);
            return Ok(room.map(|()| self.add_intent(Some(id), Arc::clone(intent), Phase::Standing)).map(|()| Outcome::Clear));
        }
        let file = &intent.file;
        let by = match intent.through {
            Some((_, open)) => Taker::through(self.state.file(file).and_then(|record| record.open(open)), parked),
            None => Taker::without_open(parked),
        };
        let behind = self.recall_promises(id.server, |state| state.subjects_of_intent(intent));
        if self.recall_for(id, Needs::of_intent(intent, self.state.rule_level()).asked_by(by.client)) || behind.is_some() {
            return Err(behind.into());
        }
        if let Some(replaced) = intent.replaced().filter(|replaced| replaced != file) {
            self.close_own_kept_opens(&replaced, by.client);
        }
        match self.take(file, by, |state| state.demands_of_intent(intent, parked)) {
            Err(Rejection::FileNotAvailable) => {
                self.expect_persistent_reconnects(file);
                Ok(Err(Rejection::FileNotAvailable))
            }
            Err(rejection) => Ok(Err(rejection)),
            Ok(Taken::Waits(behind)) => Err(behind.into()),
            Ok(Taken::All) => Ok(self.grant_intent(id, intent)),
        }
    }

    fn grant_intent(&mut self, id: RequestId, intent: &Arc<Intent>) -> Answer {
        let spared = self.state.actor_of(intent)?.parent_lease.map(|lease| lease.key);
        self.state.make_room_for_intent(id.server)?;
        self.resolve_by(intent);
        for folder in intent.folders() {
            self.child_changed(&intent.file, Some(folder), spared);
        }
        self.keep_intent(Some(id), Arc::clone(intent), Phase::Young(self.state.now().after(INTENT_AWAITED)));
        Ok(Outcome::Clear)
    }

    pub(super) fn keep_intent(&mut self, request: Option<RequestId>, intent: Arc<Intent>, phase: Phase) {
        self.resolve_removals_by(&intent);
        self.add_intent(request, intent, phase);
    }

    pub(super) fn add_intent(&mut self, request: Option<RequestId>, intent: Arc<Intent>, phase: Phase) {
        let number = self.state.meta().breaks + 1;
        self.state.meta_mut().breaks = number;
        self.state.set_intent(number, Some(Granted { intent, request, phase, is_claimed: false }));
    }
}

impl State {
    /// The client that changes the name. Its server knows the folder better than the table, since it has just looked.
    pub(super) fn actor_of(&self, intent: &Intent) -> Result<Actor, Rejection> {
        let actor = intent.through.map_or(Ok(Actor::without_open(None)), |(_, open)| self.actor(&intent.file, open))?;
        let of_client = intent.asked_by.zip(self.file(&intent.file)).map(|(asked, file)| file.own(Some(asked.client.guid()), None));
        let by_path = intent.through.and(intent.key).filter(|_| self.rule_level() >= ALL_CHANGES_KEYED_SINCE).map(|key| key.client);
        Ok(Actor { parent: Some(intent.folder), own: of_client.unwrap_or(actor.own), by_path, ..actor })
    }

    fn subjects_of_intent(&self, intent: &Intent) -> Subjects {
        let operation = if intent.new_name().is_some() { intent.operation() } else { crate::Operation::Dispose { delete: true } };
        let mut subjects = self.subjects_of_operation(&intent.file, Some(intent.folder), &operation);
        subjects.extend(intent.replaced().as_ref().map(Subject::file));
        // The holder of a promise may have answered the close of an open below the folder.
        subjects.extend(self.opens_moved_by(intent).into_iter().map(|(file, _)| Subject::file(file.key())));
        subjects.sort_unstable();
        subjects.dedup();
        subjects
    }

    /// A file that is marked for deletion gets no new name and does not give way, and such a folder gets no new entry (MS-FSA 2.1.5.1, 2.1.5.15.12).
    fn check_none_is_deleted(&self, intent: &Intent) -> Result<(), Rejection> {
        let removes_without_open = intent.change == NameChange::Remove && intent.through.is_none();
        let is_owed = || self.file(&intent.file).is_some_and(|file| file.deletion_owed().is_some());
        if removes_without_open && self.rule_level() >= OUTAGES_SINCE && is_owed() {
            // The deletion succeeds for the client that has closed the last open. So it must not
            // succeed for this client too.
            return Err(Rejection::BeingDeleted);
        }
        let Some(name) = intent.new_name() else { return Ok(()) };
        if self.deletes(&intent.file) {
            return Err(Rejection::AccessDenied);
        }
        if matches!(intent.change, NameChange::Rename(_)) && self.is_being_deleted_by_path(&intent.file) {
            // The deletion would follow the file to its new name, and both requests would succeed.
            return Err(Rejection::BeingDeleted);
        }
        let mut in_the_way = [Some(name.folder), name.replaces].into_iter().flatten();
        let deleting = in_the_way.find_map(|id| self.file(&directory(&intent.file, id))?.deleting());
        deleting.map_or(Ok(()), |deleting| Err(deleting.refusal()))
    }

    /// The breaks that an intent needs, or why it cannot be granted whatever other clients do.
    fn demands_of_intent(&self, intent: &Intent, parked: bool) -> Result<Demands, Rejection> {
        let (file, actor, operation) = (&intent.file, self.actor_of(intent)?, intent.operation());
        self.check_none_is_deleted(intent)?;
        if intent.special.is_some() {
            // Like a new file, a special file gets its name whatever the opens of its folder share.
            self.check_grace(file.volume, false, parked)?;
            return Ok(Demands::default());
        }
        let mut demands = if intent.through.is_some() {
            self.demands_of(file, &actor, &operation)?
        } else {
            self.check_kept_from_all(file).and_then(|()| self.check_grace(file.volume, false, parked))?;
            self.demands_of_access(file, &actor, &operation)?
        };
        if let NameChange::Link(name) = &intent.change {
            self.demand_target(&mut demands, file, &actor, name.replaces)?;
        } else if intent.through.is_none() {
            self.demand_streams_share_deletion(&mut demands, file)?;
        }
        self.demand_below(&mut demands, file, &actor, self.opens_moved_by(intent))?;
        demands.sort();
        Ok(demands)
    }
}
