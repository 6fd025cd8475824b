//! The ways to read an operator's path as a file in a share. All pages and commands get them from
//! here, so a path means the same file everywhere, and the same as for a client.

use std::sync::Arc;

use lease::case;
use policy::is_variable;

use super::{Shares, Slot};
use crate::share::top;

/// One way to read a path.
pub(super) struct Reading {
    pub(super) slot: Arc<Slot>,
    /// The names of the user's folder. Only a share with `%U` has any.
    pub(super) home: Vec<String>,
    /// The names that a client of the share sends.
    pub(super) names: Vec<String>,
    /// The operator has named the share, or its folder.
    pub(super) is_named: bool,
    /// The share was named by a user's name, which counts only if that user has a folder.
    pub(super) needs_home: bool,
}

/// The names of a path, without empty ones, `.` and `..`.
pub(super) fn names_in(path: &str) -> Vec<String> {
    let mut names = Vec::new();
    for name in path.split(['/', '\\']).filter(|name| !["", "."].contains(name)) {
        // A `..` that leaves the share stays, and names no file.
        if name != ".." || names.pop_if(|last| *last != "..").is_none() {
            names.push(name.to_owned());
        }
    }
    names
}

/// The rest of a path that begins with a drive's letter, as `P:\plans` does.
pub fn after_drive(path: &str) -> Option<&str> {
    let has_drive = matches!(path.as_bytes(), [letter, b':'] | [letter, b':', b'\\' | b'/', ..] if letter.is_ascii_alphabetic());
    if has_drive { Some(&path[2..]) } else { None }
}

/// The names from a share's volume to its folder, as far as they are the same for all users.
fn fixed_top(slot: &Slot) -> Vec<String> {
    slot.config().top.iter().take_while(|name| !is_variable(name)).cloned().collect()
}

/// The names of a user's folder. None if the share has no folder that depends on this user.
fn home_of(slot: &Slot, user: &str) -> Option<Vec<String>> {
    let config = slot.config();
    if user.is_empty() || !config.is_personal() {
        return None;
    }
    let whole = top(&config.top, Some(user))?;
    Some(whole.iter().skip(fixed_top(slot).len()).map(|name| name.as_str().to_owned()).collect())
}

impl Reading {
    fn in_home(slot: &Arc<Slot>, home: Vec<String>, names: &[String]) -> Reading {
        Reading { slot: Arc::clone(slot), home, names: names.to_vec(), is_named: true, needs_home: false }
    }

    /// Reads names as the list of open files has them, where a user's folder comes first.
    fn as_listed(slot: &Arc<Slot>, names: &[String]) -> Option<Reading> {
        let config = slot.config();
        let patterns = config.top.get(fixed_top(slot).len()..)?;
        let (home, rest) = names.split_at(patterns.len().min(names.len()));
        let fits = patterns.iter().zip(home).all(|(pattern, name)| is_variable(pattern) || case::same(pattern, name));
        if fits { Some(Reading::in_home(slot, home.to_vec(), rest)) } else { None }
    }

    /// Reads the names below the folder of the share's volume. None if they lead past the share.
    pub(super) fn of_volume_path(slot: &Arc<Slot>, names: &[String]) -> Option<Reading> {
        Reading::as_listed(slot, names.strip_prefix(&fixed_top(slot)[..])?)
    }

    /// The names from the root of the volume to the folder that the client sees as its root.
    pub(super) fn top(&self) -> Vec<String> {
        [fixed_top(&self.slot), self.home.clone()].concat()
    }

    pub(super) fn is_home_of_another(&self, user: &str) -> bool {
        home_of(&self.slot, user).is_some_and(|own| !case::same(&own.join("/"), &self.home.join("/")))
    }

    pub(super) fn only_tried(self) -> Reading {
        Reading { is_named: false, ..self }
    }
}

/// Reads names in one share. The client's reading comes first.
fn in_share(slot: &Arc<Slot>, names: &[String], user: &str) -> Vec<Reading> {
    let of_client = home_of(slot, user).map(|home| Reading::in_home(slot, home, names));
    let listed = Reading::as_listed(slot, names).filter(|listed| !listed.is_home_of_another(user));
    of_client.into_iter().chain(listed).collect()
}

/// Reads names in the share that a client gets when it connects to `share`.
pub(super) fn in_named_share(shares: &Shares, share: &str, names: &[String], user: &str) -> Vec<Reading> {
    if let Some(slot) = shares.named(share) {
        return in_share(&slot, names, user);
    }
    // With the key `homes`, a user's name also works as a share's name.
    let Some(slot) = shares.homes() else { return Vec::new() };
    let is_own_name = user.rsplit('\\').next().is_some_and(|own| case::same(own, share));
    let home = home_of(&slot, if is_own_name { user } else { share });
    Vec::from_iter(home.map(|home| Reading { needs_home: !is_own_name, ..Reading::in_home(&slot, home, names) }))
}

/// Tries names in each share, because the path does not say which one it is in.
pub(super) fn in_each_share(shares: &Shares, names: &[String], user: &str) -> Vec<Reading> {
    shares.iter().flat_map(|slot| in_share(&slot, names, user)).map(Reading::only_tried).collect()
}

#[cfg(test)]
mod tests {
    use super::{after_drive, names_in};

    #[test]
    fn a_path_is_written_as_clients_send_it() {
        for (written, sent) in [("/a//b/", r"a\b"), (r".\a\..\b", "b"), ("../../a", r"..\..\a"), ("/", "")] {
            assert_eq!(names_in(written).join("\\"), sent);
        }
    }

    #[test]
    fn a_stream_of_a_short_name_is_no_drive() {
        assert_eq!([r"P:\a", "p:/", "P:", "a:stream"].map(after_drive), [Some(r"\a"), Some("/"), Some(""), None]);
    }
}
