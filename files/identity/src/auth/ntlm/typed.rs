//! Turns a typed password into an NTLMv2 response that a controller can check (MS-NLMP 3.3.2).

use rpc::proto::v1 as pb;

use super::keys::{hmac_md5, ntowf_v2};
use super::message::utf16;
use crate::domain::Account;
use crate::ndr::Writer;

/// The ids of two AV pairs (MS-NLMP 2.2.2.1).
const NB_COMPUTER_NAME: usize = 1;
const NB_DOMAIN_NAME: usize = 2;

/// A logon with a typed password. The node makes both the NTLM challenge and its response.
pub(crate) struct PasswordLogon<'a> {
    pub(crate) user: &'a str,
    pub(crate) domain: &'a str,
    /// The NT hash of the typed password.
    pub(crate) hash: &'a [u8; 16],
    pub(crate) server: &'a Account,
    /// A FILETIME.
    pub(crate) now: u64,
}

impl PasswordLogon<'_> {
    pub(crate) fn logon(&self) -> pb::NetworkLogon {
        let [challenge, nonce] = rand::random::<[[u8; 8]; 2]>();
        let pair = |id, name: &str| Writer::default().short(id).short(utf16(name).len()).bytes(&utf16(name)).0;
        // A controller refuses a response that names another server than the one that asks.
        let target = [pair(NB_DOMAIN_NAME, &self.server.domain), pair(NB_COMPUTER_NAME, &self.server.name)].concat();
        let blob = [&[1, 1, 0, 0, 0, 0, 0, 0][..], &self.now.to_le_bytes(), &nonce, &[0; 4], &target, &[0; 8]].concat();
        let proof = hmac_md5(&ntowf_v2(self.hash, self.user, &utf16(self.domain)), &[&challenge, &blob]);
        pb::NetworkLogon {
            domain: self.domain.to_owned(),
            user: self.user.to_owned(),
            workstation: self.server.name.clone(),
            challenge: challenge.to_vec(),
            response: [&proof[..], &blob].concat(),
        }
    }
}
