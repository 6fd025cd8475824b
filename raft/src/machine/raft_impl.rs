//! What openraft asks of the state machine.

use std::io;
use std::sync::{Arc, Weak};

use futures::Stream;
use openraft::OptionalSend;
use openraft::storage::{EntryResponder, RaftStateMachine};
use tokio::sync::Mutex;

use super::Machine;
use super::snapshot::Builder;
use crate::store::SnapshotFile;
use crate::types::{LogId, SnapshotMeta, StoredMembership, TypeConfig};

/// A snapshot, as openraft passes it around.
pub(super) type Snapshot = openraft::type_config::alias::SnapshotOf<TypeConfig, SnapshotFile>;

/// The state machine as openraft owns it. Readers take turns with openraft through the lock. A
/// client's request reads the table several times, and openraft's queue would wake two tasks for each.
#[derive(Debug)]
pub struct SharedMachine(Arc<Mutex<Machine>>);

impl SharedMachine {
    /// The second value lets readers reach the machine for as long as openraft runs.
    pub(crate) fn new(machine: Machine) -> (SharedMachine, Weak<Mutex<Machine>>) {
        let machine = Arc::new(Mutex::new(machine));
        let weak_machine = Arc::downgrade(&machine);
        (SharedMachine(machine), weak_machine)
    }
}

impl RaftStateMachine<TypeConfig> for SharedMachine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        let machine = self.0.lock().await;
        Ok((machine.applied, machine.membership.clone()))
    }

    async fn apply<S>(&mut self, entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        self.0.lock().await.apply_ready(entries).await
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        self.0.lock().await.snapshot_builder()
    }

    /// A node whose snapshot can not be written goes on, and consensus would stop it: so the keeper writes them, and consensus hears of those that
    /// there are.
    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<Builder> {
        let machine = self.0.lock().await;
        if force { Some(machine.snapshot_builder()) } else { machine.written_snapshot() }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotFile) -> Result<(), io::Error> {
        self.0.lock().await.install(meta, snapshot).await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        Ok(self.0.lock().await.current_snapshot())
    }
}
