//! Reads the text of Samba's configuration files for the lines that `testparm` does not print.
//!
//! That program prints only the last `include` of a section, no share with `-valid = no`, and no parameter of a newer Samba.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// One `name = value`, with the section that it stands in.
#[derive(Debug)]
pub(super) struct Line {
    pub(super) section: String,
    /// In lower case, with single spaces.
    pub(super) name: String,
    pub(super) value: String,
}

/// The reason why one of Samba's files cannot be imported.
#[derive(Debug, thiserror::Error)]
pub(super) enum TextError {
    #[error("cannot read {0}: {1}")]
    Unreadable(PathBuf, std::io::Error),
    #[error(
        "line {line} of {file} ends in a bare carriage return (CR), which Samba does not take for the end of a line. \
         Convert the file with `sed -i 's/\\r$//; s/\\r/\\n/g' '{file}'`"
    )]
    BareReturn { file: PathBuf, line: usize },
    #[error("{0} is UTF-16, which Samba does not read: save it as UTF-8")]
    Utf16(PathBuf),
    #[error("{0} begins with a byte order mark, which hides its first line from Samba: save it as UTF-8 without the mark")]
    ByteOrderMark(PathBuf),
}

/// The text of one of Samba's files. Samba's programs read the same file for the import, so a form
/// that they would misread is refused.
pub(super) fn read(file: &Path) -> Result<String, TextError> {
    let bytes = std::fs::read(file).map_err(|error| TextError::Unreadable(file.to_owned(), error))?;
    if matches!(bytes[..], [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [0, ..] | [_, 0, ..]) {
        return Err(TextError::Utf16(file.to_owned()));
    }
    let text = String::from_utf8_lossy(&bytes).into_owned();
    // A byte order mark hides the first line from Samba. If that line is a share's heading, the
    // share's parameters would hold for all shares.
    let hidden = text.strip_prefix('\u{feff}').and_then(|text| text.lines().next()).unwrap_or_default().trim();
    if !hidden.is_empty() && !hidden.starts_with(['#', ';']) && !is_same_name(hidden, "[global]") {
        return Err(TextError::ByteOrderMark(file.to_owned()));
    }
    match text.lines().position(|line| line.trim().contains('\r')) {
        Some(index) => Err(TextError::BareReturn { file: file.to_owned(), line: index + 1 }),
        None => Ok(text),
    }
}

#[derive(Default)]
struct Reader {
    section: String,
    seen: BTreeSet<PathBuf>,
    lines: Vec<Line>,
}

/// Samba ignores case and spaces in the name of a parameter.
pub(super) fn is_same_name(one: &str, other: &str) -> bool {
    let letters = |name| str::chars(name).filter(|c| !c.is_whitespace()).map(|c| c.to_ascii_lowercase());
    letters(one).eq(letters(other))
}

/// Samba reads the names of sections and parameters so.
fn with_single_spaces(name: &str) -> String {
    name.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The lines of a file, and of the files that it includes.
pub(super) fn lines(file: &Path) -> Result<Vec<Line>, String> {
    let mut reader = Reader { section: "global".to_owned(), ..Reader::default() };
    reader.read(file, file.parent().unwrap_or(file)).map(|()| reader.lines)
}

impl Reader {
    fn read(&mut self, file: &Path, folder: &Path) -> Result<(), String> {
        if !file.is_file() || !self.seen.insert(file.to_owned()) {
            return Ok(());
        }
        let text = read(file).map_err(|error| error.to_string())?;
        let mut rest = text.trim_start_matches('\u{feff}').lines().map(str::trim);
        while let Some(first) = rest.next() {
            if first.starts_with(['#', ';']) {
                continue;
            }
            let mut line = first.to_owned();
            while line.ends_with('\\') {
                line.pop();
                line.push_str(rest.next().unwrap_or_default());
            }
            if let Some((name, _)) = line.strip_prefix('[').and_then(|line| line.split_once(']')) {
                let is_global = ["global", "globals"].iter().any(|global| is_same_name(name, global));
                self.section = if is_global { "global".to_owned() } else { with_single_spaces(name) };
            } else if let Some((name, value)) = line.split_once('=') {
                let name = with_single_spaces(name).to_ascii_lowercase();
                let includes = ["include", "config file"].into_iter().find(|known| is_same_name(known, &name));
                let (name, value) = (includes.map_or(name, str::to_owned), value.trim());
                self.lines.push(Line { section: self.section.clone(), name, value: value.to_owned() });
                if includes.is_some() {
                    self.read(&folder.join(value.trim_matches('"')), folder)?;
                }
            }
        }
        // Several sections may include the same file.
        self.seen.remove(file);
        Ok(())
    }
}
