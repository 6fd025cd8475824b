//! Joins a token that SPNEGO has cut into pieces (MS-SPNG 3.1.5.9). Windows does so above 4 KiB, which a ticket with some 200 groups has.

use super::{Acceptor, State, TOKEN_BYTES_MAX};
use crate::auth::{AuthError, spnego};

/// The longest token in a domain, in bytes. A ticket grows with its groups, and this is the highest MaxTokenSize of Windows.
const DOMAIN_TOKEN_BYTES_MAX: usize = 65_535;

impl Acceptor {
    /// Returns the whole token once its last piece has come. Memory is taken for the bytes that arrive, not for those that are announced.
    pub(super) fn join(&mut self, piece: &[u8]) -> Result<Option<Vec<u8>>, AuthError> {
        let mut token = std::mem::take(&mut self.pieces);
        if piece.is_empty() || matches!(self.state, State::Kerberos(_) | State::Ntlm(..) | State::Over) {
            return Err(AuthError::Malformed);
        }
        token.extend_from_slice(piece);
        let length = spnego::announced_length(&token).max(token.len());
        let bytes_max = if self.domain.is_some() { DOMAIN_TOKEN_BYTES_MAX } else { TOKEN_BYTES_MAX };
        if length > bytes_max {
            self.problem = Some(format!("the client's token has {length} bytes, and at most {bytes_max} are allowed"));
            return Err(AuthError::Malformed);
        } else if token.len() == length {
            return Ok(Some(token));
        }
        self.pieces = token;
        Ok(None)
    }
}
