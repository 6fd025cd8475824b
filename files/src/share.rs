//! A share that is served: its settings, its files, and the one way in which work reaches them.

pub(crate) mod erased;
mod folders;
mod homes;
mod space;
mod tops;
mod usage;
mod version;
mod view;
mod warnings;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use identity::Token;
use lease::SessionId;
use parking_lot::{Mutex, RwLock};
use storage::{Abilities, InlineCall, Journal, Quota, Setting, SmbPath, Volume};
use tokio_util::sync::CancellationToken;

pub(crate) use self::tops::{entries_in, possible_tops};
pub use self::view::{Connecting, NotConnected};
pub(crate) use self::view::{View, top};
pub(crate) use self::warnings::{Concern, Warnings};
use crate::budget::{self, Descriptors, Readers};
use crate::notify::{Changes, Signals};
use crate::rate::Limiter;
use crate::rules::ShareSpec;
use crate::terms::AccessMask;
use crate::traffic::Traffic;

/// The settings and counters of a share. The node keeps them while it lists the share, served or not.
#[derive(Debug)]
pub(crate) struct Registration {
    pub(crate) spec: RwLock<Arc<ShareSpec>>,
    /// Cancelled when the share has left the list, or needs to be opened anew.
    pub(crate) removed: CancellationToken,
    pub(crate) traffic: Traffic,
    pub(crate) limiter: Limiter,
    pub(crate) warnings: Warnings,
    /// The quota that binds all users of the share, as of the last review.
    pub(crate) quota: Mutex<Option<Quota>>,
}

/// A share that is served.
#[derive(Debug)]
pub struct Share {
    pub(crate) registration: Arc<Registration>,
    pub(crate) volume: Volume,
    /// Who wants to hear what changes in it.
    pub(crate) changes: Arc<Changes>,
    /// Each write to the volume holds it for reading, so that a snapshot can wait for those under way.
    pub(crate) writing: Arc<tokio::sync::RwLock<()>>,
    pub(crate) readers: Arc<Readers>,
    bundles: Arc<space::Bundles>,
    withdrawn: AtomicBool,
    generation: u64,
    /// The share whose volume it uses, if it has none of its own.
    base: Option<Arc<Share>>,
    pub(crate) view: View,
    pub(crate) descriptors: Descriptors,
}

/// How long a piece of file work takes on a healthy local disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cost {
    /// The host mostly answers from memory.
    Short,
    /// It waits for the disk, or grows with the size of a file or folder.
    Long,
}

impl Cost {
    pub(crate) fn short_if(short: bool) -> Cost {
        if short { Cost::Short } else { Cost::Long }
    }
}

impl Share {
    /// A file system that has not answered for so long is slow.
    pub const SLOW_AFTER: Duration = Duration::from_secs(1);
    /// One that has not answered for so long hangs.
    pub const HANGS_AFTER: Duration = Duration::from_secs(10);

    /// Opens a share that only processes of this machine serve.
    pub(crate) fn open_alone(registration: Arc<Registration>) -> storage::Result<Share> {
        let config = Arc::clone(&registration.spec.read());
        let mount = Arc::new(Abilities::of(&config.path)?.mount());
        let setting = Setting { mount, cluster: None, follow_symlinks: config.follow_symlinks };
        let volume = Volume::open_as(&config.path, config.volume, setting, config.host_view())?;
        let journal = Share::journal_of(&volume);
        Ok(Share::new(registration, volume, journal, None))
    }

    /// The journal through which nodes tell each other of changes. A read-only mount has none. It blocks.
    pub(crate) fn journal_of(volume: &Volume) -> Option<storage::Result<Journal>> {
        (!volume.is_read_only()).then(|| volume.journal())
    }

