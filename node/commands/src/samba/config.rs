//! Samba's configuration, as `testparm` prints it. That program resolves includes, synonyms, `copy` and Samba's defaults.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Stdio};

use lease::case;

use super::text::{self, is_same_name};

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
    /// The sections that `testparm` does not print, with their lines as they are written.
    pub(super) unserved: Vec<(String, Section)>,
}

/// Runs a program of Samba on a configuration, in that file's folder, since includes may be relative to it.
pub(super) fn run(program: &str, file: &Path, arguments: &[&str]) -> Result<String, String> {
    run_with_messages(program, file, arguments).map(|(text, _)| text)
}

/// Also returns what the program has written to its standard error.
fn run_with_messages(program: &str, file: &Path, arguments: &[&str]) -> Result<(String, String), String> {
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
        return Ok((text, String::from_utf8_lossy(&ended.stderr).into_owned()));
    }
    Err(format!(
        "{program} has failed: {}",
        String::from_utf8_lossy(&ended.stderr).split_whitespace().collect::<Vec<_>>().join(" ")
    ))
}

/// The items of a list. Commas, semicolons and spaces separate them, except in quotes.
pub(super) fn items(text: &str) -> Vec<String> {
    let mut is_quoted = false;
    let separates = |c: char| {
        is_quoted ^= c == '"';
        !is_quoted && ([',', ';'].contains(&c) || c.is_whitespace())
    };
    text.split(separates).map(|item| item.replace('"', "")).filter(|item| !item.is_empty()).collect()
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
        let lines = text::lines(file)?;
        let (short, messages) = run_with_messages("testparm", file, &["-s"])?;
        let mut config = Config::parse(&short, &run("testparm", file, &["-s", "-v"])?);
        let unknown: Vec<&str> =
            messages.lines().filter_map(|line| line.strip_prefix("Ignoring unknown parameter \"")?.strip_suffix('"')).collect();
        config.add_unprinted(lines, &unknown);
        Ok(config)
    }

    /// Adds the lines that `testparm` has left out. A parameter that it does not know counts, because the file may be a newer Samba's.
    fn add_unprinted(&mut self, lines: Vec<text::Line>, unknown: &[&str]) {
        let places: BTreeMap<String, usize> =
            self.shares.iter().enumerate().map(|(place, (name, _))| (case::fold(name.trim()), place)).collect();
        for text::Line { section, name, value } in lines {
            let depends_on_client = ["include", "config file"].contains(&&*name) && value.contains('%');
            let counts = depends_on_client || unknown.iter().any(|other| is_same_name(other, &name));
            match places.get(&case::fold(&section)) {
                None if section != "global" => {
                    if self.unserved.last().is_none_or(|(last, _)| *last != section) {
                        self.unserved.push((section, Section::new()));
                    }
                    self.unserved.last_mut().expect("it has a section now").1.insert(name, value);
                }
                Some(place) if counts => drop(self.shares[*place].1.insert(name, value)),
                None if counts => {
                    self.defaults.insert(name.clone(), value.clone());
                    self.global.insert(name, value);
                }
                Some(_) | None => {}
            }
        }
    }

    /// The parameters of the share that is the template for usershares.
    pub(super) fn template(&self, name: &str) -> Result<Section, String> {
        let find =
            |all: &[(String, Section)]| all.iter().find(|(own, _)| case::same(own, name)).map(|(_, section)| section.clone());
        if let Some(section) = find(&self.shares) {
            return Ok(section);
        }
        let mut written =
            find(&self.unserved).ok_or_else(|| format!("smbd does not serve usershares without their template {name}"))?;
        written.remove("-valid");
        // The lines are as the operator has written them, and a synonym could hide a limit.
        match written.keys().find(|name| !self.defaults.contains_key(*name) && !name.contains(':')) {
            Some(unknown) => Err(format!("testparm does not print its template {name}: write {unknown} there as testparm -v does")),
            None => Ok(written),
        }
    }

    fn parse(short: &str, verbose: &str) -> Config {
        let all = |text| sections(text, '=').into_iter().map(|(name, section)| (name, section.into_iter().collect::<Section>()));
        let (global, shares): (Vec<_>, Vec<_>) = all(short).partition(|(name, _)| name == "global");
        let defaults = all(verbose).find(|(name, _)| name == "global").map(|(_, section)| section).unwrap_or_default();
        Config { global: global.into_iter().flat_map(|(_, section)| section).collect(), defaults, shares, unserved: Vec::new() }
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
    /// `testparm` prints the name of a module's parameter as it is written, with any spaces.
    fn written(self, name: &str) -> &'a str {
        let find = |section: &'a Section| {
            let loosely = || section.iter().find(|(own, _)| is_same_name(own, name)).map(|(_, value)| value);
            section.get(name).or_else(|| name.contains(':').then(loosely).flatten())
        };
        find(self.own).or_else(|| find(self.defaults)).map_or("", String::as_str)
    }

    /// The first parameter with a name such as `NAME : USER`.
    pub(super) fn for_one_user(self, name: &str) -> Option<(&'a String, &'a String)> {
        let is_meant = |own: &str| own.split_once(':').is_some_and(|(start, _)| is_same_name(start, name));
        self.own.iter().chain(self.defaults).find(|(own, _)| is_meant(own))
    }

    /// Empty for a parameter that is not set.
    pub(super) fn text(self, name: &str) -> &'a str {
        let text = self.written(name);
        text.strip_prefix('"').and_then(|text| text.strip_suffix('"')).filter(|inner| !inner.contains('"')).unwrap_or(text)
    }

    pub(super) fn is(self, name: &str, values: &[&str]) -> bool {
        values.iter().any(|value| self.text(name).eq_ignore_ascii_case(value))
    }

    pub(super) fn flag(self, name: &str) -> bool {
        self.is(name, &["yes", "true", "on", "1"])
    }

    pub(super) fn list(self, name: &str) -> Vec<String> {
        items(self.written(name))
    }

    pub(super) fn is_in_domain(self) -> bool {
        self.is("security", &["ads", "domain"]) || self.is("server role", &["member server"])
    }

    pub(super) fn has_module(self, name: &str) -> bool {
        self.list("vfs objects").iter().any(|module| module == name)
    }
}
