//! Keeps the replay of an overwrite from emptying a second file (rule level 27, docs/intents.md).

use std::sync::Arc;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed, xxh3_128_with_seed};

use super::Step;
use crate::case::fold;
use crate::command::Operation;
use crate::custody::Folder;
use crate::id::{ClientGuid, CreateGuid, FileId, FileKey, OpenId, SessionId, VolumeId};
use crate::intent::{Intent, NameChange, RequestKey};
use crate::levels::{ALL_CHANGES_KEYED_SINCE, REQUEST_KEYS_SINCE};
use crate::limits::{CHANGE_KEPT, INTENTS_PER_SERVER_MAX};
use crate::outcome::CreateAction;
use crate::state::{Handle, OpenRecord, Phase, Role, State};

fn key_of(client: ClientGuid, guid: CreateGuid) -> RequestKey {
    let hash = xxh3_64_with_seed(&guid.to_bytes(), xxh3_64(&client.to_bytes()));
    RequestKey { client, hash, slot: hash, session: None }
}

fn key_of_path(client: ClientGuid, volume: VolumeId, path: &str) -> RequestKey {
    key_of(client, CreateGuid::from_u128(xxh3_128_with_seed(fold(path).as_bytes(), volume.get())))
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

    /// The slot of a record that Linux has lost an open which had emptied or made the file at this
    /// path. The table cannot tell whether Linux has had the reply.
    pub fn lost_overwrite_at(&self, session: SessionId, volume: VolumeId, path: &str) -> Option<u64> {
        let key = key_of_path(self.session(session)?.client, volume, path);
        self.has_request_in(key.slot).then_some(key.slot)
    }

    /// The key under which the client of a closed open would find its overwrite again.
    fn key_of_overwrite(&self, file: &FileKey, closed: &OpenRecord) -> Option<RequestKey> {
        let record = self.file(file)?;
        let handle = record.handle(closed.id).filter(|handle| handle.action != CreateAction::Opened)?;
        if !handle.is_of_linux() {
            return Some(key_of(closed.client, self.replayable_handle(file, closed.id)?.create_guid?));
        }
        // Linux gives each try a new CreateGuid. It sends its repeats as soon as it is back.
        let is_away = record.stranded(closed.id).is_some_and(|stranded| !stranded.is_back);
        (is_away && self.rule_level() >= ALL_CHANGES_KEYED_SINCE).then(|| key_of_path(closed.client, file.volume, record.name()))
    }
}

impl Step<'_> {
    /// Remembers the file of an overwrite whose open ends although its client may replay it. The
    /// table cannot tell whether the CREATE of a new file would have overwritten an old one.
    pub(super) fn remember_overwrite(&mut self, file: &FileKey, closed: &OpenRecord) {
        let Some(key) = self.state.key_of_overwrite(file, closed) else { return };
        let (Some(folder), Some(path)) = (closed.parent, self.state.name_of(file)) else { return };
        if self.state.intent_count() >= INTENTS_PER_SERVER_MAX {
            return;
        }
        // Only the key and the file of this record matter.
        let record = Intent::new(Folder::beside(file, file.file).key(), Arc::clone(path), folder, NameChange::Remove);
        let record = record.with_key(Some(key));
        self.add_intent(None, Arc::new(record), Phase::Done(self.state.now().after(CHANGE_KEPT)));
    }
}
