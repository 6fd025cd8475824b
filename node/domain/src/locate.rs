//! Finds the best controller of a domain that answers (MS-ADTS 6.3.6.1).
//!
//! DNS names the controllers. A ping tells whether one answers, whether it takes changes, and which
//! site this machine is in. The controllers of that site go before all others.

mod dns;
mod ping;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use identity::domain::controller::{Controller, LDAP_PORT};
use identity::domain::{Account, Keytab};
use parking_lot::Mutex;
use rand::seq::SliceRandom as _;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

pub(crate) use self::dns::Dns;
use self::dns::{DnsError, Memory, Server};
pub(crate) use self::ping::Ping;

/// How long a controller may take for a ping.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// The head start of a controller before those of the next priority, and the most that all head
/// starts add up to.
const HEAD_START: Duration = Duration::from_millis(150);
const HEAD_STARTS_MAX: Duration = Duration::from_millis(750);
/// The pause between two pings. It keeps the open sockets of a search to some hundred.
const PING_EVERY: Duration = Duration::from_millis(10);
/// How long a controller that answers stays the choice, before the node looks for a better one.
const CHOSEN_FOR: Duration = Duration::from_secs(30);
/// The addresses of one controller that are tried.
const ADDRESSES_MAX: usize = 8;
/// The controllers whose addresses the node learns in advance, for the time when DNS is down.
const SPARES_MAX: usize = 16;
/// The controllers whose problems an error names.
const PROBLEMS_MAX: usize = 4;

/// The controllers that a caller may ask.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Wanted {
    pub realm: String,
    /// The site that this machine was last known to be in. It may be empty.
    pub site: String,
    /// The controller that goes before the others of its site. It may be empty.
    pub first: String,
    /// If there are any, these controllers replace the ones in DNS.
    pub named: Vec<String>,
    /// The controllers that the caller has tried.
    pub except: Vec<String>,
    /// Read-only controllers are left out.
    pub writable: bool,
}

/// A controller that has answered a ping.
#[derive(Debug, Clone)]
pub struct Located {
    pub(crate) address: IpAddr,
    pub(crate) ping: Ping,
}

/// A controller's DNS name, with one of its addresses.
#[derive(Debug, Clone)]
pub struct Target {
    pub(crate) host: String,
    pub(crate) address: IpAddr,
}

/// The reason why a search has found no controller.
#[derive(Debug, thiserror::Error)]
pub enum NotFound {
    #[error(
        "{cause}, and so no controller of {realm} is known: check the realm, and /etc/resolv.conf has to name a name server of the domain"
    )]
    Dns { realm: String, cause: DnsError },
    #[error("{}", summary(problems))]
    Unusable {
        /// A sentence for each controller.
        problems: Vec<String>,
        /// The controllers that have not answered the ping.
        silent: Vec<Target>,
    },
}

fn summary(problems: &[String]) -> String {
    match problems.split_at_checked(PROBLEMS_MAX) {
        _ if problems.is_empty() => "there is no further controller".to_owned(),
        Some((first, rest)) if !rest.is_empty() => format!("{}; and {} more", first.join("; "), rest.len()),
        Some(_) | None => problems.join("; "),
    }
}

#[derive(Debug, Default)]
pub struct Locator {
    dns: Arc<Memory>,
    choices: Mutex<Vec<Choice>>,
}

/// The result of a recent search.
#[derive(Debug)]
struct Choice {
    wanted: Wanted,
    located: Located,
    made: Instant,
}

/// True for a DNS name that is safe in a configuration, a URL and a search filter.
pub fn is_host_name(name: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && !label.starts_with('-')
            && label.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
    };
    name.len() <= 253 && name.split('.').all(is_label)
}

/// DNS ignores the case of ASCII letters only (RFC 4343).
pub(crate) fn is_same_host(one: &str, other: &str) -> bool {
    one.eq_ignore_ascii_case(other)
}

fn has_host(hosts: &[String], host: &str) -> bool {
    hosts.iter().any(|known| is_same_host(known, host))
}

impl Wanted {
    pub fn of(account: &Account, named: &[String]) -> Wanted {
        Wanted {
            realm: account.realm.clone(),
            site: account.site.clone(),
            first: account.controller.clone(),
            named: named.to_vec(),
            ..Wanted::default()
        }
    }

