//! Asks the name servers of `/etc/resolv.conf`, without waiting for one that is down.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use hickory_resolver::TokioResolver;
use hickory_resolver::config::ResolverConfig;
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::RData;
use hickory_resolver::system_conf::read_system_conf;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout_at};

use super::is_host_name;

/// How long the name servers may take for a request.
const ANSWER_WITHIN: Duration = Duration::from_millis(2500);
/// How long they may take if the node has an earlier answer to fall back on.
const REFRESH_WITHIN: Duration = Duration::from_millis(600);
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

type Answers<T> = Mutex<BTreeMap<String, Vec<T>>>;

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
    memory: Arc<Memory>,
}

impl Dns {
    /// Reads `/etc/resolv.conf`.
    pub(crate) fn new(memory: Arc<Memory>) -> Result<Dns, DnsError> {
        let resolvers = read_system_conf().and_then(|(config, options)| {
            let (domain, search, servers) = config.into_parts();
            let resolver = |server| {
                let config = ResolverConfig::from_parts(domain.clone(), search.clone(), vec![server]);
                TokioResolver::builder_with_config(config, TokioRuntimeProvider::default()).with_options(options.clone()).build()
            };
            servers.into_iter().map(resolver).collect()
        });
        Ok(Dns { resolvers: resolvers.map_err(|error| DnsError::NoServer(error.to_string()))?, memory })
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
        self.ask(host, &self.memory.addresses, |resolver| async move { Ok(resolver.lookup_ip(host).await?.iter().collect()) }).await
    }

    /// The first answer that has records, or else the last such answer. A denial counts for less
    /// than that, because a spare name server may know nothing of the domain.
    async fn ask<'a, T: Clone, F: Future<Output = Result<Vec<T>, NetError>>>(
        &'a self,
        name: &str,
        memory: &Answers<T>,
        lookup: impl Fn(&'a TokioResolver) -> F,
    ) -> Result<Vec<T>, DnsError> {
        let (earlier, mut requests, mut failure) = (memory.lock().get(name).cloned(), FuturesUnordered::new(), DnsError::Silent);
        let deadline = Instant::now() + if earlier.is_some() { REFRESH_WITHIN } else { ANSWER_WITHIN };
        for (place, resolver) in (0..).zip(&self.resolvers) {
            let request = lookup(resolver);
            requests.push(async move {
                sleep(HEAD_START * place).await;
                request.await
            });
        }
        while let Ok(Some(answer)) = timeout_at(deadline, requests.next()).await {
            match answer {
                Ok(records) if !records.is_empty() => {
                    let mut memory = memory.lock();
                    if memory.len() >= REMEMBERED_MAX {
                        memory.clear();
                    }
                    memory.insert(name.to_owned(), records.clone());
                    return Ok(records);
                }
                Err(error) if !error.is_no_records_found() => failure = DnsError::Failed(error.to_string()),
                Ok(_) | Err(_) => failure = DnsError::NoRecord(name.to_owned()),
            }
        }
        earlier.ok_or(failure)
    }
}
