//! A node's judgement of certificates that an authority has signed: the cluster may have revoked one, or may not accept each role from each authority.

use std::io;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime};

use futures::FutureExt as _;
use futures::future::BoxFuture;
use rustls::RootCertStore;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;
use x509_parser::prelude::{FromDer, X509Certificate};

use super::credentials::{certificate_expiry, certificates, contents, ids, named, provider};
use super::{Role, TlsError};
use crate::dialer::Connection;

/// A node gives this reason to each call with a revoked certificate.
pub const REVOKED: &str = "the cluster has revoked the caller's certificate";
/// The time in which the holder of a revoked certificate can learn that.
const TOLD_WITHIN: Duration = Duration::from_secs(2);

/// The facts of a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Peer {
    /// Its public key, as a SubjectPublicKeyInfo in DER. A renewal keeps it.
    pub key: Vec<u8>,
    /// The roles that it names.
    pub roles: Vec<Role>,
    /// All its URIs.
    pub ids: Vec<String>,
    /// The authority that has signed it, in DER. Empty if that is none of the trusted ones.
    pub authority: Vec<u8>,
    /// Its end.
    pub expires: SystemTime,
}

/// Gives the roles that a certificate has now. None if it is revoked.
pub type Policy = Arc<dyn Fn(&Peer) -> Option<Vec<Role>> + Send + Sync>;

impl Peer {
    /// Reads the first certificate of a file in PEM, without asking who has signed it.
    pub fn read(path: &Path) -> Result<Peer, TlsError> {
        let chain = certificates(path, &contents(path)?)?;
        Ok(Peer::new(&chain, chain.iter().take(1).flat_map(named).map(|(_, role)| role).collect(), None))
    }

    pub(super) fn new(chain: &[CertificateDer<'_>], roles: Vec<Role>, authority: Option<&CertificateDer<'_>>) -> Peer {
        let key = chain.first().and_then(|own| X509Certificate::from_der(own).ok()).map(|(_, own)| own.public_key().raw.to_vec());
        Peer {
            key: key.unwrap_or_default(),
            roles,
            ids: chain.first().map(ids).unwrap_or_default(),
            authority: authority.map(|authority| authority.to_vec()).unwrap_or_default(),
            expires: chain.first().and_then(certificate_expiry).unwrap_or(SystemTime::UNIX_EPOCH),
        }
    }
}

/// True if this authority has signed the chain, even if that has expired since.
pub(super) fn has_signed(authority: &CertificateDer<'_>, chain: &[CertificateDer<'_>]) -> bool {
    let begins = |certificate: &CertificateDer<'_>| {
        u64::try_from(X509Certificate::from_der(certificate).ok()?.1.validity().not_before.timestamp()).ok()
    };
    let time = UnixTime::since_unix_epoch(Duration::from_secs(chain.iter().filter_map(begins).max().unwrap_or_default()));
    let (mut roots, provider) = (RootCertStore::empty(), Arc::new(provider()));
    let (Some((own, between)), Ok(())) = (chain.split_first(), roots.add(authority.clone())) else { return false };
    let algorithms = provider.signature_verification_algorithms.all;
    let of_server = ParsedCertificate::try_from(own)
        .and_then(|own| verify_server_cert_signed_by_trust_anchor(&own, &roots, between, time, algorithms));
    of_server.is_ok()
        || WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider)
            .build()
            .is_ok_and(|verifier| verifier.verify_client_cert(own, between, time).is_ok())
}

/// Judges the other end of a connection. The connection fails from the moment that a policy takes one of these roles away.
pub(super) fn judge(
    stream: Connection,
    peer: Peer,
    mut policies: watch::Receiver<Option<Policy>>,
) -> (Connection, Option<Vec<Role>>) {
    let roles_under = move |policy: Option<Policy>| policy.map_or_else(|| Some(peer.roles.clone()), |policy| policy(&peer));
    let roles = roles_under(policies.borrow_and_update().clone());
    let had = roles.clone();
    let ends = async move {
        let Some(had) = had else { return tokio::time::sleep(TOLD_WITHIN).await };
        while policies.changed().await.is_ok() {
            let now = roles_under(policies.borrow_and_update().clone());
            if now.is_none_or(|now| had.iter().any(|role| !now.contains(role))) {
                return;
            }
        }
        std::future::pending::<()>().await;
    };
    (Box::new(Revocable { stream, ends: Some(ends.boxed()) }), roles)
}

struct Revocable {
    stream: Connection,
    /// None once it has resolved.
    ends: Option<BoxFuture<'static, ()>>,
}

impl Revocable {
    /// The stream, unless its certificate is revoked. The task is woken when that happens.
    fn open(&mut self, context: &mut Context<'_>) -> io::Result<Pin<&mut Connection>> {
        self.ends.take_if(|ends| ends.poll_unpin(context).is_ready());
        if self.ends.is_none() {
            return Err(io::Error::new(io::ErrorKind::ConnectionAborted, "the certificate at the other end is revoked"));
        }
        Ok(Pin::new(&mut self.stream))
    }
}

impl AsyncRead for Revocable {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.get_mut().open(context)?.poll_read(context, buffer)
    }
}

impl AsyncWrite for Revocable {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.get_mut().open(context)?.poll_write(context, bytes)
    }

    fn poll_write_vectored(self: Pin<&mut Self>, context: &mut Context<'_>, slices: &[io::IoSlice<'_>]) -> Poll<io::Result<usize>> {
        self.get_mut().open(context)?.poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().open(context)?.poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().open(context)?.poll_shutdown(context)
    }
}
