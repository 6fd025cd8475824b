//! Keeps the replay of an overwrite from emptying a second file (rule level 27, docs/repeats.md).

use std::sync::Arc;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::Step;
use crate::command::Operation;
use crate::custody::Folder;
use crate::id::{ClientGuid, CreateGuid, FileId, FileKey, OpenId, SessionId};
use crate::intent::{Intent, NameChange, RequestKey};
use crate::levels::REQUEST_KEYS_SINCE;
use crate::limits::CHANGE_KEPT;
use crate::outcome::CreateAction;
use crate::state::{Handle, OpenRecord, Phase, Role, State};

fn key_of(client: ClientGuid, guid: CreateGuid) -> RequestKey {
    let hash = xxh3_64_with_seed(&guid.to_bytes(), xxh3_64(&client.to_bytes()));
    RequestKey { client, hash, slot: hash, session: None }
}

impl State {
    /// The handle of an overwrite that its client may still replay.
    fn replayable_overwrite(&self, file: &FileKey, open: OpenId) -> Option<&Handle> {
        let handle = self.file(file)?.handle(open)?;
        let overwrites = matches!(handle.action, CreateAction::Overwritten | CreateAction::Superseded);
        (overwrites && handle.replayable && self.rule_level() >= REQUEST_KEYS_SINCE).then_some(handle)
    }

    /// True if the operation may be the truncation that belongs to the open's CREATE. That is no
    /// use of the open, so the client can still replay the CREATE.
    pub(super) fn may_be_own_truncation(&self, file: &FileKey, open: OpenId, operation: &Operation) -> bool {
        matches!(operation, Operation::Resize { allocation: Some(_) }) && self.replayable_overwrite(file, open).is_some()
    }

    /// True if the first try of a replayed overwrite has or may have found another file at `path`.
    /// The table no longer has the open of that try.
    #[doc(hidden)]
    pub fn may_have_overwritten_other_file(
        &self,
        (session, guid): (SessionId, CreateGuid),
        folder: Folder,
        file: FileId,
        path: &str,
    ) -> bool {
        let Some(client) = self.session(session).map(|session| session.client) else { return false };
        let mut first_tries = self.intents_with(key_of(client, guid).hash, Role::Keyed);
        first_tries.any(|(_, first)| first.intent.file.file != file)
            || self.may_have_early_opens_of(folder, client) && self.was_given_by_other_server(folder, file, path)
    }
}

impl Step<'_> {
    /// Remembers the file of an overwrite whose open ends although its client may replay it.
    pub(super) fn remember_overwrite(&mut self, file: &FileKey, closed: &OpenRecord) {
        let Some(handle) = self.state.replayable_overwrite(file, closed.id) else { return };
        let (Some(guid), Some(folder), Some(path)) = (handle.create_guid, closed.parent, self.state.name_of(file)) else { return };
        // Linux gives each try a new CreateGuid.
        if handle.is_of_linux() {
            return;
        }
        // Only the key and the file of this record matter.
        let record = Intent::new(Folder::beside(file, file.file).key(), Arc::clone(path), folder, NameChange::Remove);
        let record = record.with_key(Some(key_of(closed.client, guid)));
        self.add_intent(None, Arc::new(record), Phase::Done(self.state.now().after(CHANGE_KEPT)));
    }
}
