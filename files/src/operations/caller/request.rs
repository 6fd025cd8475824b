//! A front end's description of a request, as plain data.

use std::sync::Arc;

use lease::{CreateGuid, Delegation, NfsRequest, RequestKey};
use tokio_util::sync::CancellationToken;

use crate::base::traffic::SessionTraffic;
use crate::base::{Departure, Origin};
use crate::operations::special::LinkView;

/// The facts about one request. The service has them before it begins.
#[derive(Debug, Default)]
pub struct Request {
    /// The client's connection. None for the node's own work, which no share keeps out.
    pub origin: Option<Origin>,
    /// The name of the user, as `alice` or `EXAMPLE\alice`, if the protocol has names.
    pub user: Option<String>,
    /// The counters of the client's session.
    pub traffic: Option<Arc<SessionTraffic>>,
    /// How this kind of client has to be served.
    pub needs: Needs,
    /// The purpose of the open that the request asks for, if the front end has its close already
    /// and answers both together.
    pub purpose: Option<Purpose>,
    /// The NFS request that changes a name. The table spares the delegation of its client.
    pub of_nfs: Option<NfsRequest>,
    /// The key under which the table is to keep the outcome of the request's change.
    pub key: Option<RequestKey>,
    /// The table has been sent that key, perhaps by an earlier request of the same frame.
    pub has_sent_key: bool,
    /// The delegation that the client wants beside its lasting open, and the name for the
    /// delegation's own open.
    pub delegation: Option<(CreateGuid, Delegation)>,
    /// Ends a wait for other clients early.
    pub cancellation: CancellationToken,
    /// The signs that the client may repeat the request through another node.
    pub departure: Option<Departure>,
}

impl Request {
    /// A request that has come through this connection.
    pub fn new(origin: Origin, cancellation: CancellationToken) -> Request {
        Request { origin: Some(origin), cancellation, ..Request::of_node() }
    }

    /// The node's own work.
    pub fn of_node() -> Request {
        Request::default()
    }
}

/// The ways in which a kind of client departs from MS-FSA. The front end recognises the kind, and
/// the service knows only these needs.
#[derive(Debug, Clone, Copy, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a need of its own")]
pub struct Needs {
    /// The client or the node follows symbolic links, and the client sees them in this way.
    pub links: LinkView,
    /// The request uses the POSIX extensions of SMB.
    pub posix_extensions: bool,
    /// The client composes the accents of a name, and the host may have them decomposed.
    pub composes_accents: bool,
    /// The client can open a name that ends in a dot or a space.
    pub takes_any_ending: bool,
    /// An empty named stream counts as absent, and so does Finder info of a wrong length.
    pub hides_empty_streams: bool,
    /// The client sends a file's mode as an entry of each ACL that it sets.
    pub sends_mode_with_acl: bool,
    /// The client renames a folder although files in it are open.
    pub renames_busy_folders: bool,
    /// A reconnect does not repeat the open's share mode.
    pub reconnects_without_share_mode: bool,
    /// The client may send requests of its lost session again without the replay flag.
    pub repeats_unflagged: bool,
    /// The front end calls [`forget_lookup`](crate::posix::Inode::forget_lookup) on its inodes
    /// after each operation that can change a file. Until then an inode answers with the metadata
    /// that its lookup has read.
    pub reuses_lookups: bool,
}

/// The only request that a client sends through a new open before it closes that.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// None but the close.
    Close,
    /// A rename.
    Rename,
    /// A mark for deletion.
    Mark,
}
