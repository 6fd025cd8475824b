//! The flags that name a cluster, and the connection to it.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use tenure_common::config::{LocalNode, Period, endpoint};
use tenure_common::credentials::load_tls;
use tenure_common::exit::Failure;
use tenure_common::output::Format;
use tenure_common::status::survey::UP_WITHIN;
use tenure_sdk::Admin;

/// The node that a command asks, unless the machine's own configuration names another.
pub(crate) const DEFAULT_ENDPOINT: &str = "127.0.0.1:7101";

/// How to reach the cluster, and how to print what it says.
#[derive(Debug, Clone, Args)]
pub struct Remote {
    /// A node, as host:port; give several in case one is down. The default is 127.0.0.1:7101. After
    /// tenure init or join it is this machine's node, or the other nodes while that is down
    #[arg(
        long = "endpoint",
        short = 'e',
        env = "TENURE_ENDPOINTS",
        value_name = "HOST:PORT",
        value_delimiter = ',',
        value_parser = endpoint
    )]
    pub(crate) endpoints: Vec<String>,
    /// Folder with ca.crt, tls.crt and tls.key, for a cluster with TLS
    #[arg(long, env = "TENURE_TLS", value_name = "FOLDER")]
    pub(crate) tls: Option<PathBuf>,
    /// How long to wait for the cluster
    #[arg(long, value_name = "TIME", default_value = "5s")]
    pub(crate) timeout: Period,
    /// A table for people, or JSON for scripts
    #[arg(long, short, value_name = "FORMAT", default_value = "table", ignore_case = true)]
    pub(crate) output: Format,
    /// The nodes to ask if this machine's node is down. Empty if the operator has named a node.
    #[arg(skip)]
    fallbacks: Vec<String>,
}

/// How long the leader may take to add a node that has joined with a token.
const ADDED_WITHIN: Duration = Duration::from_secs(10);

/// The cluster that a command is for. On a machine that `tenure init` or `tenure join` has set up, that is its own by default.
pub(crate) fn cluster(remote: &Remote) -> Result<Admin, Failure> {
    let remote = with_defaults_of(&LocalNode::of_machine(), remote, false);
    if let Some(folder) =
        remote.tls.as_deref().filter(|folder| folder.ends_with(Path::new("tls").join(tenure_common::config::OPERATOR_FOLDER)))
    {
        await_first_certificate(folder, remote.timeout.0 + ADDED_WITHIN)?;
    }
    let tls = load_tls(remote.tls.as_deref())?;
    let client = |endpoints: &[String]| Admin::new(endpoints, remote.timeout.0).through(tls.as_ref().map(rpc::Tls::dialer));
    let own = client(&remote.endpoints);
    if remote.fallbacks.is_empty() || first_node_answers(&own) {
        return Ok(own);
    }
    eprintln!("tenure: this machine's node does not answer, so the command also asks the other nodes");
    Ok(client(&[&remote.endpoints[..], &remote.fallbacks].concat()))
}

/// A node for calls that cannot go on through another.
pub(crate) async fn answering_node(cluster: &Admin) -> Result<String, Failure> {
    cluster.repeating(|endpoint| Box::pin(async move { Ok(endpoint.to_owned()) })).await.map_err(Failure::unanswered)
}

/// True if the client's first node answers at once, even with a refusal.
fn first_node_answers(client: &Admin) -> bool {
    let quick = client.clone().within(UP_WITHIN);
    let ask = || super::block_on(async { Ok(quick.status_of(&quick.endpoints()[0]).await.map(drop)?) });
    // The caller may be inside a runtime, whose thread cannot start a second one.
    !matches!(std::thread::scope(|scope| scope.spawn(ask).join()), Ok(Err(Failure::Unavailable(_))))
}

impl Remote {
    /// Leaves out the fallbacks to which a secret would go in plain text.
    pub(super) fn with_private_fallbacks(mut self) -> Remote {
        self.fallbacks.retain(|endpoint| self.tls.is_some() || rpc::tls::is_loopback(endpoint));
        self
    }
}

/// Waits while the folder that `tenure join` has made has no certificate, since a command may come a moment after the node's first start.
fn await_first_certificate(folder: &Path, patience: Duration) -> Result<(), Failure> {
    let deadline = Instant::now() + patience;
    while folder.read_dir().is_ok() && !folder.join("tls.crt").exists() {
        if Instant::now() > deadline {
            let why = "this machine's node is no member of its cluster yet, so it has no operator's certificate: start it, and read its log";
            return Err(Failure::Unavailable(why.to_owned()));
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    Ok(())
}

/// Fills in the endpoint and the certificate of a node that has an operator's certificate. With `always` any node gives its endpoint.
pub(crate) fn with_defaults_of(node: &LocalNode, remote: &Remote, always: bool) -> Remote {
    let (mut remote, operator) = (remote.clone(), node.operator());
    let is_unnamed = remote.endpoints.is_empty();
    if is_unnamed {
        remote.endpoints.push(DEFAULT_ENDPOINT.to_owned());
    }
    let is_default = remote.endpoints == [DEFAULT_ENDPOINT];
    if let Some(own) = node.endpoint.clone().filter(|_| is_default && (always || operator.is_some())) {
        remote.endpoints = vec![own];
    }
    if is_unnamed && node.endpoint.as_ref() == remote.endpoints.first() {
        remote.fallbacks =
            node.data.as_deref().and_then(tenure_common::catalog_files::other_members).unwrap_or_else(|| node.others.clone());
    }
    // Another cluster on this machine, such as that of the demo, talks plain text.
    let may_be_own = |endpoint: &String| !rpc::tls::is_loopback(endpoint) || node.endpoint.as_ref() == Some(endpoint);
    remote.tls = remote.tls.take().or(operator.filter(|_| remote.endpoints.iter().any(may_be_own)));
    remote
}
