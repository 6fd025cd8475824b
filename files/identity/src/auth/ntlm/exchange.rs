//! From NEGOTIATE to AUTHENTICATE (MS-NLMP 3.2.5.1).

use std::fmt;

use rpc::proto::v1 as pb;

use super::super::{AuthError, Identity, ServerNames, USER_NAME_CHARS_MAX, Users};
use super::keys::{self, MIC_BYTES, Side};
use super::message::{self, Authenticate, Response};
use super::{NtlmError, Stream, flags, nt_hash, upper};

/// A client that logs on under this name with an empty password is anonymous, unless the file has a user of that name.
pub(crate) const GUEST: &str = "GUEST";
/// The length of a response of NTLMv1. That of NTLMv2 is longer.
const VERSION_1_RESPONSE_BYTES: usize = 24;

/// A challenge is out, and its answer is due.
#[derive(Debug)]
pub(crate) struct Challenged {
    /// The client's first message, for the MIC.
    negotiate: Vec<u8>,
    /// The answer to it, for the MIC.
    challenge: Vec<u8>,
    server_challenge: [u8; 8],
    flags: u32,
}

/// A client that proved who it is, or that it is nobody.
pub(crate) struct Authenticated {
    /// The client has named an unknown user. The server cannot know its keys, so it checks no signature of this exchange.
    pub(crate) is_guest: bool,
    pub(crate) identity: Identity,
    /// ExportedSessionKey.
    pub(crate) session_key: [u8; 16],
    /// The client protects its messages, so it knows how to protect those of SPNEGO.
    pub(crate) has_mic: bool,
    flags: u32,
}

/// The name in an AUTHENTICATE, as far as names go.
pub(crate) fn user_of(message: &[u8]) -> Option<String> {
    let user = message::from_utf16(Authenticate::decode(message).ok()?.user)?;
    Some(user.chars().take(USER_NAME_CHARS_MAX).collect())
}

impl Challenged {
    /// Answers a NEGOTIATE.
    pub(crate) fn start(negotiate: &[u8], names: &ServerNames, server_challenge: [u8; 8], now: u64) -> Result<Self, NtlmError> {
        let offered = message::negotiate_flags(negotiate)?;
        if offered & flags::UNICODE == 0 {
            return Err(NtlmError::NoUnicode);
        }
        let flags = flags::of_challenge(offered);
        let challenge = message::challenge(flags, server_challenge, names, now);
        Ok(Self { negotiate: negotiate.to_vec(), challenge, server_challenge, flags })
    }

    /// A challenge that was given elsewhere: an example's.
    #[cfg(test)]
    pub(crate) fn given(negotiate: &[u8], challenge: &[u8], server_challenge: [u8; 8]) -> Self {
        let flags = flags::of_challenge(message::negotiate_flags(negotiate).unwrap());
        Self { negotiate: negotiate.to_vec(), challenge: challenge.to_vec(), server_challenge, flags }
    }

    /// The CHALLENGE message.
    pub(crate) fn challenge(&self) -> &[u8] {
        &self.challenge
    }

    /// Judges an AUTHENTICATE.
    pub(crate) fn authenticate(&self, message: &[u8], users: &Users) -> Result<Authenticated, NtlmError> {
        let client = Authenticate::decode(message)?;
        // A client may go below what was negotiated, never beyond.
        let flags = client.flags & self.flags;
        if client.user.is_empty() && client.nt.is_empty() && matches!(client.lm, [] | [0]) {
            // An anonymous client's key is zeros (MS-NLMP 3.3.2 has no response to make one of), before the exchange.
            let session_key = exchange_key([0; 16], flags, client.encrypted_key)?;
            return Ok(Authenticated { identity: Identity::Anonymous, session_key, has_mic: false, flags, is_guest: false });
        }
        if client.nt.len() <= VERSION_1_RESPONSE_BYTES {
            return Err(if client.nt.is_empty() && client.lm.len() <= 1 { NtlmError::NoResponse } else { NtlmError::Version1 });
        }
        let response = Response::decode(client.nt)?;
        let user = message::from_utf16(client.user).ok_or(AuthError::Malformed)?;
        let known = users.find(&user);
        // An unknown user costs as much time as a known one.
        let hash = known.as_ref().map_or_else(|| nt_hash(""), |(_, hash)| *hash);
        let fits = |key: &[u8; 16]| keys::proves(key, self.server_challenge, response.blob, &response.proof);
        let key = keys::ntowf_v2_of_client(&hash, &user, client.domain, fits);
        let proved = fits(&key);
        let identity = match known {
            Some((name, _)) if proved => Identity::User(name),
            None if proved && upper(&user) == GUEST => Identity::Anonymous,
            None if users.is_guest(&user) => {
                return Ok(Authenticated {
                    identity: Identity::Anonymous,
                    session_key: [0; 16],
                    has_mic: false,
                    flags,
                    is_guest: true,
                });
            }
            Some(_) => return Err(NtlmError::WrongPassword),
            None => return Err(NtlmError::UnknownUser),
        };
        self.admit(message, identity, keys::session_base_key(&key, &response.proof))
    }

