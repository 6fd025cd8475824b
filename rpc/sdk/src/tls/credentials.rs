//! What a folder of certificates comes to.

use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use rustls::client::Resumption;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::{CertificateError, ClientConfig, RootCertStore, ServerConfig};
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

use super::authority::AnyNode;
use super::key::{KINDS, secret};
use super::policy::{Peer, has_signed};
use super::role::{Role, is_trust_domain};
use super::{Shown, TlsError};

/// What speaks HTTP/2 says so.
const PROTOCOL: &[u8] = b"h2";
const FILES: [&str; 3] = ["ca.crt", "tls.crt", "tls.key"];

/// Certificates, ready for use.
pub(super) struct Credentials {
    /// The bytes of the three files.
    files: [Vec<u8>; 3],
    pub(super) authorities: Vec<CertificateDer<'static>>,
    chain: Vec<CertificateDer<'static>>,
    own: OnceLock<Peer>,
    pub(super) server: Arc<ServerConfig>,
    /// The server's side for a machine that has no certificate yet.
    pub(super) for_newcomers: Arc<ServerConfig>,
    pub(super) client: Arc<ClientConfig>,
    pub(super) cluster: String,
    pub(super) roles: Vec<Role>,
    pub(super) expires: SystemTime,
    /// Why no other member believes the own certificate, if none does.
    pub(super) disbelieved: Option<String>,
}

impl Credentials {
    pub(super) fn read(folder: &Path) -> Result<Credentials, TlsError> {
        let [authority, own, key] = FILES.map(|name| folder.join(name));
        let files = [contents(&authority)?, contents(&own)?, contents(&key)?];
        let wrong = |path: &Path, why: &dyn std::fmt::Display| TlsError::Wrong { path: path.to_owned(), why: why.to_string() };
        let (authorities, chain) = (certificates(&authority, &files[0])?, certificates(&own, &files[1])?);
        let provider = Arc::new(provider());
        let secret = secret(&key, &plain(&files[2]), &provider)?;

        let mut roots = RootCertStore::empty();
        for certificate in &authorities {
            roots.add(certificate.clone()).map_err(|error| wrong(&authority, &error))?;
        }
        let roots = Arc::new(roots);
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider)).build();
        let verifier = verifier.map_err(|error| wrong(&authority, &error))?;
        let disbelieved = disbelieved(verifier.as_ref(), &chain);
        let mut server = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&[&rustls::version::TLS13])
            .and_then(|server| server.with_client_cert_verifier(verifier).with_single_cert(chain.clone(), secret.clone_key()))
            .map_err(|error| wrong(&key, &of_pair(&error)))?;
        server.alpn_protocols = vec![PROTOCOL.to_vec()];
        // Who comes again proves again who he is: a certificate may have ended meanwhile.
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        let for_newcomers = for_newcomers(&provider, [&chain[..], &authorities].concat(), secret.clone_key());
        let any_node = Arc::new(AnyNode::new(roots, provider.signature_verification_algorithms));
        let mut client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])
            .and_then(|client| {
                client.dangerous().with_custom_certificate_verifier(any_node).with_client_auth_cert(chain.clone(), secret)
            })
            .map_err(|error| wrong(&key, &error))?;
        client.alpn_protocols = vec![PROTOCOL.to_vec()];
        client.enable_sni = false;
        client.resumption = Resumption::disabled();

        let named = chain.first().map(|own| named(own)).unwrap_or_default();
        let Some(cluster) = named.first().map(|(cluster, _)| cluster.clone()) else {
            let why = "it names no cluster role: it needs a URI like spiffe://nas-east/node/n1 (tenure cert issue makes one)";
            return Err(wrong(&own, &why));
        };
        if named.iter().any(|(other, _)| *other != cluster) {
            return Err(wrong(&own, &"it names members of several clusters"));
        }
        // While authorities change there is an old one among them.
        let last_authority = authorities.iter().filter_map(certificate_expiry).max();
        Ok(Credentials {
            server: Arc::new(server),
            for_newcomers: for_newcomers.map_err(|error| wrong(&key, &error))?,
            client: Arc::new(client),
            cluster,
            roles: named.into_iter().map(|(_, role)| role).collect(),
            disbelieved,
            expires: chain.iter().filter_map(certificate_expiry).chain(last_authority).min().unwrap_or(SystemTime::UNIX_EPOCH),
            files,
            authorities,
            chain,
            own: OnceLock::new(),
        })
    }

    /// True if the folder's files are still those that were read.
    pub(super) fn is_in(&self, folder: &Path) -> bool {
        FILES.iter().zip(&self.files).all(|(name, known)| contents(&folder.join(name)).is_ok_and(|found| found == *known))
    }

    /// Passes if it is of the same cluster and names who runs under it, as the one before did. Others whom that named may have gone.
    pub(super) fn replaces(self, before: &Credentials, who: Role, folder: &Path) -> Result<Credentials, TlsError> {
        if self.cluster == before.cluster && (self.roles.contains(&who) || !before.roles.contains(&who)) {
            return Ok(self);
        }
        let why = format!("it does not name {who} of '{}', as the certificate before it did", before.cluster);
        Err(TlsError::Wrong { path: folder.join("tls.crt"), why })
    }

    /// The own certificate.
    pub(super) fn own(&self) -> &Peer {
        let signer = || self.authorities.iter().find(|authority| has_signed(authority, &self.chain));
        self.own.get_or_init(|| Peer::new(&self.chain, self.roles.clone(), signer()))
    }

    /// The certificate at the other end of a connection, which the handshake has verified.
    pub(super) fn peer(&self, shown: Shown<'_>) -> Peer {
        let chain = shown.unwrap_or_default();
        let signer = self.authorities.iter().find(|authority| self.authorities.len() == 1 || has_signed(authority, chain));
        Peer::new(chain, self.roles_of(shown), signer)
    }

    /// Who the other end has proven to be in this cluster.
    pub(super) fn roles_of(&self, shown: Shown<'_>) -> Vec<Role> {
        let named = shown.and_then(<[_]>::first).map(|own| named(own)).unwrap_or_default();
        named.into_iter().filter(|(cluster, _)| *cluster == self.cluster).map(|(_, role)| role).collect()
    }
}

