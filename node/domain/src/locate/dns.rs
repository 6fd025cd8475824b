//! Asks the name servers of `/etc/resolv.conf`, without waiting for one that is down.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use hickory_resolver::config::{ResolveHosts, ResolverConfig};
use hickory_resolver::lookup::Lookup;
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::op::Query;
use hickory_resolver::proto::rr::{Name, RData, RecordType};
use hickory_resolver::system_conf::read_system_conf;
use hickory_resolver::{Hosts, TokioResolver};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout_at};

use super::is_host_name;

/// How long the name servers may take for a request.
const ANSWER_WITHIN: Duration = Duration::from_millis(2500);
/// How long the name servers may take if the node has a recent answer to fall back on.
const REFRESH_WITHIN: Duration = Duration::from_millis(600);
const RECENT_FOR: Duration = Duration::from_secs(600);
/// The requests that are under way. Each takes two sockets for every name server that it asks.
const REQUESTS_MAX: usize = 20;
/// Each name server has this head start before the next, because the operator has ordered them.
const HEAD_START: Duration = Duration::from_millis(100);
const REMEMBERED_MAX: usize = 4096;

#[derive(Debug, Clone, thiserror::Error)]
pub enum DnsError {
    #[error("this machine has no name server ({0})")]
    NoServer(String),
    #[error("DNS has no record {0}")]
    NoRecord(String),
    #[error("no name server answers within {ANSWER_WITHIN:?}")]
    Silent,
    #[error("the name server has failed ({0})")]
    Failed(String),
}

/// The target of an SRV record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Server {
    /// Lower numbers are tried first.
    pub(super) priority: u16,
    pub(super) host: String,
}

/// The records of each name, with the time of the answer.
type Answers<T> = Mutex<BTreeMap<String, (Vec<T>, Instant)>>;

/// The last answer for each name. The name server is often the controller that has failed.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    servers: Answers<Server>,
    addresses: Answers<IpAddr>,
}

#[derive(Debug)]
pub(crate) struct Dns {
    /// One resolver for each name server. A resolver for several waits for all of them before it
    /// repeats a request with a long answer over TCP.
    resolvers: Vec<TokioResolver>,
    hosts: Hosts,
    memory: Arc<Memory>,
    requests: Semaphore,
    seen: Mutex<Seen>,
}

/// The experience of one [`Dns`] with its name servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Seen {
    Nothing,
    /// The resolver with this index has found records, and so goes first.
    Answer(usize),
    /// No name server has answered, so further requests do not wait for them.
    Silence,
}

impl Dns {
    /// Reads `/etc/resolv.conf` and `/etc/hosts`. A container may lack the second.
    pub(crate) fn new(memory: Arc<Memory>) -> Result<Dns, DnsError> {
        let resolvers = read_system_conf().and_then(|(config, mut options)| {
            options.use_hosts_file = ResolveHosts::Never;
            let (domain, search, servers) = config.into_parts();
            let resolver = |server| {
                let config = ResolverConfig::from_parts(domain.clone(), search.clone(), vec![server]);
                TokioResolver::builder_with_config(config, TokioRuntimeProvider::default()).with_options(options.clone()).build()
            };
            servers.into_iter().map(resolver).collect()
        });
        Ok(Dns {
            resolvers: resolvers.map_err(|error| DnsError::NoServer(error.to_string()))?,
            hosts: Hosts::from_system().unwrap_or_default(),
            memory,
            requests: Semaphore::new(REQUESTS_MAX),
            seen: Seen::Nothing.into(),
        })
    }

    pub(super) async fn servers(&self, name: &str) -> Result<Vec<Server>, DnsError> {
        self.ask(name, &self.memory.servers, |resolver| async move {
            let found = resolver.srv_lookup(name).await?;
            let servers = found.answers().iter().filter_map(|record| {
                let RData::SRV(server) = &record.data else { return None };
                Some(Server { priority: server.priority, host: server.target.to_ascii().trim_end_matches('.').to_lowercase() })
            });
            Ok(servers.filter(|server| is_host_name(&server.host)).collect())
        })
        .await
    }

    pub(crate) async fn addresses(&self, host: &str) -> Result<Vec<IpAddr>, DnsError> {
        let in_file = |kind| self.hosts.lookup_static_host(&Query::query(Name::from_ascii(host).ok()?, kind));
        let in_file: Vec<_> = [RecordType::A, RecordType::AAAA].into_iter().filter_map(in_file).collect();
        let known: Vec<IpAddr> =
            in_file.iter().flat_map(Lookup::answers).filter_map(|record| record.data.ip_addr()).chain(host.parse()).collect();
        if !known.is_empty() {
            return Ok(known);
        }
        self.ask(host, &self.memory.addresses, |resolver| async move { Ok(resolver.lookup_ip(host).await?.iter().collect()) }).await
    }

    /// The first answer that has records, or else the remembered one. That is used even after "no
    /// such name", because a spare name server may know nothing of the domain.
    async fn ask<'a, T: Clone, F: Future<Output = Result<Vec<T>, NetError>>>(
        &'a self,
        name: &str,
        memory: &Answers<T>,
        lookup: impl Fn(&'a TokioResolver) -> F,
    ) -> Result<Vec<T>, DnsError> {
        let _place = self.requests.acquire().await;
        let ((earlier, since), seen) = (memory.lock().get(name).cloned().unzip(), *self.seen.lock());
        let first = match seen {
            Seen::Nothing => 0,
            Seen::Answer(index) => index,
            Seen::Silence => return earlier.ok_or(DnsError::Silent),
        };
        let within = if since.is_some_and(|since| since.elapsed() < RECENT_FOR) { REFRESH_WITHIN } else { ANSWER_WITHIN };
        let (deadline, mut requests, mut failure) = (Instant::now() + within, FuturesUnordered::new(), DnsError::Silent);
        for (place, index) in (0..).zip((first..self.resolvers.len()).chain(0..first)) {
            let request = lookup(&self.resolvers[index]);
            requests.push(async move {
                sleep(HEAD_START * place).await;
                (index, request.await)
            });
        }
        while let Ok(Some((index, answer))) = timeout_at(deadline, requests.next()).await {
            match answer {
                Ok(records) if !records.is_empty() => {
                    let mut memory = memory.lock();
                    if memory.len() >= REMEMBERED_MAX {
                        memory.clear();
                    }
                    memory.insert(name.to_owned(), (records.clone(), Instant::now()));
                    *self.seen.lock() = Seen::Answer(index);
                    return Ok(records);
                }
                Err(error) if !error.is_no_records_found() => failure = DnsError::Failed(error.to_string()),
                Ok(_) | Err(_) => failure = DnsError::NoRecord(name.to_owned()),
            }
        }
        let mut seen = self.seen.lock();
        if *seen == Seen::Nothing && within == ANSWER_WITHIN && matches!(failure, DnsError::Silent) {
            *seen = Seen::Silence;
        }
        earlier.ok_or(failure)
    }
}
