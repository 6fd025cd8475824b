//! NTLMSSP, the acceptor's side (MS-NLMP).

mod exchange;
mod flags;
mod keys;
mod message;
mod stream;
mod typed;

use super::AuthError;
pub(crate) use exchange::{Authenticated, Challenged, GUEST, user_of};
pub use keys::nt_hash;
pub(crate) use keys::{MIC_BYTES, Side, hmac_md5, hmac_md5_state, unicode_upper};
pub(crate) use lease::case::fold as upper;
pub use message::NTLM_MESSAGE_BYTES_MAX;
pub(crate) use message::SIGNATURE;
pub(crate) use stream::Stream;
pub(crate) use typed::PasswordLogon;
#[cfg(test)]
pub(crate) use {flags::*, keys::*};

/// The causes of a failed logon with NTLM. The log names them, and the client is told less.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NtlmError {
    #[error("the client's NTLM message has no Unicode, which the server needs")]
    NoUnicode,
    #[error("the client uses NTLMv1 or LM, which are not safe; set the client to NTLMv2")]
    Version1,
    #[error("the client names a user, but sends no proof of a password")]
    NoResponse,
    #[error("unknown user: no enabled user with a password has this name")]
    UnknownUser,
    #[error("wrong password")]
    WrongPassword,
    #[error("the password is right, but an NTLM message was changed on its way")]
    Modified,
    #[error(transparent)]
    Other(#[from] AuthError),
}

impl NtlmError {
    /// A client must not learn which users exist.
    pub(crate) fn for_client(self) -> AuthError {
        match self {
            NtlmError::NoUnicode | NtlmError::Version1 | NtlmError::NoResponse => AuthError::Unsupported,
            NtlmError::UnknownUser | NtlmError::WrongPassword | NtlmError::Modified => AuthError::LogonFailure,
            NtlmError::Other(error) => error,
        }
    }
}
