//! Reads the lines of exports(5), and the output of `exportfs -v`.

use tenure_catalog::quoted;

use super::options::is_known_to_linux;
use crate::exports::plan::Plan;
use crate::exports::tidy_path;

/// The longest word after a path that `exportfs` reads.
const WORD_BYTES_MAX: usize = 511;

#[derive(Debug)]
pub(in crate::exports) struct Line {
    pub(super) path: String,
    pub(super) entries: Vec<Entry>,
}

/// One client of a line.
#[derive(Debug)]
pub(super) struct Entry {
    /// Empty for options without a name, which hold for all machines.
    pub(super) name: String,
    /// The options that the line has for all its clients.
    pub(super) defaults: Vec<String>,
    pub(super) options: Vec<String>,
}

impl Entry {
    pub(super) fn all_options(&self) -> impl DoubleEndedIterator<Item = &String> {
        self.defaults.iter().chain(&self.options)
    }
}

/// A line together with its continuations.
#[derive(Debug, Default)]
struct WholeLine {
    number: usize,
    words: Vec<String>,
    word: String,
    is_in_quotes: bool,
    /// Why Linux ends the line although it seems to go on.
    early_end: Option<&'static str>,
}

impl WholeLine {
    fn end_word(&mut self) {
        if !self.word.is_empty() {
            self.words.push(std::mem::take(&mut self.word));
        }
    }

    /// Adds a line of the file. True if a backslash continues it.
    fn add(&mut self, text: &str) -> bool {
        let has_space_at_end = text.ends_with(char::is_whitespace);
        let text = text.trim_end();
        let continued = text.strip_suffix('\\');
        for character in continued.unwrap_or(text).chars().chain([' ']) {
            match character {
                '"' => self.is_in_quotes = !self.is_in_quotes,
                _ if self.is_in_quotes => self.word.push(character),
                '#' if self.word.is_empty() => return false,
                _ if character.is_whitespace() => self.end_word(),
                _ => self.word.push(character),
            }
        }
        if continued.is_some() && has_space_at_end {
            self.early_end = Some("a space follows the backslash, so Linux does not continue the line");
            return false;
        }
        continued.is_some()
    }
}

