//! One component of a path, and what makes two of them the same.

use std::ffi::{CStr, OsStr};
use std::fmt;
use std::os::unix::ffi::OsStrExt;
use std::sync::Arc;

use lease::case;

use super::error::{Error, Result};
use super::short_name;

/// Bytes of UTF-8 that the name of a stream has at most: what all file systems of Linux take.
pub const NAME_BYTES_MAX: usize = 255;
/// UTF-16 units that the name of a file has at most (MS-FSCC 2.1.5). A host that takes fewer refuses the name when it is looked up.
const NAME_UNITS_MAX: usize = 255;

/// The name of a file or directory, or of a stream, as one entry of one directory of the host: never empty, never `.` or `..`, and
/// without a character that would mean another place.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name {
    text: Arc<str>,
    /// The host's name for the entry, if clients cannot say it. The text is a short name then.
    host: Option<Arc<OsStr>>,
}

/// How a client compares a new name with those of its folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Case {
    /// A name is taken in any case, as on Windows.
    Ignored,
    /// Names may differ only by case, as in POSIX.
    Exact,
}

impl Name {
    /// The name of a file or directory (MS-FSCC 2.1.5.2).
    ///
    /// # Errors
    /// [`Error::InvalidName`] for an empty name, `.`, `..`, more than 255 UTF-16 units, control characters and any of `"*/:<>?\|`.
    /// Names that only Win32 refuses (a dot or a space at the end, `CON`) are names here, as they are on NTFS.
    pub fn file(text: &str) -> Result<Name> {
        let legal = |c: char| !c.is_ascii_control() && !matches!(c, '"' | '*' | '/' | ':' | '<' | '>' | '?' | '\\' | '|');
        Name::checked(text, |c| c == '\u{7f}' || legal(c))
    }

    /// The name of a stream, which may have more characters than that of a file (MS-FSCC 2.1.5.3).
    ///
    /// # Errors
    /// [`Error::InvalidName`] for an empty name, `.`, `..`, more than [`NAME_BYTES_MAX`], and any of `/:\` or U+0000.
    pub fn stream(text: &str) -> Result<Name> {
        if text.len() > NAME_BYTES_MAX {
            return Err(Error::InvalidName);
        }
        Name::checked(text, |c| !matches!(c, '\0' | '/' | ':' | '\\'))
    }

    /// The name with exactly these bytes, as an NFS client sends it. SMB clients see a short name for one that they cannot say.
    pub fn exact(bytes: &[u8]) -> Result<Name> {
        if bytes.len() > NAME_BYTES_MAX {
            return Err(Error::TooLong);
        }
        let bytes = std::ffi::CString::new(bytes).ok().filter(|_| !bytes.contains(&b'/'));
        bytes.and_then(|bytes| Name::of_host(&bytes, Name::file)).ok_or(Error::InvalidName)
    }

    /// The bytes that the host has.
    pub fn host_bytes(&self) -> &[u8] {
        self.on_host().as_bytes()
    }

    fn checked(text: &str, legal: impl Fn(char) -> bool) -> Result<Name> {
        if text.is_empty()
            || text == "."
            || text == ".."
            || text.encode_utf16().count() > NAME_UNITS_MAX
            || !text.chars().all(legal)
        {
            return Err(Error::InvalidName);
        }
        Ok(Name { text: Arc::from(text), host: None })
    }

    /// The name of an entry that the host has. It is a short name if no client could say the real one. None for `.` and `..`.
    pub(crate) fn of_host(bytes: &CStr, parse: fn(&str) -> Result<Name>) -> Option<Name> {
        Name::of_host_bytes(bytes.to_bytes(), parse)
    }

    /// Like [`of_host`](Name::of_host), for bytes that have neither a zero nor a slash.
    pub(super) fn of_host_bytes(bytes: &[u8], parse: fn(&str) -> Result<Name>) -> Option<Name> {
        if matches!(bytes, b"" | b"." | b"..") {
            return None;
        }
        let said = std::str::from_utf8(bytes).ok().and_then(|text| parse(text).ok());
        said.or_else(|| Some(Name { text: short_name::of_illegal(bytes).into(), host: Some(OsStr::from_bytes(bytes).into()) }))
    }

    /// The name for calls to the host.
    pub(crate) fn on_host(&self) -> &OsStr {
        self.host.as_deref().unwrap_or_else(|| OsStr::new(&*self.text))
    }

    /// The name that the host has, which differs from the text if that is a short name.
    pub fn host_text(&self) -> std::borrow::Cow<'_, str> {
        self.on_host().to_string_lossy()
    }

    /// The text.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Whether the two name the same entry of a directory.
    pub fn same(&self, other: &str) -> bool {
        case::same(&self.text, other)
    }

    /// The same for an entry as the host has it, which need not be text. No letter outside ASCII is the same as one inside.
    pub(crate) fn same_bytes(&self, other: &[u8]) -> bool {
        if self.text.is_ascii() {
            return self.text.as_bytes().eq_ignore_ascii_case(other);
        }
        std::str::from_utf8(other).is_ok_and(|other| self.same(other))
    }

    /// The text that all names have in common which name the same entry.
    pub fn folded(&self) -> String {
        fold(&self.text)
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// A text in upper case, as names are compared and sorted.
pub fn fold(text: &str) -> String {
    case::fold(text)
}
