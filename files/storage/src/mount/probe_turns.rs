//! The part of a probe that works as two clients do: both keep one file open, and take turns.
//!
//! In its turn a node reads all that is written, appends a record, overwrites a counter, and renames a second file. The prober has the even turns.

use std::fs::File;
use std::os::fd::OwnedFd;

use super::entries::{is_listed, look_up_again};
use super::probe::{Defect, OVERWRITTEN, number_at, open, present};
use super::{Cache, Mount};
use crate::base::error::{Error, Result};
use crate::base::name::Name;
use crate::base::sys::{self, OFlags, renameat};
use crate::mount;

/// Turns in one probe. The last one only reads.
pub const TURNS: u32 = 5;
/// The file that both nodes keep open. It holds the number of turns taken, and then the number of each turn, in 8 bytes each.
pub(crate) const LEDGER: &str = "ledger";

/// The name of the second file at the start of a turn.
pub(crate) fn name_in(turn: u32) -> String {
    format!("turn-{turn}")
}

/// One node's descriptors of the files.
#[derive(Debug)]
pub struct ProbeTurns {
    ledger: File,
    folder: OwnedFd,
}

impl ProbeTurns {
    /// Makes the files in a probe's folder.
    pub(crate) fn create(folder: OwnedFd) -> Result<ProbeTurns> {
        mount::close(open(&folder, &name_in(0), OFlags::CREATE)?)?;
        Ok(ProbeTurns { ledger: open(&folder, LEDGER, OFlags::CREATE)?, folder })
    }

    /// Opens the files that the other node has made.
    pub(crate) fn join(folder: OwnedFd) -> Result<ProbeTurns> {
        look_up_again(&folder, &Name::file(LEDGER)?);
        Ok(ProbeTurns { ledger: open(&folder, LEDGER, OFlags::empty())?, folder })
    }

    /// Takes a turn, and returns the defects of this node's mount that it shows. No further turn may follow one with a defect.
    pub fn take(&self, mount: &Mount, turn: u32) -> Result<Vec<Defect>> {
        let mut defects =
            present([(!self.shows_data(mount, turn)?, Defect::StaleData), (!self.shows_name(turn)?, Defect::StaleNames)]);
        if defects.is_empty() && turn + 1 < TURNS {
            let (record, taken) = (u64::from(turn), u64::from(turn) + 1);
            for (number, offset) in [(record, 8 * taken), (taken, 0)] {
                mount::drop_pages(&self.ledger)?;
                sys::write_all_at(&self.ledger, &number.to_le_bytes(), offset)?;
                mount.publish(&self.ledger)?;
            }
            mount.forget_name(&self.folder, &Name::file(&name_in(turn + 1))?)?;
            renameat(&self.folder, name_in(turn), &self.folder, name_in(turn + 1))?;
            // This fills the caches that the other node's turn makes stale. The mount has to show the node's own writes too.
            if !self.shows_data(mount, turn + 1)? {
                defects.push(Defect::StaleData);
            }
            self.shows_name(turn + 1)?;
        }
        // The prober removes the files when it stops waiting for a paused node. A name that is missing then is no defect of this mount.
        if !defects.is_empty() && !is_listed(&self.folder, &Name::file(OVERWRITTEN)?)? {
            return Err(Error::NotFound);
        }
        Ok(defects)
    }

    fn shows_data(&self, mount: &Mount, turn: u32) -> Result<bool> {
        let taken = u64::from(turn);
        mount::drop_pages(&self.ledger)?;
        let size = mount.refresh_past(if mount.is_remote() { Cache::Daemon } else { Cache::Coherent }, &self.ledger)?.stx_size;
        if taken == 0 {
            return Ok(size == 0);
        }
        Ok(size == 8 * (taken + 1)
            && number_at(&self.ledger, 0)? == Some(taken)
            && number_at(&self.ledger, 8 * taken)? == Some(taken - 1))
    }

    fn shows_name(&self, turn: u32) -> Result<bool> {
        let name = Name::file(&name_in(turn))?;
        look_up_again(&self.folder, &name);
        let old_stays = turn > 0 && is_listed(&self.folder, &Name::file(&name_in(turn - 1))?)?;
        Ok(is_listed(&self.folder, &name)? && !old_stays)
    }
}

#[cfg(test)]
mod tests {
    use super::{Error, Mount, OVERWRITTEN, name_in};
    use crate::mount::probe::Probe;

    #[test]
    fn a_turn_finds_no_defect_while_the_prober_removes_the_files() {
        let (share, mount) = (tempfile::tempdir().expect("a folder"), Mount::new(false, false));
        let probe = Probe::prepare(share.path()).expect("a probe");
        assert_eq!(probe.begin_turns().and_then(|first| first.take(&mount, 0)), Ok(Vec::new()));
        let late = Probe::join_turns(share.path(), probe.number()).expect("the files are there");
        for name in [OVERWRITTEN, &name_in(1)] {
            rustix::fs::unlinkat(probe.folder(), name, rustix::fs::AtFlags::empty()).expect("it is there");
        }
        assert_eq!(late.take(&mount, 1), Err(Error::NotFound));
    }
}
