//! Lets Linux keep the data that it has written in its cache.
//!
//! Linux sends its writes out of order. It keeps the attributes in the reply to the write that
//! reaches furthest, and ignores those of writes that land later. So the reply to COMMIT looks like
//! another client's change, unless it names the kept attributes as those from before.

use std::time::SystemTime;

use files::posix::InodeAttributes;

use super::attributes::time_of;
use crate::xdr::Writer;

/// A wcc_attr: the attributes by which a client notices changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Version {
    changed: SystemTime,
    written: SystemTime,
    size: u64,
}

impl Version {
    fn of(file: &InodeAttributes) -> Version {
        Version { changed: file.stat.changed, written: file.stat.written, size: file.stat.size }
    }

    /// Appends a pre_op_attr.
    pub(super) fn encode(version: Option<Version>, out: &mut Vec<u8>) {
        out.flag(version.is_some());
        if let Some(Version { changed, written, size }) = version {
            [written, changed].map(time_of).as_flattened().iter().fold(out.u64(size), |out, word| out.u32(*word));
        }
    }
}

/// The replies to a client's writes through one open, since its last COMMIT.
#[derive(Debug, Default)]
pub(super) struct OwnWrites {
    /// The end of the write that reaches furthest, and the version in its reply.
    furthest: Option<(u64, Version)>,
    newest: Option<Version>,
}

impl OwnWrites {
    pub(super) fn note(&mut self, end: u64, after: &InodeAttributes) {
        self.furthest = self.furthest.max(Some((end, Version::of(after))));
        self.newest = self.newest.max(Some(Version::of(after)));
    }

    /// The version that the client has kept. None if the file has changed since the client's last write.
    pub(super) fn kept_by_client(self, now: &InodeAttributes) -> Option<Version> {
        self.furthest.filter(|_| self.newest == Some(Version::of(now))).map(|(_, version)| version)
    }
}
