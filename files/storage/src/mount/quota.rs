//! How much a folder may hold, and how much it holds.

use std::os::fd::AsFd;

use rustix::fs::Dir;

use crate::error::{Error, Result};
use crate::handle::Handle;
use crate::metadata::{identity, xattr};
use crate::names::directory::open_directory;
use crate::names::hidden_folder;

/// A limit of CephFS on a folder and all below it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Quota {
    /// The limit.
    pub size_bytes: u64,
    /// The part that is still free.
    pub free_bytes: u64,
}

/// The endings of the folders in which Time Machine keeps a disk image.
const BUNDLES: [&str; 3] = [".sparsebundle", ".backupbundle", ".incomplete"];

fn number(folder: impl AsFd, attribute: &str) -> Result<Option<u64>> {
    Ok(xattr::get(folder, attribute)?.and_then(|value| String::from_utf8_lossy(&value).trim_end_matches('\0').trim().parse().ok()))
}

impl Handle {
    /// The quotas of this folder and of those above it in its mount.
    pub fn quotas(&self) -> Result<Vec<Quota>> {
        let mut quotas = Vec::new();
        if !self.volume.is_on_ceph()? {
            return Ok(quotas);
        }
        let (mut here, mut last) = (open_directory(&self.file, ".")?, None);
        loop {
            let facts = identity::facts(&here)?;
            if !self.volume.is_on_top_device(&facts) || last.replace(facts.stx_ino) == Some(facts.stx_ino) {
                return Ok(quotas);
            }
            if let Some(size_bytes) = number(&here, "ceph.quota.max_bytes")?.filter(|bytes| *bytes > 0) {
                // CephFS lets a folder exceed its quota for a moment.
                let free_bytes = size_bytes.saturating_sub(number(&here, "ceph.dir.rbytes")?.unwrap_or_default());
                quotas.push(Quota { size_bytes, free_bytes });
            }
            here = match open_directory(&here, "..").map_err(Error::from) {
                Err(Error::AccessDenied) => return Ok(quotas),
                above => above?,
            };
        }
    }

    /// The bytes of all files below this folder. None unless the file system counts them, as CephFS does.
    pub fn bytes_below(&self) -> Result<Option<u64>> {
        if self.volume.is_on_ceph()? { number(&self.file, "ceph.dir.rbytes") } else { Ok(None) }
    }

    /// The bytes of Time Machine's disk images in this folder, if each of their bands were full. That spares a stat for each band.
    pub fn bundle_bytes(&self) -> Result<u64> {
        let mut bytes = 0_u64;
        for name in self.entry_names()?.iter().filter(|name| BUNDLES.iter().any(|ending| name.as_str().ends_with(ending))) {
            match open_directory(&self.file, name.on_host()).map_err(Error::from).and_then(bytes_of_bundle) {
                // The Mac is still making it, or it is no disk image.
                Err(Error::NotFound | Error::NotDirectory | Error::AccessDenied) => {}
                counted => bytes = bytes.saturating_add(counted?),
            }
        }
        Ok(bytes)
    }
}

fn bytes_of_bundle(bundle: impl AsFd) -> Result<u64> {
    let list = hidden_folder::text_of(&bundle, "Info.plist")?;
    let band = list.split_once("<key>band-size</key>").and_then(|(_, rest)| rest.split_once("<integer>")?.1.split_once('<'));
    let band_bytes: u64 = band.and_then(|(digits, _)| digits.trim().parse().ok()).unwrap_or_default();
    let mut bands = 0;
    for entry in Dir::new(open_directory(&bundle, "bands")?)? {
        bands += u64::from(!entry?.file_name().to_bytes().starts_with(b"."));
    }
    Ok(band_bytes.saturating_mul(bands))
}
