//! A cluster file system in memory, with a FUSE mount for each node, and the faults that the test sets in it.

mod daemon;
mod fuse;
mod tree;

use std::io;
use std::path::Path;
use std::sync::Arc;

use fuser::{BackgroundSession, Errno};
use parking_lot::{Condvar, Mutex};

use self::daemon::Daemon;
use self::tree::{ROOT, Result, Tree};
use crate::NODES;
use crate::history::History;

/// Where the mounts keep stale copies of the files in a share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Caching {
    /// In the kernel, as with NFS and `ceph-fuse`.
    Kernel,
    /// In the daemon too, as with GlusterFS.
    Daemon,
}

/// The kinds of calls that reach a daemon.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Call {
    LookUp,
    Stat,
    Open,
    List,
    Read,
    GetAttribute,
    SetAttribute,
    Punch,
    Write,
    Truncate,
    /// The close of a descriptor that has written.
    Close,
    Sync,
    Create,
    Rename,
    Unlink,
}

impl Call {
    /// True if a client's change is lost when this call fails.
    pub(crate) fn changes(self) -> bool {
        matches!(self, Call::Write | Call::Truncate | Call::Close | Call::Sync | Call::Create | Call::Rename | Call::Unlink)
    }
}

/// What happens to the call that a trap waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    /// It waits for [`Storage::release`].
    Hold,
    /// It is carried out, and its answer waits.
    HoldAnswer,
    /// It fails with EIO.
    Fail,
    /// The disk is full from this call on.
    Fill,
}

/// Waits for a call of one node.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Trap {
    pub(crate) node: usize,
    pub(crate) call: Call,
    /// So many calls of this kind pass first.
    pub(crate) after: u32,
    pub(crate) effect: Effect,
}

struct State {
    tree: Tree,
    daemons: [Daemon; NODES],
    trap: Option<Trap>,
    holding: bool,
}

pub(crate) struct Storage {
    state: Mutex<State>,
    released: Condvar,
    history: Arc<History>,
}

impl Storage {
    pub(crate) fn new(history: Arc<History>) -> Arc<Storage> {
        let state = Mutex::new(State { tree: Tree::new(), daemons: Default::default(), trap: None, holding: false });
        Arc::new(Storage { state, released: Condvar::new(), history })
    }

    pub(crate) fn mount(self: &Arc<Self>, node: usize, path: &Path) -> io::Result<BackgroundSession> {
        let mut config = fuser::Config::default();
        // A call that is held keeps one thread.
        config.n_threads = Some(2);
        fuser::spawn_mount(fuse::Mount { storage: Arc::clone(self), node }, path, &config)
    }

    pub(crate) fn add_share(&self, name: &str, caching: Caching) {
        let tree = &mut self.state.lock().tree;
        let share = tree.create(ROOT, name.as_ref(), true).expect("a new name");
        tree.inode(share).caching = caching;
    }

    /// Makes a folder for model clients. Traps wait only for calls about such a folder and its files.
    pub(crate) fn add_folder(&self, share: &str, name: &str) {
        let tree = &mut self.state.lock().tree;
        let folder = tree.find(ROOT, share.as_ref()).and_then(|share| tree.create(share, name.as_ref(), true)).expect("a new name");
        tree.inode(folder).watched = true;
    }

    pub(crate) fn set_trap(&self, trap: Trap) {
        self.state.lock().trap = Some(trap);
    }

    /// Removes the trap. Returns true if its call has come.
    pub(crate) fn remove_trap(&self) -> bool {
        self.state.lock().trap.take().is_none()
    }

    pub(crate) fn is_holding(&self) -> bool {
        self.state.lock().holding
    }

    pub(crate) fn release(&self) {
        self.state.lock().holding = false;
        self.released.notify_all();
    }

    pub(crate) fn set_full(&self, full: bool) {
        self.state.lock().tree.full = full;
    }

    /// Has each descriptor of a node that has written for a model client report a failed write at its next close or sync.
    pub(crate) fn fail_late(&self, node: usize, at: Call) {
        let State { tree, daemons, .. } = &mut *self.state.lock();
        for open in daemons[node].descriptors.values_mut().filter(|open| open.has_written && tree.inode(open.inode).watched) {
            open.fails_at = Some(at);
        }
    }

    /// Refuses all calls of a node, also one that is held. The kernel closes the files of a killed process, and that must hand over no write.
    pub(crate) fn cut_off(&self, node: usize) {
        self.state.lock().daemons[node].dead = true;
        self.release();
    }

    pub(crate) fn restart(&self, node: usize) {
        self.state.lock().daemons[node].restart();
    }

    /// Carries out a call about an inode, unless a fault comes first. `closed` is the descriptor of a close or sync.
    fn call<T>(
        &self,
        node: usize,
        call: Call,
        inode: u64,
        closed: Option<u64>,
        work: impl FnOnce(&mut Daemon, &mut Tree) -> Result<T>,
    ) -> Result<T> {
        let mut state = self.state.lock();
        let has_written = closed.and_then(|open| state.daemons[node].descriptors.get(&open)).is_some_and(|open| open.has_written);
        let watched = state.tree.inode(inode).watched && (call != Call::Close || has_written);
        let effect = if watched { state.spring_trap(node, call) } else { None };
        if effect == Some(Effect::Hold) {
            self.history.note(format!("the storage holds {call:?} of n{}", node + 1));
            state.holding = true;
            self.released.wait_while(&mut state, |state| state.holding);
        }
        let State { tree, daemons, .. } = &mut *state;
        tree.full |= effect == Some(Effect::Fill);
        let daemon = &mut daemons[node];
        let result = if daemon.dead || effect == Some(Effect::Fail) {
            closed.inspect(|open| daemon.discard(*open));
            Err(Errno::EIO)
        } else {
            work(daemon, tree)
        };
        if watched && !daemon.dead && (call.changes() || result.is_err()) {
            let outcome =
                result.as_ref().map_or_else(|errno| io::Error::from_raw_os_error((*errno).into()).to_string(), |_| "done".into());
            self.history.note(format!("  storage of n{}: {call:?} on inode {inode}: {outcome}", node + 1));
        }
        if effect == Some(Effect::HoldAnswer) {
            state.holding = true;
            self.released.wait_while(&mut state, |state| state.holding);
        }
        result
    }
}

impl State {
    fn spring_trap(&mut self, node: usize, call: Call) -> Option<Effect> {
        let trap = self.trap.as_mut().filter(|trap| (trap.node, trap.call) == (node, call))?;
        if trap.after > 0 {
            trap.after -= 1;
            return None;
        }
        self.trap.take().map(|trap| trap.effect)
    }
}
