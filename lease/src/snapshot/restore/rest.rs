//! What is not of a file: few records, put into the state one by one.

use std::collections::BTreeMap;

use prost::Message;

use super::RestoreError;
use super::decode::{client, custody, meta, period, promise, returning, server, session, share};
use crate::catalog::CatalogKey;
use crate::id::{NoticeNumber, RequestId, Sequence, ServerId, ShareId};
use crate::levels::RULE_LEVEL;
use crate::promise::Subject;
use crate::settings::{Settings, ShareSettings};
use crate::snapshot::encode::{answer, fencing, intent, nlm};
use crate::snapshot::key::{self, Group, Place};
use crate::snapshot::{Digest, Record, StateHash, wire};
use crate::state::{Answer, FenceSlot, Meta, Promise, Returning, State};

/// A state being restored, and what waits for records that it belongs to.
#[derive(Default)]
pub(super) struct Rest {
    state: State,
    meta: Option<(Meta, Settings)>,
    shares: BTreeMap<ShareId, ShareSettings>,
    catalog: BTreeMap<CatalogKey, BTreeMap<u64, Vec<u8>>>,
    answers: BTreeMap<(ServerId, Sequence), Answer>,
    returning: BTreeMap<(ServerId, NoticeNumber), Returning>,
    promises: BTreeMap<(ServerId, Subject), Promise>,
    /// Of the records as they came.
    bytes: Digest,
}

impl Rest {
    /// Takes a record that is not of a file.
    pub(super) fn take(&mut self, record: Record) -> Result<(), RestoreError> {
        let Some((group, place)) = key::parse(&record.key) else { return Err(RestoreError::UnknownKey(record.key)) };
        self.bytes.add_bytes(&record.key, &record.value);
        match self.read(&group, place, &record.value) {
            Some(true) => Ok(()),
            Some(false) => Err(RestoreError::Twice(record.key)),
            None => Err(RestoreError::Unreadable(record.key)),
        }
    }

    /// Reads one record: false if it is there already, nothing if it can not be read.
    fn read(&mut self, group: &Group, place: Place, value: &[u8]) -> Option<bool> {
        let state = &mut self.state;
        Some(match (group, place) {
            (Group::Meta, Place::Head) => self.meta.replace(meta(value)?).is_none(),
            (Group::Meta, Place::Intent(number)) => {
                let granted = intent::decode(value)?;
                let is_known = granted.request.is_some_and(|request| state.index().intents_asked.contains_key(&request));
                !is_known && state.set_intent(number, Some(granted)).is_none()
            }
            (Group::Meta, Place::Fence(server, slot)) => {
                let (record, before) = (fencing::decode(slot, value)?, state.index().quarantined.len());
                let is_new = state.set_fence_record((server, slot), Some(record)).is_none();
                // No scope is in one server's quarantine twice.
                is_new && state.index().quarantined.len() == before + usize::from(matches!(slot, FenceSlot::Quarantined(_)))
            }
            (Group::Meta, Place::Nlm(key)) => state.set_nlm_record(key, Some(nlm::decode(value)?)).is_none(),
            (Group::Share(id), Place::Head) => self.shares.insert(*id, share(value)?).is_none(),
            (Group::Share(_), Place::Catalog(key, part)) => {
                self.catalog.entry(key).or_default().insert(part, value.to_vec()).is_none()
            }
            (Group::Period(known), Place::Head) => {
                let until = period(value)?;
                state.period(*known).is_none() && {
                    state.set_period(*known, Some(until));
                    true
                }
            }
            (Group::Server(id), Place::Head) => {
                let server = server(value)?;
                state.server(*id).is_none() && {
                    state.add_server(*id, server);
                    true
                }
            }
            (Group::Server(id), Place::Answer(sequence)) => {
                let answer = answer::decode(wire::Answer::decode(value).ok()?)?;
                self.answers.insert((*id, sequence), answer).is_none()
            }
            (Group::Server(id), Place::Returning(number)) => self.returning.insert((*id, number), returning(value)?).is_none(),
            (Group::Server(id), Place::Promise(subject)) => self.promises.insert((*id, subject), promise(value)?).is_none(),
            (Group::Custody(folder), Place::Head) => state.set_custody(*folder, Some(custody(value)?)).is_none(),
            (Group::Client(id), Place::Head) => state.restore_client(client(*id, value)?),
            (Group::Session(id), Place::Head) => state.restore_session(session(*id, value)?),
            _ => return None,
        })
    }

    /// The state without its files.
    pub(super) fn finish(self) -> Result<State, RestoreError> {
        let Rest { mut state, meta, shares, catalog, answers, returning, promises, bytes } = self;
        let (meta, settings) = meta.ok_or(RestoreError::Missing("the settings"))?;
        if meta.rule_level == 0 || meta.rule_level > RULE_LEVEL {
            return Err(RestoreError::UnknownRules(meta.rule_level));
        }
        *state.meta_mut() = meta;
        state.configure(Settings { shares, ..settings });
        for (key, parts) in catalog {
            state.put_in_catalog(key, &parts.into_values().collect::<Vec<_>>().concat());
        }
        for ((server, sequence), answer) in answers {
            let incarnation = state.server(server).ok_or(RestoreError::Missing("the server of an answer"))?.incarnation;
            state.remember(RequestId { server, incarnation, sequence }, answer);
        }
        for ((server, number), returning) in returning {
            state.server(server).ok_or(RestoreError::Missing("the server of free use"))?;
            state.add_returning(server, number, returning);
        }
        for ((server, subject), promise) in promises {
            state.server(server).ok_or(RestoreError::Missing("the server of a promise"))?;
            state.set_promise(server, subject, Some(promise));
        }
        if state.hash() == StateHash(bytes.sum()) { Ok(state) } else { Err(RestoreError::Foreign) }
    }
}
