//! Finds the controllers of a domain in DNS (MS-ADTS 6.3.2.3, 6.3.6.1), and those of them that answer.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures::future::join_all;
use futures::stream::FuturesUnordered;
use futures::{Stream, StreamExt as _};
use hickory_resolver::TokioResolver;
use hickory_resolver::proto::rr::RData;
use identity::domain::Account;
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

/// How long the name servers may take for one request, and a controller for the first exchange.
const DNS_WITHIN: Duration = Duration::from_millis(1500);
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// The head start of each address before the next one is tried.
const HEAD_START: Duration = Duration::from_millis(150);
/// How long the answers of DNS count. Older ones are used only while DNS fails.
const FRESH_FOR: Duration = Duration::from_secs(60);
/// The controllers that are tried, and the addresses of each.
const CONTROLLERS_MAX: usize = 8;
const ADDRESSES_MAX: usize = 2;
const LDAP_PORT: u16 = 389;

/// The controllers that a node may ask.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Wanted {
    pub realm: String,
    /// The controllers of this site come first.
    pub site: String,
    /// This one comes before those, if it is still a controller.
    pub first: String,
    /// If there are any, they replace those in DNS.
    pub named: Vec<String>,
}

type Controllers = Vec<(String, IpAddr)>;

/// It remembers the last answer of DNS, since the name server is often the controller that has failed.
#[derive(Debug, Default)]
pub struct Locator(Mutex<Option<(Wanted, Instant, Controllers)>>);

/// True for a DNS name that is safe in a configuration, a URL and a search filter.
pub fn is_host_name(name: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && !label.starts_with('-')
            && label.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
    };
    name.len() <= 253 && name.split('.').all(is_label)
}

impl Wanted {
    pub fn of(account: &Account, named: &[String]) -> Wanted {
        Wanted {
            realm: account.realm.clone(),
            site: account.site.clone(),
            first: account.controller.clone(),
            named: named.to_vec(),
        }
    }

    async fn resolve(&self) -> Result<Controllers, String> {
        // A new resolver each time follows the changes of /etc/resolv.conf.
        let resolver = TokioResolver::builder_tokio().and_then(hickory_resolver::ResolverBuilder::build);
        let resolver = resolver
            .map_err(|error| format!("this machine has no name server ({error}); put the domain's into /etc/resolv.conf"))?;
        let mut hosts = self.named.clone();
        if hosts.is_empty() {
            let in_site = async {
                if self.site.is_empty() { Ok(Vec::new()) } else { self.hosts(&resolver, &format!("{}._sites.", self.site)).await }
            };
            let (near, all) = tokio::join!(in_site, self.hosts(&resolver, ""));
            // A site needs no controller of its own.
            hosts = near.unwrap_or_default();
            let others: Vec<String> = all?.into_iter().filter(|host| !hosts.contains(host)).collect();
            hosts.extend(others);
        }
        hosts.sort_by_key(|host| !host.eq_ignore_ascii_case(&self.first));
        hosts.truncate(CONTROLLERS_MAX);
        let addresses = async |host: &String| -> Controllers {
            let found = timeout(DNS_WITHIN, resolver.lookup_ip(&**host)).await.into_iter().flatten();
            let mut all: Vec<IpAddr> = found.flat_map(|found| found.iter().collect::<Vec<_>>()).collect();
            all.sort_by_key(IpAddr::is_ipv6);
            all.into_iter().take(ADDRESSES_MAX).map(|address| (host.clone(), address)).collect()
        };
        let found = join_all(hosts.iter().map(addresses)).await.concat();
        if found.is_empty() { Err(format!("DNS has no address for the controller {}", hosts.join(" or "))) } else { Ok(found) }
    }

