//! Reads the keytab and the SID map.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;

use super::{DomainConfig, Keytab, SidMap};
use crate::Sid;
use crate::auth::{sid_of_user, upper};

/// The largest of either file, in bytes: some ten thousand lines of the map.
const FILE_BYTES_MAX: u64 = 2 << 20;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Files {
    pub(super) keytab: Arc<Keytab>,
    pub(super) sid_map: SidMap,
}

impl Files {
    pub(super) fn read(config: &DomainConfig) -> Result<Files, String> {
        let keytab = read("keytab", &config.keytab, 0o007, Keytab::read)?.into();
        let parse = |bytes| sid_map(&rpc::text::decode(bytes).map_err(|error| error.to_string())?);
        let sid_map = config.sid_map.as_ref().map(|path| read("sid_map", path, 0o002, parse)).transpose()?;
        Ok(Files { keytab, sid_map: sid_map.unwrap_or_default() })
    }
}

/// Reads the file that a key of the configuration names, unless it has one of the `forbidden` permissions.
fn read<T>(key: &str, path: &Path, forbidden: u32, parse: impl FnOnce(Vec<u8>) -> Result<T, String>) -> Result<T, String> {
    let bytes = match path.metadata() {
        Ok(facts) if !facts.is_file() || facts.len() > FILE_BYTES_MAX => Err("it has to be a file of at most 2 MiB".to_owned()),
        Ok(facts) if facts.permissions().mode() & forbidden != 0 => Err("it is open to everyone: chmod o-rwx it".to_owned()),
        Ok(_) | Err(_) => std::fs::read(path).map_err(|error| error.to_string()),
    };
    bytes.and_then(parse).map_err(|why| format!("smb.domain.{key} ({}) cannot be used: {why}", path.display()))
}

/// One line of a SID map: the users with the SID `new` also get the SID `old`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SidPair {
    /// A name or a SID, in capitals.
    pub written: String,
    /// The SID that this stands for.
    pub old: Sid,
    /// A user or a group of the domain.
    pub new: Sid,
}

/// Reads the text of a SID map.
pub fn sid_pairs(text: &str) -> Result<Vec<SidPair>, String> {
    let is_separator = |c: char| c.is_whitespace() || "=:,;\"".contains(c);
    let pair = |line: &str| {
        let (old, new) = line.trim_matches(is_separator).rsplit_once(is_separator)?;
        let written = upper(old.trim_matches(is_separator));
        let old = if written.starts_with("S-1-") { written.parse().ok()? } else { sid_of_user(&written) };
        Some(SidPair { written, old, new: upper(new).parse().ok()? })
    };
    let wrong =
        |number| format!("line {number} needs a former name or SID and a SID of the domain, as in alice = S-1-5-21-1-2-3-1104");
    let lines = (1_usize..).zip(text.lines().map(|line| line.split(" #").next().unwrap_or_default().trim()));
    lines
        .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
        .map(|(number, line)| pair(line).ok_or_else(|| wrong(number)))
        .collect()
}

fn sid_map(text: &str) -> Result<SidMap, String> {
    let mut map = SidMap::new();
    for SidPair { old, new, .. } in sid_pairs(text)? {
        map.entry(new).or_default().push(old);
    }
    Ok(map)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sid_map_is_read_as_people_write_it() {
        let expected = SidMap::from([("S-1-5-21-1-1104".parse().unwrap(), vec![Sid::of_name("ANN LEE")])]);
        for text in
            ["Ann Lee = S-1-5-21-1-1104", "# moved\n\n ann lee\ts-1-5-21-1-1104 # in May\n", "\"Ann Lee\";\"S-1-5-21-1-1104\""]
        {
            assert_eq!(sid_map(text).as_ref(), Ok(&expected), "{text}");
        }
        for text in ["\nalice", "\nalice = EXAMPLE\\alice", "\nS-1-x = S-1-5-21-1-1104", "\n= S-1-5-21-1-1104"] {
            assert!(sid_map(text).unwrap_err().starts_with("line 2 "), "{text}");
        }
    }
}
