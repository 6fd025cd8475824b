//! Keeps the replay of an overwrite from emptying a second file (rule level 27, docs/repeats.md).

use std::sync::Arc;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::Step;
use crate::command::Operation;
use crate::custody::Folder;
use crate::id::{ClientGuid, CreateGuid, FileId, FileKey, OpenId, SessionId};
use crate::intent::{Intent, NameChange, RequestKey};
use crate::levels::REQUEST_KEYS_SINCE;
use crate::limits::{CHANGE_KEPT, INTENTS_PER_SERVER_MAX};
use crate::outcome::CreateAction;
use crate::state::{Handle, OpenRecord, Phase, Role, State};

fn key_of(client: ClientGuid, guid: CreateGuid) -> RequestKey {
    let hash = xxh3_64_with_seed(&guid.to_bytes(), xxh3_64(&client.to_bytes()));
    RequestKey { client, hash, slot: hash, session: None }
}

impl State {
    /// The handle of an open whose client may still replay its CREATE.
    fn replayable_handle(&self, file: &FileKey, open: OpenId) -> Option<&Handle> {
        let handle = self.file(file)?.handle(open)?;
        (handle.replayable && self.rule_level() >= REQUEST_KEYS_SINCE).then_some(handle)
    }

    /// True if the operation may be the truncation that belongs to the open's CREATE. That is no
    /// use of the open, so the client can still replay the CREATE.
    pub(super) fn may_be_truncation_of_create(&self, file: &FileKey, open: OpenId, operation: &Operation) -> bool {
        let overwrites = |handle: &Handle| matches!(handle.action, CreateAction::Overwritten | CreateAction::Superseded);
        matches!(operation, Operation::Resize { allocation: Some(_) }) && self.replayable_handle(file, open).is_some_and(overwrites)
    }

    /// True if the first try of a CREATE has emptied or made another file than this one, and the
    /// table has closed its open since.
    #[doc(hidden)]
    pub fn has_overwritten_other_file(&self, session: SessionId, guid: CreateGuid, file: FileId) -> bool {
        let Some(session) = self.session(session) else { return false };
        self.intents_with(key_of(session.client, guid).hash, Role::Keyed).any(|(_, first)| first.intent.file.file != file)
    }

    /// True if a lost custodian may have answered an overwrite of this session's client early, and
    /// the file has got its path since.
    #[doc(hidden)]
    pub fn may_have_overwritten_early(&self, session: SessionId, folder: Folder, file: FileId, path: &str) -> bool {
        let Some(session) = self.session(session) else { return false };
        self.may_have_early_opens_of(folder, session.client) && self.was_given_by_other_server(folder, file, path)
    }
}

impl Step<'_> {
    /// Remembers the file of an overwrite whose open ends although its client may replay it. The
    /// table cannot tell whether the CREATE of a new file would have overwritten an old one.
    pub(super) fn remember_overwrite(&mut self, file: &FileKey, closed: &OpenRecord) {
        let Some(handle) = self.state.replayable_handle(file, closed.id) else { return };
        let (Some(guid), Some(folder), Some(path)) = (handle.create_guid, closed.parent, self.state.name_of(file)) else { return };
        // Linux gives each try a new CreateGuid.
        if handle.is_of_linux() || handle.action == CreateAction::Opened || self.state.intent_count() >= INTENTS_PER_SERVER_MAX {
            return;
        }
        // Only the key and the file of this record matter.
        let record = Intent::new(Folder::beside(file, file.file).key(), Arc::clone(path), folder, NameChange::Remove);
        let record = record.with_key(Some(key_of(closed.client, guid)));
        self.add_intent(None, Arc::new(record), Phase::Done(self.state.now().after(CHANGE_KEPT)));
    }
}
