//! Carries out a [`RepeatCommand`].

use std::sync::Arc;

use super::Step;
use crate::command::Open;
use crate::custody::Folder;
use crate::id::{ClientGuid, FileKey, RequestId};
use crate::intent::{Alteration, Intent, NameChange, RepeatCommand, RequestKey};
use crate::levels::REQUEST_KEYS_SINCE;
use crate::limits::CHANGE_KEPT;
use crate::outcome::{Outcome, Rejection};
use crate::state::{Answer, Granted, Phase, Role};

impl Step<'_> {
    pub(super) fn carry_out_repeat(&mut self, id: RequestId, command: &RepeatCommand) -> Answer {
        if self.state.rule_level() < REQUEST_KEYS_SINCE {
            return Err(Rejection::InvalidParameter);
        }
        match command {
            RepeatCommand::NoteDeletion(intent) => self.note_deletion(id, intent)?,
            RepeatCommand::NoteDone(intent) => self.note_done(id, intent)?,
            RepeatCommand::Claim { slot } => {
                for (number, granted) in self.records_in(*slot) {
                    self.state.set_intent(number, Some(Granted { is_claimed: true, ..granted }));
                }
            }
            RepeatCommand::Take(key) => self.take_outcome(*key)?,
            RepeatCommand::ResolveAsUncertain { number, value } => self.resolve_as_uncertain(*number, *value),
            RepeatCommand::Forget { slot } => {
                for (number, granted) in self.records_in(*slot) {
                    self.forget_request(number, &granted);
                }
            }
        }
        Ok(Outcome::Noted)
    }

    fn records_in(&self, slot: u64) -> Vec<(u64, Granted)> {
        self.state.intents_with(slot, Role::InSlot).map(|(number, granted)| (number, granted.clone())).collect()
    }

    fn note_deletion(&mut self, id: RequestId, intent: &Arc<Intent>) -> Result<(), Rejection> {
        if intent.key.is_none() || intent.change != NameChange::Remove {
            return Err(Rejection::InvalidParameter);
        }
        self.check_intent(id, intent)?;
        self.state.check_session_of(intent)?;
        self.state.make_room_for_intent(id.server)?;
        self.note_intended_names(id, intent);
        self.add_intent(Some(id), Arc::clone(intent), Phase::Deleting(self.state.now().after(CHANGE_KEPT)));
        Ok(())
    }

    /// Does not check the request's session, because that has usually ended.
    fn note_done(&mut self, id: RequestId, intent: &Arc<Intent>) -> Result<(), Rejection> {
        let key = intent.key.ok_or(Rejection::InvalidParameter)?;
        self.check_intent(id, intent)?;
        self.state.make_room_for_intent(id.server)?;
        self.state.end_guard_of(id, Folder::beside(&intent.file, intent.folder), key.client);
        self.add_intent(Some(id), Arc::clone(intent), Phase::Done(self.state.now().after(CHANGE_KEPT)));
        Ok(())
    }

    /// Notes a new file or folder for the repeat guard. That happens before the open
    /// waits for anything, because the entry is on the storage already.
    pub(super) fn note_new_entry(&mut self, id: RequestId, open: &Open, client: ClientGuid) {
        let (Some(parent), None) = (open.parent, &open.file.stream) else { return };
        let folder = Folder::beside(&open.file, parent);
        self.state.end_guard_of(id, folder, client);
        self.state.note_given_name(id, folder, open.file.file, &open.name);
    }

    /// Ends the asking client's repeat guard, and notes the new name for the guards of others.
    pub(super) fn note_intended_names(&mut self, id: RequestId, intent: &Intent) {
        if let Some(key) = intent.key {
            for folder in intent.folders() {
                self.state.end_guard_of(id, Folder::beside(&intent.file, folder), key.client);
            }
        }
        if let Some(name) = intent.new_name() {
            self.state.note_given_name(id, Folder::beside(&intent.file, name.folder), intent.file.file, &name.path);
        }
    }

    /// Completes the records of requests to delete a file, which the table now has marked.
    pub(super) fn confirm_deletions(&mut self, file: &FileKey) {
        let noted = self.state.intents_about(file).filter_map(|(number, granted)| {
            let Phase::Deleting(until) = granted.phase else { return None };
            Some((number, Granted { phase: Phase::Done(until), ..granted.clone() }))
        });
        for (number, done) in noted.collect::<Vec<_>>() {
            self.state.set_intent(number, Some(done));
        }
    }

    /// Several servers may look at the storage. The first answer counts.
    fn resolve_as_uncertain(&mut self, number: u64, value: u64) {
        let Some(granted) = self.state.intent(number).filter(|granted| granted.is_doubted()).cloned() else { return };
        let NameChange::Alter(alteration) = granted.intent.change else { return };
        let change = NameChange::Alter(Alteration { value, is_uncertain: true, ..alteration });
        let intent = Intent { change, ..Intent::clone(&granted.intent) };
        self.state.set_intent(number, Some(Granted { intent: intent.into(), ..granted }));
        self.resolve(number, true);
    }

    fn take_outcome(&mut self, key: RequestKey) -> Result<(), Rejection> {
        let decided = self.state.repeated_by(key).filter(|(_, granted)| granted.is_only_kept());
        let (number, granted) = decided.ok_or(Rejection::InvalidParameter)?;
        let intent = Intent::clone(&granted.intent).with_key(Some(key));
        let taken = Granted { intent: intent.into(), is_claimed: false, ..granted.clone() };
        self.state.set_intent(number, Some(taken));
        Ok(())
    }

    /// An intent that is not decided yet goes on without its key.
    fn forget_request(&mut self, number: u64, granted: &Granted) {
        let intent = Intent::clone(&granted.intent).with_key(None);
        let rest = (!granted.is_only_kept()).then(|| Granted { intent: intent.into(), is_claimed: false, ..granted.clone() });
        self.state.set_intent(number, rest);
        self.wake_behind_intent(number);
    }
}
