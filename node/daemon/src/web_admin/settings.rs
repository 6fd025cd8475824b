//! The port and the certificate of the pages, as the catalog has them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use rcgen::{CertificateParams, DnType, ExtendedKeyUsagePurpose, KeyPair};
use rpc::proto::v1 as pb;
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use sha2::{Digest as _, Sha256};
use tenure_catalog::{Draft, Kind, Record, Refusal, address_of, quoted};
use tenure_sdk::tls::certificate_expiry;
use time::{Duration, OffsetDateTime};
use tokio_rustls::TlsAcceptor;
use tonic::Status;

use crate::catalog::CatalogNode;

const DEFAULT_PORT: u16 = 7443;
const PEM_BYTES_MAX: usize = 64 << 10;
/// Apple's systems refuse a server's certificate that lasts over 825 days.
const SELF_SIGNED_LASTS: Duration = Duration::days(820);

/// Why a certificate cannot be used or made.
#[derive(Debug, thiserror::Error)]
pub(super) enum BadCertificate {
    #[error("the certificate or the key has more than {} KiB", PEM_BYTES_MAX >> 10)]
    TooLarge,
    #[error("the certificate's file has no intact block that begins with -----BEGIN CERTIFICATE-----")]
    NoCertificate,
    #[error("the key's file has no private key without a passphrase, such as -----BEGIN PRIVATE KEY-----")]
    NoKey,
    #[error("the key does not belong to the first certificate in the file")]
    WrongKey,
    #[error("the certificate or the key cannot be used: {0}")]
    Unusable(#[from] rustls::Error),
    #[error("{} is no DNS name, such as nas.example.net", quoted(.0))]
    Name(String),
    #[error("cannot make a certificate: {0}")]
    NotMade(#[from] rcgen::Error),
}

pub(super) struct Settings {
    pub(super) port: u16,
    /// The chain in PEM.
    certificate: String,
    key: String,
}

impl Settings {
    pub(super) fn of(record: &Record) -> Settings {
        let [certificate, key] = ["certificate", "key"].map(|key| record.text(key).unwrap_or_default().to_owned());
        Settings { port: record.parsed("port").unwrap_or(DEFAULT_PORT), certificate, key }
    }

    fn record(&self) -> Record {
        Record::new(Kind::Web, "").with("port", self.port).with("certificate", &self.certificate).with("key", &self.key)
    }

    /// The certificate's SHA-256, as a browser shows it, and its expiry.
    pub(super) fn describe(&self) -> pb::DescribeWebAdminResponse {
        let first = CertificateDer::from_pem_slice(self.certificate.as_bytes()).ok();
        let expiry = first.as_ref().and_then(certificate_expiry).and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        pb::DescribeWebAdminResponse {
            enabled: true,
            fingerprint: first.map(|der| tenure_catalog::hex(&Sha256::digest(der))).unwrap_or_default(),
            certificate_expires: expiry.map(|since_1970| since_1970.as_secs()),
            ..Default::default()
        }
    }

    pub(super) fn acceptor(&self) -> Result<TlsAcceptor, BadCertificate> {
        if self.certificate.len().max(self.key.len()) > PEM_BYTES_MAX {
            return Err(BadCertificate::TooLarge);
        }
        let chain = CertificateDer::pem_slice_iter(self.certificate.as_bytes()).collect::<Result<Vec<_>, _>>();
        let chain = chain.ok().filter(|chain| !chain.is_empty()).ok_or(BadCertificate::NoCertificate)?;
        let key = PrivateKeyDer::from_pem_slice(self.key.as_bytes()).map_err(|_| BadCertificate::NoKey)?;
        #[expect(deprecated, reason = "the nodes use ring too, and a second provider would lengthen the build")]
        let builder = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
        match builder.with_safe_default_protocol_versions()?.with_no_client_auth().with_single_cert(chain, key) {
            Err(rustls::Error::InconsistentKeys(_)) => Err(BadCertificate::WrongKey),
            config => Ok(Arc::new(config?).into()),
        }
    }

    /// Replaces the certificate by a self-signed one for these names and addresses.
    fn sign_for(&mut self, cluster: &str, names: BTreeSet<String>) -> Result<(), BadCertificate> {
        let (mut params, key) = (CertificateParams::new(Vec::from_iter(names))?, KeyPair::generate()?);
        params.distinguished_name.push(DnType::CommonName, cluster);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        // A browser's clock may be behind.
        params.not_before = OffsetDateTime::now_utc() - Duration::DAY;
        params.not_after = params.not_before + SELF_SIGNED_LASTS;
        (self.certificate, self.key) = (params.self_signed(&key)?.pem(), key.serialize_pem());
        Ok(())
    }
}

impl CatalogNode {
    /// Carries out `SetWebAdmin`.
    pub(crate) async fn set_web_admin(&self, request: &pb::SetWebAdminRequest) -> Result<pb::SetWebAdminResponse, Status> {
        let port = u16::try_from(request.port).map_err(|_| Status::invalid_argument("port: must be at most 65535"))?;
        if request.enabled {
            self.require_privacy().await?;
            self.refuse_own_port(port)?;
        }
        let host_of =
            |member: &raft::MemberStatus| Some(member.member.address.rsplit_once(':')?.0.trim_matches(['[', ']']).to_owned());
        let hosts: Vec<String> = self.members().await?.iter().filter_map(host_of).collect();
        let change = |mut draft: Draft| {
            if request.enabled {
                let settings = self.with_certificate(&draft, request, &hosts).map_err(|why| Refusal::Invalid(why.to_string()))?;
                draft.put(if port == 0 { settings } else { Settings { port, ..settings } }.record());
            } else {
                draft.delete_all(Kind::Web);
                draft.delete_all(Kind::WebLogon);
            }
            Ok((draft, ()))
        };
        self.transact(rand::random(), |draft| std::future::ready(change(draft))).await?;
        Ok(pb::SetWebAdminResponse {})
    }

    /// Refuses the ports of other services, which the pages could take first after a restart.
    fn refuse_own_port(&self, port: u16) -> Result<(), Refusal> {
        const MAPPER_AND_NFS: [u16; 2] = [135, 2049];
        let (config, smb) = (&self.config, self.config.smb.as_ref());
        let of_clients = [smb.map(|smb| smb.listen), smb.and_then(|smb| smb.witness), config.nfs.map(|nfs| nfs.listen)];
        let listeners = [Some(config.listen), config.admin, config.http].into_iter().chain(of_clients).flatten();
        if listeners.map(|address| address.port()).chain(MAPPER_AND_NFS).any(|own| own == port && port != 0) {
            return Err(Refusal::Invalid(format!(
                "the nodes use port {port} for another service: take one such as {DEFAULT_PORT}"
            )));
        }
        Ok(())
    }

    /// The present settings with the certificate that a request asks for. `hosts` are the members'.
    fn with_certificate(
        &self,
        draft: &Draft,
        request: &pb::SetWebAdminRequest,
        hosts: &[String],
    ) -> Result<Settings, BadCertificate> {
        let mut settings = Settings::of(&draft.single(Kind::Web));
        let names = request.names.iter().map(|name| name.trim().to_owned());
        if let Some(wrong) = names.clone().find(|name| ServerName::try_from(name.as_str()).is_err()) {
            return Err(BadCertificate::Name(wrong));
        } else if !request.certificate.is_empty() {
            (settings.certificate, settings.key) = (request.certificate.clone(), request.key.clone());
        } else if settings.certificate.is_empty() || !request.names.is_empty() {
            let of_pool = draft.all(Kind::Address).into_iter().filter_map(|record| Some(address_of(&record)?.ip.to_string()));
            settings.sign_for(&self.config.cluster, names.chain(of_pool).chain(hosts.iter().cloned()).collect())?;
        }
        settings.acceptor().map(|_| settings)
    }
}
