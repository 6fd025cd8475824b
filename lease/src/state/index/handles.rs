//! What is kept beside opens, by what clients and applications call them.

use super::{Deadline, Index};
use crate::fencing::Writes;
use crate::id::{FileKey, OpenId};
use crate::state::handles::Handle;
use crate::state::table::Spread;

impl Index {
    /// Adds, changes or removes the handle of an open. It touches only the entries that differ,
    /// because the loss of a server changes the deadlines of all its handles in one log entry.
    pub(crate) fn change_handle(&mut self, file: &FileKey, open: OpenId, before: Option<&Handle>, after: Option<&Handle>) {
        let [old, new] = [before, after].map(|handle| handle?.until);
        if old != new {
            if let Some(until) = old {
                self.deadlines.remove(&(until, Deadline::Open(open)));
            }
            self.deadlines.extend(new.map(|until| (until, Deadline::Open(open))));
        }
        let [old, new] = [before, after].map(|handle| handle?.create_guid);
        if old != new {
            if let Some(guid) = old {
                self.create_guids.remove(&(guid, open));
            }
            self.create_guids.extend(new.map(|guid| ((guid, open), file.spread())));
        }
        let [old, new] = [before, after].map(|handle| Some(handle?.app?.id));
        if old != new {
            if let Some(app) = old {
                self.apps.remove(&(app, open));
            }
            self.apps.extend(new.map(|app| ((app, open), file.spread())));
        }
        if after.is_some_and(|handle| handle.writes == Writes::Lost) {
            self.damaged.insert(open, file.spread());
        } else {
            self.damaged.remove(&open);
        }
    }
}
