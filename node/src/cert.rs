//! `tenure cert`: a small authority, and what it signs.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, SanType,
};
use rpc::tls::{Role, Tls, is_trust_domain, trust_domain};
use time::{Duration, OffsetDateTime};

use crate::cli::{Cert, CertInit, CertIssue};
use crate::config::CLUSTER_BYTES_MAX;
use crate::exit::Failure;
use crate::output::line;

/// How long an authority lasts.
const AUTHORITY_DAYS: i64 = 3650;
/// A name for clients that cannot read URIs, as grpcio: it is that of every node.
const DNS_NAME: &str = "tenure-node";
/// Clocks differ: a certificate holds a little before it was made.
const BEFORE: Duration = Duration::HOUR;

/// See [`Cert`].
pub(crate) fn run(verb: &Cert) -> Result<(), Failure> {
    match verb {
        Cert::Init(asked) => init(asked),
        Cert::Issue(asked) => issue(asked),
    }
}

fn init(asked: &CertInit) -> Result<(), Failure> {
    let CertInit { cluster, out } = asked;
    if cluster.len() > CLUSTER_BYTES_MAX {
        return Err(Failure::Usage(format!(
            "--cluster has {} bytes, and a node accepts at most {CLUSTER_BYTES_MAX}",
            cluster.len()
        )));
    }
    if !is_trust_domain(cluster) {
        return Err(Failure::Usage(format!(
            "--cluster '{cluster}' may have only lower case letters, digits, '.', '-' and '_', because it is used in certificates"
        )));
    }
    let (certificate, key) = (out.join("ca.crt"), out.join("ca.key"));
    if let Some(there) = [&certificate, &key].into_iter().find(|path| path.exists()) {
        return Err(Failure::Refused(format!(
            "{} already exists: a new certificate authority would lock out every certificate that the old one issued",
            there.display()
        )));
    }
    let mut params = params(&format!("{cluster} authority"), &[format!("spiffe://{cluster}")], AUTHORITY_DAYS)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let secret = KeyPair::generate().map_err(|error| failed(&error))?;
    let own = params.self_signed(&secret).map_err(|error| failed(&error))?;
    folder(out)?;
    write(&key, &secret.serialize_pem(), 0o600)?;
    write(&certificate, &own.pem(), 0o644)?;
    line(&format!(
        "Keep {} secret: anyone who has it can issue certificates for '{cluster}'. Next: tenure cert issue --authority {} --out \
         <folder> node/n1",
        key.display(),
        out.display()
    ))
}

fn issue(asked: &CertIssue) -> Result<(), Failure> {
    let authority = asked.authority.join("ca.crt");
    let cluster = trust_domain(&authority).map_err(|error| Failure::Usage(error.to_string()))?;
    let (certificate, secret) = (read(&authority)?, read(&asked.authority.join("ca.key"))?);
    let wrong = |error: rcgen::Error| Failure::Usage(format!("{}: {error}", asked.authority.display()));
    let issuer = Issuer::from_ca_cert_pem(&certificate, KeyPair::from_pem(&secret).map_err(wrong)?).map_err(wrong)?;
    let names: Vec<String> = asked.roles.iter().map(ToString::to_string).collect();
    let ids: Vec<String> = asked.roles.iter().map(|role| role.id(&cluster)).collect();
    let mut params = params(&names.join(" "), &ids, i64::from(asked.days))?;
    if asked.roles.iter().any(|role| matches!(role, Role::Node(_))) {
        params.subject_alt_names.push(SanType::DnsName(DNS_NAME.try_into().map_err(|error| failed(&error))?));
    }
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    params.use_authority_key_identifier_extension = true;
    let key = KeyPair::generate().map_err(|error| failed(&error))?;
    let own = params.signed_by(&key, &issuer).map_err(|error| failed(&error))?;
    folder(&asked.out)?;
    let files = [("ca.crt", certificate, 0o644), ("tls.key", key.serialize_pem(), 0o600), ("tls.crt", own.pem(), 0o644)];
    check_usable(asked, &files)?;
    write_all(&asked.out, &files)?;
    line(&format!(
        "{} holds a certificate for {} of '{cluster}', valid for {} days",
        asked.out.display(),
        names.join(" and "),
        asked.days
    ))
}

/// Loads the files as a node would, before they replace any that work.
fn check_usable(asked: &CertIssue, files: &[(&str, String, u32)]) -> Result<(), Failure> {
    let trial = tempfile::tempdir_in(&asked.out);
    let trial = trial.map_err(|error| Failure::Refused(format!("cannot write in {}: {error}", asked.out.display())))?;
    write_all(trial.path(), files)?;
    let fault = Tls::load(trial.path()).map_or_else(|error| Some(error.to_string()), |tls| tls.disbelieved());
    fault.map_or(Ok(()), |why| {
        Err(Failure::Refused(format!(
            "no node would accept the certificate, so nothing was written: {why}. Check that ca.key and ca.crt in {} belong together",
            asked.authority.display()
        )))
    })
}

fn write_all(folder: &Path, files: &[(&str, String, u32)]) -> Result<(), Failure> {
    files.iter().try_for_each(|(name, text, mode)| write(&folder.join(name), text, *mode))
}

/// What authorities and others have in common.
fn params(name: &str, ids: &[String], days: i64) -> Result<CertificateParams, Failure> {
    let mut params = CertificateParams::new(Vec::new()).map_err(|error| failed(&error))?;
    let mut subject = DistinguishedName::new();
    subject.push(DnType::OrganizationName, "Tenure");
    // A common name has at most 64 characters.
    subject.push(DnType::CommonName, name.chars().take(64).collect::<String>());
    params.distinguished_name = subject;
    for id in ids {
        params.subject_alt_names.push(SanType::URI(id.as_str().try_into().map_err(|error| failed(&error))?));
    }
    let now = OffsetDateTime::now_utc();
    (params.not_before, params.not_after) = (now - BEFORE, now + Duration::days(days));
    Ok(params)
}

fn failed(error: &rcgen::Error) -> Failure {
    Failure::Refused(format!("cannot make a certificate: {error}"))
}

fn read(path: &Path) -> Result<String, Failure> {
    std::fs::read(path)
        .and_then(rpc::text::decode)
        .map_err(|error| Failure::Usage(format!("cannot read {}: {error}", path.display())))
}

fn folder(path: &Path) -> Result<(), Failure> {
    let made = DirBuilder::new().recursive(true).mode(0o700).create(path);
    made.map_err(|error| Failure::Refused(format!("cannot make {}: {error}", path.display())))
}

/// Writes a file at once: a node that reads it meanwhile finds the old one or the new one.
fn write(path: &Path, text: &str, mode: u32) -> Result<(), Failure> {
    let beside = path.with_extension("new");
    let write = || {
        if beside.exists() {
            std::fs::remove_file(&beside)?;
        }
        let mut file: File = OpenOptions::new().write(true).create_new(true).mode(mode).open(&beside)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        std::fs::rename(&beside, path)
    };
    write().map_err(|error| Failure::Refused(format!("cannot write {}: {error}", path.display())))
}
