//! Carries out an [`NfsCommand`].

use std::sync::Arc;

use super::Step;
use crate::command::{NfsOwner, Open, Share};
use crate::custody::Folder;
use crate::id::{CreateGuid, FileId, FileKey, NfsOwnerId, OpenId, RequestId, SessionId};
use crate::intent::{Intent, NameChange};
use crate::levels::DELEGATIONS_SINCE;
use crate::limits::{CHANGE_KEPT, OPENS_PER_CLIENT_MAX, opens_per_file_max};
use crate::nfs::{NfsCommand, NfsRequest};
use crate::oplock::OplockLevel;
use crate::outcome::{Outcome, Rejection};
use crate::range::{LockOwner, RangeLock};
use crate::state::{Answer, File, Granted, Keyed, LockRecord, Locks, OpenRecord, Phase, Role, State};
use crate::vocabulary::Opening;
use crate::{Access, Delegation};

impl State {
    /// True if a delegation would not have to be recalled at once, and would take no room that opens need.
    fn may_delegate(&self, file: &File, beside: &OpenRecord, asked: Delegation) -> bool {
        let share = self.share(beside.share_id);
        let fits = match asked {
            // Linux keeps even an exclusive lock to itself if it has a read delegation beside an open for writing.
            Delegation::Read => !file.opens().iter().any(|open| open.access.writes_data()),
            Delegation::Write => {
                beside.access.writes_data() && !share.is_some_and(|share| share.force_level2_oplock || share.scale_out)
            }
        };
        let is_leaving = file.deleting().is_some() || file.opens().iter().any(|open| open.delete_on_close);
        let is_contended = !file.parked().is_empty()
            || self.disputed_until(file.key()).is_some()
            || self.awaits_return(file.key(), None)
            || self.has_role(file.key(), Role::Held);
        let has_room = self.index().owners.of(beside.client).opens < OPENS_PER_CLIENT_MAX / 2
            && file.opens().len() < opens_per_file_max(self.rule_level()) / 2;
        // The open of a delegation shares everything, so a deny mode of the client's own opens could conflict with it.
        let shares_all = !file.tally().conflicts(beside.access, Share(Share::READ | Share::WRITE | Share::DELETE));
        fits && has_room
            && shares_all
            && !is_leaving
            && !is_contended
            && !self.is_barred(beside.client)
            && super::delegation::can_delegate(file, beside.client, asked)
    }
}

impl Step<'_> {
    pub(super) fn carry_out_nfs(&mut self, id: RequestId, command: &NfsCommand) -> Answer {
        if self.state.rule_level() < DELEGATIONS_SINCE {
            return Err(Rejection::InvalidParameter);
        }
        match command {
            NfsCommand::Delegate { session, beside, name, delegation } => {
                return self.delegate(id, *session, (*beside, *name), *delegation);
            }
            NfsCommand::PassLocks { file, from, to } => return self.pass_locks(id, file, *from, *to),
            NfsCommand::Nlm { key, step } => return self.carry_out_nlm(*key, step),
            NfsCommand::Made { request, file } => self.note_made(id, *request, *file),
            NfsCommand::Forget(request) => {
                let ended = self.state.intents_of_request(*request).filter(|(_, granted)| granted.is_only_kept());
                for number in ended.map(|(number, _)| number).collect::<Vec<_>>() {
                    self.state.set_intent(number, None);
                }
            }
        }
        Ok(Outcome::Noted)
    }

    fn delegate(
        &mut self,
        id: RequestId,
        session: SessionId,
        (beside, name): (CreateGuid, CreateGuid),
        asked: Delegation,
    ) -> Answer {
        let client = self.session_of(id, session)?.client;
        let state = &*self.state;
        if state.called(name).any(|(_, open)| open.client == client) {
            return Err(Rejection::DuplicateObjectId);
        }
        let found = state.called(beside).find(|(file, open)| open.session == Some(session) && state.lasts(file, open));
        let (file, open) = found.filter(|(file, open)| state.may_delegate(file, open, asked)).ok_or(Rejection::NoSuchDelegation)?;
        let own = Open {
            session,
            file: file.key().clone(),
            name: Arc::clone(file.name()),
            access: open.access,
            share: Share(Share::READ | Share::WRITE | Share::DELETE),
            parent: open.parent,
            share_id: open.share_id,
            ..Open::default()
        };
        let own = own.lasting(name, file.handle(open.id).ok_or(Rejection::NoSuchDelegation)?.timeout);
        let (number, opening) = (OpenId::new(state.meta().opens + 1), Opening::new(&own, state.rule_level()));
        self.state.meta_mut().opens = number.get();
        Ok(self.add_open(number, opening, client, (None, OplockLevel::None, Some(asked)), Some(opening.session)))
    }

    /// The open of a revoked delegation stays, so that any server can tell the client. It loses its rights, and so is in no client's way.
    pub(super) fn empty_revoked(&mut self, file: &FileKey, open: OpenId) {
        let Some(record) = self.state.file(file).and_then(|record| record.open(open)).copied() else { return };
        self.leave_free_use(file, &record);
        self.state.edit_file(file).edit_open(open, |open| (open.access, open.free) = (Access(0), None));
    }

    fn pass_locks(&mut self, id: RequestId, file: &FileKey, from: NfsOwner, to: NfsOwnerId) -> Answer {
        self.state.check_nfs_server(id.server, file, from)?;
        let locks = self.state.file(file).and_then(File::locks).into_iter().flat_map(Locks::iter);
        let own: Vec<(u64, RangeLock)> =
            locks.filter(|record| record.owner == LockOwner::Nfs(from)).map(|record| (record.number, record.lock)).collect();
        if own.is_empty() {
            return Err(Rejection::LockNotGranted);
        }
        if from.owner == to {
            return Ok(Outcome::Locked);
        }
        let owner = LockOwner::Nfs(NfsOwner { owner: to, ..from });
        for (passed, lock) in own {
            // The new owner may share a lock in this range. The new lock comes before the old one goes, so that the table keeps the file.
            self.replace_locks(file, from.client, owner, lock.range, None)?;
            let number = self.state.meta().tickets + 1;
            self.state.meta_mut().tickets = number;
            self.state.edit_file(file).add_lock(LockRecord { number, owner, lock, linux_process: None });
            self.state.remove_locks(file, &[passed]);
        }
        // The new owner's own waiting locks are no longer refused.
        self.wake.insert(file.clone());
        Ok(Outcome::Locked)
    }

    fn note_made(&mut self, id: RequestId, request: NfsRequest, file: FileId) {
        let is_meant = |(_, granted): &(u64, &Granted)| {
            granted.stands()
                && granted.intent.change == NameChange::Make
                && granted.request.is_some_and(|asked| asked.server == id.server)
        };
        let Some((number, granted)) = self.state.intents_of_request(request).find(is_meant) else { return };
        let intent = Intent { file: FileKey { file, ..granted.intent.file.clone() }, ..(*granted.intent).clone() };
        let entry = intent.file.clone();
        let folder = intent.folder;
        let path = Arc::clone(&intent.path);
        let made = Granted { intent: intent.into(), phase: Phase::Done(self.state.now().after(CHANGE_KEPT)), ..granted.clone() };
        self.state.set_intent(number, Some(made));
        // Below rule level 27 this may be a special file, which gets no `Open`. Without this note,
        // another client that repeats a creation would take the file for its own.
        self.state.note_reported(&entry, Some(folder));
        self.state.note_given_name(id, Folder::beside(&entry, folder), file, &path);
    }
}
