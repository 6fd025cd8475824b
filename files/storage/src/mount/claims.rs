//! Says on the storage which cluster serves a share (docs/recovery.md).
//!
//! `.tenure/clusters` has an empty file `serves-CLUSTER` for that cluster. Another cluster adds
//! `asks-CLUSTER`, and a node that serves the share answers by deleting that file. So an idle
//! cluster writes nothing, and no clocks are compared. The node lists the folder, because GlusterFS
//! caches lookups and no listings.

use std::os::fd::OwnedFd;
use std::path::Path;

use rustix::io::Errno;

use crate::data::flush::sync_folder;
use crate::error::Result;
use crate::names::directory::open_directory;
use crate::names::entries::look_up_again;
use crate::names::hidden_folder::{self, HIDDEN};
use crate::names::name::Name;
use crate::sys::{self, AtFlags, unlinkat};
use crate::volume::open_root;

const CLUSTERS: &str = "clusters";

/// The kinds of marker file that a cluster puts into a share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Claim {
    /// It serves the share.
    Serves,
    /// It asks whether the other cluster is still there.
    Asks,
}

impl Claim {
    fn prefix(self) -> &'static str {
        if self == Claim::Serves { "serves-" } else { "asks-" }
    }
}

/// The claims on one share, as they were at the last listing.
#[derive(Debug)]
pub struct Claims {
    folder: OwnedFd,
    names: Vec<String>,
}

impl Claims {
    /// Reads the claims on the share at this path.
    pub fn of(share: &Path) -> Result<Claims> {
        let open_or_make = |parent: OwnedFd, name| match open_directory(&parent, name) {
            Err(Errno::NOENT) => hidden_folder::directory(&parent, name),
            opened => Ok(opened?),
        };
        let mut claims = Claims { folder: open_or_make(open_or_make(open_root(share)?, HIDDEN)?, CLUSTERS)?, names: Vec::new() };
        claims.list().map(|()| claims)
    }

    fn list(&mut self) -> Result<()> {
        let names = sys::list(&self.folder)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
        self.names = names.collect::<Result<_>>()?;
        Ok(())
    }

    /// The clusters that make this claim.
    pub fn clusters(&self, claim: Claim) -> impl Iterator<Item = &str> {
        self.names.iter().filter_map(move |name| name.strip_prefix(claim.prefix()))
    }

    /// True if a cluster makes this claim.
    pub fn has(&self, claim: Claim, cluster: &str) -> bool {
        self.clusters(claim).any(|known| known == cluster)
    }

    /// Adds a claim, and reads all again. Of two clusters that do so at once, one sees the other's.
    pub fn add(&mut self, claim: Claim, cluster: &str) -> Result<()> {
        hidden_folder::replace(&self.folder, &[claim.prefix(), cluster].concat(), &[], false)?;
        sync_folder(&self.folder)?;
        self.list()
    }

    /// Removes a claim, if it is there.
    pub fn remove(&self, claim: Claim, cluster: &str) -> Result<()> {
        let name = [claim.prefix(), cluster].concat();
        look_up_again(&self.folder, &Name::exact(name.as_bytes())?);
        match unlinkat(&self.folder, &name, AtFlags::empty()) {
            Ok(()) | Err(Errno::NOENT) => Ok(()),
            Err(errno) => Err(errno.into()),
        }
    }
}
