//! What a fence may have done to the calls to one share (docs/fencing.md).

use lease::OpenId;

use super::Share;
use crate::table::Service;

impl Share {
    /// True if a fence, or the node's own reset of its connections, may have failed a call to this share. Another node can then do the request.
    pub fn is_cut_off(&self, service: &Service) -> bool {
        let is_suspended = service.fencing.suspension.borrow().lasts();
        self.volume.mount().is_remote()
            && (is_suspended || self.is_withdrawn() || service.is_lost() || service.fencing.is_cut_off())
    }

    /// True if a call to this share may have failed with `ENOENT` although its file exists. An
    /// evicted `ceph-fuse` gives that error for each stat.
    pub fn may_miss_files(&self, service: &Service) -> bool {
        self.volume.mount().is_of_ceph() && self.is_cut_off(service)
    }

    /// True if the share is on CephFS, and the node has been suspended since its start. The
    /// kernel's client then keeps an error for each file whose cached writes it has discarded.
    pub(crate) fn may_have_been_evicted(&self, service: &Service) -> bool {
        self.volume.mount().is_of_ceph() && service.fencing.suspension.borrow().count > 0
    }

    /// Tells the operator that a client has asked in vain for an open from before a failover.
    pub fn note_lost_open(&self, service: &Service, open: OpenId, path: Option<&str>) {
        let config = self.config();
        service.fencing.damage.lock().note_lost_open(open, (config.volume, &config.name), path);
    }
}
