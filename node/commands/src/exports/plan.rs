//! The shares that an import adds, and its notes on all that it does not.

use std::fmt::Write as _;
use std::path::PathBuf;

use ipnet::IpNet;
use rpc::proto::v1::change_catalog_request::Change;
use serde::Serialize;
use tenure_catalog::{document, quoted};
use tenure_common::output::printable;
use toml::{Table, Value};

use super::clients::Rights;
use super::nested::{FormerExport, Outer};

/// Something that is not carried over, or the reason for which an export is left out.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Note {
    /// The export's path, or the place of something that has none.
    pub(super) export: String,
    pub(super) text: String,
}

#[derive(Debug)]
pub(super) struct Share {
    pub(super) name: String,
    /// The paths of the export. There is at least one.
    pub(super) paths: Vec<String>,
    /// Without symbolic links.
    pub(super) folder: PathBuf,
    pub(super) keys: Table,
    /// The keys that the export's clients give.
    pub(super) client_keys: Table,
    pub(super) rules: Vec<(IpNet, Rights)>,
    /// An earlier import has added it.
    pub(super) exists: bool,
    pub(super) outer: Option<Outer>,
}

#[derive(Debug, Default, Serialize)]
pub(super) struct Plan {
    #[serde(skip)]
    pub(super) shares: Vec<Share>,
    #[serde(skip)]
    pub(super) former_exports: Vec<FormerExport>,
    pub(super) not_carried: Vec<Note>,
    pub(super) left_out: Vec<Note>,
}

impl Plan {
    pub(super) fn note(&mut self, export: impl Into<String>, text: impl Into<String>) {
        self.not_carried.push(Note { export: export.into(), text: text.into() });
    }

    pub(super) fn note_left_out(&mut self, export: impl Into<String>, text: impl Into<String>) {
        self.left_out.push(Note { export: export.into(), text: text.into() });
    }

    pub(super) fn notes_for_people(&self) -> String {
        let mut lines = String::new();
        for (head, notes) in [("not carried over from", &self.not_carried), ("left out", &self.left_out)] {
            for Note { export, text } in notes {
                writeln!(lines, "{head} {}: {}", printable(export), printable(text)).expect("writing to a string");
            }
        }
        lines
    }

    pub(super) fn document(&self) -> Change {
        let shares: Vec<Table> = self.needed_shares().map(|share| share.keys.clone()).collect();
        let parts = [
            (document::PARTIAL.to_owned(), Value::from(true)),
            (document::EXISTING_FOLDERS.to_owned(), Value::from(true)),
            ("share".to_owned(), shares.into()),
        ];
        Change::Document(Table::from_iter(parts).to_string())
    }

    /// Leaves out the share that a refusal names first. False if it names none.
    pub(super) fn leave_out(&mut self, refusal: &str) -> bool {
        let mention = |share: &Share| refusal.find(&format!("share {}", quoted(&share.name)));
        let mentioned = self.shares.iter().enumerate().filter_map(|(index, share)| Some((mention(share)?, index)));
        let Some((_, index)) = mentioned.min() else { return false };
        let share = self.shares.remove(index);
        self.note_left_out(&share.paths[0], refusal.trim_end_matches(". Nothing was changed"));
        self.leave_out_wider_outer_shares();
        true
    }
}
