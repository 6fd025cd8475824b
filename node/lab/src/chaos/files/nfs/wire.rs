//! The COMPOUND of NFSv4.1 and 4.2 (RFC 8881, 7862) in XDR, as far as the client needs it. It shares no code with the server that it tests.

use super::super::actor::SUCCESS;

pub(super) const CLOSE: u32 = 4;
pub(super) const COMMIT: u32 = 5;
pub(super) const DELEGRETURN: u32 = 8;
pub(super) const GETATTR: u32 = 9;
pub(super) const GETFH: u32 = 10;
pub(super) const LOCK: u32 = 12;
pub(super) const LOCKT: u32 = 13;
pub(super) const LOCKU: u32 = 14;
pub(super) const LOOKUP: u32 = 15;
pub(super) const OPEN: u32 = 18;
pub(super) const PUTFH: u32 = 22;
pub(super) const PUTROOTFH: u32 = 24;
pub(super) const READ: u32 = 25;
pub(super) const READDIR: u32 = 26;
pub(super) const REMOVE: u32 = 28;
pub(super) const RENAME: u32 = 29;
pub(super) const SAVEFH: u32 = 32;
pub(super) const WRITE: u32 = 38;
pub(super) const BIND_CONN_TO_SESSION: u32 = 41;
pub(super) const EXCHANGE_ID: u32 = 42;
pub(super) const CREATE_SESSION: u32 = 43;
pub(super) const SEQUENCE: u32 = 53;
pub(super) const TEST_STATEID: u32 = 55;
pub(super) const RECLAIM_COMPLETE: u32 = 58;
pub(super) const COPY: u32 = 60;
pub(super) const GETXATTR: u32 = 72;
pub(super) const SETXATTR: u32 = 73;
pub(super) const CB_RECALL: u32 = 4;
pub(super) const CB_SEQUENCE: u32 = 11;

pub(super) const BAD_STATEID: u32 = 10_025;

/// The longest request and the longest reply of a session.
pub(super) const MESSAGE_BYTES_MAX: u32 = 128 * 1024;
/// The bit of a record mark that ends a record.
pub(super) const LAST_FRAGMENT: u32 = 1 << 31;
/// The user and the group of the client. No SMB user has this id, so an ACL takes the client for a stranger.
const UID: u32 = 1000;

const STATUSES: [(u32, &str); 22] = [
    (0, SUCCESS),
    (1, "PERM"),
    (2, "NOENT"),
    (5, "IO"),
    (13, "ACCESS"),
    (17, "EXIST"),
    (22, "INVAL"),
    (27, "FBIG"),
    (28, "NOSPC"),
    (70, "STALE"),
    (10_006, "SERVERFAULT"),
    (10_008, "DELAY"),
    (10_010, "DENIED"),
    (10_013, "GRACE"),
    (10_015, "SHARE_DENIED"),
    (10_022, "STALE_CLIENTID"),
    (10_024, "OLD_STATEID"),
    (BAD_STATEID, "BAD_STATEID"),
    (10_052, "BADSESSION"),
    (10_054, "COMPLETE_ALREADY"),
    (10_063, "SEQ_MISORDERED"),
    (10_068, "RETRY_UNCACHED_REP"),
];

pub(super) fn status_name(code: u32) -> String {
    STATUSES.iter().find(|(known, _)| *known == code).map_or_else(|| format!("NFS error {code}"), |(_, name)| (*name).to_owned())
}

/// The operations of a request.
#[derive(Debug, Default)]
pub(super) struct Operations {
    count: u32,
    bytes: Vec<u8>,
}

impl Operations {
    /// Begins with the file or folder that has this handle.
    pub(super) fn at(handle: &[u8]) -> Operations {
        Operations::default().then(PUTFH).opaque(handle)
    }

    /// Begins the next operation.
    pub(super) fn then(mut self, operation: u32) -> Operations {
        self.count += 1;
        self.words(&[operation])
    }

    pub(super) fn words(mut self, words: &[u32]) -> Operations {
        self.bytes.extend(words.iter().flat_map(|word| word.to_be_bytes()));
        self
    }