/// Asks for no certificate, and shows the authorities too.
fn for_newcomers(
    provider: &Arc<rustls::crypto::CryptoProvider>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<Arc<ServerConfig>, rustls::Error> {
    let builder = ServerConfig::builder_with_provider(Arc::clone(provider)).with_protocol_versions(&[&rustls::version::TLS13])?;
    let mut server = builder.with_no_client_auth().with_single_cert(chain, key)?;
    (server.alpn_protocols, server.send_tls13_tickets) = (vec![super::newcomer::PROTOCOL.to_vec()], 0);
    Ok(Arc::new(server))
}

#[expect(
    deprecated,
    reason = "ring has no key exchange that withstands quantum computers; what would take its place takes a minute to build, and the traffic of leases \
              is worth nothing to those who read it in twenty years"
)]
pub(super) fn provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::ring::default_provider()
}

pub(super) fn contents(path: &Path) -> Result<Vec<u8>, TlsError> {
    std::fs::read(path).map_err(|source| TlsError::Unreadable { path: path.to_owned(), source })
}

/// The file without the mark that editors put before it.
fn plain(text: &[u8]) -> Vec<u8> {
    // Text between certificates is ignored, so its encoding does not matter.
    crate::text::decode(text.to_vec()).map_or_else(|_| text.to_vec(), String::into_bytes)
}

/// Why a key and a certificate are of no use together.
fn of_pair(error: &rustls::Error) -> String {
    if matches!(error, rustls::Error::InconsistentKeys(_)) {
        return "it is the key of another certificate than the one in tls.crt".to_owned();
    }
    error.to_string()
}

