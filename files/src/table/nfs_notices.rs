//! The table's notices for NFS clients. The SMB server receives all notices, and the service passes
//! these on.

use lease::{ConnectionId, OpenId, SessionId};

use super::Service;

/// Something that the NFS server has to pass on to a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NfsNotice {
    /// The client has to return the delegation with this open.
    Recall(SessionId, OpenId),
    /// It has not done so in time. The open stays without any right, until the server closes it.
    Revoked(SessionId, OpenId),
    /// An operator has ended the session of this connection.
    Evicted(ConnectionId),
}

/// The NFS server's end of the notices. It must not block.
pub trait NfsListener: std::fmt::Debug + Send + Sync {
    /// The table has a notice for the server.
    fn tell(&self, notice: NfsNotice);
}

impl Service {
    /// Sets the receiver of this incarnation's notices for NFS clients. Only the first call counts.
    pub fn listen_for_nfs(&self, listener: Box<dyn NfsListener>) {
        self.nfs_listener.get_or_init(|| listener);
    }

    pub(crate) fn tell_nfs(&self, notice: NfsNotice) {
        self.nfs_listener.get().inspect(|listener| listener.tell(notice));
    }
}
