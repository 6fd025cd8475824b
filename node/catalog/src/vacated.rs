//! Remembers the keys of a share that is removed, or gets another path or id.
//!
//! Its files stay, so the plan compares the next share at that path with it. Otherwise, replacing a
//! share with one of another name could widen access or empty recycle bins without a warning.

use super::{Draft, Kind, Record, key};

/// How many former shares the catalog remembers.
const VACATED_MAX: usize = 2048;

/// A former share's record has this key until another volume may have served the share's files.
pub(super) const UNRIVALLED: &str = "unrivalled";
/// Below this rule level a node may serve a former share's files without removing
/// [`UNRIVALLED`], so no record gets that key.
const UNRIVALLED_SINCE: u32 = 28;

impl Draft {
    /// Notes the folders that shares leave in this change. `now` is in seconds since 1970.
    pub fn note_vacated_folders(&mut self, now: u64, rule_level: u32) {
        let leaving = self.changed().filter_map(|(before, after)| {
            let stays = |before: &Record| {
                after.is_some_and(|after| [key::PATH, key::ID].iter().all(|key| after.text(key) == before.text(key)))
            };
            before.filter(|before| before.kind == Kind::Share && !stays(before))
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
            let is_renumbered = self.get(Kind::Share, &name).is_some_and(|now| now.text(key::PATH) == Some(&share.name));
            if rule_level >= UNRIVALLED_SINCE && !is_renumbered {
                share = share.with(UNRIVALLED, true);
            }
            self.put(share.with("name", name).with("time", now));
        }
        let mut all = self.all(Kind::Vacated);
        all.sort_by_key(|folder| std::cmp::Reverse(folder.parsed::<u64>("time")));
        for oldest in all.iter().skip(VACATED_MAX) {
            self.delete(Kind::Vacated, &oldest.name);
        }
    }

    /// True if this change adds the share or gives it another path.
    pub(super) fn has_new_path(&self, share: &Record) -> bool {
        Record::find(&self.base, Kind::Share, &share.name).is_none_or(|before| before.text(key::PATH) != share.text(key::PATH))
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

/// The name of the record for a share that was not the last to leave its folder.
fn path_and_name(path: &str, share: &Record) -> String {
    format!("{}:{path}", share.name)
}

fn former_share(mut folder: Record) -> Option<Record> {
    folder.name = folder.parsed("name")?;
    folder.kind = Kind::Share;
    Some(folder)
}
