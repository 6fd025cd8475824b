//! What a state keeps besides its records.

use super::{Violation, violated};
use crate::snapshot::{Digest, RecordOf, each_of_file};
use crate::state::{Index, Keyed, Locks, State};

/// What is derived from the records is what would be derived from them now.
pub(super) fn indexes_match_records(state: &State) -> Result<(), Violation> {
    let mut index = Index::default();
    for session in state.sessions() {
        index.add_session(session);
    }
    state.clients().for_each(|client| index.add_client(client));
    for (period, until) in state.periods() {
        index.deadlines.insert((until, crate::state::Deadline::Period(period)));
    }
    for (folder, custody) in state.custodies() {
        index.deadlines.extend(custody.until.map(|until| (until, crate::state::Deadline::Custody(folder))));
    }
    state.intent_records().for_each(|(number, granted)| index.add_intent(number, granted));
    state.fence_records().iter().for_each(|(key, record)| index.add_fence_record(*key, record));
    index.nlm_bytes = state.nlm_records().values().map(crate::NlmRecord::bytes).sum();
    for (id, server) in state.server_records() {
        for (number, returning) in &server.returning {
            index.add_returning(id, *number, returning);
        }
        server.promises.iter().for_each(|(subject, promise)| index.add_promise(id, *subject, *promise));
        if let Some(until) = server.until {
            index.deadlines.insert((until, crate::state::Deadline::Server(id)));
        }
    }
    for file in state.files().iter() {
        let key = file.key();
        file.opens().iter().for_each(|open| index.add_open(key, open));
        file.holds().iter().for_each(|hold| index.add_hold(key, hold));
        file.parked().iter().for_each(|parked| index.add_parked(key, parked));
        index.add_file(key);
        file.handles().for_each(|(open, handle)| index.change_handle(key, open, None, Some(handle)));
        file.locks().into_iter().flat_map(Locks::iter).for_each(|lock| index.add_lock(key, lock));
        index.add_deletion(file);
        index.owners.count(file);
    }
    if index == *state.index() { Ok(()) } else { violated("indexes_match_records", "an index") }
}

/// The sum of the hashes is that of the records.
pub(super) fn digest_matches_records(state: &State) -> Result<(), Violation> {
    let mut digest = Digest::default();
    for (id, server) in state.server_records() {
        server.answers.iter().for_each(|(sequence, known)| digest.add(&RecordOf::Answer(id, sequence, &known.answer)));
        server.returning.iter().for_each(|(number, returning)| digest.add(&RecordOf::Returning(id, *number, returning)));
        server.promises.iter().for_each(|(subject, promise)| digest.add(&RecordOf::Promise(id, *subject, *promise)));
    }
    state.custodies().for_each(|(folder, custody)| digest.add(&RecordOf::Custody(folder, custody)));
    state.intent_records().for_each(|(number, granted)| digest.add(&RecordOf::Intent(number, granted)));
    state.fence_records().iter().for_each(|(key, record)| digest.add(&RecordOf::Fence(*key, record)));
    state.nlm_records().iter().for_each(|(key, record)| digest.add(&RecordOf::Nlm(*key, record)));
    state.periods().for_each(|(period, until)| digest.add(&RecordOf::Period(period, until)));
    state.settings().shares.iter().for_each(|(id, share)| digest.add(&RecordOf::Share(*id, share)));
    let catalog = state.catalog().bucket_ids().flat_map(|id| state.catalog().bucket(id));
    catalog.flat_map(|(key, value)| RecordOf::of_catalog(key, value)).for_each(|record| digest.add(&record));
    state.clients().for_each(|client| digest.add(&RecordOf::Client(client)));
    state.sessions().for_each(|session| digest.add(&RecordOf::Session(session)));
    for file in state.files().iter() {
        each_of_file(file, &mut |record| digest.add(&record));
    }
    if digest.sum() == state.digest_sum() { Ok(()) } else { violated("digest_matches_records", "the state hash") }
}
