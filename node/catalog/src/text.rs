//! Text that an operator has typed, as messages show it.

/// Characters without width, which cannot be seen and are no spaces.
const UNSEEN: [char; 5] = ['\u{200b}', '\u{200c}', '\u{200d}', '\u{2060}', '\u{feff}'];

/// Advice for a line with a character such as the no-break space, which text copied from a web page often has.
pub fn invisible_character(line: &str) -> Option<String> {
    let unseen = line.chars().find(|char| (char.is_whitespace() && !char.is_ascii()) || UNSEEN.contains(char))?;
    Some(format!("the line has a character that cannot be seen (U+{:04X}): type it again", u32::from(unseen)))
}

/// A name without spaces at its ends, and without the byte order mark that a script passes on from
/// the first line of a list.
pub fn trimmed_name(name: &str) -> &str {
    name.trim_start_matches('\u{feff}').trim()
}

/// True for the characters that reverse the text after them, so that `gpj.exe` shows as `exe.jpg`.
fn changes_direction(character: char) -> bool {
    matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Escapes the characters with which a user's name for a file could steer the terminal, or pass for
/// another name.
pub fn printable(text: &str) -> String {
    text.chars()
        .map(|c| if c.is_control() || changes_direction(c) { c.escape_default().to_string() } else { c.to_string() })
        .collect()
}

/// A name or a value in a message: in quotes, with control characters escaped, and cut if it is long.
pub fn quoted(text: &str) -> String {
    const CHARS_MAX: usize = 100;
    let end = if text.chars().nth(CHARS_MAX).is_some() { "…" } else { "" };
    format!("'{}{end}'", printable(&text.chars().take(CHARS_MAX).collect::<String>()))
}
