//! The fields of a form or of a query.

use std::collections::BTreeMap;

use identity::auth::PageRole;
use sha2::{Digest as _, Sha256};

/// The task of a form. Its field `action` has the name, as in `add-member`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::EnumString, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub(super) enum Action {
    Add,
    Set,
    Remove,
    AddMember,
    RemoveMember,
    AddViewer,
    RemoveViewer,
    AddToHelpDesk,
    RemoveFromHelpDesk,
    ResetPassword,
    CreateShare,
    Undo,
    TakeSnapshot,
    DeleteSnapshot,
    Restore,
    Scan,
    Close,
    EndSessions,
    Drain,
    Resume,
    ConfirmFence,
    LogOff,
}

impl Action {
    /// The lowest role that may send it.
    pub(super) fn needs(self) -> PageRole {
        if self == Action::LogOff {
            PageRole::Viewer
        } else if matches!(self, Action::Close | Action::ResetPassword | Action::Restore | Action::Scan) {
            PageRole::HelpDesk
        } else {
            PageRole::Administrator
        }
    }
}

/// Of two fields with one name the later counts, so a checked box overrides the hidden field before
/// it.
#[derive(Default)]
pub(super) struct Fields {
    values: BTreeMap<String, String>,
    /// A hash of the body, which identifies a form that is sent again.
    pub(super) id: u64,
}

impl Fields {
    pub(super) fn parse(bytes: &[u8]) -> Fields {
        let id = u64::from_le_bytes(*Sha256::digest(bytes).first_chunk().expect("SHA-256 has 32 bytes"));
        Fields { values: form_urlencoded::parse(bytes).into_owned().collect(), id }
    }

    pub(super) fn of(values: BTreeMap<String, String>) -> Fields {
        Fields { values, id: 0 }
    }

    pub(super) fn remove(&mut self, name: &str) -> Option<String> {
        self.values.remove(name)
    }

    pub(super) fn find(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.values.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// None if the form names no action, or an unknown one.
    pub(super) fn action(&self) -> Option<Action> {
        self.get("action").parse().ok()
    }

    /// Empty if the field is missing.
    pub(super) fn get(&self, name: &str) -> &str {
        self.find(name).unwrap_or_default()
    }
}

/// A path with a query.
pub(super) fn url(path: &str, query: &[(&str, &str)]) -> String {
    if query.is_empty() {
        return path.to_owned();
    }
    format!("{path}?{}", form_urlencoded::Serializer::new(String::new()).extend_pairs(query).finish())
}
