//! Remembers the keys of a share that is removed or gets another path.
//!
//! Its files stay. So the next share with that path continues it, and the plan compares the two.
//! A rename could otherwise open files or empty recycle bins without a word.
//!
//! A share that comes back with its name and path gets its id again, because NFS handles have it.
//! NFS clients then also keep their locks. But a lock binds only the clients of its own volume. If
//! another volume has served the same files meanwhile, its clients may have changed locked files.
//! In that case the share gets a new id, so that its former clients get ESTALE.

use super::{Draft, Kind, Record, folder_of, key};

/// How many former shares the catalog remembers.
const VACATED_MAX: usize = 2048;

/// The key of a former share whose files have been served as another volume since.
const SUPERSEDED: &str = "superseded";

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
            self.put(share.with("name", name).with("time", now));
        }
        let mut all = self.all(Kind::Vacated);
        all.sort_by_key(|folder| std::cmp::Reverse(folder.parsed::<u64>("time")));
        for oldest in all.iter().skip(VACATED_MAX) {
            self.delete(Kind::Vacated, &oldest.name);
        }
    }

    /// True if the share of this name comes back to a path with the id that it had there, although
    /// its files have been in another volume since, or are now.
    pub(super) fn would_resume_dead_locks(&self, name: &str) -> bool {
        let Some(share) = self.get(Kind::Share, name) else { return false };
        // A share that has had its path before this change has no predecessor.
        let Some(predecessor) = self.predecessor(&share) else { return false };
        let formers = [Some(predecessor), self.former_self(&share)];
        let mut with_same_id = formers.into_iter().flatten().filter(|former| former.text(key::ID) == share.text(key::ID));
        with_same_id.any(|former| former.text(SUPERSEDED).is_some() || volume_of(&former) != volume_of(&share))
    }

    /// Marks the former shares whose files a share of this change serves as another volume.
    pub(super) fn note_superseded_shares(&mut self) {
        let is_new = |(before, after): (Option<Record>, Option<&Record>)| {
            let after = after.filter(|after| after.kind == Kind::Share)?;
            let has_moved = before.is_none_or(|before| before.text(key::PATH) != after.text(key::PATH));
            if has_moved { Some((folder_of(after)?, volume_of(after))) } else { None }
        };
        let newcomers: Vec<_> = self.changed().filter_map(is_new).collect();
        if newcomers.is_empty() {
            return;
        }
        for former in self.all(Kind::Vacated) {
            let Some(left) = folder_of(&former) else { continue };
            let mut overlapping = newcomers.iter().filter(|(folder, _)| folder.starts_with(&left) || left.starts_with(folder));
            if overlapping.any(|(_, volume)| *volume != volume_of(&former)) {
                self.put(former.with(SUPERSEDED, true));
            }
        }
    }

    /// The last share that has left the path which this share gets in this change.
    pub(super) fn predecessor(&self, share: &Record) -> Option<Record> {
        let path = share.text(key::PATH)?;
        if Record::find(&self.base, Kind::Share, &share.name).is_some_and(|before| before.text(key::PATH) == Some(path)) {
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
