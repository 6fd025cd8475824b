//! Turns the settings of Samba's modules for snapshots and for the recycle bin into keys of a share.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use storage::{Pattern, SnapshotFolder};
use toml::Value;

use super::config::Parameters;

/// The characters that a pattern of the catalog cannot have.
pub(super) const NOT_IN_PATTERNS: [char; 5] = [',', ';', ':', '|', '\\'];

/// The top of the file system or btrfs subvolume that has this folder.
fn mount_point(folder: &Path) -> &Path {
    let device = |path: &Path| path.metadata().ok().map(|facts| facts.dev());
    folder.ancestors().take_while(|above| device(above) == device(folder)).last().unwrap_or(folder)
}

/// The key `snapshots` of a share with this folder. `root` is the folder of the host that Samba's paths start from.
pub(super) fn snapshots(share: Parameters<'_>, (root, folder): (&Path, &Path), notes: &mut Vec<String>) -> Option<String> {
    if !share.has_module("shadow_copy2") {
        return share.has_module("snapper").then(|| ".snapshots".to_owned());
    }
    let set = |name| Some(share.text(name)).filter(|text| !text.is_empty());
    let on_host = |path: &str| root.join(path.trim_start_matches('/'));
    let snapdir = set("shadow:snapdir").unwrap_or(".snapshots");
    let mount = set("shadow:mountpoint").map(on_host).filter(|mount| folder.starts_with(mount));
    let mut top = mount.unwrap_or_else(|| mount_point(folder).to_owned());
    let base = if share.flag("shadow:snapdirseverywhere") && !snapdir.starts_with('/') {
        notes.push("shadow:snapdirseverywhere = yes: the nodes show only the snapshots of the whole share".to_owned());
        top = folder.ancestors().find(|above| above.join(snapdir).is_dir()).map_or(top, Path::to_owned);
        top.clone()
    } else {
        set("shadow:basedir").map(on_host).filter(|base| folder.starts_with(base)).unwrap_or_else(|| top.clone())
    };
    let inside = set("shadow:snapsharepath").map_or_else(|| folder.strip_prefix(&base).unwrap_or(Path::new("")), Path::new);
    // The format is `strftime`'s, and may begin with a prefix that a regular expression describes.
    let format = set("shadow:format").unwrap_or("@GMT-%Y.%m.%d-%H.%M.%S");
    let start = if set("shadow:snapprefix").is_some() { "" } else { format.split('%').next().unwrap_or_default() };
    let names = format!("{}*", start.replace(NOT_IN_PATTERNS, "?"));
    let is_local = share.flag("shadow:localtime");
    if is_local == (SnapshotFolder::is_named_in_utc(format) || format.ends_with('Z')) && !share.flag("shadow:sscanf") {
        let read = if is_local { "UTC" } else { "their local time" };
        notes.push(format!("shadow:format = {format}: the nodes read the time in such names as {read}"));
    }
    let snapdir = if snapdir.starts_with('/') { on_host(snapdir) } else { top.join(snapdir) };
    let mut whole = PathBuf::new();
    for part in snapdir.join(names).join(inside).components() {
        if part != std::path::Component::ParentDir || !whole.pop() {
            whole.push(part);
        }
    }
    let key = whole.to_string_lossy().into_owned();
    let checked = if key.contains('%') { Err("a path without variables") } else { SnapshotFolder::parse(&key, folder) };
    checked.inspect_err(|needs| notes.push(format!("its snapshots in {key}: the key snapshots needs {needs}"))).ok().map(|_| key)
}

/// The keys for the module `recycle`. It never empties a bin, so the nodes do not either.
pub(super) fn recycle(share: Parameters<'_>, notes: &mut Vec<String>) -> Vec<(&'static str, Value)> {
    if !share.has_module("recycle") {
        return Vec::new();
    }
    let repository = Some(share.text("recycle:repository")).filter(|text| !text.is_empty()).unwrap_or(".recycle");
    if ![".recycle/%U", ".recycle/%u"].contains(&repository.trim_end_matches('/')) {
        notes.push(format!(
            "recycle:repository = {repository}: deleted files go to .recycle/USER, and the old ones stay where they are"
        ));
    }
    for (name, instead) in
        [("recycle:keeptree", "a deleted file keeps its folders"), ("recycle:versions", "a bin keeps each version")]
    {
        notes.extend((!share.flag(name)).then(|| format!("{name} = no: {instead}")));
    }
    let mut except = Vec::new();
    for name in ["recycle:exclude", "recycle:exclude_dir"] {
        for item in share.list(name) {
            // smbd compares single names, so it matches no such item either.
            if item.contains(NOT_IN_PATTERNS) || item.contains(['/', '%']) || Pattern::parse(&item).is_err() {
                notes.push(format!("{name} = {item}: the key recycle_except takes names, such as *.tmp"));
            } else {
                except.push(item);
            }
        }
    }
    vec![("recycle", "forever".into()), ("recycle_except", except.into())]
}
