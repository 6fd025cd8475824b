//! A small client for `tenure demo --nfs`, which has to work without root and without a mount.

use std::io;
use std::net::SocketAddr;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::compound::FILE_SYNC;
use crate::op::Op;
use crate::session::{Channel, SessionId};
use crate::state::{StateId, WRITE};
use crate::status::Status;
use crate::xdr::{Reader, Writer, word};

const CHANNEL: Channel = Channel { request_bytes: 1 << 16, reply_bytes: 1 << 16, cached_bytes: 4096, operations: 16, slots: 1 };

/// A connection with one session. It acts as `nobody`.
#[derive(Debug)]
pub struct DemoClient {
    stream: TcpStream,
    session: SessionId,
    number: u32,
}

fn refused(status: Status) -> io::Error {
    io::Error::other(format!("NFS4ERR_{}", status.name()))
}

impl DemoClient {
    /// Registers with a server, and makes a session.
    pub async fn connect(address: SocketAddr) -> io::Result<DemoClient> {
        let mut client = DemoClient { stream: TcpStream::connect(address).await?, session: [0; 16], number: 0 };
        let mut exchange_id = Vec::new();
        exchange_id.u32(Op::ExchangeId.code()).u64(rand::random()).bytes(b"tenure demo").u32(0).u32(0).count(0);
        let mut registered = client.call(1, &exchange_id).await?;
        let mut create_session = Vec::new();
        create_session.u32(Op::CreateSession.code()).fixed(&registered.fixed::<12>().map_err(refused)?).u32(0);
        CHANNEL.encode(&mut create_session);
        CHANNEL.encode(&mut create_session);
        client.session = client.call(1, create_session.u32(0).count(0)).await?.fixed().map_err(refused)?;
        client.call_in_session(1, Vec::new().u32(Op::ReclaimComplete.code()).flag(false)).await?;
        Ok(client)
    }

    /// Opens a file at the top of a share, writes to its start, and closes it.
    pub async fn write(&mut self, share: &str, name: &str, data: &[u8]) -> io::Result<()> {
        let mut operations = Vec::new();
        operations.u32(Op::PutRootFh.code()).u32(Op::Lookup.code()).bytes(share.as_bytes());
        operations.u32(Op::Open.code()).u32(0).u32(WRITE).u32(0).u64(0).bytes(b"owner").flag(false).u32(0).bytes(name.as_bytes());
        StateId::CURRENT.encode(operations.u32(Op::Write.code()));
        StateId::CURRENT.encode(operations.u64(0).u32(FILE_SYNC).bytes(data).u32(Op::Close.code()).u32(0));
        self.call_in_session(5, &operations).await
    }

    async fn call_in_session(&mut self, count: u32, operations: &[u8]) -> io::Result<()> {
        self.number += 1;
        let mut all = Vec::new();
        all.u32(Op::Sequence.code()).fixed(&self.session).u32(self.number).u32(0).u32(0).flag(false).fixed(operations);
        self.call(count + 1, &all).await.map(drop)
    }

    /// Sends a COMPOUND. Returns the results behind the status of its first operation.
    async fn call(&mut self, count: u32, operations: &[u8]) -> io::Result<Reader> {
        let mut call = Vec::new();
        // The record mark, a call of NFS 4 with AUTH_NONE, an empty tag and the minor version.
        [0, rand::random(), 0, 2, 100_003, 4, 1, 0, 0, 0, 0, 0, 1, count]
            .into_iter()
            .fold(&mut call, Writer::u32)
            .fixed(operations);
        call.patch(0, 1 << 31 | word(call.len() - 4));
        self.stream.write_all(&call).await?;
        let mut reply = vec![0; (self.stream.read_u32().await? & !(1 << 31)).min(CHANNEL.reply_bytes) as usize];
        self.stream.read_exact(&mut reply).await?;
        let mut reply = Reader::new(reply.into());
        let status =
            reply.fixed::<24>().and_then(|_| reply.u32()).map_err(|_| io::Error::other("the server refuses the client"))?;
        Status(status).when(status != 0).and_then(|()| reply.fixed::<16>()).map_err(refused)?;
        Ok(reply)
    }
}
