//! The causes of a failed logon with NTLM. The log names them, and the client is told less.

use crate::auth::AuthError;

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
