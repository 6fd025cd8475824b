//! Mutual TLS: who may connect to a cluster, and who he is.
//!
//! Both ends of a connection show a certificate that the cluster's authority has signed, and it says who they are by SPIFFE ids
//! (`spiffe://<cluster>/node/n1`, see [`Role`]). Host names and addresses in certificates are not looked at: a node that moves keeps its
//! certificate, and one that took over an address of another is not taken for it. Only TLS 1.3 is spoken.

mod authority;
mod credentials;
mod key;
mod newcomer;
mod policy;
mod role;

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use futures::FutureExt as _;
use lease::NodeId;
use rustls::pki_types::{CertificateDer, ServerName};
use tokio::net::TcpStream;
use tokio::sync::{Notify, watch};
use tokio::time::MissedTickBehavior;
use tokio_rustls::{LazyConfigAcceptor, TlsConnector};

use crate::dialer::{Connection, Dialer};
use credentials::Credentials;
#[doc(hidden)]
pub use credentials::certificate_expiry;
pub use credentials::trust_domain;
pub use newcomer::{Reception, ask_as_newcomer};
#[doc(hidden)]
pub use policy::{Peer, Policy, REVOKED};
pub use role::{Role, is_trust_domain};

/// How often it is looked whether the files have changed.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// How much of the time that a certificate lasts may be left before its node warns of the end.
const WARN_BEFORE: Duration = Duration::from_secs(14 * 24 * 60 * 60);

/// Why certificates cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file is not there or cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// A file is there and makes no sense.
    #[error("{}: {why}", path.display())]
    Wrong {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        why: String,
    },
}

/// The certificates of a folder: `ca.crt` with the cluster's authorities, `tls.crt` with the own certificate and what lies between, and
/// `tls.key`; the names of Kubernetes' TLS secrets. Clones share them.
#[derive(Clone)]
pub struct Tls {
    folder: Arc<Path>,
    current: Arc<watch::Sender<Arc<Credentials>>>,
    /// Notified when the files are to be looked at now.
    asked: Arc<Notify>,
    reception: Arc<OnceLock<Reception>>,
    policy: Arc<watch::Sender<Option<Policy>>>,
}

// Programs may rely on this. Each shared value is replaced in one step.
impl std::panic::UnwindSafe for Tls {}
impl std::panic::RefUnwindSafe for Tls {}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").field("folder", &self.folder).finish_non_exhaustive()
    }
}

impl Tls {
    /// Reads a folder.
    ///
    /// # Errors
    /// [`TlsError`]
    pub fn load(folder: &Path) -> Result<Tls, TlsError> {
        let current = Arc::new(watch::Sender::new(Arc::new(Credentials::read(folder)?)));
        Ok(Tls {
            folder: folder.into(),
            current,
            asked: Arc::default(),
            reception: Arc::default(),
            policy: Arc::new(watch::Sender::new(None)),
        })
    }

