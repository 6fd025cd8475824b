//! Remembers the keys of a share that is removed or gets another path.
//!
//! Its files stay, so the plan compares the next share at that path with it. Otherwise, replacing a
//! share with one of another name could widen access or empty recycle bins without a warning.
//!
//! A share that comes back with its name and path gets its id again, because NFS handles have it.
//! NFS clients then also keep their locks. But a lock stops only clients of the same volume, which
//! is an outermost share with the shares inside it. A volume that was added or moved meanwhile (an
//! "arrival") may have served the same files, through a link or a mount. So after any arrival, a
//! returning share gets a new id if its former volume has opens or locks. Its clients get ESTALE.

use std::collections::BTreeSet;

use super::{Draft, Kind, Record, key};

/// How many former shares the catalog remembers.
const VACATED_MAX: usize = 2048;

/// The key in the cluster's record that counts the changes which have added or moved a volume. The
/// record of a former share has the count from just before the share left its path.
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

    /// Tells the draft in which volumes clients have files open or locked. Call it before `check`.
    pub fn set_busy_volumes(&mut self, volumes: BTreeSet<u64>) {
        self.busy_volumes = volumes;
    }

    fn arrivals(&self) -> u64 {
        self.single(Kind::Cluster).parsed(ARRIVALS).unwrap_or_default()
    }

    /// True if this change adds the share or gives it another path.
    pub(super) fn has_new_path(&self, share: &Record) -> bool {
        Record::find(&self.base, Kind::Share, &share.name).is_none_or(|before| before.text(key::PATH) != share.text(key::PATH))
    }

    /// The remembered share that had both the path and the id of this one.
    fn former_with_id(&self, share: &Record) -> Option<Record> {
        let formers = [self.predecessor(share), self.former_self(share)];
        formers.into_iter().flatten().find(|former| former.text(key::ID) == share.text(key::ID))
    }

    /// True if no other volume can have served the files of this added or moved share. Either the
    /// share around it has stayed in place, or no volume has arrived since it left this path.
    fn kept_files_to_itself(&self, share: &Record) -> bool {
        let former = self.former_with_id(share);
        if former.as_ref().is_some_and(|former| volume_of(former) != volume_of(share)) {
            return false;
        }
        let outer_folder = share.list("inside").last();
        let mut around = outer_folder.into_iter().flat_map(|folder| self.all_with(Kind::Share, folder));
        if around.any(|outer| outer.parsed(key::ID) == volume_of(share) && !self.has_new_path(&outer)) {
            return true;
        }
        former.is_some_and(|former| former.parsed::<u64>(ARRIVALS).unwrap_or_default() == self.arrivals())
    }

    /// True if the share of this name must not keep its id: its former clients would go on under
    /// locks that rivals in another volume may have bypassed.
    pub(super) fn would_resume_bypassed_locks(&self, name: &str) -> bool {
        if self.busy_volumes.is_empty() {
            return false;
        }
        let Some(share) = self.get(Kind::Share, name).filter(|share| self.has_new_path(share)) else { return false };
        let is_busy = |former: &Record| volume_of(former).is_some_and(|volume| self.busy_volumes.contains(&volume));
        if let Some(former) = self.former_with_id(&share) {
            return is_busy(&former) && !self.kept_files_to_itself(&share);
        }
        let id = share.text(key::ID).unwrap_or_default();
        if let Some(before) = Record::find(&self.base, Kind::Share, name) {
            // The new path may be a link to a folder that the share has left in an earlier change.
            let has_left_earlier =
                |former: &Record| former.text(key::ID) == Some(id) && former.text(key::PATH) != before.text(key::PATH);
            return self.all_with(Kind::Vacated, id).iter().any(|former| has_left_earlier(former) && is_busy(former));
        }
        // An undo or an old export can name an id whose former volume the catalog has forgotten.
        // That can be any volume which has no share any more.
        let Ok(id) = id.parse::<u64>() else { return false };
        let was_issued = Record::single(&self.base, Kind::Cluster).parsed::<u64>("next_share").is_some_and(|next| id < next);
        let has_orphan = || {
            let served: BTreeSet<u64> = Record::all(&self.base, Kind::Share).filter_map(|share| volume_of(&share)).collect();
            !self.busy_volumes.is_subset(&served)
        };
        self.busy_volumes.contains(&id) || was_issued && has_orphan() && !self.kept_files_to_itself(&share)
    }

    /// The ids that clients may still have in their handles, and that no new share may get.
    pub(super) fn former_ids(&self) -> BTreeSet<u64> {
        let formers = self.all(Kind::Vacated);
        formers.iter().filter_map(|former| former.parsed(key::ID)).chain(self.busy_volumes.iter().copied()).collect()
    }

    /// Adds one to [`ARRIVALS`] if this change moves a share, or adds one that starts a volume anew.
    pub(super) fn count_arrival(&mut self) {
        let moves = |share: &Record| Record::find(&self.base, Kind::Share, &share.name).is_some();
        let arrives = |share: &Record| self.has_new_path(share) && (moves(share) || !self.kept_files_to_itself(share));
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
