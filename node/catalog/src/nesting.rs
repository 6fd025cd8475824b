//! Shares whose folder lies in another share's, or depends on the user.
//!
//! The outermost share has the volume and `.tenure`. Each share inside it stores that share's id and folder under the key `inside`.

use std::path::{Path, PathBuf};

use files::ShareSpec;
use lease::ShareId;
use storage::Name;

use super::key::{self, Key};
use super::{Draft, Kind, Record, Refusal};

/// The keys that a volume has only once.
pub const OF_VOLUME: [&Key; 5] =
    [key::PERMISSIONS, key::ACL_ATTRIBUTE, key::FOLLOW_SYMLINKS.key(), key::SCALE_OUT.key(), key::SHOW_DOT_FILES.key()];

/// The part of a share's path that is the same for all users.
pub fn folder_of(share: &Record) -> Option<PathBuf> {
    let is_fixed = |name: &&std::ffi::OsStr| !name.to_str().is_some_and(|name| name.contains("%U") || name.contains("%D"));
    // A share of an older version may have such a name in its path, and keeps it.
    let path = Path::new(share.text(key::PATH)?);
    Some(if share.flag(key::LITERAL_PATH) { path.to_owned() } else { path.iter().take_while(is_fixed).collect() })
}

/// Sets the folder of the volume, and the names from there to the folder that clients see.
pub(super) fn place(share: &Record, spec: &mut ShareSpec) {
    if let [id, folder] = share.list("inside") {
        (spec.inside, spec.config.path) = (id.parse().ok().map(ShareId::new), folder.into());
    }
    let below = Path::new(share.text(key::PATH).unwrap_or_default()).iter().skip(spec.path.iter().count());
    spec.top = below.map(|name| name.to_string_lossy().into_owned()).collect();
}

impl Draft {
    /// Notes for each share which other one has its volume. A share that stays where it is cannot get another, since its streams are there.
    pub(super) fn nest_shares(&mut self) -> Result<(), Refusal> {
        let mut shares: Vec<(PathBuf, Record)> =
            self.all(Kind::Share).into_iter().filter_map(|share| Some((folder_of(&share)?, share))).collect();
        let before = |share: &Record| {
            Record::find(&self.base, Kind::Share, &share.name).filter(|old| old.text(key::PATH) == share.text(key::PATH))
        };
        // Of several with one folder, the share that has the volume keeps it.
        let has_volume = |share: &Record| before(share).is_some_and(|old| old.text("inside").is_none());
        shares.sort_by_cached_key(|(folder, share)| (folder.clone(), !has_volume(share), share.parsed::<u64>(key::ID)));
        let (mut outer, mut changed) = (None::<&(PathBuf, Record)>, Vec::new());
        for pair @ (folder, share) in &shares {
            let around = outer.filter(|(outer, _)| folder.starts_with(outer));
            outer = around.or(Some(pair));
            let mut inside = Vec::new();
            if let Some((top, around)) = around {
                check_inside(share, folder.strip_prefix(top).unwrap_or(folder), around)?;
                inside = vec![around.text(key::ID).unwrap_or_default().to_owned(), top.display().to_string()];
            }
            if before(share).is_some_and(|old| old.list("inside") != inside && old.text(key::ID) == share.text(key::ID)) {
                return Err(Refusal::Conflict(format!(
                    "{share} would overlap with other shares than before, and so lose the .tenure that has its streams: remove it first"
                )));
            }
            if share.list("inside") != inside {
                let mut share = share.clone();
                share.set_list("inside", inside);
                changed.push(share);
            }
        }
        for share in changed {
            self.put(share);
        }
        Ok(())
    }
}

fn check_inside(share: &Record, below: &Path, outer: &Record) -> Result<(), Refusal> {
    // An explicit `true` gives Linux early answers too, so the shares of a volume have to agree on it.
    let early_conflict = (share.demands_early_answers() != outer.demands_early_answers()).then_some(key::EARLY_ANSWERS.key());
    if let Some(key) = OF_VOLUME.into_iter().find(|key| share.list(key) != outer.list(key)).or(early_conflict) {
        return Err(Refusal::Conflict(format!("{share} lies in the folder of {outer}, so both need the same {key}")));
    }
    let is_usable = |name: &std::ffi::OsStr| name.to_str().is_some_and(|name| Name::file(name).is_ok() && name != ".tenure");
    if below.iter().all(is_usable) {
        Ok(())
    } else {
        Err(Refusal::Invalid(format!("{share} lies in a folder of {outer} that no client can name")))
    }
}
