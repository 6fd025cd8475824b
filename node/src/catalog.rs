//! The records of the cluster's catalog: their keys, the checks of a change, and their form as TOML. Nothing here does I/O.
//!
//! The lease table stores them as bytes ([`lease::Catalog`]). `serve/catalog` makes changes through the log, and has the node follow them.

mod accounts;
pub(crate) mod certificates;
mod difference;
pub(crate) mod document;
mod draft;
mod edit;
mod keys;
mod members;
mod nesting;
mod permissions;
mod record;
mod shares;
mod snapshots;
#[cfg(test)]
mod tests;
mod values;

pub(crate) use accounts::{Accounts, user_record};
pub(crate) use difference::differences;
pub(crate) use draft::Draft;
pub(crate) use keys::{Kind, Type};
pub(crate) use nesting::folder_of;
pub(crate) use record::Record;
pub(crate) use shares::{address_of, needed_level, overlap, server_rules, share_record, share_spec};
pub(crate) use snapshots::{Schedule, meets, snapshot_folder};
pub(crate) use values::{dialect, from_hex, hex, network};

/// Nodes that know this rule level heed revoked certificates and rate limits.
pub(crate) const GUARDS_SINCE: u32 = lease::FENCING_SINCE;

/// Why a change was refused, as a sentence for operators. It never has a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refusal {
    /// A key, a name or a value is wrong in itself.
    #[error("{0}")]
    Invalid(String),
    /// The change does not fit the catalog as it is.
    #[error("{0}")]
    Conflict(String),
}

impl From<Refusal> for tonic::Status {
    fn from(refusal: Refusal) -> tonic::Status {
        match refusal {
            Refusal::Invalid(why) => tonic::Status::invalid_argument(why + ". Nothing was changed"),
            Refusal::Conflict(why) => tonic::Status::failed_precondition(why + ". Nothing was changed"),
        }
    }
}

/// A name or a value in a message: in quotes, with control characters escaped, and cut if it is long.
pub(crate) fn quoted(text: &str) -> String {
    const CHARS_MAX: usize = 100;
    let end = if text.chars().nth(CHARS_MAX).is_some() { "…" } else { "" };
    format!("'{}{end}'", crate::output::printable(&text.chars().take(CHARS_MAX).collect::<String>()))
}