    /// Leaves only the controller that has taken the last password. False if that is not allowed.
    pub(crate) fn narrow_to_first(&mut self) -> bool {
        let is_allowed = !self.first.is_empty() && self.allows(&self.first);
        if is_allowed {
            self.named = vec![self.first.clone()];
        }
        is_allowed
    }

    fn allows(&self, host: &str) -> bool {
        (self.named.is_empty() || has_host(&self.named, host)) && !has_host(&self.except, host)
    }
}

impl Located {
    /// A client of the controller's Kerberos and LDAP, which needs no DNS.
    pub fn controller(&self, realm: &str) -> Result<Controller, String> {
        Controller::new(realm, &self.ping.host, Some(self.address))
    }
}

impl Locator {
    pub async fn find(&self, wanted: &Wanted) -> Result<Located, NotFound> {
        if let Some(Located { address, .. }) = self.chosen(wanted)
            && let Ok(ping) = ping(address, &wanted.realm).await
        {
            return Ok(Located { address, ping });
        }
        self.choices.lock().retain(|choice| choice.wanted != *wanted);
        let dns = Dns::new(Arc::clone(&self.dns)).map_err(|cause| NotFound::Dns { realm: wanted.realm.clone(), cause })?;
        let search = Search { wanted, dns: Arc::new(dns), failures: Mutex::default() };
        let located = Box::pin(search.run()).await?;
        self.choices.lock().push(Choice { wanted: wanted.clone(), located: located.clone(), made: Instant::now() });
        Ok(located)
    }

    /// Finds a controller for Kerberos and LDAP.
    pub async fn controller(&self, wanted: &Wanted) -> Result<Controller, String> {
        self.find(wanted).await.map_err(|why| why.to_string())?.controller(&wanted.realm)
    }

    /// Logs on as the computer at the best controller that accepts it. A controller that has not
    /// replicated a new account yet refuses, so the one that has made the account comes second.
    pub async fn logged_on(&self, wanted: &Wanted, keys: &Keytab) -> Result<Controller, String> {
        let best = self.controller(wanted).await?;
        let Err(why) = best.log_on(keys).await else { return Ok(best) };
        let mut other = Wanted { except: vec![best.host().to_owned()], ..wanted.clone() };
        other.narrow_to_first();
        let second = async {
            let controller = self.controller(&other).await?;
            controller.log_on(keys).await.map_err(|why| format!("{}: {why}", controller.host()))?;
            Ok(controller)
        };
        second.await.map_err(|further: String| format!("{}: {why}; {further}", best.host()))
    }

    fn chosen(&self, wanted: &Wanted) -> Option<Located> {
        let mut choices = self.choices.lock();
        choices.retain(|choice| choice.made.elapsed() < CHOSEN_FOR);
        choices.iter().find(|choice| choice.wanted == *wanted).map(|choice| choice.located.clone())
    }
}

/// One search through the controllers.
struct Search<'a> {
    wanted: &'a Wanted,
    dns: Arc<Dns>,
    failures: Mutex<Failures>,
}

/// The controllers that a search has found unusable.
#[derive(Default)]
struct Failures {
    hosts: Vec<String>,
    problems: Vec<String>,
    silent: Vec<Target>,
}

