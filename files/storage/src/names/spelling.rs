//! Names as Macs and POSIX clients spell them: with private characters in place of those that SMB
//! forbids. Macs also compose accents.
//!
//! Other clients keep such spellings apart, as Windows does. Otherwise one of two files would overwrite the other.

use unicode_normalization::UnicodeNormalization as _;

use super::directory::Directory;
use super::name::{Case, Name};
use super::path::SmbPath;
use super::short_name;
use crate::error::{Error, Result};
use crate::volume::Volume;

/// The characters that Macs send as U+F020 and following.
const ILLEGAL: [char; 8] = ['"', '*', ':', '<', '>', '?', '\\', '|'];
/// A Mac sends these for a space and a dot at the end of a name.
const AT_THE_END: [(char, char); 2] = [('\u{f028}', ' '), ('\u{f029}', '.')];

impl Volume {
    /// The path with each name as the host spells it, if it has none in the Mac's spelling.
    pub fn respelled(&self, path: SmbPath) -> Result<SmbPath> {
        self.respelled_by(path, |name| !name.as_str().is_ascii(), other_spelling)
    }

    /// The path that a client with the POSIX extensions means. A new name gets its real characters,
    /// so that NFS clients see the same.
    pub fn respelled_for_posix(&self, path: SmbPath) -> Result<SmbPath> {
        self.respelled_by(path, Name::may_stand_for_another, posix_spelling)
    }

    /// Parses an operator's path, with backslashes between its names. A colon means a stream if that
    /// stream exists. Otherwise it is part of a name on the host, as in `run 10:30`.
    pub fn typed_path(&self, text: &str) -> Result<SmbPath> {
        let exists = |path: &SmbPath| self.lookup(path).is_ok_and(|lookup| lookup.found.is_some());
        match SmbPath::parse(text) {
            Ok(path) if path.stream().is_none() || exists(&path) => Ok(path),
            Ok(_) | Err(_) => SmbPath::parse_posix(text),
        }
    }

    fn respelled_by(
        &self,
        path: SmbPath,
        may_differ: fn(&Name) -> bool,
        other_spelling: fn(&Directory, &Name) -> Result<Option<Name>>,
    ) -> Result<SmbPath> {
        let (mut names, mut here) = (path.names().to_vec(), self.root()?);
        let count = names.iter().rposition(may_differ).map_or(0, |last| last + 1);
        for index in 0..count {
            if let Some(other) = other_spelling(&here, &names[index])? {
                names[index] = other;
            }
            if index + 1 < count {
                // The second way follows a symbolic link.
                here = match here.enter(&names[index]).map(|(next, _)| next).or_else(|_| Ok(self.directory(&names[..=index])?.0)) {
                    Err(Error::PathNotFound) => break,
                    next => next?,
                };
            }
        }
        Ok(path.with_names(names))
    }
}

impl Name {
    /// The name for a Mac's listing. It is a short name only if the host's name is not UTF-8.
    pub fn for_macs(&self) -> String {
        self.on_host().to_str().map_or_else(|| self.to_string(), for_clients)
    }

    /// True if a POSIX client may mean another name of the host by this one.
    pub fn may_stand_for_another(&self) -> bool {
        short_name::is_made(self) || self.host_text().contains(|c| ('\u{f001}'..='\u{f029}').contains(&c))
    }

    /// The name for a POSIX client's listing. It is a short name if the host's is not UTF-8, or
    /// has a backslash and `backslash_separates`.
    pub fn for_posix(&self, backslash_separates: bool) -> &str {
        self.on_host().to_str().filter(|text| !(backslash_separates && text.contains('\\'))).unwrap_or(self.as_str())
    }
}

fn posix_spelling(folder: &Directory, name: &Name) -> Result<Option<Name>> {
    if !name.may_stand_for_another() || folder.taken_by(name, Case::Exact)?.is_some() {
        return Ok(None);
    }
    let sent = name.host_text();
    if sent == name.as_str() && short_name::is_made(name) {
        return Ok(folder.by_short_name(name)?.filter(|found| found.for_posix(true) == sent));
    }
    Name::exact(without_private_characters(&sent).as_bytes()).map(Some)
}

/// Undoes the mapping of one name by a Mac, or by Linux' mount option `mapposix`.
pub fn without_private_characters(name: &str) -> String {
    let ending = AT_THE_END.iter().find_map(|(private, plain)| Some(format!("{}{plain}", name.strip_suffix(*private)?)));
    for_host(ending.as_deref().unwrap_or(name))
}

fn other_spelling(folder: &Directory, name: &Name) -> Result<Option<Name>> {
    let text = name.as_str();
    if text.is_ascii() || folder.find(name)?.is_some() {
        return Ok(None);
    }
    let mut tried = vec![text.to_owned()];
    for base in [text.to_owned(), for_host(text), without_private_characters(text)] {
        for spelling in [base.nfd().collect(), base.nfc().collect(), base] {
            if !tried.contains(&spelling)
                && let Ok(other) = Name::exact(spelling.as_bytes())
                && let Some((found, _)) = folder.find(&other)?
            {
                return Ok(Some(found));
            }
            tried.push(spelling);
        }
    }
    Ok(None)
}

/// A name of the host as a Mac sends it.
pub(crate) fn for_clients(name: &str) -> String {
    let mapped = |c: char| match (0xF020..).zip(ILLEGAL).find(|(_, illegal)| *illegal == c) {
        Some((private, _)) => char::from_u32(private),
        None => char::from_u32(0xF000 + u32::from(c)).filter(|_| c < ' '),
    };
    name.chars().map(|c| mapped(c).unwrap_or(c)).collect()
}

/// A name of a Mac as `catia` stores it.
pub(crate) fn for_host(name: &str) -> String {
    let mapped = |c: char| match u32::from(c) {
        control @ 0xF001..0xF020 => char::from_u32(control - 0xF000),
        code => ILLEGAL.get(code.checked_sub(0xF020)? as usize).copied(),
    };
    name.chars().map(|c| mapped(c).unwrap_or(c)).collect()
}
