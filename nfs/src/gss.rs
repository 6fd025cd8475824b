//! RPCSEC_GSS version 1 with Kerberos (RFC 2203): checks a call, and protects its reply.
//!
//! Contexts are in the node's memory. After a failover the next node refuses a client's handle, and
//! the client shows its ticket again.

mod contexts;
pub(crate) mod fuzz;
mod window;

use std::num::NonZero;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use files::{NfsSecurity, Threads};
use identity::auth::GssKey;

use self::contexts::Context;
pub(crate) use self::contexts::Contexts;
use crate::credential::Credential;
use crate::onc::{self, AuthError, HEAD_BYTES, RPCSEC_GSS};
use crate::xdr::{Reader, Writer};

/// Kerberos' object identifier for SECINFO. A Mac knows it only with the tag and length of DER, and
/// Linux only without them. The Mac's form comes first, because a Mac does not skip the padding
/// after Linux' form, and so misreads what follows.
pub(crate) const KERBEROS_OIDS: [&[u8]; 2] = [&KERBEROS_DER, KERBEROS_DER.split_at(2).1];
const KERBEROS_DER: [u8; 11] = [6, 9, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x12, 1, 2, 2];
/// The values of rpc_gss_service_t.
pub(crate) const SERVICES: [(u32, NfsSecurity); 3] = [(1, NfsSecurity::Krb5), (2, NfsSecurity::Krb5i), (3, NfsSecurity::Krb5p)];
/// The most that a verifier and the encryption add to a reply.
pub(crate) const OVERHEAD_BYTES: usize = 128;
/// Windows allows tickets of this length, which a user in many groups needs.
pub(crate) const TOKEN_BYTES_MAX: usize = 64 << 10;
/// The crypto of a longer message would hold up a thread of the runtime, which Raft shares.
const INLINE_BYTES_MAX: usize = 8 << 10;

/// An rpc_gss_proc_t.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Procedure {
    Data,
    Init,
    ContinueInit,
    Destroy,
}

/// The credential and the verifier of a call.
#[derive(Debug)]
pub(crate) struct Header {
    pub(crate) procedure: Procedure,
    number: u32,
    service: u32,
    handle: Bytes,
    /// The call from its xid to the end of its credential.
    signed: Bytes,
    /// None if the verifier has another flavor.
    signature: Option<Bytes>,
}

impl Header {
    /// Reads an rpc_gss_cred_t. None if the credential is damaged or has another version.
    pub(crate) fn decode(from: &mut Reader, signed: Bytes, signature: Option<Bytes>) -> Option<Header> {
        let mut word = || from.u32().ok();
        let [1, procedure, number, service] = [word()?, word()?, word()?, word()?] else { return None };
        let procedure = *[Procedure::Data, Procedure::Init, Procedure::ContinueInit, Procedure::Destroy].get(procedure as usize)?;
        Some(Header { procedure, number, service, handle: from.bytes(usize::MAX).ok()?, signed, signature })
    }
}

/// The reason for not carrying a call out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Refused {
    Denied(AuthError),
    /// The sequence number was used before, or lies below the window. Such a call gets no reply.
    Replay,
}

/// A call whose header its user has signed.
#[derive(Debug, Clone)]
pub(crate) struct Verified {
    context: Arc<Context>,
    number: u32,
    security: NfsSecurity,
}

impl Verified {
    pub(crate) fn credential(&self) -> Credential {
        Credential::Kerberos { user: Arc::clone(&self.context.user), digest: self.context.digest, security: self.security }
    }

    /// The arguments of the call. None if they were changed, or belong to another call.
    pub(crate) async fn arguments(&self, body: Reader) -> Option<Reader> {
        self.run_crypto(body.rest().len(), move |call| call.unprotect(body)).await
    }

    /// Gives a plain reply its verifier, and signs or encrypts the results.
    pub(crate) async fn reply(&self, plain: Vec<u8>) -> Vec<u8> {
        self.run_crypto(plain.len(), move |call| call.protect(plain)).await
    }

    /// Runs the crypto for so many bytes. Users take turns on the threads for long messages.
    async fn run_crypto<T: Send + 'static>(&self, bytes: usize, work: impl FnOnce(&Verified) -> T + Send + 'static) -> T {
        static THREADS: LazyLock<Threads> =
            LazyLock::new(|| Threads::new(std::thread::available_parallelism().map_or(1, NonZero::get)));
        if self.security == NfsSecurity::Krb5 || bytes <= INLINE_BYTES_MAX {
            return work(self);
        }
        let call = self.clone();
        THREADS.run_for(Some(lease::SessionId::new(self.context.digest.get())), move || work(&call)).await
    }

    fn unprotect(&self, mut body: Reader) -> Option<Reader> {
        let key = &self.context.key;
        let mut numbered = Reader::new(match self.security {
            NfsSecurity::Sys | NfsSecurity::Krb5 => return Some(body),
            NfsSecurity::Krb5i => {
                let (data, signature) = (body.bytes(usize::MAX).ok()?, body.bytes(onc::AUTH_BYTES_MAX).ok()?);
                key.verifies(&data, &signature).then_some(data)?
            }
            NfsSecurity::Krb5p => key.unseal(&body.bytes(usize::MAX).ok()?)?.into(),
        });
        (numbered.u32() == Ok(self.number)).then_some(numbered)
    }

    fn protect(&self, mut plain: Vec<u8>) -> Vec<u8> {
        let (key, status_at) = (&self.context.key, HEAD_BYTES - 4);
        let (mut out, has_results) = (signed_head(&plain, key, self.number), plain[status_at..HEAD_BYTES] == [0; 4]);
        // The sequence number goes right before the results, which saves a copy of them.
        plain.patch(status_at, self.number);
        let numbered = &plain[status_at..];
        match self.security {
            NfsSecurity::Krb5i if has_results => out.bytes(numbered).bytes(&key.sign(numbered)),
            NfsSecurity::Krb5p if has_results => out.bytes(&key.seal(numbered)),
            NfsSecurity::Sys | NfsSecurity::Krb5 | NfsSecurity::Krb5i | NfsSecurity::Krb5p => out.fixed(&plain[HEAD_BYTES..]),
        };
        out
    }
}

/// The head of a plain reply, with the signature of a number in place of the empty verifier.
fn signed_head(plain: &[u8], key: &GssKey, number: u32) -> Vec<u8> {
    let mut out = Vec::with_capacity(plain.len() + OVERHEAD_BYTES);
    out.fixed(&plain[..HEAD_BYTES - 12]).u32(RPCSEC_GSS).bytes(&key.sign(&number.to_be_bytes()));
    out.fixed(&plain[HEAD_BYTES - 4..HEAD_BYTES]);
    out
}
