//! A client of NFS 4.1 (RFC 8881) that reads through file handles and opens from an earlier time.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use crate::common::{PATIENCE, until};

const GETATTR: u32 = 9;
const GETFH: u32 = 10;
const LOOKUP: u32 = 15;
const PUTFH: u32 = 22;
const PUTROOTFH: u32 = 24;
const READ: u32 = 25;
const CREATE_SESSION: u32 = 43;
const SEQUENCE: u32 = 53;

const DELAY: u32 = 10_008;
const FILEID_ATTRIBUTE: u32 = 20;
/// The bit of a record mark that ends a record (RFC 5531, 11).
const LAST_FRAGMENT: u32 = 1 << 31;
/// The stateid of a request without an open.
pub(super) const NO_OPEN: [u8; 16] = [0; 16];

/// A connection with one session, which has one slot.
pub(super) struct NfsClient {
    stream: TcpStream,
    uid: u32,
    session: Vec<u8>,
    sequence: u32,
}

impl NfsClient {
    /// Like Linux after a failover, the client makes a session under the id that it already has.
    /// Returns none while the node does not serve.
    pub(super) fn connect(address: &str, client_id: &[u8], uid: u32) -> Option<NfsClient> {
        let stream = TcpStream::connect(address).ok()?;
        stream.set_nodelay(true).ok()?;
        stream.set_read_timeout(Some(PATIENCE)).ok()?;
        let mut client = NfsClient { stream, uid, session: Vec::new(), sequence: 0 };

        let channel = words(&[0, 1 << 16, 1 << 16, 4096, 16, 1, 0]);
        let create = [&words(&[CREATE_SESSION])[..], client_id, &words(&[2, 0]), &channel, &channel, &words(&[0, 1, 0])].concat();
        let mut reply = client.compound(&[create])?;
        reply.succeeded()?;
        client.session = reply.take(16);
        Some(client)
    }

    /// The handle of a path, which begins with its share.
    pub(super) fn look_up(&mut self, path: &str) -> Vec<u8> {
        let mut operations = vec![words(&[PUTROOTFH])];
        for name in path.split('/') {
            operations.push([words(&[LOOKUP]), opaque(name.as_bytes())].concat());
        }
        operations.push(words(&[GETFH]));
        self.call(&operations).opaque()
    }

    pub(super) fn file_id(&mut self, handle: &[u8]) -> u64 {
        let mut reply = self.call(&[put(handle), words(&[GETATTR, 1, 1 << FILEID_ATTRIBUTE])]);
        let bitmap_words = reply.word();
        reply.take(4 * bitmap_words as usize);
        u64::from_be_bytes(reply.opaque().try_into().expect("a file id has 8 bytes"))
    }

    pub(super) fn read(&mut self, handle: &[u8], state: [u8; 16]) -> String {
        let read = [&words(&[READ])[..], &state, &words(&[0, 0, 4096])].concat();
        let mut reply = self.call(&[put(handle), read]);
        let _has_ended = reply.word();
        String::from_utf8_lossy(&reply.opaque()).into_owned()
    }

    /// Returns the result of the last operation. Those before it must return only their status.
    fn call(&mut self, operations: &[Vec<u8>]) -> Reply {
        until("an answer other than NFS4ERR_DELAY", || {
            let sequence = [&words(&[SEQUENCE])[..], &self.session, &words(&[self.sequence + 1, 0, 0, 0])].concat();
            let mut reply = self.compound(&[&[sequence], operations].concat()).expect("the node answers");
            if reply.succeeded().is_some() {
                self.sequence += 1;
            }
            if reply.status == DELAY {
                return None;
            }
            assert_eq!(reply.status, 0, "the status of the NFS request {operations:02x?}");
            // The rest of the result of SEQUENCE precedes the number and status of each operation.
            reply.take(36 + 8 * operations.len());
            Some(reply)
        })
    }

    /// Returns none if the connection is lost.
    fn compound(&mut self, operations: &[Vec<u8>]) -> Option<Reply> {
        let credential = [words(&[0]), opaque(b"workstation"), words(&[self.uid, self.uid, 0])].concat();
        // The call goes to procedure 1 of NFS 4, with `AUTH_SYS`.
        let head = [words(&[1, 0, 2, 100_003, 4, 1, 1]), opaque(&credential), words(&[0, 0])].concat();
        let call = [head, opaque(b""), words(&[1, length(operations)]), operations.concat()].concat();
        self.stream.write_all(&[words(&[LAST_FRAGMENT | length(&call)]), call].concat()).ok()?;

        let mut mark = [0; 4];
        self.stream.read_exact(&mut mark).ok()?;
        let mut unread = vec![0; (u32::from_be_bytes(mark) & !LAST_FRAGMENT) as usize];
        self.stream.read_exact(&mut unread).ok()?;
        let mut reply = Reply { status: 0, unread };
        let _rpc_header = reply.take(24);
        reply.status = reply.word();
        let _tag = reply.opaque();
        let _count = reply.word();
        Some(reply)
    }
}

struct Reply {
    /// The status of the whole COMPOUND.
    status: u32,
    unread: Vec<u8>,
}

impl Reply {
    fn take(&mut self, bytes: usize) -> Vec<u8> {
        self.unread.drain(..bytes).collect()
    }

    fn word(&mut self) -> u32 {
        u32::from_be_bytes(self.take(4).try_into().expect("a word has 4 bytes"))
    }

    fn opaque(&mut self) -> Vec<u8> {
        let length = self.word() as usize;
        let mut bytes = self.take(length.next_multiple_of(4));
        bytes.truncate(length);
        bytes
    }

    /// Reads the number and the status of the next operation. Returns none if that has failed.
    fn succeeded(&mut self) -> Option<()> {
        let _operation = self.word();
        if self.word() == 0 { Some(()) } else { None }
    }
}

fn length<T>(items: &[T]) -> u32 {
    u32::try_from(items.len()).expect("a request is short")
}

fn words(words: &[u32]) -> Vec<u8> {
    words.iter().flat_map(|word| word.to_be_bytes()).collect()
}

fn opaque(bytes: &[u8]) -> Vec<u8> {
    let mut encoded = [&words(&[length(bytes)]), bytes].concat();
    encoded.resize(encoded.len().next_multiple_of(4), 0);
    encoded
}

fn put(handle: &[u8]) -> Vec<u8> {
    [words(&[PUTFH]), opaque(handle)].concat()
}
