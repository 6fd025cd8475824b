//! Remembers the keys of a share that is removed or gets another path.
//!
//! Its files stay. So the next share with that path continues it, and the plan compares the two.
//! A rename could otherwise open files or empty recycle bins without a word.
//!
//! A share that comes back with its name and path gets its id again, because NFS handles have it.
//! NFS clients then also keep their locks. But a lock binds only the clients of its own volume, and
//! any volume that has come meanwhile may have had the same files, through a link or a mount. So
//! after such an arrival, a share whose files are still open or locked gets a new id, and its
//! former clients get ESTALE.

use std::collections::BTreeSet;

use super::{Draft, Kind, Record, key};

/// How many former shares the catalog remembers.
const VACATED_MAX: usize = 2048;

/// A key of the cluster: the number of changes that have brought a volume to a folder. A former
/// share has the number from the time of its leaving.
const ARRIVALS: &str = "arrivals";

impl Draft {
    /// Notes the folders that shares leave in this change. `now` is in seconds since 1970.
    pub(super) fn note_vacated_folders(&mut self, now: u64) {
        let leaving = self.changed().filter_map(|(before, after)| {
            before.filter(|before| {
                before.kind == Kind::Share && after.is_none_or(|after| after.text(key::PATH) != before.text(key::PATH))
            })
        });
        let leaving: Vec<Record> = leaving.collect();
        if leaving.is_empty() {
            return;
        }
        for mut share in leaving {
            let Some(path) = share.parsed::<String>(key::PATH) else { continue };
            // A folder can have several shares, and each may come back.
            if let Some(mut earlier) = self.vacated(&path).and_then(former_share)
                && earlier.place() != share.place()
            {
                earlier.name = path_and_name(&path, &earlier);
                earlier.kind = Kind::Vacated;
                self.put(earlier);
            }
            let name = std::mem::replace(&mut share.name, path);
            share.kind = Kind::Vacated;
            self.put(share.with("name", name).with("time", now).with(ARRIVALS, self.arrivals()));
        }
        let mut all = self.all(Kind::Vacated);
        all.sort_by_key(|folder| std::cmp::Reverse(folder.parsed::<u64>("time")));
        for oldest in all.iter().skip(VACATED_MAX) {
            self.delete(Kind::Vacated, &oldest.name);
        }
    }

    /// Names the volumes in which clients have files open or locked.
    pub fn set_busy_volumes(&mut self, volumes: BTreeSet<u64>) {
        self.busy_volumes = volumes;
    }

    fn arrivals(&self) -> u64 {
        self.single(Kind::Cluster).parsed(ARRIVALS).unwrap_or_default()
    }

    /// False if the share has had its path before this change.
    pub(super) fn has_new_path(&self, share: &Record) -> bool {
        Record::find(&self.base, Kind::Share, &share.name).is_none_or(|before| before.text(key::PATH) != share.text(key::PATH))
    }

    /// The former share that has left this share's path with this share's id.
    fn former_with_id(&self, share: &Record) -> Option<Record> {
        let formers = [self.predecessor(share), self.former_self(share)];
        formers.into_iter().flatten().find(|former| former.text(key::ID) == share.text(key::ID))
    }

    /// True if a share with a new path is in a volume that has had its files all the time, or that
    /// comes back to them before any other volume has arrived.
    fn continues_volume(&self, share: &Record) -> bool {
        let former = self.former_with_id(share);
        if former.as_ref().is_some_and(|former| volume_of(former) != volume_of(share)) {
            return false;
        }
        let outer_folder = share.list("inside").last();
        let mut around = outer_folder.into_iter().flat_map(|folder| self.all_with(Kind::Share, folder));
        if around.any(|outer| outer.parsed(key::ID) == volume_of(share) && !self.has_new_path(&outer)) {
            return true;
        }
        // A share that only moves back has itself caused one arrival.
        let own_moves = u64::from(Record::find(&self.base, Kind::Share, &share.name).is_some());
        former.is_some_and(|former| former.parsed::<u64>(ARRIVALS).unwrap_or_default() + own_moves >= self.arrivals())
    }

    /// True if the id of the share of this name would bring back locks that may have stopped nobody.
    pub(super) fn would_resume_dead_locks(&self, name: &str) -> bool {
        let Some(share) = self.get(Kind::Share, name).filter(|share| self.has_new_path(share)) else { return false };
        let former_volume = match self.former_with_id(&share) {
            Some(former) => volume_of(&former),
            // A share that moves to another folder has no locks there.
            None if Record::find(&self.base, Kind::Share, name).is_some() => None,
            // An undo or an old export can name an id that the catalog has forgotten.
            None => share.parsed(key::ID),
        };
        former_volume.is_some_and(|volume| self.busy_volumes.contains(&volume)) && !self.continues_volume(&share)
    }

    /// Counts this change if it brings a volume to a folder.
    pub(super) fn count_arrival(&mut self) {
        let moves = |share: &Record| Record::find(&self.base, Kind::Share, &share.name).is_some();
        let arrives = |share: &Record| self.has_new_path(share) && (moves(share) || !self.continues_volume(share));
        if self.written(Kind::Share).any(|share| share.text(key::PATH).is_some() && arrives(share)) {
            self.put(self.single(Kind::Cluster).with(ARRIVALS, self.arrivals() + 1));
        }
    }

    /// The last share that has left the path which this share gets in this change.
    pub(super) fn predecessor(&self, share: &Record) -> Option<Record> {
        let path = share.text(key::PATH)?;
        if !self.has_new_path(share) {
            return None;
        }
        former_share(self.vacated(path)?)
    }

    /// The removed share that had the name and the path of this one.
    pub(super) fn former_self(&self, share: &Record) -> Option<Record> {
        let path = share.text(key::PATH)?;
        let formers = [self.vacated(path), self.get(Kind::Vacated, &path_and_name(path, share))];
        let mut formers = formers.into_iter().flatten().filter_map(former_share);
        formers.find(|former| former.place() == share.place() && former.text(key::PATH) == Some(path))
    }

    /// The last share that has left each folder.
    pub(super) fn former_shares(&self) -> impl Iterator<Item = Record> {
        self.all(Kind::Vacated).into_iter().filter(|folder| folder.text(key::PATH) == Some(&folder.name)).filter_map(former_share)
    }

    fn vacated(&self, path: &str) -> Option<Record> {
        // The catalog finds a record in any case, but paths differ by case.
        self.get(Kind::Vacated, path).filter(|folder| folder.name == path)
    }
}

/// The id of the outermost share around this one, or else its own.
fn volume_of(share: &Record) -> Option<u64> {
    share.parsed("inside").or_else(|| share.parsed(key::ID))
}

/// The name of the record for a share that was not the last to leave its folder.
fn path_and_name(path: &str, share: &Record) -> String {
    format!("{}:{path}", share.name)
}

fn former_share(mut folder: Record) -> Option<Record> {
    folder.name = folder.parsed("name")?;
    folder.kind = Kind::Share;
    Some(folder)
}