    /// Reads the files again whenever they have changed, for as long as this is polled. What makes no sense is logged, and the old ones
    /// go on being used; connections that are open stay. `who` runs under them: certificates that do not name him any more make no sense.
    pub async fn follow(self, who: Role) {
        let mut look = tokio::time::interval(LOOK_EVERY);
        look.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut refused, mut warned) = (None, None);
        loop {
            tokio::select! {
                _ = look.tick() => {}
                // An operator who asks for a look wants to read again in the log what is wrong.
                () = self.asked.notified() => refused = None,
            }
            match self.reload(who) {
                Ok(()) => refused = None,
                Err(error) => {
                    let error = error.to_string();
                    if refused.as_ref() != Some(&error) {
                        tracing::error!(error, "the certificates cannot be read again; the previous ones stay in use");
                        refused = Some(error);
                    }
                }
            }
            let expires = self.expires();
            if expires < SystemTime::now() + WARN_BEFORE && warned != Some(expires) {
                let folder = self.folder.display();
                match expires.duration_since(SystemTime::now()).map(|left| left.as_secs() / (24 * 60 * 60)) {
                    Ok(days) => tracing::warn!(%folder, days, "a certificate expires soon: renew it"),
                    Err(_) => {
                        tracing::error!(%folder, "the certificate has ended (expired): new connections fail until it is renewed");
                    }
                }
                warned = Some(expires);
            }
        }
    }

    /// Reads the files now. New connections use them once this has returned.
    #[doc(hidden)]
    pub fn reload(&self, who: Role) -> Result<(), TlsError> {
        let mut result = Ok(());
        // Under the lock, so that an earlier read cannot replace a later one.
        self.current.send_if_modified(|now| {
            if now.is_in(&self.folder) {
                return false;
            }
            match Credentials::read(&self.folder).and_then(|read| read.replaces(now, who, &self.folder)) {
                Ok(read) => {
                    tracing::info!(folder = %self.folder.display(), "the certificates have changed and are used from now on");
                    *now = Arc::new(read);
                    true
                }
                Err(error) => {
                    result = Err(error);
                    false
                }
            }
        });
        result
    }

    /// True if the files have not changed since they were read. Unlike a new read, this check
    /// computes nothing with the keys.
    #[doc(hidden)]
    pub fn is_current(&self) -> bool {
        self.current.borrow().is_in(&self.folder)
    }

    /// Judges all certificates by this policy from now on, also those of open connections.
    #[doc(hidden)]
    pub fn set_policy(&self, policy: Policy) {
        self.policy.send_replace(Some(policy));
    }

    /// The own certificate.
    #[doc(hidden)]
    pub fn own(&self) -> Peer {
        self.now().own().clone()
    }

    /// The trusted authorities in DER, in the order of their file.
    #[doc(hidden)]
    pub fn authorities(&self) -> Vec<Vec<u8>> {
        self.now().authorities.iter().map(|authority| authority.to_vec()).collect()
    }

    /// Has [`follow`](Tls::follow) look at the files at once.
    pub fn look_now(&self) {
        self.asked.notify_one();
    }

    fn now(&self) -> Arc<Credentials> {
        Arc::clone(&self.current.borrow())
    }

    /// The cluster that the own certificate is for.
    pub fn cluster(&self) -> String {
        self.now().cluster.clone()
    }

    /// Who the own certificate says that its owner is.
    pub fn roles(&self) -> Vec<Role> {
        self.now().roles.clone()
    }

    /// When nobody believes the own certificate any more: it ends, or the last authority does.
    pub fn expires(&self) -> SystemTime {
        self.now().expires
    }

    /// Why no other member of the cluster believes the own certificate, if it was so when the files were read.
    pub fn disbelieved(&self) -> Option<String> {
        self.now().disbelieved.clone()
    }

    /// Makes connections to nodes of the cluster, and to nobody else.
    pub fn dialer(&self) -> Dialer {
        let tls = self.clone();
        Dialer::new(move |address, node| {
            let (tls, address) = (tls.clone(), address.to_owned());
            async move { tls.dial(&address, node).await }.boxed()
        })
    }

    async fn dial(&self, address: &str, node: Option<NodeId>) -> io::Result<Connection> {
        let stream = crate::resolve::connect(address).await?;
        let own = self.now();
        // The name is neither sent nor compared.
        let name = ServerName::try_from("tenure").expect("it is a name");
        let stream = TlsConnector::from(Arc::clone(&own.client)).connect(name, stream).await?;
        let peer = own.peer(stream.get_ref().1.peer_certificates());
        let (stream, there) = policy::judge(Box::new(stream), peer, self.policy.subscribe());
        let expected = |role: &Role| matches!(role, Role::Node(id) if node.is_none_or(|node| *id == node));
        if !there.iter().flatten().any(expected) {
            let who = node.map_or_else(|| "a node".to_owned(), |node| node.to_string());
            return Err(io::Error::new(
                io::ErrorKind::PermissionDenied,
                format!("{address} does not prove that it is {who} of this cluster"),
            ));
        }
        Ok(stream)
    }

    /// Answers [newcomers](ask_as_newcomer) from now on. Only the first call counts.
    pub fn receive_newcomers(&self, reception: Reception) {
        self.reception.get_or_init(|| reception);
    }

    /// Takes a connection, whose other end proves who it is. That of a newcomer is answered here, and then counts as aborted.
    pub async fn accept(&self, stream: TcpStream) -> io::Result<(Connection, Vec<Role>)> {
        self.accept_and_judge(stream).await.map(|judged| (judged.connection, judged.roles.unwrap_or_default()))
    }

    /// Accepts a TLS connection. A revoked certificate gets no roles, and its connection lasts only until the node has told the caller so.
    #[doc(hidden)]
    pub async fn accept_and_judge(&self, stream: TcpStream) -> io::Result<Judged> {
        let own = self.now();
        let begun = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), stream).await?;
        let is_newcomer = begun.client_hello().alpn().is_some_and(|mut names| names.any(|name| name == newcomer::PROTOCOL));
        if let Some(reception) = self.reception.get().filter(|_| is_newcomer) {
            newcomer::answer(begun.into_stream(Arc::clone(&own.for_newcomers)).await?, reception).await?;
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        let stream = begun.into_stream(Arc::clone(&own.server)).await?;
        let peer = own.peer(stream.get_ref().1.peer_certificates());
        let key = peer.key.clone();
        let (connection, roles) = policy::judge(Box::new(stream), peer, self.policy.subscribe());
        Ok(Judged { connection, roles, key })
    }
}

/// An accepted connection.
#[doc(hidden)]
#[expect(missing_debug_implementations, reason = "a connection has none")]
pub struct Judged {
    /// The connection.
    pub connection: Connection,
    /// None if the certificate is revoked.
    pub roles: Option<Vec<Role>>,
    /// See [`Peer::key`].
    pub key: Vec<u8>,
}

/// True if `host:port` is on this machine's loopback interface, where plain text reaches no network.
pub fn is_loopback(address: &str) -> bool {
    let by_name = || address.rsplit_once(':').is_some_and(|(host, _)| host.eq_ignore_ascii_case("localhost"));
    address.parse::<SocketAddr>().map_or_else(|_| by_name(), |address| address.ip().to_canonical().is_loopback())
}

/// Who is at the other end of a connection to this node.
#[derive(Debug, Clone, Default)]
pub struct Caller {
    /// Where he calls from.
    pub address: Option<SocketAddr>,
    /// What he has proven to be; none if there was no TLS, and nobody can prove anything.
    pub roles: Option<Arc<[Role]>>,
    /// The public key with which an operator has connected. None for any other caller, and without
    /// TLS.
    pub operator_key: Option<Arc<[u8]>>,
}

impl Caller {
    /// Where he calls from, for people.
    pub fn place(&self) -> String {
        self.address.map_or_else(|| "unknown".to_owned(), |address| address.to_string())
    }

    /// Who he has proven to be, for people.
    pub fn names(&self) -> String {
        let names = |roles: &Arc<[Role]>| roles.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        self.roles.as_ref().map_or_else(|| "anybody".to_owned(), names)
    }
}

/// The chain that the other end has shown.
type Shown<'a> = Option<&'a [CertificateDer<'static>]>;

#[cfg(test)]
mod tests;
