//! Paths as clients write them, with dot names and stream types (MS-FSCC 2.1.5, MS-FSA 2.1.5.1).

use files::SmbPath;

use crate::ntstatus::of_file;
use crate::wire::NtStatus;

/// The separators between the names of a path. No name can have `/` in it, and a client that writes it means a separator.
pub(super) const SEPARATORS: [char; 2] = ['\\', '/'];

/// The type of the stream that holds a folder's entries, and the name that this stream may be given.
pub(super) const FOLDER_TYPE: &str = "$INDEX_ALLOCATION";
const FOLDER_STREAM: &str = "$I30";
/// The texts that may follow the name of a folder on the way to a file, and its colon (MS-FSA 2.1.5.1, phase 6).
const FOLDER_SUFFIXES: [&str; 7] =
    ["$I30", ":$INDEX_ALLOCATION", "$I30:$INDEX_ALLOCATION", ":$BITMAP", "$I30:$BITMAP", ":$ATTRIBUTE_LIST", ":$REPARSE_POINT"];

/// The path of a CREATE, and true if its stream type says that it names a folder.
///
/// # Errors
/// STATUS_INVALID_PARAMETER if it begins with a separator or with `folder\..\` (MS-SMB2 3.3.5.9), or names an index that no folder has.
/// Others as for [`path`].
pub(super) fn path_to_open(text: &str) -> Result<(SmbPath, bool), NtStatus> {
    let mut parts = text.split(SEPARATORS);
    let returns_to_top = matches!((parts.next(), parts.next(), parts.next()), (Some(first), Some(".."), Some(_)) if first != "..");
    if text.starts_with(SEPARATORS) || returns_to_top {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    let typed = text.trim_end_matches(SEPARATORS).rsplit_once(':').filter(|(_, kind)| kind.eq_ignore_ascii_case(FOLDER_TYPE));
    let Some((folder, index)) = typed.and_then(|(rest, _)| rest.rsplit_once(':')).filter(|(_, index)| !index.contains(SEPARATORS))
    else {
        return Ok((path(text)?, false));
    };
    let folder = path(folder)?;
    if folder.stream().is_some() || folder.has_trailing_separator() {
        return Err(NtStatus::OBJECT_NAME_INVALID);
    }
    if index.is_empty() || index.eq_ignore_ascii_case(FOLDER_STREAM) {
        Ok((folder, true))
    } else {
        Err(NtStatus::INVALID_PARAMETER)
    }
}

/// The path of a request with or without the POSIX extensions.
pub(super) fn path_for(text: &str, is_posix: bool) -> Result<SmbPath, NtStatus> {
    if is_posix { SmbPath::parse_posix(text).map_err(of_file) } else { path(text) }
}

/// The end of a request's path from the separator before its last `count` names on. Without such
/// names it is the stream part.
pub(super) fn unparsed(text: &str, path: &SmbPath, count: usize) -> String {
    let text_of_names = text.trim_end_matches(SEPARATORS);
    let last_name = text_of_names.rfind(SEPARATORS).unwrap_or_default();
    let start = match count.checked_sub(1) {
        Some(skipped) => text_of_names.rmatch_indices(SEPARATORS).nth(skipped),
        None => text.match_indices(':').find(|(at, _)| *at >= last_name && path.stream().is_some()),
    };
    text.split_at(start.map_or(text_of_names.len(), |(at, _)| at)).1.to_owned()
}

/// A path from the top of the share. Separators at its begin, and several where one would do, say nothing. `.` and `..` are taken away as text,
/// before anything is looked for, so that none leads out of the share.
///
/// # Errors
/// STATUS_OBJECT_PATH_SYNTAX_BAD for a path that leads above the share, and what [`SmbPath::parse`] does not take.
pub(super) fn path(text: &str) -> Result<SmbPath, NtStatus> {
    // A rename can carry megabytes, and their names would take many times that. No path has more
    // than 32,767 UTF-16 units, of up to three bytes each.
    if text.len() > 3 * 32_767 {
        return Err(NtStatus::OBJECT_NAME_INVALID);
    }
    let last = text.trim_end_matches(SEPARATORS).rfind(SEPARATORS).unwrap_or_default();
    let colon = text.match_indices(':').map(|(at, _)| at).find(|at| *at >= last);
    let (file, stream) = text.split_at(colon.unwrap_or(text.len()));
    let mut names = Vec::new();
    for name in file.split(SEPARATORS) {
        match name {
            "" | "." => {}
            ".." => {
                names.pop().ok_or(NtStatus::OBJECT_PATH_SYNTAX_BAD)?;
            }
            name => names.push(without_suffix(name)?),
        }
    }
    let end = if file.ends_with(SEPARATORS) && !names.is_empty() { "\\" } else { "" };
    SmbPath::parse(&format!("{}{end}{stream}", names.join("\\"))).map_err(of_file)
}

/// The name of a folder on the way, without a suffix that means the folder itself.
fn without_suffix(name: &str) -> Result<&str, NtStatus> {
    let Some((folder, suffix)) = name.split_once(':') else { return Ok(name) };
    let is_known = FOLDER_SUFFIXES.iter().any(|known| known.eq_ignore_ascii_case(suffix));
    if is_known && !folder.is_empty() { Ok(folder) } else { Err(NtStatus::OBJECT_NAME_INVALID) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path_to_open(text: &str) -> Result<SmbPath, NtStatus> {
        super::path_to_open(text).map(|(path, _)| path)
    }

    fn written(path: Result<SmbPath, NtStatus>) -> Result<String, NtStatus> {
        path.map(|path| path.to_string())
    }

    #[test]
    fn dot_names_are_resolved_and_lead_nowhere_above() {
        for (text, is) in [
            ("a\\b", "a\\b"),
            ("a\\c\\..\\b", "a\\b"),
            ("a\\.\\b", "a\\b"),
            ("a\\..", ""),
            ("a..b\\c...", "a..b\\c..."),
            ("a/b/../c", "a\\c"),
        ] {
            assert_eq!(written(path_to_open(text)).as_deref(), Ok(is), "{text}");
            assert_eq!(written(path(text)).as_deref(), Ok(is), "{text}");
        }
        for text in ["..", "..\\a", "..\\..\\..", "a\\.\\..\\..\\b", "a/./..\\../b"] {
            assert_eq!(written(path_to_open(text)), Err(NtStatus::OBJECT_PATH_SYNTAX_BAD), "{text}");
        }
        assert_eq!(written(path_to_open("a\\..\\b")), Err(NtStatus::INVALID_PARAMETER));
        assert_eq!(written(path("a\\..\\b")).as_deref(), Ok("b"));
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
