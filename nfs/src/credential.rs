//! The sender of a request: a user whom the client claims, or one whom Kerberos has proven.

use std::net::IpAddr;
use std::num::NonZeroU64;
use std::sync::Arc;

use files::{KerberosUser, NfsSecurity, Share};
use identity::Token;
use identity::auth::user_digest;
use identity::unix::NOBODY;

use crate::status::Result;
use crate::xdr::{Reader, Writer};

/// AUTH_SYS has room for this many groups beside the primary one.
const FURTHER_GROUPS_MAX: usize = 16;

#[derive(Debug)]
pub(crate) enum Credential {
    /// The ids that the client claims for its user.
    Sys {
        uid: u32,
        /// The first is the primary group.
        gids: Vec<u32>,
    },
    Kerberos {
        user: Arc<KerberosUser>,
        /// The [`user_digest`] of the user's SID and 0.
        digest: NonZeroU64,
        security: NfsSecurity,
    },
}

/// A request's proven user and level. AUTH_SYS proves no user.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Proof {
    pub(crate) user: Option<NonZeroU64>,
    pub(crate) security: NfsSecurity,
}

impl Proof {
    /// The namespace of the client ids that this sender registers and manages. AUTH_SYS has 0.
    ///
    /// Anyone on the network can replace the operations of an unsigned request. So a principal's
    /// signed requests have a namespace of their own.
    pub(crate) fn namespace(self) -> u64 {
        // The table stores the result, so these bits must not change.
        const KERBEROS: u64 = 1;
        const SIGNED: u64 = 2;
        let signed = if self.security >= NfsSecurity::Krb5i { SIGNED } else { 0 };
        self.user.map_or(0, |user| user.get() & !SIGNED | KERBEROS | signed)
    }
}

/// Two logons of one user differ, because their tickets may have different groups.
impl PartialEq for Credential {
    fn eq(&self, other: &Credential) -> bool {
        match (self, other) {
            (Credential::Sys { uid, gids }, Credential::Sys { uid: other, gids: others }) => (uid, gids) == (other, others),
            _ => self.user().zip(other.user()).is_some_and(|(own, other)| Arc::ptr_eq(own, other)),
        }
    }
}

impl Credential {
    /// Reads an authsys_parms.
    pub(crate) fn decode(reader: &mut Reader) -> Result<Credential> {
        let (_stamp, _machine, uid, gid) = (reader.u32()?, reader.bytes(255)?, reader.u32()?, reader.u32()?);
        // chown(2) takes the highest id for "no change", so a file of that user would stay root's.
        let valid = |id| if id == u32::MAX { NOBODY } else { id };
        Ok(Credential::Sys {
            uid: valid(uid),
            gids: [gid].into_iter().chain(reader.list(FURTHER_GROUPS_MAX, Reader::u32)?).map(valid).collect(),
        })
    }

    /// Appends the claimed ids as an authsys_parms.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let gids = if let Credential::Sys { gids, .. } = self { &gids[..] } else { &[] };
        let (primary, further) = gids.split_first().unwrap_or((&NOBODY, &[]));
        out.u32(0).bytes(&[]).u32(self.claimed_uid()).u32(*primary).count(further.len());
        further.iter().fold(out, |out, gid| out.u32(*gid));
    }

    pub(crate) fn proof(&self) -> Proof {
        match self {
            Credential::Sys { .. } => Proof::default(),
            Credential::Kerberos { digest, security, .. } => Proof { user: Some(*digest), security: *security },
        }
    }

    pub(crate) fn user(&self) -> Option<&Arc<KerberosUser>> {
        if let Credential::Kerberos { user, .. } = self { Some(user) } else { None }
    }

    /// A request with Kerberos claims no uid, and counts as `nobody` here.
    pub(crate) fn claimed_uid(&self) -> u32 {
        if let Credential::Sys { uid, .. } = self { *uid } else { NOBODY }
    }

    /// The user's name in the audit log.
    pub(crate) fn name(&self) -> String {
        self.user().map_or_else(|| format!("uid {}", self.claimed_uid()), |user| user.name.clone())
    }

    /// Ties a number that marks a repeated request to a proven user. Another user's request then
    /// cannot pass for the repeat, and so get the first user's new file.
    pub(crate) fn tied_to_user(&self, number: u64) -> u64 {
        self.user().map_or(number, |user| user_digest(&user.sid, number).get())
    }

    /// The token with which the user acts on a share.
    pub(crate) async fn token_on(&self, share: &Share, client: IpAddr) -> files::Result<Arc<Token>> {
        match self {
            Credential::Sys { uid, gids } if share.config().export_options(Some(client)).manages_gids => {
                // The file service adds the host's groups to a full list. So a list that is full
                // of the primary group gives the user that group and the host's, and no other.
                let primary = gids.first().copied().unwrap_or(NOBODY);
                share.nfs_user_at(Some(client), *uid, &[primary; 1 + FURTHER_GROUPS_MAX]).await.map(Arc::new)
            }
            Credential::Sys { uid, gids } => share.nfs_user_at(Some(client), *uid, gids).await.map(Arc::new),
            Credential::Kerberos { user, .. } => share.kerberos_user_at(client, user).await,
        }
    }
}
