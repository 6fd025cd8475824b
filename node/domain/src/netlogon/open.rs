//! Goes through the controllers until one opens a channel.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use identity::domain::controller::SECRETS_MAX;
use identity::domain::{Account, Secret, now};

use super::channel::{Channel, Service, address_of};
use super::{Failure, Netlogon, within};
use crate::dcerpc::NETLOGON;
use crate::locate::{NotFound, Target, Wanted, connect, is_same_host};

/// How long a controller may take to open a channel, which needs seven round trips.
const OPEN_WITHIN: Duration = Duration::from_secs(5);
/// The controllers that are tried, of those that answer a ping.
const TRIED_MAX: usize = 6;
/// The controllers that are tried if none answers a ping.
const UNPINGED_MAX: usize = 200;
/// How long a password may take to reach all controllers. By default, sites replicate every 3
/// hours.
const REPLICATES_WITHIN: Duration = Duration::from_secs(24 * 3600);

/// The Netlogon services of the controllers, the best first.
struct Services<'a> {
    netlogon: &'a Netlogon,
    /// Its `except` grows with each controller that is tried.
    wanted: Wanted,
    tried: usize,
    has_got_ping: bool,
    problems: Vec<String>,
}

impl<'a> Services<'a> {
    fn new(netlogon: &'a Netlogon, wanted: &Wanted) -> Services<'a> {
        Services { netlogon, wanted: wanted.clone(), tried: 0, has_got_ping: false, problems: Vec::new() }
    }

    async fn next(&mut self) -> Option<Service> {
        while self.tried < TRIED_MAX {
            let found = self.netlogon.locator.find(&self.wanted).await;
            let located = match found.inspect_err(|why| self.problems.push(why.to_string())) {
                Ok(located) => located,
                Err(NotFound::Unusable { silent, .. }) if !self.has_got_ping => return self.find_without_ping(silent).await,
                Err(_) => return None,
            };
            let host = located.ping.host;
            self.has_got_ping = true;
            self.note_tried(&host);
            match address_of(NETLOGON, located.address).await {
                Ok(address) => return Some(self.service(host, address)),
                Err(why) => self.problems.push(format!("{host}: {why}")),
            }
        }
        None
    }

    fn note_tried(&mut self, host: &str) {
        self.tried += 1;
        self.wanted.except.push(host.to_owned());
    }

    fn service(&self, host: String, address: SocketAddr) -> Service {
        let newest_key = Arc::clone(self.netlogon.keys.lock().entry(host.clone()).or_default());
        Service { host, address, newest_key }
    }

    /// Logons need no LDAP, so a firewall may block the ping and let Netlogon through.
    async fn find_without_ping(&mut self, silent: Vec<Target>) -> Option<Service> {
        let mut requests = FuturesUnordered::new();
        for Target { host, address } in silent.into_iter().take(UNPINGED_MAX) {
            requests.push(async move { address_of(NETLOGON, address).await.map(|address| (host, address)) });
        }
        loop {
            // The problems name these controllers already.
            if let Ok((host, address)) = requests.next().await? {
                self.note_tried(&host);
                return Some(self.service(host, address));
            }
        }
    }

    /// The service of the controller that has taken the last password, unless it was tried.
    async fn of_last_change(&mut self) -> Option<Service> {
        self.wanted.narrow_to_first().then_some(())?;
        // This controller gets one try beyond the limit.
        self.tried -= 1;
        self.next().await
    }
}

/// True if a controller may refuse the account only because it has not replicated yet.
pub fn may_lag(host: &str, account: &Account) -> bool {
    let is_recent = now().abs_diff(account.changed) < REPLICATES_WITHIN.as_secs();
    is_recent && !account.controller.is_empty() && !is_same_host(host, &account.controller)
}

/// Opens a channel to the best controller that accepts one of these passwords.
pub(super) async fn open(netlogon: &Netlogon, account: &Account, wanted: &Wanted, secrets: &[&Secret]) -> Result<Channel, Failure> {
    let hashes: Vec<[u8; 16]> = secrets.iter().filter_map(|secret| secret.nt_hash()).take(SECRETS_MAX).collect();
    let (mut services, mut refusal) = (Services::new(netlogon, wanted), None);
    loop {
        let service = if services.tried < TRIED_MAX { services.next().await } else { services.of_last_change().await };
        let Some(service) = service else { break };
        let host = &service.host;
        match open_at(&service, account, &hashes).await {
            Ok(channel) => return Ok(channel),
            Err(Failure::Refused(why)) if may_lag(host, account) => {
                services
                    .problems
                    .push(format!("{host} may not have replicated from {} yet: it says that {why}", account.controller));
            }
            Err(Failure::Refused(why)) => refusal = Some(Failure::Refused(format!("{host} says that {why}"))),
            Err(Failure::Unreachable(why)) => services.problems.push(format!("{host}: {why}")),
        }
    }
    Err(refusal.unwrap_or_else(|| Failure::Unreachable(services.problems.join("; "))))
}

/// The failure is a refusal only if the controller has refused each password.
pub(super) async fn open_at(service: &Service, account: &Account, hashes: &[[u8; 16]]) -> Result<Channel, Failure> {
    let mut opened = Err(Failure::Unreachable("the account has no key for Netlogon".to_owned()));
    for hash in hashes {
        opened = within(OPEN_WITHIN, Channel::open(service, account, hash)).await;
        if !matches!(opened, Err(Failure::Refused(_))) {
            break;
        }
    }
    opened
}

/// Fails unless the Netlogon service of a controller takes a connection.
pub(super) async fn probe(netlogon: &Netlogon, wanted: &Wanted) -> Result<(), Failure> {
    let mut services = Services::new(netlogon, wanted);
    while let Some(Service { host, address, .. }) = services.next().await {
        match within(OPEN_WITHIN, connect(address)).await {
            Ok(_) => return Ok(()),
            Err(why) => services.problems.push(format!("{host}: port {}: {why}", address.port())),
        }
    }
    Err(services.problems.join("; ").into())
}
