//! Floor 3: one share that is served. It has a volume, the view of one tree connect, and the access
//! checks (`security`).

pub(crate) mod extended;
mod folders;
mod homes;
mod quota;
pub mod samba;
pub(crate) mod scan;
pub(crate) mod security;
mod usage;
mod version;
mod view;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use identity::Token;
use lease::OpenId;
use policy::ShareSpec;
use storage::{Abilities, Journal, Setting, SmbPath, Storage, Volume};

pub(crate) use self::folders::{entries_in, possible_tops};
pub use self::view::{Connecting, NotConnected};
pub(crate) use self::view::{View, top};
use crate::base::budget::{self, Descriptors, Readers};
use crate::base::notify::{Changes, Signals};
use crate::base::registration::{Concern, Registration};
use crate::base::traffic::Traffic;
use crate::base::{AccessMask, Cost, work};
use crate::table::Service;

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
    pub(crate) bundles: Arc<quota::Bundles>,
    withdrawn: AtomicBool,
    generation: u64,
    /// The share whose volume it uses, if it has none of its own.
    base: Option<Arc<Share>>,
    pub(crate) view: View,
    pub(crate) descriptors: Descriptors,
}

impl Share {
    /// A file system that has not answered for so long is slow.
    pub const SLOW_AFTER: Duration = Duration::from_secs(1);
    /// One that has not answered for so long hangs.
    pub const HANGS_AFTER: Duration = Duration::from_secs(10);

    /// Opens a share that only processes of this machine serve.
    pub(crate) fn open_alone(registration: Arc<Registration>) -> storage::Result<Share> {
        let config = registration.config();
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
        let config = registration.config();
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
        self.registration.config()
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

    /// Runs file work on the threads of the share's volume.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        cost: Cost,
        work: impl FnOnce() -> storage::Result<T> + Send + 'static,
    ) -> storage::Result<T> {
        work::run(&self.volume, cost, work).await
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

    /// Sets or ends a warning, and logs one that is new.
    pub(crate) fn warn(&self, concern: Concern, warning: Option<String>) {
        self.registration.warn(concern, warning);
    }

    /// The storage on which the node has last served the share's volume.
    pub(crate) fn storage(&self) -> Option<Storage> {
        self.base.as_ref().map_or_else(|| self.registration.storage.lock().clone(), |base| base.storage())
    }

    /// The folder that the client sees, if that depends on a user. The audit log's paths begin there.
    pub fn home(&self) -> Option<String> {
        (self.config().is_personal() && !self.is_above_homes()).then(|| self.live().top().to_string())
    }

    /// True if a fence, or the node's own reset of its connections, may have failed a call to this share. Another node can then do the request.
    pub fn is_cut_off(&self, service: &Service) -> bool {
        let is_suspended = service.fencing.suspension.borrow().lasts();
        self.volume.mount().is_remote()
            && (is_suspended || self.is_withdrawn() || service.is_lost() || service.fencing.is_cut_off())
    }

    /// True if a call to this share may have failed with `ENOENT` although its file exists. An
    /// evicted `ceph-fuse` gives that error for each stat.
    pub fn may_miss_files(&self, service: &Service) -> bool {
        self.volume.mount().is_of_ceph() && self.is_cut_off(service)
    }

    /// True if the share is on CephFS, and the node has been suspended since its start. The
    /// kernel's client then keeps an error for each file whose cached writes it has discarded.
    pub(crate) fn may_have_been_evicted(&self, service: &Service) -> bool {
        self.volume.mount().is_of_ceph() && service.fencing.suspension.borrow().count > 0
    }

    /// Tells the operator that a client has asked in vain for an open from before a failover.
    pub fn note_lost_open(&self, service: &Service, open: OpenId, path: Option<&str>) {
        let config = self.config();
        service.fencing.damage.lock().note_lost_open(open, (config.volume, &config.name), path);
    }
}
