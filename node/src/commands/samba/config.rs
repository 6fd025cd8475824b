//! Samba's configuration, as `testparm` prints it. That program resolves includes, synonyms, `copy` and Samba's defaults.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Stdio};

/// The parameters of one section, by their names in lower case.
pub(super) type Section = BTreeMap<String, String>;

#[derive(Debug, Default)]
pub(super) struct Config {
    /// The parameters of `[global]` that differ from their defaults.
    pub(super) global: Section,
    /// All parameters, with the defaults of shares.
    pub(super) defaults: Section,
    /// For each share, the parameters that differ from those.
    pub(super) shares: Vec<(String, Section)>,
}

/// Runs a program of Samba on a configuration, in that file's folder, since includes may be relative to it.
pub(super) fn run(program: &str, file: &Path, arguments: &[&str]) -> Result<String, String> {
    let mut command = Command::new(program);
    if program == "testparm" {
        command.args(arguments).arg(file)
    } else {
        command.arg("--configfile").arg(file).args(arguments)
    };
    let ended =
        command.current_dir(file.parent().unwrap_or(file)).env("LC_ALL", "C.UTF-8").env("TZ", "UTC").stdin(Stdio::null()).output();
    let ended = ended.map_err(|error| format!("{program} cannot be run ({error}); install samba"))?;
    let text = String::from_utf8_lossy(&ended.stdout).into_owned();
    // testparm also fails for a folder that this machine lacks, and prints the configuration all the same.
    if ended.status.success() || text.contains("[global]") {
        return Ok(text);
    }
    Err(format!(
        "{program} has failed: {}",
        String::from_utf8_lossy(&ended.stderr).split_whitespace().collect::<Vec<_>>().join(" ")
    ))
}

/// The sections of such a text. `separator` stands between a name and its value.
pub(super) fn sections(text: &str, separator: char) -> Vec<(String, Vec<(String, String)>)> {
    let mut sections: Vec<(String, Vec<(String, String)>)> = Vec::new();
    for line in text.lines() {
        if let Some(name) = line.strip_prefix('[').and_then(|line| line.strip_suffix(']')) {
            sections.push((name.to_owned(), Vec::new()));
        } else if let Some(((name, value), (_, section))) = line.split_once(separator).zip(sections.last_mut()) {
            let name = name.split(':').map(str::trim).collect::<Vec<_>>().join(":");
            section.push((name.to_ascii_lowercase(), value.trim().to_owned()));
        }
    }
    sections
}

impl Config {
    pub(super) fn read(file: &Path) -> Result<Config, String> {
        Ok(Config::parse(&run("testparm", file, &["-s"])?, &run("testparm", file, &["-s", "-v"])?))
    }

    fn parse(short: &str, verbose: &str) -> Config {
        let all = |text| sections(text, '=').into_iter().map(|(name, section)| (name, section.into_iter().collect::<Section>()));
        let (global, shares): (Vec<_>, Vec<_>) = all(short).partition(|(name, _)| name == "global");
        let defaults = all(verbose).find(|(name, _)| name == "global").map(|(_, section)| section).unwrap_or_default();
        Config { global: global.into_iter().flat_map(|(_, section)| section).collect(), defaults, shares }
    }

    /// The parameters that hold for a share, or for the server with an empty section.
    pub(super) fn of<'a>(&'a self, own: &'a Section) -> Parameters<'a> {
        Parameters { own, defaults: &self.defaults }
    }
}

/// The parameters that hold for one share.
#[derive(Debug, Clone, Copy)]
pub(super) struct Parameters<'a> {
    own: &'a Section,
    defaults: &'a Section,
}

impl<'a> Parameters<'a> {
    /// Empty for a parameter that is not set.
    pub(super) fn text(self, name: &str) -> &'a str {
        let text = self.own.get(name).or_else(|| self.defaults.get(name)).map_or("", String::as_str);
        text.strip_prefix('"').and_then(|text| text.strip_suffix('"')).filter(|inner| !inner.contains('"')).unwrap_or(text)
    }

    pub(super) fn is(self, name: &str, values: &[&str]) -> bool {
        values.iter().any(|value| self.text(name).eq_ignore_ascii_case(value))
    }

    pub(super) fn flag(self, name: &str) -> bool {
        self.is(name, &["yes", "true", "on", "1"])
    }

    /// Commas and spaces separate the items, except in quotes.
    pub(super) fn list(self, name: &str) -> Vec<String> {
        let (text, mut is_quoted) = (self.own.get(name).or_else(|| self.defaults.get(name)).map_or("", String::as_str), false);
        let separates = |c: char| {
            is_quoted ^= c == '"';
            !is_quoted && (c == ',' || c.is_whitespace())
        };
        text.split(separates).map(|item| item.replace('"', "")).filter(|item| !item.is_empty()).collect()
    }

    pub(super) fn is_in_domain(self) -> bool {
        self.is("security", &["ads", "domain"]) || self.is("server role", &["member server"])
    }

    pub(super) fn has_module(self, name: &str) -> bool {
        self.list("vfs objects").iter().any(|module| module == name)
    }
}
