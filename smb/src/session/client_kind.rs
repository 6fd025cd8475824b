//! Recognises the kind of a client, and decides how that kind sees symbolic links (docs/links.md).
//! `request/needs.rs` and `handler/create/check.rs` have what else depends on the kind.
//!
//! SMB has no field that names a client's software. The create contexts tell the kinds apart.

use std::sync::atomic::{AtomicBool, Ordering};

use files::{FolderLinks, LinkFollower, LinkView};

use crate::connection::Negotiated;
use crate::wire::create::CreateContexts;
use crate::wire::negotiate::Dialect;

/// The kinds of clients that need different views of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClientKind {
    /// Any client, in a request with the POSIX extensions.
    Posix,
    Mac,
    /// The kernel's client.
    Linux,
    Windows,
    /// Any other client, such as libsmbclient or rclone.
    Library,
}

impl ClientKind {
    pub(crate) fn link_view(self) -> LinkView {
        let follower = match self {
            // These kernels resolve a path name by name, so they have to learn of each link.
            ClientKind::Posix | ClientKind::Mac | ClientKind::Linux => LinkFollower::Client,
            // By default Windows refuses to follow a link from a share to a share.
            ClientKind::Windows => LinkFollower::Node,
            ClientKind::Library => LinkFollower::NodeExceptToDelete,
        };
        let folder_links = match self {
            ClientKind::Posix | ClientKind::Mac => FolderLinks::None,
            // Linux 7.2 adds a slash to the text of a link with the attribute of a folder. It
            // refuses a final slash without that attribute.
            ClientKind::Linux => FolderLinks::ByFinalSeparator,
            // These clients enter only an entry that has the attribute.
            ClientKind::Windows | ClientKind::Library => FolderLinks::ByTarget,
        };
        LinkView { follower, folder_links, has_size_of_text: self == ClientKind::Posix }
    }
}

/// What the CREATE requests of a session have shown of its client.
#[derive(Debug, Default)]
pub(crate) struct ClientTraits {
    is_windows: AtomicBool,
    is_not_linux: AtomicBool,
}

impl ClientTraits {
    /// Notes a CREATE without the POSIX extensions.
    pub(crate) fn note_create(&self, negotiated: &Negotiated, contexts: &CreateContexts<'_>) {
        let asks_for_maximal_access = contexts.maximal_access.is_some();
        // After a failover Windows may send only reconnects, which have no further contexts.
        let reconnects = contexts.durable_reconnect.is_some() || contexts.durable_reconnect_v2.is_some();
        let has_contexts_of_windows = asks_for_maximal_access || reconnects && !contexts.on_disk_id;
        // pysmb sends the contexts of Windows, but speaks only the oldest dialect.
        if has_contexts_of_windows && negotiated.dialect > Dialect::SMB_2_0_2 {
            self.is_windows.store(true, Ordering::Relaxed);
        }
        // Linux asks for the file's id in every CREATE. With 3.1.1 it always offers POSIX.
        let lacks_posix = negotiated.dialect == Dialect::SMB_3_1_1 && !negotiated.posix;
        if asks_for_maximal_access || !contexts.on_disk_id || lacks_posix {
            self.is_not_linux.store(true, Ordering::Relaxed);
        }
    }

    /// The kind of a client that uses neither the extensions of POSIX nor those of Apple.
    pub(crate) fn kind(&self) -> ClientKind {
        if self.is_windows.load(Ordering::Relaxed) {
            ClientKind::Windows
        } else if self.is_not_linux.load(Ordering::Relaxed) {
            ClientKind::Library
        } else {
            ClientKind::Linux
        }
    }
}
