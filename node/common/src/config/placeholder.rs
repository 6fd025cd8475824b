//! Fills in the placeholders of a command's arguments.

/// An argument with each placeholder replaced by its value. A value stays text, even if it looks like a placeholder.
pub(crate) fn filled(argument: &str, values: &[(&str, &str)]) -> String {
    let mut parts = argument.split('{');
    let first = parts.next().unwrap_or_default().to_owned();
    parts.map(|part| format!("{{{part}")).fold(first, |done, part| {
        let known = values.iter().find_map(|(placeholder, value)| Some(format!("{value}{}", part.strip_prefix(placeholder)?)));
        done + &known.unwrap_or(part)
    })
}