/// Replaces each backslash with three octal digits by its byte.
fn unescaped(word: &str) -> String {
    let mut bytes = Vec::new();
    let mut rest = word.as_bytes();
    while let [first, after @ ..] = rest {
        let digits = after.get(..3).and_then(|digits| std::str::from_utf8(digits).ok());
        let escaped = if *first == b'\\' { digits.and_then(|digits| u8::from_str_radix(digits, 8).ok()) } else { None };
        bytes.push(escaped.unwrap_or(*first));
        rest = &after[if escaped.is_some() { 3 } else { 0 }..];
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// True for a client as `exportfs -v` prints it, behind a tab and with each option that has a default.
fn is_printed_client(text: &str) -> bool {
    let client = text.trim();
    text.starts_with('\t') && !client.contains(char::is_whitespace) && client.contains("wdelay") && client.contains("root_squash")
}

/// Puts a path that `exportfs -v` has printed in quotes, because it leaves the path's spaces bare.
fn with_quoted_path(line: &str, next: Option<&str>) -> String {
    let (path, client) = line.split_at(line.find('\t').unwrap_or(line.len()));
    let is_printed = is_printed_client(if client.is_empty() { next.unwrap_or_default() } else { client });
    let is_bare = path.starts_with('/') && !path.contains('"') && !path.trim_end().ends_with('\\');
    if is_printed && is_bare { format!("\"{}\"{client}", path.trim_end()) } else { line.to_owned() }
}

fn lines_of(text: &str) -> Vec<WholeLine> {
    let texts: Vec<&str> = text.split('\n').collect();
    let mut lines: Vec<WholeLine> = Vec::new();
    let mut is_continued = false;
    for (index, text) in texts.iter().enumerate() {
        // exportfs puts the client of a long path on the next line.
        let is_indented_client = text.starts_with(char::is_whitespace) && !text.trim_start().starts_with(['/', '"']);
        let follows_path = lines.last().is_some_and(|line| line.words.len() == 1);
        let mut joins = is_indented_client && follows_path;
        if let Some(line) = lines.last_mut()
            && joins
            && !is_continued
            && (line.early_end.is_some() || text.contains('(') && !text.trim_start().starts_with('#') && !is_printed_client(text))
        {
            line.early_end.get_or_insert("the path's line lacks a backslash, so Linux ignores the next one");
            joins = false;
        }
        if !is_continued && !joins {
            lines.push(WholeLine { number: index + 1, ..WholeLine::default() });
        }
        let text = with_quoted_path(text, texts.get(index + 1).copied());
        is_continued = lines.last_mut().is_some_and(|line| line.add(&text));
    }
    lines
}

fn options_in(text: &str) -> Vec<String> {
    text.split_terminator(',').map(str::to_owned).collect()
}

/// Why Linux reads neither this word after a path, nor the rest of the file.
fn fatal_fault_of(word: &str) -> Option<String> {
    if word.len() > WORD_BYTES_MAX {
        return Some(format!("a client with its options has more than {WORD_BYTES_MAX} bytes"));
    }
    let options = match (word.strip_prefix('-'), word.split_once('(')) {
        (Some(options), _) => Some(options),
        (None, Some((_, options))) => options.strip_suffix(')'),
        (None, None) => return None,
    };
    let Some(options) = options else {
        return Some(format!("{} does not end with the parenthesis after its options, which may have no space", quoted(word)));
    };
    let unknown = options_in(options).into_iter().find(|option| !is_known_to_linux(option))?;
    Some(format!("Linux does not know the option {}", quoted(&unknown)))
}

fn entries_in(words: &[String]) -> Vec<Entry> {
    let mut defaults: Vec<String> = Vec::new();
    let mut clients = Vec::new();
    for word in words {
        if let Some(options) = word.strip_prefix('-') {
            defaults.extend(options_in(options));
            continue;
        }
        let (name, options) = word.split_once('(').unwrap_or((word, ""));
        clients.push(Entry {
            name: name.to_owned(),
            defaults: defaults.clone(),
            options: options_in(options.trim_end_matches(')')),
        });
    }
    clients
}

/// The exports that Linux reads from a file. Each part that it does not read gets a note.
pub(in crate::exports) fn read(text: &str, file: &str, plan: &mut Plan) -> Vec<Line> {
    const ADVICE: &str = "write a line such as /srv/media 10.0.0.0/24(rw)";
    let mut exports = Vec::new();
    for mut line in lines_of(text) {
        line.end_word();
        let Some(path) = line.words.first() else { continue };
        let place = format!("line {} of {file}", line.number);
        let mut fatal = line.words.iter().enumerate().skip(1).find_map(|(index, word)| Some((index, fatal_fault_of(word)?)));
        if line.is_in_quotes {
            fatal.get_or_insert((line.words.len() - 1, "a quote is not closed".to_owned()));
        }
        let end = fatal.as_ref().map(|(index, _)| *index);
        if let Some(why) = line.early_end {
            plan.note_left_out(&place, format!("{why}: {ADVICE}"));
        }
        let mut entries = entries_in(line.words.get(1..end.unwrap_or(line.words.len())).unwrap_or_default());
        // A line without a client is for all machines. That must not follow from a slip.
        if entries.is_empty() && end.is_none() && line.early_end.is_none() {
            entries = entries_in(&[&line.words[1..], &["*".to_owned()]].concat());
        } else if let Some(last) = line.words.last().filter(|word| end.is_none() && word.starts_with('-')) {
            let text =
                format!("Linux gives all machines the options {} at its end: if that is meant, write * after them", quoted(last));
            plan.note(&place, text);
        }
        if !path.starts_with('/') {
            plan.note_left_out(&place, format!("{} is no absolute path: {ADVICE}", quoted(path)));
        } else if !entries.is_empty() {
            exports.push(Line { path: tidy_path(&unescaped(path)), entries });
        }
        if let Some((_, fault)) = fatal {
            plan.note_left_out(place, format!("{fault}. Linux ignores the file from there on, and so does the import: {ADVICE}"));
            break;
        }
    }
    exports
}