    pub(super) fn long(self, number: u64) -> Operations {
        self.fixed(&number.to_be_bytes())
    }

    pub(super) fn fixed(mut self, bytes: &[u8]) -> Operations {
        self.bytes.extend(bytes);
        self.bytes.resize(self.bytes.len().next_multiple_of(4), 0);
        self
    }

    pub(super) fn opaque(self, bytes: &[u8]) -> Operations {
        self.words(&[length(bytes)]).fixed(bytes)
    }

    pub(super) fn followed_by(mut self, others: &Operations) -> Operations {
        self.count += others.count;
        self.fixed(&others.bytes)
    }

    /// The call of ONC RPC that carries the request, with `AUTH_SYS`.
    pub(super) fn call(&self, xid: u32, minor_version: u32) -> Vec<u8> {
        let credential = Operations::default().words(&[0]).opaque(b"chaos").words(&[UID, UID, 0]);
        let head = Operations::default().words(&[xid, 0, 2, 100_003, 4, 1, 1]).opaque(&credential.bytes);
        head.words(&[0, 0, 0, minor_version, self.count]).fixed(&self.bytes).bytes
    }

    pub(super) fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }
}

fn length(bytes: &[u8]) -> u32 {
    u32::try_from(bytes.len()).expect("a request is short")
}

/// The unread part of a reply. Each method returns none past its end.
#[derive(Debug)]
pub(super) struct Results {
    bytes: Vec<u8>,
    at: usize,
}

impl Results {
    pub(super) fn new(bytes: Vec<u8>) -> Results {
        Results { bytes, at: 0 }
    }

    pub(super) fn skip(&mut self, bytes: usize) -> Option<&mut Results> {
        self.at += bytes;
        (self.at <= self.bytes.len()).then_some(self)
    }

    pub(super) fn fixed<const N: usize>(&mut self) -> Option<[u8; N]> {
        let bytes = *self.bytes.get(self.at..)?.first_chunk()?;
        self.skip(N).map(|_| bytes)
    }

    pub(super) fn word(&mut self) -> Option<u32> {
        self.fixed().map(u32::from_be_bytes)
    }

    pub(super) fn long(&mut self) -> Option<u64> {
        self.fixed().map(u64::from_be_bytes)
    }

    pub(super) fn opaque(&mut self) -> Option<Vec<u8>> {
        let length = self.word()? as usize;
        let bytes = self.bytes.get(self.at..self.at + length)?.to_vec();
        self.skip(length.next_multiple_of(4)).map(|_| bytes)
    }

    pub(super) fn skip_bitmap(&mut self) -> Option<&mut Results> {
        let words = self.word()? as usize;
        self.skip(4 * words)
    }

    /// Goes to the result of this operation. Those before it must have nothing but a status.
    pub(super) fn of(&mut self, operation: u32) -> Option<&mut Results> {
        while self.fixed::<8>()?[..4] != operation.to_be_bytes() {}
        Some(self)
    }

    /// A stateid with the sequence number 0, which stands for the newest (RFC 8881, 8.2.2).
    pub(super) fn state(&mut self) -> Option<[u8; 16]> {
        let mut state = self.fixed::<16>()?;
        state[..4].fill(0);
        Some(state)
    }
}

/// The results of an OPEN and a GETFH.
pub(super) struct Opened {
    pub(super) state: [u8; 16],
    pub(super) delegation: Option<[u8; 16]>,
    pub(super) handle: Vec<u8>,
}

impl Opened {
    pub(super) fn decode(results: &mut Results) -> Option<Opened> {
        let state = results.of(OPEN)?.state()?;
        // The folder's change, the flags and the attributes that were set precede the kind of delegation.
        let delegation = match results.skip(24)?.skip_bitmap()?.word()? {
            0 => None,
            kind @ (1 | 2) => {
                let state = results.fixed()?;
                // The flag for a recall, the limit of a writer's cache, and an ACE.
                results.skip(if kind == 1 { 16 } else { 28 })?.opaque()?;
                Some(state)
            }
            _ => return None,
        };
        Some(Opened { state, delegation, handle: results.of(GETFH)?.opaque()? })
    }
}
