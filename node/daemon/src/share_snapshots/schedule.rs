//! The leader starts the scheduled snapshots. A record of the catalog claims each interval, so that a new leader takes none twice.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use lease::Catalog;
use rpc::proto::v1 as pb;
use tenure_catalog::{Draft, Kind, Record, Schedule, key};
use tokio::task::JoinHandle;

use super::UNCONFIRMED;
use crate::catalog::CatalogNode;

const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The leader tries a snapshot that has failed again after this time, or in the next interval.
const RETRY_AFTER: Duration = Duration::from_secs(60);
/// The snapshots that are taken at a time.
const AT_ONCE: usize = 4;
/// The part of a failure that the catalog keeps. The log has all of it.
const PROBLEM_CHARS_MAX: usize = 500;

/// The start of the last interval that has its snapshot, in seconds since 1970.
fn last_interval(record: Option<Record>) -> u64 {
    record.and_then(|record| record.parsed("interval")).unwrap_or_default()
}

/// The shares with a schedule, by their ids.
fn schedules(catalog: &Catalog) -> Vec<(u64, Schedule)> {
    Record::all(catalog, Kind::Share).filter_map(|share| share.parsed(key::ID).zip(Schedule::of(&share))).collect()
}

impl CatalogNode {
    /// Runs until the process ends.
    pub(crate) async fn keep_schedules(self: Arc<Self>) {
        let (mut known, mut running) = (None::<(Catalog, Vec<(u64, Schedule)>)>, BTreeMap::<u64, JoinHandle<()>>::new());
        let turns = Arc::new(tokio::sync::Semaphore::new(AT_ONCE));
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            running.retain(|_, task| !task.is_finished());
            if self.coordinator.leader().borrow().as_ref().is_none_or(|(leader, _)| *leader != self.config.node) {
                continue;
            }
            let catalog = self.applied();
            let all = known.take().filter(|(last, _)| !catalog.may_differ(last, Kind::Share as u8));
            let (catalog, all) = known.insert((catalog.clone(), all.map_or_else(|| schedules(&catalog), |(_, all)| all)));
            let now = identity::domain::now();
            for &(share, Schedule { every, .. }) in &*all {
                let interval = now - now % every.as_secs().max(1);
                if last_interval(Record::find(catalog, Kind::Schedule, &share.to_string())) < interval {
                    let take = || {
                        Arc::clone(&self).take_scheduled(pb::TakeOwnSnapshotRequest { share, interval }, every, Arc::clone(&turns))
                    };
                    running.entry(share).or_insert_with(|| tokio::spawn(take()));
                }
            }
        }
    }

    async fn take_scheduled(
        self: Arc<Self>,
        request: pb::TakeOwnSnapshotRequest,
        every: Duration,
        turns: Arc<tokio::sync::Semaphore>,
    ) {
        let turn = turns.acquire().await;
        let taken = self.take_anywhere(request).await;
        match &taken {
            Ok(taken) if taken.name.is_empty() => {}
            Ok(taken) => {
                let problem = taken.warnings.iter().find(|warning| !warning.ends_with(UNCONFIRMED));
                self.note_problem(request.share, "problem", problem.map(String::as_str)).await;
            }
            Err(status) => self.note_problem(request.share, "problem", Some(status.message())).await,
        }
        match taken {
            // An earlier leader has had it taken.
            Ok(taken) if taken.name.is_empty() => {}
            Ok(pb::TakeSnapshotResponse { name, share, node, late, warnings }) => {
                tracing::info!(share, name, node, "a scheduled snapshot is taken");
                for pb::LateClient { client, user, path, files } in late {
                    tracing::warn!(
                        share,
                        name,
                        client,
                        user,
                        path,
                        files,
                        "a client has not written back its cache for a snapshot"
                    );
                }
                for warning in warnings {
                    tracing::warn!(share, name, "{warning}");
                }
            }
            Err(status) => {
                tracing::error!(
                    share = request.share,
                    "a scheduled snapshot has failed, and the leader tries again: {}",
                    status.message()
                );
                drop(turn);
                tokio::time::sleep(RETRY_AFTER.min(every)).await;
            }
        }
    }

    /// Stores why a schedule has failed, or that it works. The catalog has it, so that every node shows it, whichever leads.
    pub(super) async fn note_problem(&self, share: u64, key: &str, problem: Option<&str>) {
        let problem: Option<String> = problem.map(|text| text.chars().take(PROBLEM_CHARS_MAX).collect());
        let name = share.to_string();
        let prepare = |mut draft: Draft| {
            let mut record = draft.get(Kind::Schedule, &name).unwrap_or_else(|| Record::new(Kind::Schedule, &name));
            if record.text(key) != problem.as_deref() {
                record.set_list(key, problem.iter().cloned().collect());
                draft.put(record);
            }
            std::future::ready(Ok((draft, ())))
        };
        if let Err(status) = self.transact(rand::random(), prepare).await {
            tracing::warn!(share, why = status.message(), "cannot store the state of a schedule; the next snapshot does");
        }
    }

    /// Claims an interval, or gives the claim up. False if that changes nothing.
    pub(crate) async fn claim_interval(&self, request: pb::TakeOwnSnapshotRequest, claims: bool) -> Result<bool, String> {
        let name = request.share.to_string();
        let prepare = |mut draft: Draft| {
            let last = last_interval(draft.get(Kind::Schedule, &name));
            let changes = if claims { last < request.interval } else { last == request.interval };
            if changes {
                let scheduled: BTreeSet<String> = schedules(draft.base()).iter().map(|(id, _)| id.to_string()).collect();
                for gone in draft.all(Kind::Schedule).iter().filter(|record| !scheduled.contains(&record.name)) {
                    draft.delete(Kind::Schedule, &gone.name);
                }
                let record = draft.get(Kind::Schedule, &name).unwrap_or_else(|| Record::new(Kind::Schedule, &name));
                draft.put(record.with("interval", request.interval - u64::from(!claims)));
            }
            std::future::ready(Ok((draft, changes)))
        };
        let (_, changes) = self.transact(rand::random(), prepare).await.map_err(|status| status.message().to_owned())?;
        Ok(changes.unwrap_or_default())
    }
}
