//! NTLMSSP, the acceptor's side (MS-NLMP).

mod error;
mod exchange;
mod flags;
mod keys;
mod message;
mod stream;
mod typed;

pub(crate) use error::NtlmError;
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