impl Search<'_> {
    async fn run(self) -> Result<Located, NotFound> {
        let Wanted { realm, site, first, .. } = self.wanted;
        let (near, listed) = tokio::join!(self.of_site(site), self.of_domain());
        let mut all = listed.clone().unwrap_or_default();
        // A branch's controller may be missing from the domain's record.
        if !first.is_empty() && self.wanted.allows(first) && !all.iter().any(|server| is_same_host(&server.host, first)) {
            all.push(Server { priority: 0, host: first.clone() });
        }
        self.prefetch_addresses(near.iter().chain(&all).take(SPARES_MAX).cloned().collect());
        let found = match self.race(near).await {
            Some(found) => Some(found),
            None => self.race(all).await,
        };
        match (found, listed) {
            (Some(found), _) if found.ping.is_closest || found.ping.site == *site => Ok(found),
            (Some(far), _) => Ok(self.race(self.of_site(&far.ping.site).await).await.unwrap_or(far)),
            (None, Err(cause)) => Err(NotFound::Dns { realm: realm.clone(), cause }),
            (None, Ok(_)) => {
                let Failures { problems, silent, .. } = self.failures.into_inner();
                Err(NotFound::Unusable { problems, silent })
            }
        }
    }

    /// The controllers that the operator has listed, in that order. Without a list, all in DNS.
    async fn of_domain(&self) -> Result<Vec<Server>, DnsError> {
        if self.wanted.named.is_empty() {
            return self.dns.servers(&format!("_ldap._tcp.dc._msdcs.{}.", self.wanted.realm.to_lowercase())).await;
        }
        Ok((0..=u16::MAX).zip(self.wanted.named.clone()).map(|(priority, host)| Server { priority, host }).collect())
    }

    async fn of_site(&self, site: &str) -> Vec<Server> {
        if site.is_empty() || self.wanted.named.len() == 1 {
            return Vec::new();
        }
        // A site needs no controller of its own. The request for the domain reports a fault of DNS.
        let name = format!("_ldap._tcp.{site}._sites.dc._msdcs.{}.", self.wanted.realm.to_lowercase());
        self.dns.servers(&name).await.unwrap_or_default()
    }

    fn prefetch_addresses(&self, spares: Vec<Server>) {
        let dns = Arc::clone(&self.dns);
        tokio::spawn(async move { join_all(spares.iter().map(|server| dns.addresses(&server.host))).await });
    }

    /// Pings the controllers by priority, and returns the first usable one that answers.
    async fn race(&self, mut servers: Vec<Server>) -> Option<Located> {
        servers.retain(|server| self.wanted.allows(&server.host) && !has_host(&self.failures.lock().hosts, &server.host));
        let rank = |server: &Server| (!is_same_host(&server.host, &self.wanted.first), server.priority);
        servers.shuffle(&mut rand::rng());
        servers.sort_by_key(rank);
        let (mut pings, mut pause) = (FuturesUnordered::new(), Duration::ZERO);
        for (place, equals) in (0..).zip(servers.chunk_by(|one, other| rank(one) == rank(other))) {
            for server in equals {
                pings.push(self.try_host(&server.host, pause + HEAD_STARTS_MAX.min(HEAD_START * place)));
                pause += PING_EVERY;
            }
        }
        loop {
            if let Some(found) = pings.next().await? {
                return Some(found);
            }
        }
    }

    /// Pings all addresses of a controller after a pause. Notes why the controller is unusable.
    async fn try_host(&self, host: &str, pause: Duration) -> Option<Located> {
        sleep(pause).await;
        let (mut pings, mut problem) = (FuturesUnordered::new(), String::new());
        let addresses = self.dns.addresses(host).await.map_err(|why| problem = format!("{host}: {why}"));
        for address in addresses.unwrap_or_default().into_iter().take(ADDRESSES_MAX) {
            pings.push(async move { (address, ping(address, &self.wanted.realm).await) });
        }
        while let Some((address, answer)) = pings.next().await {
            match answer {
                // The operator may have named the controller by an alias or an address.
                Ok(ping) if has_host(&self.wanted.except, &ping.host) => return None,
                Ok(ping) if ping.is_writable || !self.wanted.writable => return Some(Located { address, ping }),
                Ok(_) => {
                    problem = format!("{host}: it is read-only");
                    break;
                }
                Err(why) => {
                    problem = format!("{host} ({address}): {why}");
                    self.failures.lock().silent.push(Target { host: host.to_owned(), address });
                }
            }
        }
        let mut failures = self.failures.lock();
        failures.hosts.push(host.to_owned());
        failures.problems.push(problem);
        None
    }
}

async fn ping(address: IpAddr, realm: &str) -> Result<Ping, String> {
    let ping =
        async { Ping::over(connect(SocketAddr::new(address, LDAP_PORT)).await?, realm).await.map_err(|why| why.to_string()) };
    timeout(ANSWER_WITHIN, ping).await.unwrap_or_else(|_| Err(format!("no answer on port {LDAP_PORT} within {ANSWER_WITHIN:?}")))
}

pub(crate) async fn connect(address: SocketAddr) -> Result<TcpStream, String> {
    let stream = TcpStream::connect(address).await.and_then(|stream| stream.set_nodelay(true).map(|()| stream));
    stream.map_err(|error| format!("no connection to port {}: {error}", address.port()))
}
