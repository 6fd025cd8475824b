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
        let bytes = std::fs::read(file).map_err(|error| format!("cannot read {}: {error}", file.display()))?;
        let text = String::from_utf8_lossy(&bytes);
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
