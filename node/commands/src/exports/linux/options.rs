//! Turns the options of one client of an export into those of a share's network.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use files::{ExportOptions, NfsSecurity, UnknownOption};

use super::settings::Settings;
use super::syntax::Entry;
use crate::exports::clients::Rights;

#[derive(Debug, thiserror::Error)]
pub(super) enum Fault {
    #[error(transparent)]
    Option(#[from] UnknownOption),
    #[error("the option sec names no flavor that the nodes have: write sec=sys, krb5, krb5i or krb5p")]
    Flavor,
    #[error("its option mountpoint demands a mount at {}, and there is none: mount it, or remove that option", .0.display())]
    Unmounted(PathBuf),
    #[error("only some of its flavors act as the user of anonuid and anongid: write the same squash options for all")]
    Squash,
}

/// The limits that may differ between a client's flavors, each with the option that lifts it.
const LIMITS: [(&str, &str); 4] =
    [("ro", "rw"), ("root_squash", "no_root_squash"), ("all_squash", "no_all_squash"), ("secure", "insecure")];

/// For each of [`LIMITS`], whether it holds.
type Limits = [bool; LIMITS.len()];

/// These are the defaults of exports(5).
const DEFAULT_LIMITS: Limits = [true, true, false, true];

/// The names of the option that serves an export only while a file system is mounted.
const MOUNT_POINT: [&str; 2] = ["mp", "mountpoint"];

/// False for an option that `exportfs` refuses.
pub(super) fn is_known_to_linux(option: &str) -> bool {
    let has_only = |list: &str, known: &[&str]| list.split(':').all(|item| known.contains(&item));
    match option.split_once('=') {
        Some(("anonuid" | "anongid", id)) => id.parse::<i64>().is_ok(),
        Some(("fsid", id)) => {
            let is_uuid = id.chars().filter(char::is_ascii_hexdigit).count() == 32;
            // strtoul(3) takes the base from the prefix.
            let (digits, base) =
                id.strip_prefix("0x").map_or((id, if id.starts_with('0') { 8 } else { 10 }), |digits| (digits, 16));
            id == "root" || is_uuid || i64::from_str_radix(digits, base).is_ok()
        }
        Some(("sec", flavors)) => has_only(flavors, &["sys", "unix", "krb5", "krb5i", "krb5p", "none", "null"]),
        Some(("xprtsec", modes)) => has_only(modes, &["none", "tls", "mtls"]),
        Some(("squash_uids" | "squash_gids", ids)) => ids.split('-').all(|id| id.parse::<u32>().is_ok()),
        Some((name, _)) => ["mp", "mountpoint", "refer", "replicas", "reexport"].contains(&name),
        None if MOUNT_POINT.contains(&option) => true,
        // A share's key takes more than Linux does: these words, any case, and other separators.
        None if ["", "fsid", "manage_gids"].contains(&option) => false,
        None => option.chars().all(|letter| letter.is_ascii_lowercase() || letter == '_') && ExportOptions::parse(option).is_ok(),
    }
}

/// Linux' own test. It does not follow a link, and misses a bind mount within one file system.
fn is_mount_point(path: &Path) -> bool {
    let (Ok(own), Ok(above)) = (path.symlink_metadata(), path.join("..").symlink_metadata()) else { return false };
    own.dev() != above.dev() || own.ino() == above.ino()
}

/// Fails if the client's option `mountpoint` names a folder that has no mount. `top` is `rootdir`.
pub(super) fn check_mounted(entry: &Entry, folder: &Path, top: &Path) -> Result<(), Fault> {
    let mut options = entry.all_options().map(|word| word.split_once('=').unwrap_or((word, "")));
    let point = match options.rfind(|(name, _)| MOUNT_POINT.contains(name)) {
        None => return Ok(()),
        Some((_, "")) => folder.to_owned(),
        Some((_, path)) => top.join(path.strip_prefix('/').ok_or_else(|| Fault::Unmounted(path.into()))?.trim_start_matches('/')),
    };
    if is_mount_point(&point) { Ok(()) } else { Err(Fault::Unmounted(point)) }
}

/// The options of a client, sorted by whether they can differ between its flavors.
struct Sorted<'a> {
    by_flavor: BTreeMap<NfsSecurity, Limits>,
    of_all_flavors: Vec<&'a str>,
}