    /// The fields of an AUTHENTICATE that a controller checks. None unless the message has a user's NTLMv2 response.
    pub(crate) fn network_logon(&self, message: &[u8]) -> Option<pb::NetworkLogon> {
        let client = Authenticate::decode(message).ok().filter(|client| !client.user.is_empty())?;
        Response::decode(client.nt).ok()?;
        let name =
            |bytes| message::from_utf16(bytes).filter(|name| name.chars().count() <= USER_NAME_CHARS_MAX && !name.contains('\0'));
        Some(pb::NetworkLogon {
            domain: name(client.domain)?,
            user: name(client.user)?,
            workstation: name(client.workstation).unwrap_or_default(),
            challenge: self.server_challenge.to_vec(),
            response: client.nt.to_vec(),
        })
    }

    /// True if the client of an AUTHENTICATE knows the password with this hash.
    pub(crate) fn is_proved_by(&self, message: &[u8], hash: &[u8; 16]) -> bool {
        let proved = || {
            let client = Authenticate::decode(message).ok()?;
            let (response, user) = (Response::decode(client.nt).ok()?, message::from_utf16(client.user)?);
            let fits = |key: &[u8; 16]| keys::proves(key, self.server_challenge, response.blob, &response.proof);
            Some(fits(&keys::ntowf_v2_of_client(hash, &user, client.domain, fits)))
        };
        proved() == Some(true)
    }

    /// Exchanges the key and checks the MIC, for a client whose response is right.
    pub(crate) fn admit(&self, message: &[u8], identity: Identity, base_key: [u8; 16]) -> Result<Authenticated, NtlmError> {
        let client = Authenticate::decode(message)?;
        let (flags, response) = (client.flags & self.flags, Response::decode(client.nt)?);
        let session_key = exchange_key(base_key, flags, client.encrypted_key)?;
        if response.has_mic {
            let (mic, without) = message::split_mic(message)?;
            if !keys::mic_fits(&session_key, [&self.negotiate, &self.challenge, &without], &mic) {
                return Err(NtlmError::Modified);
            }
        }
        Ok(Authenticated { identity, session_key, has_mic: response.has_mic, flags, is_guest: false })
    }
}

impl Authenticated {
    /// One side's further messages, of which the first has this number.
    pub(crate) fn stream(&self, side: Side, sequence: u32) -> Option<Stream> {
        Stream::new(&self.session_key, self.flags, side, sequence)
    }

    /// The signature of one side's first message.
    pub(crate) fn sign(&self, side: Side, message: &[u8]) -> Result<[u8; MIC_BYTES], AuthError> {
        keys::sign(&self.session_key, self.flags, side, message)
    }

    /// Whether `signature` is that of `side`'s first message.
    pub(crate) fn verify(&self, side: Side, message: &[u8], signature: &[u8]) -> Result<bool, AuthError> {
        // One try per exchange, over keys of that exchange: the time of the comparison tells nothing.
        Ok(self.sign(side, message)? == signature)
    }
}

impl fmt::Debug for Authenticated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Authenticated").field("identity", &self.identity).finish_non_exhaustive()
    }
}

/// ExportedSessionKey: what the client chose, if it chose one.
fn exchange_key(key_exchange_key: [u8; 16], flags: u32, encrypted: &[u8]) -> Result<[u8; 16], AuthError> {
    if flags & flags::KEY_EXCH == 0 || encrypted.is_empty() {
        return Ok(key_exchange_key);
    }
    let encrypted = encrypted.try_into().map_err(|_| AuthError::Malformed)?;
    Ok(keys::rc4(&key_exchange_key, encrypted))
}
