//! Tells the file service what this request's kind of client needs.

use files::{LinkView, Needs};

use super::Context;
use crate::session::ClientKind;

impl Context {
    /// True if the client has asked for Apple's extensions.
    pub(crate) fn is_mac(&self) -> bool {
        self.session.as_ref().is_some_and(|session| session.apple.lock().is_some())
    }

    pub(crate) fn link_view(&self) -> LinkView {
        let kind = if self.posix {
            ClientKind::Posix
        } else if self.is_mac() {
            ClientKind::Mac
        } else {
            self.session.as_ref().map_or(ClientKind::Library, |session| session.client_traits.kind())
        };
        kind.link_view()
    }

    pub(super) fn needs(&self) -> Needs {
        let is_mac = self.is_mac();
        Needs {
            links: self.link_view(),
            posix_extensions: self.posix,
            composes_accents: is_mac,
            takes_any_ending: is_mac,
            hides_empty_streams: is_mac,
            sends_mode_with_acl: is_mac,
            renames_busy_folders: is_mac,
            // By its source, macOS 12 sends no share mode with a reconnect.
            reconnects_without_share_mode: is_mac,
            repeats_unflagged: self.is_of_returned_client() && self.client_repeats_requests(),
            reuses_lookups: false,
        }
    }
}
