//! The private key of a folder of certificates.

use std::path::Path;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;

use super::TlsError;

/// The keys that can be used, for people.
pub(super) const KINDS: &str = "RSA of 2048 to 4096 bits, ECDSA on the curve P-256 or P-384, and Ed25519";

/// The key in this file.
pub(super) fn secret(path: &Path, text: &[u8], provider: &CryptoProvider) -> Result<PrivateKeyDer<'static>, TlsError> {
    let wrong = |why: String| TlsError::Wrong { path: path.to_owned(), why };
    let key = PrivateKeyDer::from_pem_slice(text).map_err(|_| wrong(absent(text)))?;
    if provider.key_provider.load_private_key(key.clone_key()).is_ok() {
        return Ok(key);
    }
    Err(wrong(format!(
        "the key type is not supported. Supported types are {KINDS}: issue the certificate anew with such a key (tenure cert issue makes one, \
         and so does openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256)"
    )))
}

/// Names what the file holds instead of a key.
fn absent(text: &[u8]) -> String {
    let has = |word: &str| text.windows(word.len()).any(|part| part == word.as_bytes());
    if has("ENCRYPTED") {
        return "the key is encrypted, and a program has nobody to ask for the password: store it without one (openssl pkey -in tls.key -out \
                plain.key)"
            .to_owned();
    }
    let instead = if has("BEGIN CERTIFICATE") { ", but a certificate, which belongs into tls.crt" } else { "" };
    format!("there is no private key in it{instead}: a key begins with -----BEGIN PRIVATE KEY-----")
}
