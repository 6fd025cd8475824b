//! A client: a connection that carries COMPOUNDs and callbacks, and a session on it.

use std::collections::VecDeque;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use crate::gss::{Context, DATA};
use crate::numbers::{BOTH, CallbackOp, Op, Status};
use crate::ops::{ANONYMOUS, Handle, Open, StateId, lookup, op, open, put, read};
use crate::stage::{PATIENCE, SHARE};
use crate::xdr::{Reader, Xdr, xdr};

pub(crate) const NFS_PROGRAM: u32 = 100_003;
pub(crate) const LAST_FRAGMENT: u32 = 1 << 31;
pub(crate) const CALLBACK_PROGRAM: u32 = 0x4000_0000;
const TAG: &str = "a tag";

/// The reply to a COMPOUND.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Reply {
    pub(crate) status: Status,
    /// The number of results.
    pub(crate) count: usize,
    pub(crate) results: Reader,
}

impl Reply {
    /// The results of a COMPOUND that has to succeed.
    #[track_caller]
    pub(crate) fn ok(self) -> Reader {
        assert_eq!(self.status, Status::Ok);
        self.results
    }

    /// Goes on to the body of the last result. The results before it must have no body, except for SEQUENCE.
    #[track_caller]
    fn at_last(mut self, ops: &[Xdr]) -> Reply {
        assert_eq!(self.count, ops.len(), "an earlier operation has failed with {:?}", self.status);
        for (index, sent) in ops.iter().enumerate() {
            let (sent, is_last) = (Op::of(Reader(sent.0[..4].to_vec()).u32()), index + 1 == ops.len());
            assert_eq!(self.results.result(sent), if is_last { self.status } else { Status::Ok });
            if sent == Op::Sequence && !is_last {
                self.results.fixed::<36>();
            }
        }
        self
    }
}

impl Reader {
    /// Reads the start of the next result, which has to be that of this operation.
    #[track_caller]
    pub(crate) fn result(&mut self, op: Op) -> Status {
        assert_eq!(Op::of(self.u32()), op);
        Status::of(self.u32())
    }
}

#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) address: SocketAddr,
    pub(crate) stream: TcpStream,
    /// The uid and gid of the next calls.
    pub(crate) uid: u32,
    /// With a context, the next calls have RPCSEC_GSS.
    pub(crate) context: Option<Context>,
    pub(crate) minor_version: u32,
    xid: u32,
    /// The server's calls that have come before a reply.
    callbacks: VecDeque<Reader>,
}

impl Connection {
    pub(crate) fn to(address: SocketAddr) -> Connection {
        let stream = TcpStream::connect(address).expect("the server listens");
        stream.set_read_timeout(Some(PATIENCE)).and_then(|()| stream.set_nodelay(true)).expect("a socket has these options");
        Connection { address, stream, uid: 1000, context: None, minor_version: 2, xid: 0, callbacks: VecDeque::new() }
    }

    pub(crate) fn send_record(&mut self, record: &Xdr) -> std::io::Result<()> {
        let mark = LAST_FRAGMENT | u32::try_from(record.0.len()).expect("a short record");
        self.stream.write_all(&xdr().u32(mark).then(record).0)
    }

    pub(crate) fn read_record(&mut self) -> std::io::Result<Reader> {
        let mut mark = [0; 4];
        self.stream.read_exact(&mut mark)?;
        let length = u32::from_be_bytes(mark).checked_sub(LAST_FRAGMENT).expect("a record in one fragment");
        let mut record = vec![0; length as usize];
        self.stream.read_exact(&mut record).map(|()| Reader(record))
    }

    /// A call of COMPOUND.
    pub(crate) fn pack(&mut self, ops: &[Xdr]) -> Xdr {
        self.xid += 1;
        let arguments = ops.iter().fold(xdr().opaque(TAG).u32(self.minor_version).count(ops.len()), Xdr::then);
        if let Some(context) = &self.context {
            return context.header(self.xid, DATA).then(&context.protect(&arguments));
        }
        let credential = xdr().u32(0).opaque("machine").words(&[self.uid, self.uid, 0]);
        let head = xdr().words(&[self.xid, 0, 2, NFS_PROGRAM, 4, 1, 1]).opaque(credential.0).words(&[0, 0]);
        head.then(&arguments)
    }

    pub(crate) fn send(&mut self, ops: &[Xdr]) {
        let call = self.pack(ops);
        self.send_record(&call).expect("the server reads");
    }

