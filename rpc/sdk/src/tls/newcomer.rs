//! One request of a machine that has no certificate yet, and its answer. The machine knows the cluster by a hash of the authority's certificate.
//!
//! It uses the node's usual port, with an ALPN name of its own. It gets no further than this exchange, so it never reaches gRPC.

use std::io;
use std::sync::Arc;

use futures::future::BoxFuture;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::Role;
use super::authority::AnyNode;
use super::credentials::{named, provider};

/// The ALPN name.
pub(super) const PROTOCOL: &[u8] = b"tenure-join/1";

/// Answers the request of a newcomer. Each has at most 64 KiB.
pub type Reception = Arc<dyn Fn(Vec<u8>) -> BoxFuture<'static, Vec<u8>> + Send + Sync>;

/// Says whether a certificate in DER is that of the cluster's authority.
type IsAuthority = Box<dyn Fn(&[u8]) -> bool + Send + Sync>;

/// Sends one request to a node, after the node has proven that the authority has certified it. Returns the answer.
pub async fn ask_as_newcomer(
    stream: TcpStream,
    is_authority: impl Fn(&[u8]) -> bool + Send + Sync + 'static,
    request: &[u8],
) -> io::Result<Vec<u8>> {
    let provider = Arc::new(provider());
    let verifier = Pinned { is_authority: Box::new(is_authority), algorithms: provider.signature_verification_algorithms };
    let builder = ClientConfig::builder_with_provider(provider).with_protocol_versions(&[&rustls::version::TLS13]);
    let mut client =
        builder.map_err(io::Error::other)?.dangerous().with_custom_certificate_verifier(Arc::new(verifier)).with_no_client_auth();
    (client.alpn_protocols, client.enable_sni) = (vec![PROTOCOL.to_vec()], false);
    let name = ServerName::try_from("tenure").map_err(io::Error::other)?;
    let mut stream = TlsConnector::from(Arc::new(client)).connect(name, stream).await?;
    send(&mut stream, request).await?;
    receive(&mut stream).await
}

/// The node's side of the exchange.
pub(super) async fn answer(mut stream: impl AsyncRead + AsyncWrite + Unpin, reception: &Reception) -> io::Result<()> {
    let request = receive(&mut stream).await?;
    send(&mut stream, &reception(request).await).await?;
    stream.shutdown().await
}

async fn send(stream: &mut (impl AsyncWrite + Unpin), message: &[u8]) -> io::Result<()> {
    stream.write_u16(u16::try_from(message.len()).map_err(io::Error::other)?).await?;
    stream.write_all(message).await?;
    stream.flush().await
}

async fn receive(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut message = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut message).await?;
    Ok(message)
}

/// Accepts a node's certificate if the node shows the expected authority beside it.
struct Pinned {
    is_authority: IsAuthority,
    algorithms: WebPkiSupportedAlgorithms,
}

impl std::fmt::Debug for Pinned {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Pinned").finish_non_exhaustive()
    }
}

impl ServerCertVerifier for Pinned {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let authority = others.iter().find(|other| (self.is_authority)(other)).ok_or(CertificateError::UnknownIssuer)?;
        if !named(own).iter().any(|(_, role)| matches!(role, Role::Node(_))) {
            return Err(CertificateError::NotValidForName.into());
        }
        let mut roots = RootCertStore::empty();
        roots.add(authority.clone())?;
        AnyNode::new(Arc::new(roots), self.algorithms).verify_server_cert(own, &[], name, ocsp, now)
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(rustls::PeerIncompatible::Tls12NotOffered.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        rustls::crypto::verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
