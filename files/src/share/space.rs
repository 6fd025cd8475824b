//! The size that clients see: the smallest of the file system, the quotas of the folder and of the user, and the share's key `size`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use identity::Token;
use identity::unix::NOBODY;
use lease::FileId;
use parking_lot::Mutex;
use storage::{Handle, Quota, SmbPath, Space, Stat};
use tenure_boxed::boxed;

use super::{Concern, Cost, Share};
use crate::caller::Caller;
use crate::error::Result;
use crate::rules::ShareSpec;
use crate::service::Service;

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

/// A limited share counts in units of this many bytes, as with Samba.
const UNIT_BYTES: u64 = 1024;
/// A count of Time Machine's bands serves so many times as long as it took.
const COUNT_SERVES: u32 = 20;

/// The bytes of the disk images in each top folder, and until when that count serves.
#[derive(Debug, Default)]
pub(super) struct Bundles(Mutex<BTreeMap<FileId, (Instant, u64)>>);

impl Bundles {
    fn bytes(&self, top: &Handle) -> storage::Result<u64> {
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
    /// The size of the share for this user, and the attributes of its top folder.
    #[boxed]
    pub async fn space(&self, caller: &mut Caller<'_>) -> Result<(Space, Stat)> {
        self.space_at(caller, None).await
    }

    /// The sizes of the share's file system without any quota, and the attributes of its top folder.
    #[boxed]
    pub async fn volume_facts(&self, caller: &mut Caller<'_>) -> Result<(Space, Stat)> {
        let (volume, top) = (self.live().volume.clone(), self.live().top());
        Ok(caller.run(self.live(), Cost::Short, move || Ok((volume.space()?, volume.open_existing(&top)?.stat()?))).await?)
    }

    /// The room that this user has in a folder, or beside a file. A previous version has that of the share's top.
    pub(crate) async fn space_at(&self, caller: &mut Caller<'_>, place: Option<&Arc<Handle>>) -> Result<(Space, Stat)> {
        let (live, config, place) = (self.live(), self.config(), place.filter(|_| self.view.version.is_none()).cloned());
        let (volume, top, bundles) = (live.volume.clone(), live.top(), Arc::clone(&live.bundles));
        let owners = live.new_owners(&caller.token)?;
        let look = move || {
            let top = volume.open_existing(&top)?;
            let place = place.as_deref().unwrap_or(&top);
            let (mut quotas, of_owners) = (place.quotas()?, place.owner_quotas(owners.0, owners.1));
            quotas.extend(of_owners.iter().flatten());
            if let Some(size_bytes) = config.size {
                let used = match top.bytes_below()? {
                    None if config.time_machine => bundles.bytes(&top)?,
                    counted => counted.unwrap_or_default(),
                };
                quotas.push(Quota { size_bytes, free_bytes: size_bytes.saturating_sub(used) });
            }
            Ok((quotas.into_iter().fold(place.space()?, within), top.stat()?, of_owners.err()))
        };
        let (space, stat, unread) = caller.run(live, Cost::Long, look).await?;
        if unread.is_some() {
            live.warn_of_quotas(unread);
        }
        Ok((space, stat))
    }

    /// Warns if the file system has quotas for users or groups that the node cannot read.
    pub(crate) async fn review_quotas(&self) {
        let (volume, is_unix) = (self.volume.clone(), self.volume.is_unix());
        let (uid, gid) = if is_unix { (NOBODY, NOBODY) } else { own_ids() };
        let read = move || volume.open_existing(&SmbPath::default())?.owner_quotas(uid, gid);
        // A remote mount has no such quotas.
        if !self.volume.mount().is_remote() {
            self.warn_of_quotas(self.run(Cost::Long, read).await.err());
        }
    }

    fn warn_of_quotas(&self, error: Option<storage::Error>) {
        let remedy = "copy /usr/share/tenure/quotas.conf to /etc/systemd/system/tenure.service.d";
        let warning =
            |error| format!("clients do not see their disk quotas, because the node cannot read them ({error}): {remedy}");
        self.warn(Concern::Quotas, error.map(warning));
    }

    /// Gives the share's folder the quota that the key `size` asks for. On a share with `%U`, that is the folder of this tree connect.
    pub(crate) async fn limit_size(&self, service: &Service) {
        let config = self.config();
        let top = if config.is_personal() { Some(self.view.top.clone()) } else { super::top(&config.top, None) };
        let Some(top) = top.filter(|_| self.volume.mount().is_of_ceph()) else { return };
        let sizes = Sizes::of(&service.shares.with_top(self.volume.id(), &top));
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

    /// Gives a connected user's folder its quota again if the key `size` has changed since.
    pub(crate) async fn follow_size(&self, caller: &mut Caller<'_>) {
        let config = self.config();
        if *self.view.limited_to.lock() != config.size && config.is_personal() && self.volume.mount().is_of_ceph() {
            let service = Arc::clone(&caller.service);
            Box::pin(caller.wait_for_storage(self.limit_size(&service))).await;
        }
    }

    /// The uid and gid that a new file of this user is charged to.
    fn new_owners(&self, token: &Token) -> storage::Result<(u32, u32)> {
        Ok(self.actor(token)?.map_or_else(own_ids, |actor| actor.owners()))
    }
}

fn own_ids() -> (u32, u32) {
    (rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw())
}

fn within(space: Space, quota: Quota) -> Space {
    let units = |own: u64, most: u64| own.saturating_mul(space.unit_bytes).min(most) / UNIT_BYTES;
    Space {
        unit_bytes: UNIT_BYTES,
        total_units: units(space.total_units, quota.size_bytes),
        free_units: units(space.free_units, quota.free_bytes),
        available_units: units(space.available_units, quota.free_bytes),
    }
}
