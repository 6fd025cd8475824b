//! The size that a client sees: the smallest of the file system, the quotas of the folder and of
//! the user, and the share's key `size`.

use std::sync::Arc;

use storage::{Handle, Quota};
use tenure_boxed::boxed;

use super::Caller;
use crate::base::{Cost, Result, Space, Stat};
use crate::share::Share;

/// A limited share counts in units of this many bytes, as with Samba.
const UNIT_BYTES: u64 = 1024;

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

    /// Gives a connected user's folder its quota again if the key `size` has changed since.
    pub(crate) async fn follow_size(&self, caller: &mut Caller<'_>) {
        let config = self.config();
        if *self.view.limited_to.lock() != config.size && config.is_personal() && self.volume.mount().is_of_ceph() {
            let service = Arc::clone(&caller.service);
            Box::pin(caller.wait_for_storage(self.limit_size(&service))).await;
        }
    }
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