    /// Called within the runtime. Without `signals`, the share polls the journals of other processes.
    pub(crate) fn new(
        registration: Arc<Registration>,
        volume: Volume,
        journal: Option<storage::Result<Journal>>,
        signals: Option<Arc<Signals>>,
    ) -> Share {
        let config = Arc::clone(&registration.spec.read());
        let changes = match journal {
            None => Changes::default(),
            Some(Ok(journal)) => Changes::shared(journal, volume.threads(), signals.map(|signals| (signals, volume.id()))),
            Some(Err(error)) => {
                tracing::warn!(share = config.name, %error, "cannot open the change journal; clients miss other nodes' changes");
                Changes::default()
            }
        };
        let descriptors = Descriptors::in_use(budget::OF_SHARE);
        let (changes, (writing, readers, bundles, withdrawn, base, view)) = (Arc::new(changes), Default::default());
        volume.set_snapshot_folder(config.snapshots.as_ref());
        volume.set_acl_attribute(config.acl_attribute.as_deref());
        let generation = rand::random();
        Share { registration, volume, changes, writing, readers, bundles, withdrawn, generation, base, view, descriptors }
    }

    /// A random number that changes whenever unsynced writes may have been lost: when the node
    /// opens the share's volume anew, and when a sync or a close of any of its files fails.
    pub fn write_generation(&self) -> u64 {
        self.generation.wrapping_add(self.volume.failed_write_backs())
    }

    /// Its settings at this moment.
    pub fn config(&self) -> Arc<ShareSpec> {
        Arc::clone(&self.registration.spec.read())
    }

    /// True once an operator has removed the share, or has changed it so that clients have to connect again.
    pub fn is_removed(&self) -> bool {
        self.registration.removed.is_cancelled() || self.base.as_ref().is_some_and(|base| base.is_removed())
    }

    /// True if this user may change nothing on it now. That includes the deletions which its open handles have asked for.
    pub(crate) fn is_read_only_for(&self, token: &Token) -> bool {
        self.is_read_only() || self.config().is_read_only_for(token)
    }

    /// True if nobody may.
    pub(crate) fn is_read_only(&self) -> bool {
        self.config().read_only || self.view.is_above_homes || self.is_removed() || self.volume.is_read_only()
    }

    /// The counters of its requests.
    pub fn traffic(&self) -> &Traffic {
        &self.registration.traffic
    }

    pub(crate) fn limiter(&self) -> &Limiter {
        &self.registration.limiter
    }

    /// Runs file work on the share's own threads. Short work on a local disk that answers quickly stays on this thread.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        cost: Cost,
        work: impl FnOnce() -> storage::Result<T> + Send + 'static,
    ) -> storage::Result<T> {
        self.run_for(None, cost, erased::erase(work)).await.map(erased::downcast)
    }

    /// Runs a session's work on the file system. The share's threads serve the sessions in turns.
    pub(crate) async fn run_for<T: Send + 'static>(
        &self,
        session: Option<SessionId>,
        cost: Cost,
        work: impl FnOnce() -> storage::Result<T> + Send + 'static,
    ) -> storage::Result<T> {
        let _wait = tenure_sdk::waits::Wait::for_storage();
        if cost == Cost::Long {
            return self.volume.threads().run_for(session, work).await;
        }
        if let Some(_inline) = InlineCall::begin(&self.volume) {
            return self.volume.time(work);
        }
        let volume = self.volume.clone();
        self.volume.threads().run_for(session, move || volume.time(work)).await
    }

    /// How long the file system has had work without finishing any.
    pub fn stalled_for(&self) -> Duration {
        self.volume.threads().stalled_for()
    }

    /// True once the node has stopped serving the share. Its clients should go on through another node.
    pub fn is_withdrawn(&self) -> bool {
        self.withdrawn.load(Ordering::SeqCst) || self.base.as_ref().is_some_and(|base| base.is_withdrawn())
    }

    pub(crate) fn withdraw(&self) {
        self.withdrawn.store(true, Ordering::SeqCst);
    }

    /// True if this user may list the top folder.
    pub(crate) async fn may_list(self: Arc<Self>, token: Arc<Token>) -> bool {
        // A folder that depends on the user, and the ids of the host, are known only at a tree connect.
        let (config, share) = (self.config(), Arc::clone(&self));
        let has_ids = !self.volume.is_unix() || config.unix.acting(&token, &[]).uid().is_some();
        let Some(top) = top(&config.top, None).filter(|_| has_ids) else { return true };
        let allowed = move || {
            let top = share.volume.open_existing(&SmbPath::default().below(&top))?;
            share.allowed(&token, &top, top.above())
        };
        self.run(Cost::Long, allowed).await.is_ok_and(|allowed| allowed.contains(AccessMask::READ_DATA))
    }
}
