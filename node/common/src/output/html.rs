//! Pages for browsers that need neither a script nor another file.

/// How they look, in light and dark.
pub const STYLE: &str = include_str!("page.css");
