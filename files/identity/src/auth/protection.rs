//! Protects the PDUs of DCE/RPC with the keys of a logon. NTLM signs a whole PDU, and Kerberos its body (MS-RPCE 3.3.1.5.2.2).

use std::ops::Range;

use super::kerberos::{Messages, same};
use super::ntlm::{MIC_BYTES, Stream};

/// The keys and sequence numbers of one logon.
#[derive(Debug)]
pub struct Protection(pub(super) Mechanism);

#[derive(Debug)]
pub(super) enum Mechanism {
    Kerberos(Messages),
    Ntlm { client: Box<Stream>, server: Box<Stream> },
}

impl Protection {
    /// The length of what [`protect`](Self::protect) returns.
    pub fn token_bytes(&self, sealed: bool) -> usize {
        match &self.0 {
            Mechanism::Kerberos(messages) => messages.token_bytes(sealed),
            Mechanism::Ntlm { .. } => MIC_BYTES,
        }
    }

    /// Returns the token for a PDU. With `sealed` it encrypts the body.
    pub fn protect(&mut self, pdu: &mut [u8], body: Range<usize>, sealed: bool) -> Vec<u8> {
        match &mut self.0 {
            Mechanism::Kerberos(messages) if sealed => messages.seal(&mut pdu[body]),
            Mechanism::Kerberos(messages) => messages.sign(&pdu[body]),
            Mechanism::Ntlm { server, .. } => server.sign(pdu, if sealed { body } else { 0..0 }),
        }
    }

    /// None unless the token is the client's for this PDU. With `sealed` it decrypts the body.
    pub fn check(&mut self, pdu: &mut [u8], body: Range<usize>, sealed: bool, token: &[u8]) -> Option<()> {
        match &mut self.0 {
            Mechanism::Kerberos(messages) if sealed => messages.unseal(pdu.get_mut(body)?, token),
            Mechanism::Kerberos(messages) => messages.verify(pdu.get(body)?, token),
            Mechanism::Ntlm { client, .. } => {
                client.decrypt(pdu.get_mut(if sealed { body } else { 0..0 })?);
                same(&client.sign(pdu, 0..0), token).then_some(())
            }
        }
    }
}
