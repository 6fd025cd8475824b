//! What somebody may have meant who wrote a name that does not exist.

/// The one of `known` that is nearest to `typed`, if it is near enough to be a slip of the hand: one edit for short names, up to a
/// third of the letters for long ones. An edit is a letter added, dropped, changed, or swapped with its neighbour.
pub fn nearest<'a>(typed: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let typed = typed.to_ascii_lowercase().replace('-', "_");
    let bound = (typed.chars().count() / 3).max(1);
    let ranked = known.into_iter().map(|name| (strsim::osa_distance(&typed, name), name));
    ranked.filter(|(edits, _)| *edits <= bound).min().map(|(_, name)| name)
}

/// Keys of the catalog, each with the names that other file servers have for the same thing.
const OTHER_NAMES: [(&str, &[&str]); 26] = [
    ("size", &["quota", "refquota", "limit", "capacity", "max_size", "max_bytes", "max_disk_size"]),
    ("read_only", &["ro", "rw", "writable", "writeable", "write_ok"]),
    ("allow", &["users", "groups", "valid_users"]),
    ("deny", &["invalid_users"]),
    ("read", &["read_list"]),
    ("write", &["write_list"]),
    ("admins", &["admin_users"]),
    ("hosts", &["hosts_allow", "allow_hosts", "networks"]),
    ("anonymous", &["guest", "guest_ok", "public"]),
    ("comment", &["description"]),
    ("path", &["folder", "directory", "dir"]),
    ("browseable", &["hidden", "visible"]),
    ("encrypt", &["encryption", "smb_encrypt"]),
    ("recycle", &["trash"]),
    ("nfs", &["export"]),
    ("nfs3", &["vers", "nfsvers", "nfs_version"]),
    ("nfs_path", &["pseudo", "export_path"]),
    ("nfs_security", &["sec"]),
    ("nfs_root_squash", &["no_root_squash"]),
    ("snapshot_every", &["schedule"]),
    ("snapshot_keep", &["retention"]),
    ("continuously_available", &["ca", "persistent", "persistent_handles"]),
    ("create_mask", &["umask", "create_mode"]),
    ("disabled", &["enabled", "locked", "active"]),
    ("groups", &["member_of"]),
    ("members", &["users"]),
];

/// The key that was most likely meant: by another server's name, by a slip, or by a part of its
/// name.
pub(super) fn nearest_key<'a>(typed: &str, keys: &[&'a str]) -> Option<&'a str> {
    let others = || OTHER_NAMES.iter().filter(|(key, _)| keys.contains(key));
    let key_for = |name: &str| others().find(|(_, names)| names.contains(&name)).map_or(name, |(key, _)| key).to_owned();
    let spellings = keys.iter().copied().chain(others().flat_map(|(_, names)| names.iter().copied()));
    let near = nearest(typed, spellings).map(key_for).and_then(|near| keys.iter().find(|key| **key == near));
    let has_words = |long: &str, short: &str| format!("_{long}_").contains(&format!("_{short}_"));
    near.or_else(|| keys.iter().find(|key| has_words(key, typed) || has_words(typed, key))).copied()
}

#[cfg(test)]
#[path = "suggestion_tests.rs"]
mod tests;
