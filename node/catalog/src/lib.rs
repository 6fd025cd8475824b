//! The records of the cluster's catalog: their keys, the checks of a change, and their form as TOML. Nothing here does I/O.
//!
//! The lease table stores them as bytes ([`lease::Catalog`]). The daemon (`node/daemon/src/catalog`) makes changes through the log, and follows them.
//! Only the program `tenure` uses this crate, so it has no stable API.
#![expect(
    missing_docs,
    clippy::missing_panics_doc,
    reason = "only Tenure uses this crate, so a name that says it all needs no comment"
)]

mod access;
mod accounts;
pub mod authority;
pub mod certificates;
mod computer;
mod difference;
pub mod document;
mod domain;
mod draft;
mod edit;
mod exports;
mod former;
pub mod history;
mod idmap;
pub mod key;
mod keys;
mod members;
mod nesting;
mod permissions;
pub mod plan;
mod purpose;
mod record;
mod restrictions;
mod retention;
mod returning;
mod roles;
mod shares;
mod slips;
mod snapshots;
mod suggestion;
#[cfg(test)]
mod tests;
mod text;
mod units;
mod vacated;
mod values;

pub use self::shares::{address_of, overlap, server_rules, share_spec};
pub use accounts::{ADMINISTRATORS, Accounts, user_record};
pub use computer::{account, account_in, account_record, staged_account};
pub use difference::{ChangedValues, changed_values, differences};
pub use domain::{keytab, password_every, sid_map};
pub use draft::Draft;
pub use exports::WORLD;
pub use idmap::{HostIds, OWN_DOMAIN, id_map};
pub use keys::{Kind, Type};
pub use nesting::{OF_VOLUME, folder_of};
pub use purpose::Purpose;
pub use record::Record;
pub use retention::{AUDIT_KEEP_SINCE, snapshots_to_keep, tiers_to_keep};
pub use returning::Unrivalled;
pub use roles::{HELP_DESK_SINCE, staff_of};
pub use snapshots::{
    SECOND_SITE_SINCE, Schedule, TIERS, TierCounts, is_for_second_site, meets, snapshot_folder, snapshots_at_most,
};
pub use suggestion::nearest;
pub use text::{invisible_character, printable, quoted, trimmed_name};
pub use units::{Capacity, NotAValue, Period, Size, truth};
pub use values::{LIST_ITEMS_MAX, age_of, dialect, from_hex, hex, network};

/// Why a change was refused, as a sentence for operators. It never has a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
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
            Refusal::Invalid(why) if why.ends_with('?') => tonic::Status::invalid_argument(why + " Nothing was changed"),
            Refusal::Invalid(why) => tonic::Status::invalid_argument(why + ". Nothing was changed"),
            Refusal::Conflict(why) => tonic::Status::failed_precondition(why + ". Nothing was changed"),
        }
    }
}
