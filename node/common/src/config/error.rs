//! What can be wrong with a configuration.

use std::path::PathBuf;

use tenure_catalog::Kind;

use crate::exit::Failure;

/// Why the node does not start with this configuration. Each text says where and, if it can be known, what to write instead.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The file is not there, or may not be read.
    #[error("cannot read the configuration {}: {why}", file.display())]
    Unreadable {
        /// The file.
        file: PathBuf,
        /// The error of the operating system.
        why: String,
    },
    /// A key that does not exist.
    #[error("{}:{line}: there is no key '{key}'{}", file.display(), advice(key, near.as_deref()))]
    UnknownKey {
        /// The file.
        file: PathBuf,
        /// The line, from 1 on.
        line: usize,
        /// The key as written, with its table.
        key: String,
        /// The key that may have been meant.
        near: Option<String>,
    },
    /// The text is no TOML, or a value is not of its key's kind.
    #[error("{}:{line}: {}{why}", file.display(), key.as_ref().map(|key| format!("{key}: ")).unwrap_or_default())]
    Value {
        /// The file.
        file: PathBuf,
        /// The line, from 1 on.
        line: usize,
        /// The key, if the text could be read that far.
        key: Option<String>,
        /// What is expected.
        why: String,
    },
    /// A key without which no node can run.
    #[error("'{key}' is not set: write {example} in the configuration, or set {variable}, or give {flag}")]
    Missing {
        /// The key.
        key: &'static str,
        /// A line of the file that sets it.
        example: &'static str,
        /// The environment variable that sets it.
        variable: &'static str,
        /// The flag that sets it.
        flag: &'static str,
    },
    /// A name that stands for no address, at least not now.
    #[error(
        "{key} ({place}) cannot be resolved: {why}; write the address, as in \"10.0.0.1:7101\", or fix name resolution on this \
         machine"
    )]
    Nowhere {
        /// The key.
        key: &'static str,
        /// The address in the configuration.
        place: String,
        /// The error of the operating system.
        why: String,
    },
    /// Values that are each possible but do not go together.
    #[error("{0}")]
    Relation(String),
}

impl ConfigError {
    /// The line of the file that is wrong; 0 if it is none.
    pub(super) fn line(&self) -> usize {
        match self {
            ConfigError::UnknownKey { line, .. } | ConfigError::Value { line, .. } => *line,
            ConfigError::Unreadable { .. }
            | ConfigError::Missing { .. }
            | ConfigError::Nowhere { .. }
            | ConfigError::Relation(_) => 0,
        }
    }

    /// Whether the other fault is there only because of this one: a key is missing that could not be read.
    pub(super) fn explains(&self, other: &ConfigError) -> bool {
        let ConfigError::Missing { key: missing, .. } = other else { return false };
        match self {
            ConfigError::Unreadable { .. } | ConfigError::Value { key: None, .. } => true,
            ConfigError::UnknownKey { near, .. } => near.as_deref() == Some(missing),
            ConfigError::Value { key, .. } => key.as_deref() == Some(missing),
            ConfigError::Missing { .. } | ConfigError::Nowhere { .. } | ConfigError::Relation(_) => false,
        }
    }
}

/// Advice for an operator who has written an unknown key.
fn advice(key: &str, near: Option<&str>) -> String {
    let of_catalog = [("share.", Kind::Share, "share set NAME"), ("smb.", Kind::Server, "server set")].into_iter().find_map(
        |(table, kind, command)| {
            let (key, _) = kind.keys().iter().find(|(known, _)| key.strip_prefix(table) == Some(known))?;
            Some(format!("; it is a key of the cluster's catalog: tenure {command} {key}=VALUE, as docs/catalog.md says"))
        },
    );
    of_catalog.or_else(|| near.map(|near| format!("; did you mean '{near}'?"))).unwrap_or_default()
}

impl From<ConfigError> for Failure {
    fn from(error: ConfigError) -> Failure {
        let why = error.to_string();
        // Name servers can be away for a while, and the service manager starts the node again.
        if matches!(error, ConfigError::Nowhere { .. }) { Failure::Unavailable(why) } else { Failure::Usage(why) }
    }
}