    /// The reply to the last call.
    pub(crate) fn receive(&mut self) -> Reply {
        let mut record = self.read_record().expect("a reply");
        while record.0[4..8] == [0; 4] {
            self.callbacks.push_back(record);
            record = self.read_record().expect("a reply");
        }
        if let Some(context) = &self.context {
            record = context.unprotect(record);
        }
        assert_eq!(record.words(), [self.xid, 1, 0, 0, 0, 0], "an accepted call");
        let status = Status::of(record.u32());
        assert_eq!(record.text(), TAG);
        Reply { status, count: record.u32() as usize, results: record }
    }

    /// Sends a COMPOUND, and returns all its results.
    pub(crate) fn compound(&mut self, ops: &[Xdr]) -> Reply {
        self.send(ops);
        self.receive()
    }

    /// Sends a COMPOUND that has to reach its last operation, and returns the body of that result.
    #[track_caller]
    pub(crate) fn run(&mut self, ops: &[Xdr]) -> Reply {
        self.compound(ops).at_last(ops)
    }
}

pub(crate) fn exchange_id(name: &str, verifier: u64) -> Xdr {
    op(Op::ExchangeId).u64(verifier).opaque(name).words(&[0, 0, 0])
}

/// What a client asks of CREATE_SESSION.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Terms {
    /// The longest request and reply.
    pub(crate) bytes: u32,
    pub(crate) cached_bytes: u32,
    pub(crate) operations: u32,
    pub(crate) slots: u32,
    pub(crate) back_channel: bool,
}

/// Without a back channel a client gets no delegations.
pub(crate) const TERMS: Terms = Terms { bytes: 2 << 20, cached_bytes: 4096, operations: 16, slots: 4, back_channel: false };
pub(crate) const CALLED_BACK: Terms = Terms { back_channel: true, ..TERMS };

impl Terms {
    pub(crate) fn create_session(self, client: u64, seqid: u32) -> Xdr {
        let channel = [0, self.bytes, self.bytes, self.cached_bytes, self.operations, self.slots, 0];
        let head = op(Op::CreateSession).u64(client).u32(seqid).u32(if self.back_channel { 2 } else { 0 });
        // Callbacks have AUTH_NONE.
        head.words(&channel).words(&channel).words(&[CALLBACK_PROGRAM, 1, 0])
    }
}

/// The results of OPEN.
#[derive(Debug)]
pub(crate) struct Opened {
    pub(crate) file: Handle,
    pub(crate) state: StateId,
    /// An open_delegation_type4 of 1 or 2, with the stateid.
    pub(crate) delegation: Option<(u32, StateId)>,
}

#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) connection: Connection,
    pub(crate) id: u64,
    pub(crate) session: [u8; 16],
    /// The sequence id of the last request in slot 0, and that of the last callback.
    pub(crate) seqid: u32,
    callback_seqid: u32,
    /// The top folder of [`SHARE`], once the client has mounted it.
    pub(crate) top: Handle,
}

impl Client {
    /// Registers a client, and makes its first session.
    pub(crate) fn register(address: SocketAddr, name: &str, verifier: u64, terms: Terms) -> Client {
        Client::register_on(Connection::to(address), exchange_id(name, verifier), terms)
    }

    pub(crate) fn register_on(mut connection: Connection, exchange_id: Xdr, terms: Terms) -> Client {
        let mut registered = connection.run(&[exchange_id]).ok();
        let (id, seqid) = (registered.u64(), registered.u32());
        let session = connection.run(&[terms.create_session(id, seqid)]).ok().fixed();
        Client { connection, id, session, seqid: 0, callback_seqid: 0, top: Handle::new() }
    }

    pub(crate) fn mount(mut self) -> Client {
        self.run(&[op(Op::ReclaimComplete).bool(false)]).ok().end();
        self.top = self.share(SHARE);
        self
    }

    pub(crate) fn sequence(&self, slot: u32, seqid: u32, cache: bool) -> Xdr {
        op(Op::Sequence).fixed(&self.session).words(&[seqid, slot, slot]).bool(cache)
    }

    /// Puts the next SEQUENCE of slot 0 before the operations.
    pub(crate) fn in_sequence(&mut self, ops: &[Xdr]) -> Vec<Xdr> {
        self.seqid += 1;
        [&[self.sequence(0, self.seqid, false)], ops].concat()
    }

    /// [`Connection::compound`] in the session.
    pub(crate) fn compound(&mut self, ops: &[Xdr]) -> Reply {
        let ops = self.in_sequence(ops);
        self.connection.compound(&ops)
    }

    /// [`Connection::run`] in the session.
    #[track_caller]
    pub(crate) fn run(&mut self, ops: &[Xdr]) -> Reply {
        let ops = self.in_sequence(ops);
        self.connection.run(&ops)
    }

