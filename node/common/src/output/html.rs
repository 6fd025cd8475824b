//! Pages for browsers that need neither a script nor another file.

/// How they look, in light and dark.
pub const STYLE: &str = include_str!("page.css");

/// Text as HTML has it.
pub fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