/// A flavor starts with the limits that hold where `sec=` first names it. A later option changes
/// only the flavors of the last `sec=` in its own list.
fn sorted(entry: &Entry) -> Sorted<'_> {
    let mut sorted = Sorted { by_flavor: BTreeMap::new(), of_all_flavors: Vec::new() };
    let mut latest = DEFAULT_LIMITS;
    let mut names_flavors = false;
    for list in [&entry.defaults, &entry.options] {
        let mut active: Vec<NfsSecurity> = Vec::new();
        for word in list {
            let (name, value) = word.split_once('=').unwrap_or((word, ""));
            if let Some(index) = LIMITS.iter().position(|(sets, lifts)| word == sets || word == lifts) {
                latest[index] = word == LIMITS[index].0;
                for flavor in &active {
                    sorted.by_flavor.entry(*flavor).and_modify(|limits| limits[index] = latest[index]);
                }
            } else if name == "sec" {
                names_flavors = true;
                active = value.split(':').filter_map(|name| if name == "unix" { "sys" } else { name }.parse().ok()).collect();
                for flavor in &active {
                    sorted.by_flavor.entry(*flavor).or_insert(latest);
                }
            } else if !MOUNT_POINT.contains(&name) {
                sorted.of_all_flavors.push(word);
            }
        }
    }
    if !names_flavors {
        sorted.by_flavor.insert(NfsSecurity::Sys, latest);
    }
    sorted
}

fn options_with(limits: Limits, others: &[&str]) -> Result<ExportOptions, UnknownOption> {
    let words = LIMITS.iter().zip(limits).map(|((sets, lifts), holds)| if holds { *sets } else { *lifts });
    // The share's key `nfs_root_squash` says that for all networks.
    let words: Vec<&str> = words.filter(|word| *word != "root_squash").chain(others.iter().copied()).collect();
    ExportOptions::parse(&words.join(","))
}

/// A share has one rule for all flavors of a client, so each limit of any flavor holds.
pub(super) fn rights_of(entry: &Entry, settings: &Settings, notes: &mut Vec<String>) -> Result<Rights, Fault> {
    let Sorted { by_flavor, of_all_flavors } = sorted(entry);
    let security = *by_flavor.keys().next().ok_or(Fault::Flavor)?;
    let strictest: Limits = std::array::from_fn(|index| by_flavor.values().any(|limits| limits[index]));
    let mut options = options_with(strictest, &of_all_flavors)?;
    for limits in by_flavor.values().filter(|limits| **limits != strictest) {
        if options.may_allow_more_than(options_with(*limits, &of_all_flavors)?) {
            return Err(Fault::Squash);
        }
        notes.push("options that differ by sec: a share has one rule for all flavors, so the strictest hold".to_owned());
    }
    options.manages_gids = settings.manages_gids;
    Ok(Rights { options, security, has_nfs_3: settings.has_nfs_3 })
}

/// The notes for the options that a client would miss.
pub(super) fn notes_on_lost_options(entry: &Entry) -> impl Iterator<Item = String> {
    entry.all_options().filter_map(|word| {
        let consequence = match word.split('=').next()? {
            "crossmnt" | "nohide" => "with NFS 3, an export below this one needs a mount of its own",
            "mp" | "mountpoint" => "several nodes notice if the mount goes missing later, but a single one does not",
            "subtree_check" => "a file handle works wherever its file lies in the share",
            "no_acl" => "the ACLs of the host always bind",
            "insecure_locks" | "no_auth_nlm" => "a lock always needs a right to its file",
            "security_label" => "clients see no SELinux labels",
            _ => return None,
        };
        Some(format!("{word}: {consequence}"))
    })
}

pub(super) fn is_root_of_nfs_4(entry: &Entry) -> bool {
    entry.all_options().any(|word| word == "fsid=0" || word == "fsid=root")
}

pub(super) fn shows_mounts(entry: &Entry) -> bool {
    entry.all_options().rfind(|word| word.ends_with("crossmnt")).is_some_and(|word| word == "crossmnt")
}
