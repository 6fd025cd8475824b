//! What the lab writes to the standard input of a node that it has started with `--lifeline`.

/// What a demonstration writes before it goes, to leave its nodes running.
pub const KEEP: &str = "keep";
