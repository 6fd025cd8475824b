//! Reads the settings of Linux' NFS server that decide a right, but are not in its list of exports.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use tenure_common::exit::Failure;

use super::files_beside;
use crate::catalog::read_text;
use crate::exports::is_standard_input;
use crate::exports::plan::Plan;

/// Ends files that include each other.
const INCLUDES_MAX: usize = 256;
/// Debian and Red Hat had the daemons' options in these files before there was `nfs.conf`.
const OLDER_FILES: [&str; 2] = ["default/nfs-kernel-server", "sysconfig/nfs"];

#[derive(Debug, PartialEq, Eq)]
pub(in crate::exports) struct Settings {
    /// The server takes a user's further groups from its own host.
    pub(in crate::exports) manages_gids: bool,
    pub(in crate::exports) has_nfs_3: bool,
    /// The folder in which the exported paths start.
    pub(in crate::exports) root_folder: PathBuf,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings { manages_gids: false, has_nfs_3: true, root_folder: PathBuf::from("/") }
    }
}

impl Settings {
    /// Reads the files beside the list of exports. For a lone list, those of this machine count.
    pub(in crate::exports) fn for_exports(file: &Path, manage_gids: Option<bool>, plan: &mut Plan) -> Result<Settings, Failure> {
        let has_settings =
            |folder: &&Path| ["nfs.conf", "nfs.conf.d"].iter().chain(&OLDER_FILES).any(|name| folder.join(name).exists());
        let absolute = std::path::absolute(file).unwrap_or_default();
        let own_folder = absolute.parent();
        let folder =
            if is_standard_input(file) { None } else { own_folder.into_iter().chain([Path::new("/etc")]).find(has_settings) };
        let mut settings = folder.map_or_else(|| Ok(Settings::default()), |folder| Settings::read(folder, plan))?;
        match (manage_gids, folder) {
            (Some(asked), _) => settings.manages_gids = asked,
            (None, Some(folder)) if settings.manages_gids => plan.note(
                folder.display().to_string(),
                "the groups behind manage-gids: users get those that a node's host or the catalog has, so give all nodes the old \
                 server's. If that server had no manage-gids, pass --manage-gids=false",
            ),
            (None, Some(folder)) if Some(folder) == own_folder => {}
            (None, _) => plan.note(
                "the old server's nfs.conf",
                "manage-gids, since the import cannot see that file: pass --manage-gids if it has that setting, as on Debian and Ubuntu",
            ),
        }
        Ok(settings)
    }

    fn read(folder: &Path, plan: &mut Plan) -> Result<Settings, Failure> {
        let conf = NfsConf::read(folder)?;
        let arguments = daemon_arguments(folder)?;
        let lacks_nfs_3 =
            [" -N 3 ", " -N3 ", " --no-nfs-version 3 ", " --no-nfs-version=3 "].iter().any(|words| arguments.contains(words));
        let by_argument = [" -g ", " --manage-gids "].iter().any(|word| arguments.contains(word));
        // A host with `nfs.conf` may still have the older file, which its daemons no longer read.
        let by_mountd = conf.flag("mountd", "manage-gids").unwrap_or(by_argument);
        let mut settings = Settings {
            manages_gids: by_mountd || conf.flag("exportd", "manage-gids") == Some(true),
            has_nfs_3: conf.flag("nfsd", "vers3").unwrap_or(!lacks_nfs_3),
            ..Settings::default()
        };
        let place = folder.join("nfs.conf").display().to_string();
        match conf.text("exports", "rootdir") {
            Some(root) if Path::new(root).is_dir() => settings.root_folder = root.into(),
            Some(root) => plan.note(&place, format!("rootdir={root}: this machine lacks that folder, so the paths start at /")),
            None => {}
        }
        if let Some(hosts) = conf.text("nfsd", "host") {
            plan.note(&place, format!("host={hosts}: the nodes answer wherever nfs.listen says"));
        }
        let denied = folder.join("hosts.deny");
        let binds_nfs = |line: &str| {
            line.split([':', ',', ' ', '\t']).next() == Some("ALL") || line.contains("mountd") || line.contains("rpcbind")
        };
        if text_if_present(&denied)?.lines().map(str::trim).any(|line| !line.starts_with('#') && binds_nfs(line)) {
            plan.note(
                denied.display().to_string(),
                "its rules for mounts with NFS 3: put the admitted networks into the key hosts",
            );
        }
        Ok(settings)
    }
}

