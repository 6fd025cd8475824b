//! Tells operators about clients that ask for a version of NFS which they cannot get. Such a client
//! shows only an error without a cause.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use files::ShareSpec;
use parking_lot::Mutex;

use crate::life::Life;

/// A warning ends so long after the client's last try.
const WARNED_FOR: Duration = Duration::from_secs(3600);
const CLIENTS_MAX: usize = 256;

#[derive(Debug, Clone, Copy)]
struct Warned {
    /// The id of the share that has the warning.
    share: u64,
    last_try: Instant,
}

#[derive(Debug, Default)]
pub(crate) struct OldClients(Mutex<BTreeMap<IpAddr, Warned>>);

impl Life {
    pub(crate) fn warn_of_nfs_4_0(&self, client: IpAddr) {
        let cure = "mount with vers=4.1, or set nfs3=true on the share and mount with vers=3 (version=3 for libnfs)";
        self.warn_of(client, None, &format!("the client {client} asks for NFS 4.0, which the nodes do not serve: {cure}"));
    }

    /// Without a `share`, the request has named none.
    pub(crate) fn warn_of_nfs3(&self, client: IpAddr, share: Option<&ShareSpec>) {
        let cure = "set nfs3=true on the share, or mount with vers=4.1";
        self.warn_of(client, share, &format!("the client {client} asks for NFS 3, which is off: {cure}"));
    }

    fn warn_of(&self, client: IpAddr, share: Option<&ShareSpec>, warning: &str) {
        let shares = &self.shares;
        let first_exported = || shares.iter().find(|slot| slot.config().exports_to(client) && slot.served_now().is_some());
        let Some(slot) = share.and_then(|share| shares.with_id(share.share.get())).or_else(first_exported) else { return };
        let warned = Warned { share: slot.config().share.get(), last_try: Instant::now() };
        let mut clients = self.old_clients.0.lock();
        if clients.len() >= CLIENTS_MAX && !clients.contains_key(&client) {
            return;
        }
        // A client that tries several versions or shares by turns keeps its first line.
        let known = clients.entry(client).or_insert_with(|| {
            slot.warn_of_nfs_version(client, Some(warning.to_owned()));
            warned
        });
        known.last_try = warned.last_try;
    }

    /// Ends the warning about a client, because it has mounted a share now.
    pub(crate) fn end_warning_of(&self, client: IpAddr) {
        let warned = self.old_clients.0.lock().remove(&client);
        if let Some(slot) = warned.and_then(|warned| self.shares.with_id(warned.share)) {
            slot.warn_of_nfs_version(client, None);
        }
    }

    pub(crate) fn end_all_warnings(&self) {
        self.end_warnings(|_| true);
    }

    pub(crate) fn end_expired_warnings(&self) {
        self.end_warnings(|warned| warned.last_try.elapsed() > WARNED_FOR);
    }

    fn end_warnings(&self, is_due: impl Fn(&Warned) -> bool) {
        let due: Vec<IpAddr> =
            self.old_clients.0.lock().iter().filter(|(_, warned)| is_due(warned)).map(|(client, _)| *client).collect();
        for client in due {
            self.end_warning_of(client);
        }
    }
}
