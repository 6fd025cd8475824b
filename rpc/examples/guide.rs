//! The pieces of docs/integration.md as one program. A client opens a file with a lease and a durable handle, writes to it, loses its connection and takes
//! the handle back; then another client wants the file. The SMB is left out: what would go to a client is printed.
//!
//! ```sh
//! cargo run -p rpc --example guide -- 127.0.0.1:7101 127.0.0.1:7102 127.0.0.1:7103
//! ```
//!
//! To a cluster with TLS it shows the certificate in the folder that `TENURE_TLS` names, which has to be for server/srv900.
#![expect(clippy::print_stdout, reason = "it is an example")]

mod common;

use std::time::{Duration, Instant};

use common::{file, open, options, request, state};
use lease::{
    Break, ByteRange, Caching, ClientGuid, ConnectionId, CreateGuid, DurableRequest, LeaseKey, Open, OpenId, Operation, Reconnect,
    Rejection, SessionId,
};
use tenure_sdk::{CallError, Notice, Notices, Opened, Server};

/// What the server calls its user: the same on every server.
const USER: &str = "S-1-5-21-1-2-3-1001";

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let options = options()?;
    let (server, notices) = Server::start(options).await?;
    tokio::spawn(heed(server.clone(), notices));

    let alice = ClientGuid::from_u128(0xa11ce);
    let (key, create_guid) = (LeaseKey::from_u128(1), CreateGuid::from_u128(9));
    let session = server.start_session_as(alice, ConnectionId::new(1), USER, None, None).await?;
    let durable = DurableRequest::V2 { create_guid, timeout: Duration::from_secs(60), persistent: false };
    let opened = create(&server, Open { durable: Some(durable), ..open(session, key) }).await?;
    println!("alice has the file open: {} with {}", opened.open, state(&opened));
    write(&server, session, opened.open, ByteRange::new(0, 5)).await?;

    // Her connection breaks, and she comes back through another: to this server, or to any other.
    server.disconnect(ConnectionId::new(1)).await?;
    let session = server.start_session_as(alice, ConnectionId::new(2), USER, Some(session), None).await?;
    let lost = Reconnect {
        session,
        open: Some(opened.open),
        file: Some(file()),
        create_guid: Some(create_guid),
        persistent: false,
        lease: Some(request(key)),
    };
    let back = server.reconnect(lost).await?;
    println!("alice has {} back: {}", back.before.name, back.open);

    let bob = server.start_session(ClientGuid::from_u128(0xb0b), ConnectionId::new(3)).await?;
    let opened = create(&server, open(bob, LeaseKey::from_u128(2))).await?;
    println!("bob has it open too: {} with {}", opened.open, state(&opened));
    server.stop().await;
    Ok(())
}

/// CREATE, once the file is found or made.
async fn create(server: &Server, open: Open) -> Result<Opened, CallError> {
    let mut pending = server.begin_open(open);
    if pending.parked().await {
        println!("STATUS_PENDING: somebody else has to answer first");
    }
    pending.finish().await
}

/// WRITE, through an open that may.
async fn write(server: &Server, session: SessionId, open: OpenId, range: ByteRange) -> Result<(), CallError> {
    let operation = Operation::Write { range: Some(range) };
    server.operate(session, open, &operation).await?;
    if !server.fence().borrow().allows(Instant::now()) {
        return Err(CallError::Fenced);
    }
    println!("the data goes to the file");
    match server.operate(session, open, &operation).await {
        // Who has locked it since has locked it as it is now.
        Err(CallError::Rejected(Rejection::FileLockConflict)) => Ok(()),
        settled => settled,
    }
}

/// Does what the cluster says unasked, until the life is over.
#[expect(clippy::wildcard_enum_match_arm, reason = "later releases add notices")]
async fn heed(server: Server, mut notices: Notices) {
    while let Some(notice) = notices.recv().await {
        match notice {
            Notice::Break { notice, .. } => tell(&server, notice),
            Notice::OplockBreak { notice, .. } => println!("OPLOCK_BREAK_NOTIFICATION on {}", notice.to.connection),
            Notice::Delete { deletion, .. } => println!("{} is deleted, and then report_deleted says so", deletion.name),
            Notice::Evicted { evicted, .. } => println!("{} is dropped, and then disconnect says so", evicted.connection),
            Notice::Fenced => break,
            // No SMB client is told of the other notices.
            _ => {}
        }
    }
    println!("the life is over: every client's connection is dropped, and a new life begins with Server::start");
}

/// Sends LEASE_BREAK_NOTIFICATION. This client does at once what it is told.
fn tell(server: &Server, notice: Break) {
    println!("LEASE_BREAK_NOTIFICATION on {}: from {} to {}", notice.to.connection, notice.from, notice.into);
    if notice.ack_by.is_some() {
        let server = server.clone();
        tokio::spawn(async move {
            match acknowledge(&server, &notice, notice.into.bits()).await {
                Ok(now) => println!("LEASE_BREAK_ACK: the client has {now}"),
                Err(error) => println!("LEASE_BREAK_ACK is refused: {error}"),
            }
        });
    }
}

/// LEASE_BREAK_ACK, with the state that the client sent, after it was told of this break.
async fn acknowledge(server: &Server, told: &Break, state: u32) -> Result<Caching, CallError> {
    server.acknowledge_bits(told.client, told.key, state, Some(told.generation)).await
}
