//! The other paths of an open file. Nested shares reach one file under several paths, and a share
//! with `%U` hides the user's folder from its clients.

use std::collections::BTreeMap;

use lease::case;
use tenure_catalog::{Record, folder_of, key};

use crate::share_snapshots::outermost_id;

struct Folder {
    share: String,
    /// The names from the root of the host, as far as they are the same for all users.
    names: Vec<String>,
    /// The number of further names that lead to a user's folder.
    home_depth: usize,
}

/// The folders of all shares.
#[derive(Default)]
pub(super) struct Spellings {
    by_volume: BTreeMap<u64, Vec<Folder>>,
    /// Each share's volume and its position there, by the share's name.
    positions: BTreeMap<String, (u64, usize)>,
}

impl Spellings {
    pub(super) fn of(shares: impl Iterator<Item = Record>) -> Spellings {
        let names_in = |path: &str| path.split('/').filter(|name| !name.is_empty()).map(str::to_owned).collect::<Vec<_>>();
        let mut all = Spellings::default();
        for share in shares {
            let Some(folder) = folder_of(&share) else { continue };
            let names = names_in(&folder.to_string_lossy());
            let home_depth = names_in(share.text(key::PATH).unwrap_or_default()).len().saturating_sub(names.len());
            let volume = outermost_id(&share);
            let folders = all.by_volume.entry(volume).or_default();
            all.positions.insert(share.name.clone(), (volume, folders.len()));
            folders.push(Folder { share: share.name, names, home_depth });
        }
        all
    }

    /// True if the test holds for any path of a file that is listed as `share\folder\file`.
    pub(super) fn any(&self, listed: &str, test: impl Fn(&str) -> bool) -> bool {
        if test(listed) {
            return true;
        }
        let mut names = listed.split('\\');
        let Some((volume, position)) = names.next().and_then(|share| self.positions.get(share)) else { return false };
        let folders = &self.by_volume[volume];
        let on_host: Vec<&str> = folders[*position].names.iter().map(String::as_str).chain(names).collect();
        folders.iter().any(|folder| {
            let Some((top, rest)) = on_host.split_at_checked(folder.names.len()) else { return false };
            let spelled = |names: &[&str]| format!("{}\\{}", folder.share, names.join("\\"));
            top.iter().zip(&folder.names).all(|(one, other)| case::same(one, other))
                && (test(&spelled(rest)) || rest.get(folder.home_depth..).is_some_and(|for_client| test(&spelled(for_client))))
        })
    }
}
