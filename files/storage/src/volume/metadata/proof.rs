//! Notices a copy without extended attributes, also one that was unpacked over a share.
//!
//! A proof is an empty file with an extended attribute, in the hidden folder. A proof without its
//! attribute shows that a copy has dropped attributes. Copying may skip a file that exists already,
//! so the nodes keep replacing the proof by one of a new name. An older copy then has to create its
//! own proof in the share.

use std::os::fd::OwnedFd;

use crate::base::error::{Error, Result, if_found};
use crate::base::sys::{self, OFlags};
use crate::mount::folder::{open_private, path_of, remove_if_there, texts_of};
use crate::mount::{hidden_folder, xattr};

pub(crate) const PREFIX: &str = "generation-proof-";
const XATTR: &str = "user.tenure.proof";

/// The proofs in a hidden folder.
#[derive(Debug, Default)]
pub(crate) struct Proofs {
    /// The names of those that have their attribute.
    whole: Vec<String>,
    bare: usize,
}

impl Proofs {
    pub(crate) fn of(hidden: &OwnedFd) -> Result<Proofs> {
        Proofs::among(hidden, &texts_of(sys::list(hidden)?)?)
    }

    /// `names` are the entries of the hidden folder.
    pub(crate) fn among(hidden: &OwnedFd, names: &[String]) -> Result<Proofs> {
        let mut proofs = Proofs::default();
        for name in names.iter().filter(|name| name.starts_with(PREFIX)) {
            match if_found(xattr::get_at(&path_of(hidden).join(name), XATTR))? {
                Some(Some(_)) => proofs.whole.push(name.clone()),
                Some(None) => proofs.bare += 1,
                // Another node has just replaced it.
                None => {}
            }
        }
        Ok(proofs)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.whole.is_empty() && self.bare == 0
    }

    /// True if files have come into the share without their attributes.
    pub(crate) fn is_one_bare(&self) -> bool {
        self.bare > 0
    }
}

/// Replaces the proofs that have their attribute by one of a new name. It lists the old ones before
/// it adds its own, so two nodes that do this at once cannot both remove the other's new proof.
pub(crate) fn renew(hidden: &OwnedFd) -> Result<()> {
    let old = Proofs::of(hidden)?;
    match add(hidden) {
        // A full disk has to be served, so that clients can make room.
        Err(Error::DiskFull) => return Ok(()),
        added => added?,
    }
    old.whole.iter().try_for_each(|name| remove_if_there(hidden, name))
}

/// The file gets its name last, so that no node sees it without the attribute.
fn add(hidden: &OwnedFd) -> Result<()> {
    let temporary = hidden_folder::unused_name();
    let file = open_private(hidden, &temporary, OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL)?;
    let finish = || -> Result<()> {
        xattr::set(&file, XATTR, &[1])?;
        sys::sync_all(&file)?;
        Ok(sys::renameat(hidden, &temporary, hidden, format!("{PREFIX}{:016x}", rand::random::<u64>()))?)
    };
    finish().or_else(|error| remove_if_there(hidden, &temporary).and(Err(error)))
}