/// Why those who know the same authorities do not believe this certificate, if they do not.
fn disbelieved(verifier: &dyn ClientCertVerifier, chain: &[CertificateDer<'_>]) -> Option<String> {
    use CertificateError::{BadSignature, Expired, ExpiredContext, NotValidYet, NotValidYetContext, UnknownIssuer};
    use CertificateError::{UnsupportedSignatureAlgorithmContext, UnsupportedSignatureAlgorithmForPublicKeyContext};

    let (own, between) = chain.split_first()?;
    let error = verifier.verify_client_cert(own, between, UnixTime::now()).err()?;
    let rustls::Error::InvalidCertificate(why) = &error else { return Some(error.to_string()) };
    Some(if matches!(why, Expired | ExpiredContext { .. }) {
        "it has expired: issue another (tenure cert issue)".to_owned()
    } else if matches!(why, NotValidYet | NotValidYetContext { .. }) {
        "it is not valid yet: is the clock of this machine right?".to_owned()
    } else if matches!(why, UnknownIssuer | BadSignature) {
        // Two authorities that were made for one cluster have the same name.
        "no authority in ca.crt has signed it: tls.crt and ca.crt must come from the same CA".to_owned()
    } else if matches!(why, UnsupportedSignatureAlgorithmContext { .. } | UnsupportedSignatureAlgorithmForPublicKeyContext { .. }) {
        format!("its authority signs with an unsupported key type. Supported types are {KINDS}")
    } else {
        error.to_string()
    })
}

pub(super) fn certificates(path: &Path, text: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let wrong = |why: String| TlsError::Wrong { path: path.to_owned(), why };
    let text = plain(text);
    let read: Vec<_> = CertificateDer::pem_slice_iter(&text).collect::<Result<_, _>>().map_err(|error| wrong(error.to_string()))?;
    if read.is_empty() { Err(wrong("there is no certificate in it (PEM)".to_owned())) } else { Ok(read) }
}

/// The URIs among the subject alternative names of a certificate.
pub(super) fn ids(certificate: &CertificateDer<'_>) -> Vec<String> {
    let Ok((_, certificate)) = X509Certificate::from_der(certificate) else { return Vec::new() };
    let Ok(Some(names)) = certificate.subject_alternative_name() else { return Vec::new() };
    names
        .value
        .general_names
        .iter()
        .filter_map(|name| if let GeneralName::URI(id) = name { Some((*id).to_owned()) } else { None })
        .collect()
}

/// The members of clusters that a certificate names.
pub(super) fn named(certificate: &CertificateDer<'_>) -> Vec<(String, Role)> {
    ids(certificate).iter().filter_map(|id| Role::of(id)).map(|(cluster, role)| (cluster.to_owned(), role)).collect()
}

/// The cluster whose members an authority certifies, as the certificate in this file says by its own SPIFFE id, which has no path.
///
/// # Errors
/// [`TlsError`]
pub fn trust_domain(path: &Path) -> Result<String, TlsError> {
    let names_none =
        || TlsError::Wrong { path: path.to_owned(), why: "it is not an authority made by tenure cert init".to_owned() };
    let authorities = certificates(path, &contents(path)?)?;
    let ids = ids(&authorities[0]);
    ids.iter()
        .filter_map(|id| id.strip_prefix("spiffe://"))
        .find(|name| is_trust_domain(name))
        .map(str::to_owned)
        .ok_or_else(names_none)
}

/// The end of a certificate's validity. None if the certificate cannot be read.
#[doc(hidden)]
#[must_use]
pub fn certificate_expiry(certificate: &CertificateDer<'_>) -> Option<SystemTime> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    let seconds = u64::try_from(certificate.validity().not_after.timestamp()).ok()?;
    Some(SystemTime::UNIX_EPOCH + Duration::from_secs(seconds))
}
