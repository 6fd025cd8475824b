//! The size that clients see: the smallest of the file system, the quotas of CephFS, and the share's key `size`.

use std::collections::BTreeMap;
use std::time::Instant;

use lease::FileId;
use parking_lot::Mutex;
use smb_files::{self as files, Handle, Quota, Space, Stat};

use super::{Cost, Share};
use crate::caller::Caller;
use crate::error::Result;

/// A limited share counts in units of this many bytes, as with Samba.
const UNIT_BYTES: u64 = 1024;
/// A count of Time Machine's bands serves so many times as long as it took.
const COUNT_SERVES: u32 = 20;

/// The bytes of the disk images in each top folder, and until when that count serves.
#[derive(Debug, Default)]
pub(super) struct Bundles(Mutex<BTreeMap<FileId, (Instant, u64)>>);

impl Bundles {
    fn bytes(&self, top: &Handle) -> files::Result<u64> {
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
    /// The size of the share, and the attributes of its top folder.
    pub async fn space(&self, caller: &mut Caller<'_>) -> Result<(Space, Stat)> {
        let (live, config) = (self.live(), self.config());
        let (volume, top, bundles) = (live.volume.clone(), live.top(), std::sync::Arc::clone(&live.bundles));
        let cost = Cost::short_if(!config.time_machine);
        let look = move || {
            let top = volume.open_existing(&top)?;
            let mut quotas = top.quotas()?;
            if let Some(size_bytes) = config.size {
                let used = match top.bytes_below()? {
                    None if config.time_machine => bundles.bytes(&top)?,
                    counted => counted.unwrap_or_default(),
                };
                quotas.push(Quota { size_bytes, free_bytes: size_bytes.saturating_sub(used) });
            }
            Ok((quotas.into_iter().fold(volume.space()?, within), top.stat()?))
        };
        Ok(caller.run(live, cost, look).await?)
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
