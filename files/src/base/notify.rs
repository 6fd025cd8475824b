//! Who wants to hear what changes in a directory (MS-FSA 2.1.5.11, 2.1.4.1).
//!
//! Each share has one [`Changes`]. Whatever changes a name or a file says so there; each open directory that has asked keeps what it
//! asked for in a [`Watch`] until its client fetches it. Nodes tell each other through the share itself.

mod event;
mod message;
mod relay;
mod signals;
#[cfg(test)]
mod tests;
mod watch;
mod watches;

use std::sync::Arc;

use lease::FileId;
use message::Message;
use relay::Relay;
use storage::SmbPath;
use watches::Watches;

use crate::base::budget::Charged;
use crate::base::terms::CompletionFilter;
pub(crate) use event::Event;
pub(crate) use signals::Signals;
pub use watch::{Notification, Watch};

/// What is watched of a share, and who else is told.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    watches: Arc<Watches>,
    /// None where nobody else serves the directory, or nothing can be written there.
    relay: Option<Relay>,
}

impl Changes {
    /// Begins to watch a directory, for as long as the watch is kept. `budget` is how many bytes of changes are kept for the client at most.
    pub(crate) async fn watch(
        &self,
        directory: (FileId, &SmbPath),
        tree: bool,
        filter: CompletionFilter,
        budget: usize,
        charged: Charged,
    ) -> Arc<Watch> {
        // It hears this node at once: what changes from here on may be in no listing.
        let watch = self.watches.add(directory, |listed| Watch::new(listed, directory.1, tree, filter, budget, charged));
        if let Some(relay) = &self.relay {
            relay.catch_up().await;
            watch.hear_others();
        }
        watch
    }

    /// Tells what has happened: several events that belong together, such as the two names of a rename, are told together.
    pub(crate) fn tell(&self, events: &[Event]) {
        if !events.is_empty() {
            self.tell_all(Message::Happened(events.to_vec()));
        }
    }

    /// Tells that a directory is about to be deleted: there is nothing to wait for in it any more.
    pub(crate) fn tell_deletion(&self, directory: FileId) {
        self.tell_all(Message::Deletion(directory));
    }

    /// Tells that changes may have been missed, so that clients list their folders again.
    pub(crate) fn tell_lost(&self) {
        self.tell_all(Message::Lost);
    }

    /// A directory, and with it everything below, has another name.
    pub(crate) fn moved(&self, old: SmbPath, new: SmbPath) {
        self.tell_all(Message::Moved(old, new));
    }

    fn tell_all(&self, message: Message) {
        self.watches.heed(&message, |_| true);
        if let Some(relay) = &self.relay {
            relay.tell(message);
        }
    }
}
