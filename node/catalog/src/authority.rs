//! A small certificate authority, for `tenure cert`, `tenure init` and the nodes that renew their certificates.

use std::num::NonZeroU32;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PublicKeyData, SanType,
};
use rpc::tls::Role;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use time::{Duration, OffsetDateTime};

/// How long an authority lasts.
const AUTHORITY_LASTS: Duration = Duration::days(3650);
/// A name for clients that cannot read URIs, as grpcio: it is that of every node.
const DNS_NAME: &str = "tenure-node";
/// Clocks differ: a certificate holds a little before it was made.
const BEFORE: Duration = Duration::HOUR;

/// An authority, in PEM. It has no `Debug`, because of its key.
#[derive(Clone, Serialize, Deserialize)]
pub struct Authority {
    pub cluster: String,
    pub certificate: String,
    pub key: String,
    /// Set in a cluster that `tenure restore` has made.
    #[serde(default)]
    pub restore_id: Option<NonZeroU32>,
}

const PEM_BEGIN: &str = "-----BEGIN CERTIFICATE-----";

/// The first certificate of a text in PEM.
pub fn der(pem: &str) -> Vec<u8> {
    let body = pem.split_once(PEM_BEGIN).and_then(|(_, rest)| rest.split('-').next()).unwrap_or_default();
    BASE64_STANDARD.decode(body.split_whitespace().collect::<String>()).unwrap_or_default()
}

/// Cuts a text in PEM before each certificate.
pub fn pem_blocks(text: &str) -> impl Iterator<Item = &str> {
    let starts = || text.match_indices(PEM_BEGIN).map(|(start, _)| start);
    std::iter::once(0).chain(starts()).zip(starts().chain([text.len()])).map(|(start, end)| &text[start..end])
}

/// The id of a key or of an authority's certificate, for operators and in the catalog: the first half of its SHA-256.
pub fn id_of(der: &[u8]) -> String {
    crate::hex(&Sha256::digest(der)[..16])
}

/// The name, the text and the mode of a file.
pub type CertificateFile = (&'static str, String, u32);

impl Authority {
    /// Makes a new one. The name of the cluster must be a trust domain ([`rpc::tls::is_trust_domain`]).
    pub fn new(cluster: &str) -> Result<Authority, rcgen::Error> {
        let mut params = params(&format!("{cluster} authority"), &[format!("spiffe://{cluster}")], AUTHORITY_LASTS)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate()?;
        Ok(Authority {
            cluster: cluster.to_owned(),
            certificate: params.self_signed(&key)?.pem(),
            key: key.serialize_pem(),
            restore_id: None,
        })
    }

    pub fn id(&self) -> String {
        id_of(&der(&self.certificate))
    }

    /// The URI that tells the certificates of a restored cluster from those of its lost machines.
    pub fn mark(&self) -> Option<String> {
        self.restore_id.map(|id| format!("spiffe://{}/restore/{id}", self.cluster))
    }

    /// A certificate for the holder of this key, in PEM.
    pub fn sign(&self, key: &impl PublicKeyData, roles: &[Role], lasts: std::time::Duration) -> Result<String, rcgen::Error> {
        let issuer = Issuer::from_ca_cert_pem(&self.certificate, KeyPair::from_pem(&self.key)?)?;
        let names: Vec<String> = roles.iter().map(ToString::to_string).collect();
        let ids: Vec<String> = roles.iter().map(|role| role.id(&self.cluster)).chain(self.mark()).collect();
        let mut params = params(&names.join(" "), &ids, lasts.try_into().map_err(|_| rcgen::Error::Time)?)?;
        if roles.iter().any(|role| matches!(role, Role::Node(_))) {
            params.subject_alt_names.push(SanType::DnsName(DNS_NAME.try_into()?));
        }
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        params.use_authority_key_identifier_extension = true;
        Ok(params.signed_by(key, &issuer)?.pem())
    }

    /// The files of a folder of certificates, with a new key.
    pub fn issue(&self, roles: &[Role], lasts: std::time::Duration) -> Result<[CertificateFile; 3], rcgen::Error> {
        let key = KeyPair::generate()?;
        Ok(files(self.certificate.clone(), &key, self.sign(&key, roles, lasts)?))
    }
}

/// The files of a folder of certificates.
pub fn files(authority: String, key: &KeyPair, certificate: String) -> [CertificateFile; 3] {
    [("ca.crt", authority, 0o644), ("tls.key", key.serialize_pem(), 0o600), ("tls.crt", certificate, 0o644)]
}

/// The parameters that all certificates have in common.
fn params(name: &str, ids: &[String], lasts: Duration) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(Vec::new())?;
    let mut subject = DistinguishedName::new();
    subject.push(DnType::OrganizationName, "Tenure");
    // A common name has at most 64 characters.
    subject.push(DnType::CommonName, name.chars().take(64).collect::<String>());
    params.distinguished_name = subject;
    for id in ids {
        params.subject_alt_names.push(SanType::URI(id.as_str().try_into()?));
    }
    let now = OffsetDateTime::now_utc();
    (params.not_before, params.not_after) = (now - BEFORE, now.checked_add(lasts).ok_or(rcgen::Error::Time)?);
    Ok(params)
}
