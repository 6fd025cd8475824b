//! Finds the entry that a Mac, a POSIX client or an operator means by its own
//! [spelling](crate::base::spelling) of a name.

use unicode_normalization::UnicodeNormalization as _;

use super::directory::Directory;
use crate::base::error::{Error, Result};
use crate::base::name::{Case, Name};
use crate::base::path::SmbPath;
use crate::base::short_name;
use crate::base::spelling::{for_host, without_private_characters};
use crate::volume::Volume;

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
                here =
                    match here.enter(&names[index]).map(|(next, _)| next).or_else(|_| Ok(self.directory(&names[..=index])?.folder))
                    {
                        Err(Error::PathNotFound) => break,
                        next => next?,
                    };
            }
        }
        Ok(path.with_names(names))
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
