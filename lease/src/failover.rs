//! The requests with which an SMB server keeps its clients' opens through a failover (rule level
//! 27, docs/stranded.md).

use std::fmt;

use prost::Message;

use crate::id::{ConnectionId, OpenId, SessionId, ShareId};

/// A request about stranded opens. An open is *stranded* if it has lost its session through an
/// event of the cluster, and its client has not reconnected it yet. The table parks none of these.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum FailoverCommand {
    /// The server knows these requests. From here on, the end of its incarnation strands its opens.
    Accept,
    /// The server has ended a connection for a reason of its own, such as a drain. Unlike
    /// `Disconnect`, this strands the opens.
    HandOver(ConnectionId),
    /// The client of the session has connected to the share again, so it can act on breaks.
    Return {
        /// The client's new session.
        session: SessionId,
        /// The share.
        share: ShareId,
    },
    /// Linux uses a stranded open without a reconnect. The session gets the open until `GiveBack`
    /// or a reconnect. The answer is `Reconnected`.
    Borrow {
        /// The client's new session.
        session: SessionId,
        /// The open.
        open: OpenId,
    },
    /// The server has answered the requests for which it has borrowed an open. Linux sends no
    /// CLOSE for an open that it has not reconnected, so the open is stranded again.
    GiveBack {
        /// The session that has the open.
        session: SessionId,
        /// The open.
        open: OpenId,
    },
    /// The server cannot give Linux an open back, because its file is gone or the table does not
    /// have it. The table refuses each further reconnect with `FileForcedClosed`.
    Lose {
        /// The session that has the open.
        session: SessionId,
        /// The open.
        open: OpenId,
    },
}

/// The form of a command in the log. A field keeps its number and its meaning for ever.
#[derive(Clone, PartialEq, Eq, Message)]
struct Record {
    /// 1 accept, 2 hand over, 3 return, 4 borrow, 5 give back, 6 lose.
    #[prost(uint32, tag = "1")]
    kind: u32,
    #[prost(uint64, tag = "2")]
    session: u64,
    /// The connection, the share or the open.
    #[prost(uint64, tag = "3")]
    subject: u64,
}

impl FailoverCommand {
    /// The command as the log stores it.
    pub fn to_bytes(self) -> Vec<u8> {
        let record = match self {
            FailoverCommand::Accept => Record { kind: 1, session: 0, subject: 0 },
            FailoverCommand::HandOver(connection) => Record { kind: 2, session: 0, subject: connection.get() },
            FailoverCommand::Return { session, share } => Record { kind: 3, session: session.get(), subject: share.get() },
            FailoverCommand::Borrow { session, open } => Record { kind: 4, session: session.get(), subject: open.get() },
            FailoverCommand::GiveBack { session, open } => Record { kind: 5, session: session.get(), subject: open.get() },
            FailoverCommand::Lose { session, open } => Record { kind: 6, session: session.get(), subject: open.get() },
        };
        record.encode_to_vec()
    }

    /// None if this version does not know the command.
    pub fn from_bytes(bytes: &[u8]) -> Option<FailoverCommand> {
        let Record { kind, session, subject } = Record::decode(bytes).ok()?;
        let session = SessionId::new(session);
        let open = OpenId::new(subject);
        match kind {
            1 => Some(FailoverCommand::Accept),
            2 => Some(FailoverCommand::HandOver(ConnectionId::new(subject))),
            3 => Some(FailoverCommand::Return { session, share: ShareId::new(subject) }),
            4 => Some(FailoverCommand::Borrow { session, open }),
            5 => Some(FailoverCommand::GiveBack { session, open }),
            6 => Some(FailoverCommand::Lose { session, open }),
            _ => None,
        }
    }
}

impl fmt::Display for FailoverCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FailoverCommand::Accept => f.write_str("accept stranded opens"),
            FailoverCommand::HandOver(connection) => write!(f, "hand {connection} over"),
            FailoverCommand::Return { session, share } => write!(f, "return to {share} in {session}"),
            FailoverCommand::Borrow { session, open } => write!(f, "borrow {open} for {session}"),
            FailoverCommand::GiveBack { session, open } => write!(f, "give {open} of {session} back"),
            FailoverCommand::Lose { session, open } => write!(f, "lose {open} of {session}"),
        }
    }
}