    /// Runs an operation on a file.
    #[track_caller]
    pub(crate) fn on(&mut self, file: &Handle, operation: Xdr) -> Reply {
        self.run(&[put(file), operation])
    }

    /// Runs an operation on the top folder.
    #[track_caller]
    pub(crate) fn at_top(&mut self, operation: Xdr) -> Reply {
        self.run(&[put(&self.top), operation])
    }

    /// Runs an operation that needs a saved and a current file.
    #[track_caller]
    pub(crate) fn between(&mut self, saved: &Handle, current: &Handle, operation: Xdr) -> Reply {
        self.run(&[put(saved), op(Op::SaveFh), put(current), operation])
    }

    /// The current handle after these operations.
    #[track_caller]
    pub(crate) fn handle_after(&mut self, ops: &[Xdr]) -> Handle {
        self.run(&[ops, &[op(Op::GetFh)]].concat()).ok().opaque()
    }

    #[track_caller]
    pub(crate) fn share(&mut self, name: &str) -> Handle {
        self.handle_after(&[op(Op::PutRootFh), lookup(name)])
    }

    /// The handle of an entry of the top folder.
    #[track_caller]
    pub(crate) fn find(&mut self, name: &str) -> Handle {
        self.handle_after(&[put(&self.top), lookup(name)])
    }

    /// The value of one attribute.
    #[track_caller]
    pub(crate) fn attribute(&mut self, file: &Handle, attribute: u32) -> Reader {
        let mut results = self.on(file, op(Op::GetAttr).bitmap(&[attribute])).ok();
        assert_eq!(results.bitmap(), [attribute]);
        Reader(results.opaque())
    }

    /// Sends an OPEN that has to succeed.
    #[track_caller]
    pub(crate) fn open_at(&mut self, current: &Handle, open: &Open) -> Opened {
        let mut results = self.compound(&[put(current), open.pack(), op(Op::GetFh)]).ok();
        let _start = (results.result(Op::Sequence), results.fixed::<36>(), results.result(Op::PutFh), results.result(Op::Open));
        let (state, _change, _flags, _set) = (results.state(), results.has_changed(), results.u32(), results.bitmap());
        let delegation = Some(results.u32()).filter(|kind| *kind != 0).map(|kind| {
            let (state, _is_recalled) = (results.state(), results.bool());
            if kind == 2 {
                let _space_limit = results.fixed::<12>();
            }
            let _entry = (results.words::<3>(), results.opaque());
            (kind, state)
        });
        results.result(Op::GetFh);
        Opened { file: results.opaque(), state, delegation }
    }

    #[track_caller]
    pub(crate) fn open(&mut self, open: &Open) -> Opened {
        self.open_at(&self.top.clone(), open)
    }

    /// Makes a file in the top folder, and opens it for reading and writing.
    #[track_caller]
    pub(crate) fn create(&mut self, name: &str) -> Opened {
        self.open(&open(name, BOTH).guarded())
    }

    /// Reads a small file without an open.
    #[track_caller]
    pub(crate) fn content(&mut self, file: &Handle) -> Vec<u8> {
        let mut results = self.on(file, read(ANONYMOUS, 0, 1 << 16)).ok();
        assert!(results.bool(), "the file ends");
        results.opaque()
    }

    /// Waits for a callback, which has to be of this kind, and answers it with success. Returns its arguments.
    pub(crate) fn called_with(&mut self, wanted: CallbackOp) -> Reader {
        let connection = &mut self.connection;
        let mut call = connection.callbacks.pop_front().unwrap_or_else(|| connection.read_record().expect("a callback"));
        let xid = call.u32();
        assert_eq!(call.words(), [0, 2, CALLBACK_PROGRAM, 1, 1, 0, 0, 0, 0], "a call of CB_COMPOUND with AUTH_NONE");
        let (tag, [minor_version, _ident, count]) = (call.opaque(), call.words());
        assert_eq!((minor_version, count, CallbackOp::of(call.u32())), (connection.minor_version, 2, CallbackOp::Sequence));
        self.callback_seqid += 1;
        assert_eq!((call.fixed(), call.words()), (self.session, [self.callback_seqid, 0, 0, 0, 0]));
        assert_eq!(CallbackOp::of(call.u32()), wanted);
        let head = xdr().words(&[xid, 1, 0, 0, 0, 0, 0]).opaque(tag).words(&[2, CallbackOp::Sequence as u32, 0]);
        let reply = head.fixed(&self.session).words(&[self.callback_seqid, 0, 0, 0, wanted as u32, 0]);
        connection.send_record(&reply).expect("the server reads");
        call
    }
}
