//! `State` made durable and replicated.
//!
//! Start at [`coordinator`]. `router`, `proposer` and `clock` bring requests into the log, [`machine`] applies them, `ticker` watches deadlines,
//! and `pace` batches entries for learners. `store` has the log, the Raft snapshots and the checkpoint.

mod blocking;
mod clock;
pub mod codec;
pub mod config;
pub mod coordinator;
pub mod error;
mod fatal;
mod host;
mod leadership;
pub mod machine;
mod membership;
mod network;
mod operator;
pub mod outbox;
mod pace;
pub mod peer;
mod probe;
pub mod progress;
mod proposer;
mod read;
mod receive;
mod router;
mod rules;
mod runtime;
pub mod status;
pub mod storage;
pub mod store;
pub mod testing;
mod ticker;
mod times;
pub mod trace;
pub mod transport;
pub mod types;
mod watchdog;

pub use config::{Config, ConfigError};
pub use coordinator::{Answer, Consistency, Coordinator, Submission};
pub use error::{MembershipError, PeerError, StartError, TransportError, Unavailable};
pub use host::{Applied, Host, Monotonic, Observer};
pub use leadership::Failover;
pub use machine::{Backup, BackupError, Raft};
pub use outbox::{Answered, AttachError, Attachment, Delivery, Detached, Reporter};
pub use peer::PeerEndpoint;
pub use probe::Probed;
pub use progress::{Kept, Progress};
pub use status::{Counts, MemberStatus, Role, StateHash, Status};
pub use storage::Store;
pub use store::LogConfig;
pub use times::Times;
pub use transport::{NoPeers, Transport, Verb};
pub use types::{ClusterId, Member, NodeId};
