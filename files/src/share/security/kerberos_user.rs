//! The user behind the Kerberos ticket of an NFS client.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use identity::unix::{NOBODY, UnixId};
use identity::{Sid, Token};
use lease::ShareId;
use parking_lot::Mutex;
use policy::ShareSpec;
use tenure_boxed::boxed;

use crate::base::budget::{Charged, Client, Kept, OverBudget};
use crate::base::{Error, Result};
use crate::share::Share;
use crate::share::security::ids::{Ids, NoIds};

/// How long the host's ids for a user are cached, so that not every request asks.
const HOST_IDS_KEPT_FOR: Duration = Duration::from_secs(10);
/// The memory of one group in a token, with the group's gid.
const GROUP_BYTES: usize = 256;

/// A user who has shown a ticket.
#[derive(Debug)]
pub struct KerberosUser {
    /// As `EXAMPLE\alice`.
    pub name: String,
    /// The user's own SID.
    pub sid: Sid,
    token: Mutex<Arc<Token>>,
    of_host: tokio::sync::Mutex<Option<HostIds>>,
    /// When the node has last looked after the user's folder on each share with `%U`.
    pub(crate) homes_prepared: Mutex<BTreeMap<ShareId, Instant>>,
    _charged: [Charged; 2],
}

/// The host's answer for a user whom the catalog gives no uid.
#[derive(Debug)]
struct HostIds {
    ids: Vec<UnixId>,
    asked_at: Instant,
}

impl KerberosUser {
    /// Charges the user's machine for the logon.
    pub fn new(name: String, token: Token, machine: &Arc<Client>) -> std::result::Result<KerberosUser, OverBudget> {
        let charged = [
            machine.charge(Kept::Session)?,
            machine.charge(Kept::Buffer(token.domain_groups().len().max(token.gids().len()) * GROUP_BYTES))?,
        ];
        let (sid, (of_host, homes_prepared)) = (token.user().clone(), Default::default());
        Ok(KerberosUser { name, sid, token: Arc::new(token).into(), of_host, homes_prepared, _charged: charged })
    }

    /// True for a computer account, and for a principal such as `host/pc` of another kind of realm.
    pub fn is_machine(&self) -> bool {
        self.name.ends_with('$') || self.name.contains('/')
    }

    /// The token under the present id map and SID map.
    fn token(&self, accounts: &Ids) -> Arc<Token> {
        let mut token = self.token.lock();
        if let Some(renewed) = accounts.accounts().domain().and_then(|domain| domain.renewed(&token)) {
            *token = Arc::new(renewed);
        }
        if token.has_ids_of_host() {
            // The catalog can change at any time, so these SIDs are not kept.
            return Arc::new(accounts.accounts().users.with_accounts_of_host_ids(Token::clone(&token)));
        }
        Arc::clone(&token)
    }

    /// Adds the host's ids to a token that has no uid.
    async fn with_host_ids(&self, accounts: &Ids, token: &Token) -> Result<Token> {
        let mut known = self.of_host.lock().await;
        if known.as_ref().is_none_or(|known| known.asked_at.elapsed() > HOST_IDS_KEPT_FOR) {
            let ids = match accounts.of_user_on_host(token, &self.name).await {
                Ok(found) => found.into_iter().map(|(_, id)| id).collect(),
                // Cached ids outlast an outage. Without any, the client is told to try again.
                Err(why @ NoIds::Outage(_)) => {
                    tracing::warn!(user = self.name, %why, "the host gives an NFS user no new ids");
                    known.take().ok_or(Error::Unavailable)?.ids
                }
                Err(why) => {
                    if !self.is_machine() && known.as_ref().is_none_or(|known| !known.ids.is_empty()) {
                        tracing::warn!(user = self.name, %why, "an NFS user is refused on shares with Unix permissions");
                    }
                    Vec::new()
                }
            };
            *known = Some(HostIds { ids, asked_at: Instant::now() });
        }
        Ok(match known.as_ref().map_or(&[][..], |known| &known.ids) {
            // Few directories give computers a uid, and a machine still has to mount the share.
            [] if self.is_machine() => token.clone().with_ids(&[UnixId::User(NOBODY), UnixId::Group(NOBODY)]).for_reading(),
            ids => token.clone().with_ids(ids),
        })
    }
}

impl Share {
    /// The token of an NFS request with Kerberos, under the options of its client's network.
    #[boxed]
    pub async fn kerberos_user_at(&self, client: IpAddr, user: &KerberosUser) -> Result<Arc<Token>> {
        let (config, accounts) = (self.config(), self.view.ids.as_ref().ok_or(Error::Unavailable)?);
        let (options, mut token) = (config.export_options(Some(client)), user.token(accounts));
        let lacks_ids =
            || config.unix.acting(&token, &[]).uid().is_none() || config.unix.forces_only_members && token.uid().is_none();
        if self.volume.is_unix() && lacks_ids() && !options.squashes(NOBODY) {
            token = Arc::new(Box::pin(user.with_host_ids(accounts, &token)).await?);
        }
        Ok(accounts.under_export(&config, client, token))
    }
}

impl Ids {
    /// The token with which a proven user acts under the options of its client's network.
    pub(super) fn under_export(&self, config: &ShareSpec, client: IpAddr, mut token: Arc<Token>) -> Arc<Token> {
        let options = config.export_options(Some(client));
        if options.squashes(token.uid().unwrap_or(NOBODY)) {
            let anonymous = self.token_of(&[UnixId::User(options.uid(0)), UnixId::Group(options.gid(0))]);
            // The share's lists go on binding the real user.
            let listed = config.write.iter().chain(&config.allow).chain([&config.deny_write, &config.read, &config.deny]).flatten();
            token = Arc::new(
                listed
                    .filter(|sid| token.is(sid.as_bytes()))
                    .fold(anonymous, Token::with_group)
                    .standing_in_for(Token::clone(&token)),
            );
        }
        if options.read_only { Arc::new(Arc::unwrap_or_clone(token).for_reading()) } else { token }
    }
}
