//! Gives a share's folder the quota of its key `size`, checks that the node can read quotas, and
//! counts Time Machine's disk images where the storage keeps no total.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use identity::Token;
use identity::unix::NOBODY;
use lease::FileId;
use parking_lot::Mutex;
use policy::ShareSpec;
use storage::{Handle, SmbPath};

use super::Share;
use crate::base::Cost;
use crate::base::registration::Concern;
use crate::table::Service;

/// The smallest `size` among the shares that export the same folder.
pub(super) struct Sizes {
    of_plain_shares: Option<u64>,
    of_home_shares: Option<u64>,
}

impl Sizes {
    pub(super) fn of(shares: &[Arc<ShareSpec>]) -> Sizes {
        let least =
            |is_personal| shares.iter().filter(|share| share.is_personal() == is_personal).filter_map(|share| share.size).min();
        Sizes { of_plain_shares: least(false), of_home_shares: least(true) }
    }

    /// The folder's quota. A share with this exact path wins over one with `%U`.
    pub(super) fn effective(&self) -> Option<u64> {
        self.of_plain_shares.or(self.of_home_shares)
    }
}

/// A count of Time Machine's bands serves so many times as long as it took.
const COUNT_SERVES: u32 = 20;

/// The bytes of the disk images in each top folder, and until when that count serves.
#[derive(Debug, Default)]
pub(crate) struct Bundles(Mutex<BTreeMap<FileId, (Instant, u64)>>);

impl Bundles {
    pub(crate) fn bytes(&self, top: &Handle) -> storage::Result<u64> {
        let begun = Instant::now();
        self.0.lock().retain(|_, (until, _)| *until > begun);
        let known = self.0.lock().get(&top.id()).copied();
        if let Some((_, bytes)) = known {
            return Ok(bytes);
        }
        let bytes = top.bundle_bytes()?;
        self.0.lock().insert(top.id(), (begun + begun.elapsed() * COUNT_SERVES, bytes));
        Ok(bytes)
    }
}

impl Share {
    /// Warns if the file system has quotas for users or groups that the node cannot read.
    pub(crate) async fn review_quotas(&self) {
        let (volume, is_unix) = (self.volume.clone(), self.volume.is_unix());
        let (uid, gid) = if is_unix { (NOBODY, NOBODY) } else { ids_of_node() };
        let read = move || volume.open_existing(&SmbPath::default())?.owner_quotas(uid, gid);
        // A remote mount has no such quotas.
        if !self.volume.mount().is_remote() {
            self.warn_of_quotas(self.run(Cost::Long, read).await.err());
        }
    }

    pub(crate) fn warn_of_quotas(&self, error: Option<storage::Error>) {
        let remedy = "run tenure node privileges quotas on its machine";
        let warning =
            |error| format!("clients do not see their disk quotas, because the node cannot read them ({error}): {remedy}");
        self.warn(Concern::Quotas, error.map(warning));
    }

    /// Gives the share's folder the quota that the key `size` asks for. On a share with `%U`, that is the folder of this tree connect.
    pub(crate) async fn limit_size(&self, service: &Service) {
        let config = self.config();
        let top = if config.is_personal() { Some(self.view.top.clone()) } else { super::top(&config.top, None) };
        let Some(top) = top.filter(|_| self.volume.mount().is_of_ceph()) else { return };
        let sizes = Sizes::of(&service.settings.with_top(self.volume.id(), &top));
        *self.view.limited_to.lock() = config.size;
        if sizes.of_plain_shares.is_none() && sizes.of_home_shares.is_some() && !config.is_personal() {
            return;
        }
        let (volume, path, size) = (self.volume.clone(), SmbPath::default().below(&top), sizes.effective());
        let failure = self.run(Cost::Long, move || volume.open_existing(&path)?.limit_size(size)).await.err();
        let warning = |error| {
            format!(
                "the node cannot set the quota for its key size ({error}): its Ceph user needs the flag p, and its own user has to own the folder"
            )
        };
        self.warn(Concern::Size, failure.map(warning));
    }

    /// The uid and gid that a new file of this user is charged to.
    pub(crate) fn new_owners(&self, token: &Token) -> storage::Result<(u32, u32)> {
        Ok(self.actor(token)?.map_or_else(ids_of_node, |actor| actor.owners()))
    }
}

fn ids_of_node() -> (u32, u32) {
    (rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw())
}
