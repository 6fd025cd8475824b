//! Paths as clients write them, taken as Samba takes them (MS-FSCC 2.1.5.1).

use smb_service::SmbPath;

use crate::ntstatus::of_file;
use crate::wire::NtStatus;

/// The separators between the names of a path. No name can have `/` in it, and a client that writes it means a separator.
const SEPARATORS: [char; 2] = ['\\', '/'];

/// The path of a CREATE.
///
/// # Errors
/// STATUS_INVALID_PARAMETER if it begins with a separator (MS-SMB2 3.3.5.9), and as for [`path`].
pub(super) fn path_to_open(text: &str) -> Result<SmbPath, NtStatus> {
    if text.starts_with(SEPARATORS) { Err(NtStatus::INVALID_PARAMETER) } else { path(text) }
}

/// A path from the top of the share. Separators at its begin, and several where one would do, say nothing. `.` and `..` are taken away as text,
/// before anything is looked for, so that none leads out of the share.
///
/// # Errors
/// STATUS_OBJECT_PATH_SYNTAX_BAD for a path that leads above the share, and what [`SmbPath::parse`] does not take.
pub(super) fn path(text: &str) -> Result<SmbPath, NtStatus> {
    let (file, stream) = text.split_at(text.find(':').unwrap_or(text.len()));
    let mut names = Vec::new();
    for name in file.split(SEPARATORS) {
        match name {
            "" | "." => {}
            ".." => {
                names.pop().ok_or(NtStatus::OBJECT_PATH_SYNTAX_BAD)?;
            }
            name => names.push(name),
        }
    }
    let end = if file.ends_with(SEPARATORS) && !names.is_empty() { "\\" } else { "" };
    SmbPath::parse(&format!("{}{end}{stream}", names.join("\\"))).map_err(of_file)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(path: Result<SmbPath, NtStatus>) -> Result<String, NtStatus> {
        path.map(|path| path.to_string())
    }

    #[test]
    fn dot_names_are_resolved_and_lead_nowhere_above() {
        for (text, is) in [
            ("a\\b", "a\\b"),
            ("a\\..\\b", "b"),
            ("a\\.\\b", "a\\b"),
            ("a\\..", ""),
            ("a..b\\c...", "a..b\\c..."),
            ("a/../b/c", "b\\c"),
        ] {
            assert_eq!(written(path_to_open(text)).as_deref(), Ok(is), "{text}");
            assert_eq!(written(path(text)).as_deref(), Ok(is), "{text}");
        }
        for text in ["..", "..\\a", "a\\..\\..\\b", "a/..\\../b"] {
            assert_eq!(written(path_to_open(text)), Err(NtStatus::OBJECT_PATH_SYNTAX_BAD), "{text}");
        }
        assert_eq!(written(path("\\..\\a")), Err(NtStatus::OBJECT_PATH_SYNTAX_BAD));
    }

    /// Samba 4.17 was seen to do the same with these texts.
    #[test]
    fn separators_that_say_nothing_are_passed_over() {
        for (text, is) in [("a\\\\b", "a\\b"), ("a\\\\\\b", "a\\b"), ("a//b", "a\\b"), ("a\\\\", "a"), ("a\\\\b:s", "a\\b:s")] {
            assert_eq!(written(path_to_open(text)).as_deref(), Ok(is), "{text}");
        }
        // Only where a file is opened does a path have to begin with a name.
        for (text, is) in [("\\b", "b"), ("\\\\b", "b"), ("/b", "b"), ("\\a\\b", "a\\b"), ("\\", "")] {
            assert_eq!(written(path(text)).as_deref(), Ok(is), "{text}");
            assert_eq!(written(path_to_open(text)), Err(NtStatus::INVALID_PARAMETER), "{text}");
        }
        for text in ["a\\:s", "a\\\\:s", "a:s\\b", "a:s/b"] {
            assert_eq!(written(path(text)), Err(NtStatus::OBJECT_NAME_INVALID), "{text}");
        }
    }
}
