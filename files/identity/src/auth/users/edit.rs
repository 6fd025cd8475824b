//! Changing a file of users: a line is replaced, added or taken out, and all others stay as they are.

use lease::case;

use super::table::{content, second_sid};
use super::{USER_NAME_CHARS_MAX, ntlm};

/// Characters that Windows allows in no name of a user, besides control characters. `:` would also end the name in the file.
pub const NOT_IN_NAMES: &[char] = &['"', '/', '\\', '[', ']', ':', ';', '|', '=', ',', '+', '*', '?', '<', '>'];

/// The text of a file of users after a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Changed {
    /// The whole file.
    pub text: String,
    /// The user's name as the file had it before; none if he was not there.
    pub before: Option<String>,
}

/// Checks that a new user may be called so.
///
/// # Errors
/// Why not, as what follows the name in a sentence.
pub fn check_user_name(name: &str) -> Result<(), &'static str> {
    if name.is_empty() {
        return Err("is empty");
    }
    if name.chars().count() > USER_NAME_CHARS_MAX {
        return Err("is longer than the 256 characters that SMB has for it");
    }
    if name.chars().any(|char| char.is_control() || char == '\u{feff}') {
        return Err("has characters that cannot be seen");
    }
    if name.contains(NOT_IN_NAMES) {
        return Err(
            "has a character that no SMB client allows in the name of a user: none of \" / \\ [ ] : ; | = , + * ? < > may be there",
        );
    }
    if name.trim() != name {
        return Err("begins or ends with a space, which the file of users does not keep");
    }
    if name.starts_with('#') {
        return Err("begins with #, which makes its line a comment of the file of users");
    }
    if name.chars().all(|char| ['.', ' '].contains(&char)) {
        return Err("consists of dots");
    }
    Ok(())
}

/// Gives a user this NT hash. One who is there keeps his SID and his groups, and can log on even if his line of smbpasswd said otherwise.
pub fn with_password(text: &str, name: &str, nt_hash: &[u8; 16]) -> Changed {
    let hash = format!("{:032x}", u128::from_be_bytes(*nt_hash));
    let mut before = None;
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    for line in &mut lines {
        let Some(there) = name_in(line).filter(|there| case::same(there, name)) else { continue };
        before = Some(there.to_owned());
        *line = with_hash(line, &hash);
    }
    if before.is_none() {
        let line = format!("{name}:{hash}");
        let has_twin = lines.iter().any(|other| is_twin(other, name));
        lines.push(if has_twin { with_second_sid(&line) } else { line });
    }
    Changed { text: joined(&lines), before }
}

/// Takes a user out.
pub fn without_user(text: &str, name: &str) -> Changed {
    let mut before = None;
    let (mut lines, mut frees_sid) = (Vec::new(), false);
    for line in text.lines() {
        match name_in(line).filter(|there| case::same(there, name)) {
            Some(there) => {
                before = Some(there.to_owned());
                frees_sid = has_derived_sid(line);
            }
            // This user would otherwise get the SID of the removed one.
            None if frees_sid && is_twin(line, name) => lines.push(with_second_sid(line)),
            None => lines.push(line.to_owned()),
        }
    }
    Changed { text: joined(&lines), before }
}

fn joined(lines: &[String]) -> String {
    lines.iter().flat_map(|line| [line.as_str(), "\n"]).collect()
}

/// True if the line's user derives the SID from a name that gives the same one as `name`.
fn is_twin(line: &str, name: &str) -> bool {
    let collides = |there: &str| !(there.is_ascii() && name.is_ascii()) && ntlm::unicode_upper(there) == ntlm::unicode_upper(name);
    name_in(line).is_some_and(collides) && has_derived_sid(line)
}

/// True if the line names no SID. A line of smbpasswd never does.
fn has_derived_sid(line: &str) -> bool {
    let fields: Vec<&str> = content(line).split(':').map(str::trim).collect();
    !matches!(fields[..], [_, _, sid] | [_, _, sid, _] if !sid.is_empty())
}

/// The line with its user's [second SID](second_sid) written out, so that the SID no longer depends on other lines.
fn with_second_sid(line: &str) -> String {
    let line = line.trim();
    let (content, comment) = line.split_at(content(line).len());
    match content.split(':').collect::<Vec<_>>()[..] {
        [name, hash, _, groups] => format!("{name}:{hash}:{}:{groups}{comment}", second_sid(name.trim())),
        // The account cannot log on, so it has no SID.
        [_, _, _, hash, flags, ..] if flags.contains(['D', 'N']) || hash.starts_with("XXXX") => line.to_owned(),
        [name, hash] | [name, hash, _] | [name, _, _, hash, _, ..] => format!("{name}:{hash}:{}{comment}", second_sid(name.trim())),
        _ => line.to_owned(),
    }
}

/// Whose line it is.
fn name_in(line: &str) -> Option<&str> {
    content(line).split_once(':').map(|(name, _)| name.trim())
}

/// The line with another hash, and everything else as it was.
fn with_hash(line: &str, hash: &str) -> String {
    let line = line.trim();
    let (content, comment) = line.split_at(content(line).len());
    let mut fields: Vec<&str> = content.split(':').collect();
    let no_lm_hash = "X".repeat(32);
    match fields.as_mut_slice() {
        // smbpasswd: name, uid, LM hash, NT hash, flags, time of the last change.
        [_, _, lm, nt, account, ..] => (*lm, *nt, *account) = (&no_lm_hash, hash, "[U          ]"),
        [_, nt, ..] => *nt = hash,
        _ => {}
    }
    fields.join(":") + comment
}