fn text_if_present(file: &Path) -> Result<String, Failure> {
    if file.try_exists().is_ok_and(|exists| !exists) { Ok(String::new()) } else { read_text(file) }
}

/// The arguments that the older files give mountd and nfsd, each between two spaces.
fn daemon_arguments(folder: &Path) -> Result<String, Failure> {
    let mut variables = BTreeMap::new();
    for name in OLDER_FILES {
        for line in text_if_present(&folder.join(name))?.lines() {
            let Some((name, value)) = line.trim().trim_start_matches("export ").split_once('=') else { continue };
            if ["RPCMOUNTDOPTS", "RPCNFSDOPTS", "RPCNFSDARGS"].contains(&name) {
                let earlier: String = variables.remove(name).unwrap_or_default();
                let value = value.split('#').next().unwrap_or_default().replace(['"', '\'', '{', '}'], "");
                variables.insert(name.to_owned(), value.replace(&format!("${name}"), &earlier));
            }
        }
    }
    let words: Vec<&str> = variables.values().flat_map(|value| value.split_whitespace()).collect();
    Ok(format!(" {} ", words.join(" ")))
}

/// The values of nfs.conf(5), by section and name in lower case.
#[derive(Default)]
struct NfsConf {
    values: BTreeMap<(String, String), String>,
    includes: usize,
}

impl NfsConf {
    /// Later files override earlier ones.
    fn read(folder: &Path) -> Result<NfsConf, Failure> {
        let mut conf = NfsConf::default();
        for file in [folder.join("../usr/etc/nfs.conf"), folder.join("nfs.conf")] {
            conf.add(&file, String::new())?;
            for further in files_beside(&file, "conf")? {
                conf.add(&further, String::new())?;
            }
        }
        Ok(conf)
    }

    /// An included file starts in the section of its `include` line.
    fn add(&mut self, file: &Path, mut section: String) -> Result<(), Failure> {
        let text = text_if_present(file)?.replace("\\\n", "");
        for line in text.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';'])) {
            if let Some(head) = line.strip_prefix('[') {
                section = head.split(']').next().unwrap_or_default().trim().to_lowercase();
                continue;
            }
            let Some((name, value)) = line.split_once('=') else { continue };
            let name = name.trim().to_lowercase();
            let value = without_quotes_and_comment(value.trim());
            if name != "include" {
                self.values.insert((section.clone(), name), value.to_owned());
                continue;
            }
            self.includes += 1;
            if self.includes > INCLUDES_MAX {
                return Err(Failure::Usage(format!("{} includes files without end. Nothing was changed", file.display())));
            }
            self.add(&file.with_file_name("").join(value.trim_start_matches('-')), section.clone())?;
        }
        Ok(())
    }

    fn text(&self, section: &str, name: &str) -> Option<&str> {
        let get = |section: &str, name: &str| self.values.get(&(section.to_owned(), name.to_lowercase()));
        let value = get(section, name)?;
        let value = value.strip_prefix('$').map_or(Some(value), |variable| get("environment", variable))?;
        Some(value.as_str()).filter(|value| !value.is_empty())
    }

    /// Linux ignores a value that it does not know.
    fn flag(&self, section: &str, name: &str) -> Option<bool> {
        match self.text(section, name)?.to_lowercase().as_str() {
            "1" | "t" | "true" | "y" | "yes" | "on" => Some(true),
            "0" | "f" | "false" | "n" | "no" | "off" => Some(false),
            _ => None,
        }
    }
}

fn without_quotes_and_comment(value: &str) -> &str {
    match value.chars().next() {
        Some(quote @ ('"' | '\'')) => value.split(quote).nth(1).unwrap_or_default(),
        _ => value.split(['#', ';']).next().unwrap_or_default().trim_end(),
    }
}