    /// The controllers in one SRV record, by priority. Those of one priority come in a random order.
    async fn hosts(&self, resolver: &TokioResolver, site: &str) -> Result<Vec<String>, String> {
        const ADVICE: &str = "/etc/resolv.conf has to name a name server of the domain";
        let name = format!("_ldap._tcp.{site}dc._msdcs.{}.", self.realm.to_lowercase());
        let none = || format!("DNS has no record {name} and so no controller of {}: check the realm, and {ADVICE}", self.realm);
        let found = timeout(DNS_WITHIN, resolver.srv_lookup(&*name)).await;
        let found = found.map_err(|_| format!("no name server answers within {DNS_WITHIN:?}: {ADVICE}"))?;
        let found = found.map_err(|error| {
            if error.is_no_records_found() { none() } else { format!("the name server has failed ({error}): {ADVICE}") }
        })?;
        let servers =
            found.answers().iter().filter_map(|record| if let RData::SRV(server) = &record.data { Some(server) } else { None });
        let mut hosts: Vec<(u16, u32, String)> = servers
            .map(|server| (server.priority, rand::random(), server.target.to_ascii().trim_end_matches('.').to_lowercase()))
            .filter(|(.., host)| is_host_name(host))
            .collect();
        hosts.sort_unstable();
        if hosts.is_empty() { Err(none()) } else { Ok(hosts.into_iter().map(|(.., host)| host).collect()) }
    }
}

impl Locator {
    async fn controllers(&self, wanted: &Wanted) -> Result<Controllers, String> {
        let known = self.0.lock().clone().filter(|(of, ..)| (&of.realm, &of.named) == (&wanted.realm, &wanted.named));
        if let Some((.., known)) = known.as_ref().filter(|(of, since, _)| of == wanted && since.elapsed() < FRESH_FOR) {
            return Ok(known.clone());
        }
        let found = wanted.resolve().await.or_else(|why| known.map(|(.., known)| known).ok_or(why))?;
        *self.0.lock() = Some((wanted.clone(), Instant::now(), found.clone()));
        Ok(found)
    }

    /// Connects to a port of each controller, one shortly after the other, and has `greet` talk to it. The results come as the controllers answer.
    pub(crate) async fn reach<T, F: Future<Output = Result<T, String>>, G: Fn(TcpStream) -> F + Copy>(
        &self,
        wanted: &Wanted,
        port: u16,
        greet: G,
    ) -> Result<impl Stream<Item = Result<(String, IpAddr, T), String>> + use<T, F, G>, String> {
        let attempt = move |(place, (host, address)): (u32, (String, IpAddr))| async move {
            sleep(HEAD_START * place).await;
            let greeted = timeout(ANSWER_WITHIN, async { greet(connect(SocketAddr::new(address, port)).await?).await }).await;
            match greeted.unwrap_or_else(|_| Err(format!("no answer on port {port} within {ANSWER_WITHIN:?}"))) {
                Ok(greeting) => Ok((host, address, greeting)),
                Err(why) => Err(format!("{host} ({address}): {why}")),
            }
        };
        Ok((0..).zip(self.controllers(wanted).await?).map(attempt).collect::<FuturesUnordered<_>>())
    }

    /// The controllers whose LDAP port is open, as they answer.
    pub(crate) async fn directories(&self, wanted: &Wanted) -> Result<impl Stream<Item = Result<String, String>> + use<>, String> {
        let reached = self.reach(wanted, LDAP_PORT, |_| std::future::ready(Ok(()))).await?;
        Ok(reached.map(|reached| reached.map(|(host, ..)| host)))
    }

    /// The first of those.
    pub async fn directory(&self, wanted: &Wanted) -> Result<String, String> {
        let (mut reached, mut problems) = (self.directories(wanted).await?, Vec::new());
        while let Some(outcome) = reached.next().await {
            match outcome {
                Ok(host) => return Ok(host),
                Err(why) => problems.push(why),
            }
        }
        Err(problems.join("; "))
    }
}

pub(crate) async fn connect(address: SocketAddr) -> Result<TcpStream, String> {
    let stream = TcpStream::connect(address).await.and_then(|stream| stream.set_nodelay(true).map(|()| stream));
    stream.map_err(|error| format!("no connection to port {}: {error}", address.port()))
}
