//! READDIR (RFC 8881, 18.23).

use crate::client::Client;
use crate::numbers::{Op, Status, attr};
use crate::ops::{Handle, op, read_dir, remove};
use crate::stage::{OTHER, SHARE, Stage};
use crate::xdr::Reader;

const PAGE_BYTES: u32 = 512;

/// A listing that a client has begun.
#[derive(Debug, Default)]
pub(crate) struct Listing {
    /// The names so far, with their file ids.
    entries: Vec<(String, u64)>,
    cookie: u64,
    verifier: u64,
}

impl Listing {
    /// Reads the next page. True if that is the last.
    pub(crate) fn turn(&mut self, client: &mut Client, folder: &Handle) -> bool {
        let mut page = client.on(folder, read_dir(self.cookie, self.verifier, PAGE_BYTES, &[attr::FILE_ID])).ok();
        assert!(page.0.len() <= PAGE_BYTES as usize);
        self.verifier = page.u64();
        while page.bool() {
            self.cookie = page.u64();
            let name = page.text();
            assert!(self.cookie > 2 && page.bitmap() == [attr::FILE_ID]);
            assert!(self.entries.iter().all(|(known, _)| *known != name), "{name} comes twice");
            self.entries.push((name, Reader(page.opaque()).u64()));
        }
        let is_last = page.bool();
        page.end();
        is_last
    }

    /// Reads the remaining pages. Returns all names, sorted.
    pub(crate) fn finish(mut self, client: &mut Client, folder: &Handle) -> Vec<String> {
        while !self.turn(client, folder) {}
        self.entries.sort();
        self.entries.into_iter().map(|(name, _)| name).collect()
    }
}

/// Makes the files for several pages. Returns their names, sorted.
pub(crate) fn fill(stage: &Stage) -> Vec<String> {
    (0..70).map(|number| format!("file {number:02}")).inspect(|name| stage.put(name, "")).collect()
}

#[test]
fn the_pages_have_each_name_once_while_the_client_deletes_what_it_has_seen() {
    let stage = Stage::new();
    let (names, mut client, mut listing) = (fill(&stage), stage.client("a"), Listing::default());
    let top = client.top.clone();
    assert!(!listing.turn(&mut client, &top));
    for (name, id) in &listing.entries {
        let file = client.find(name);
        assert_eq!(client.attribute(&file, attr::FILE_ID).u64(), *id);
        client.at_top(remove(name)).ok();
    }
    let left = names.len() - listing.entries.len();
    assert_eq!(Listing::default().finish(&mut client, &top).len(), left);
    assert_eq!(listing.finish(&mut client, &top), names);
}

#[test]
fn the_root_lists_the_shares_that_may_be_browsed() {
    for (browseable, expected) in [(true, &[OTHER, SHARE][..]), (false, &[SHARE])] {
        let stage = Stage::with_other(|share| share.browseable = browseable);
        let mut client = stage.client("a");
        let (root, other) = (client.handle_after(&[op(Op::PutRootFh)]), client.share(OTHER));
        assert_eq!(Listing::default().finish(&mut client, &root), expected);
        assert_eq!(Listing::default().finish(&mut client, &other), [""; 0]);
    }
}

#[test]
fn a_listing_needs_a_folder_a_cookie_and_room() {
    let stage = Stage::new();
    let mut client = stage.client("a");
    let file = client.create("f").file;
    assert_eq!(client.on(&file, read_dir(0, 0, PAGE_BYTES, &[])).status, Status::NotDir);
    assert_eq!(client.at_top(read_dir(1, 0, PAGE_BYTES, &[])).status, Status::BadCookie);
    assert_eq!(client.at_top(read_dir(0, 0, 20, &[])).status, Status::TooSmall);
    assert_eq!(client.at_top(read_dir(0, 0, PAGE_BYTES, &[attr::MODIFIED_SET])).status, Status::Inval);
}
