//! Text that an operator has typed, as messages show it.

/// Characters without width, which cannot be seen and are no spaces.
const UNSEEN: [char; 5] = ['\u{200b}', '\u{200c}', '\u{200d}', '\u{2060}', '\u{feff}'];

/// Advice for a line with a character such as the no-break space, which text copied from a web page often has.
pub fn invisible_character(line: &str) -> Option<String> {
    let unseen = line.chars().find(|char| (char.is_whitespace() && !char.is_ascii()) || UNSEEN.contains(char))?;
    Some(format!("the line has a character that cannot be seen (U+{:04X}): type it again", u32::from(unseen)))
}

/// Escapes control characters, with which a name that a user has chosen could steer the terminal.
pub fn printable(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { c.escape_default().to_string() } else { c.to_string() }).collect()
}

/// A name or a value in a message: in quotes, with control characters escaped, and cut if it is long.
pub fn quoted(text: &str) -> String {
    const CHARS_MAX: usize = 100;
    let end = if text.chars().nth(CHARS_MAX).is_some() { "…" } else { "" };
    format!("'{}{end}'", printable(&text.chars().take(CHARS_MAX).collect::<String>()))
}
