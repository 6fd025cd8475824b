//! Names as Macs and POSIX clients spell them: with private characters in place of those that SMB
//! forbids. Macs also compose accents.
//!
//! Other clients keep such spellings apart, as Windows does. Otherwise one of two files would overwrite the other.

use super::name::Name;
use super::short_name;

/// The characters that Macs send as U+F020 and following.
const ILLEGAL: [char; 8] = ['"', '*', ':', '<', '>', '?', '\\', '|'];
/// A Mac sends these for a space and a dot at the end of a name.
const AT_THE_END: [(char, char); 2] = [('\u{f028}', ' '), ('\u{f029}', '.')];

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

/// Undoes the mapping of one name by a Mac, or by Linux' mount option `mapposix`.
pub fn without_private_characters(name: &str) -> String {
    let ending = AT_THE_END.iter().find_map(|(private, plain)| Some(format!("{}{plain}", name.strip_suffix(*private)?)));
    for_host(ending.as_deref().unwrap_or(name))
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
