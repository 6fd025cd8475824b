//! Changes of the catalog in the table.

use prost::Message as _;

use crate::catalog::{Catalog, CatalogKey, CatalogPiece, Edits, Head, PIECES_MAX};
use crate::settings::Settings;
use crate::snapshot::RecordOf;
use crate::state::State;

/// Changes whose ids the catalog remembers. A node looks for its change within seconds.
const REMEMBERED: usize = 256;

impl State {
    /// The records that operators keep in the cluster.
    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// Stores a record. Without bytes it removes the record.
    pub(crate) fn put_in_catalog(&mut self, key: CatalogKey, value: &[u8]) {
        let before = self.catalog.put(key, Some(value).filter(|value| !value.is_empty()));
        RecordOf::of_catalog(key, before.as_deref().unwrap_or_default()).for_each(|record| self.digest.subtract(&record));
        RecordOf::of_catalog(key, value).for_each(|record| self.digest.add(&record));
        self.touched.note(key.bucket().group());
    }

    /// Keeps a piece, and makes the change with the last one. A piece that is out of order or of another version does nothing.
    pub(crate) fn take_piece(&mut self, piece: &CatalogPiece) {
        let mut head = self.catalog.head();
        let follows = (piece.hash, piece.number) == (head.waiting_hash, head.waiting);
        if piece.base != head.version || piece.number >= PIECES_MAX || piece.number != 0 && !follows {
            return;
        }
        if piece.number == 0 {
            self.take_waiting(&mut head);
        }
        if piece.last {
            let bytes = [self.take_waiting(&mut head), piece.bytes.clone()].concat();
            if let Ok(edits) = Edits::decode(bytes.as_slice()) {
                self.edit_catalog(&edits);
                head.version += 1;
                head.made.push(piece.change);
                head.made.drain(..head.made.len().saturating_sub(REMEMBERED));
            }
        } else {
            self.put_in_catalog(CatalogKey::of_piece(piece.number), &piece.bytes);
            (head.waiting_hash, head.waiting) = (piece.hash, piece.number + 1);
        }
        self.put_in_catalog(CatalogKey::HEAD, &head.encode_to_vec());
    }

    /// Removes the pieces that wait, and returns their bytes.
    fn take_waiting(&mut self, head: &mut Head) -> Vec<u8> {
        let mut bytes = Vec::new();
        for key in (0..head.waiting.min(PIECES_MAX)).map(CatalogKey::of_piece) {
            bytes.extend_from_slice(self.catalog.get(key).unwrap_or_default());
            self.put_in_catalog(key, &[]);
        }
        (head.waiting_hash, head.waiting) = (0, 0);
        bytes
    }

    fn edit_catalog(&mut self, edits: &Edits) {
        for (key, value) in edits.records() {
            self.put_in_catalog(key, value);
        }
        if let Some(shares) = &edits.shares {
            let (mut settings, before) = (self.settings().clone(), self.catalog.shares());
            settings.shares.retain(|id, _| !before.settings.contains_key(id));
            self.put_in_catalog(CatalogKey::SHARES, shares);
            self.keep_tracking_writes(&self.catalog.shares().settings);
            self.configure_below_catalog(settings);
        }
    }

    /// Takes these settings, but for the shares on which the catalog decides.
    pub(crate) fn configure_below_catalog(&mut self, mut settings: Settings) {
        let of_catalog = self.catalog.shares();
        if of_catalog.exclusive {
            settings.shares.clear();
        }
        settings.shares.extend(of_catalog.settings);
        self.configure(settings);
    }
}
