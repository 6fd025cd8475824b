//! A share with `%U` as NFS clients see it. One mount serves all users of a machine, so the mount
//! shows the folder above the homes. Each user can enter only the folder that SMB gives that user.

use std::sync::Arc;
use std::time::{Duration, Instant};

use identity::{Accounts, Token};
use policy::NfsSecurity;
use storage::SmbPath;
use tenure_boxed::boxed;

use super::security::{Ids, KerberosUser};
use super::{Share, View, top};
use crate::base::{Error, FileError, Result};
use crate::table::Service;

/// NFS has no tree connect, so the node looks after a user's folder and quota at this interval.
const PREPARE_EVERY: Duration = Duration::from_secs(60);

impl Share {
    /// The share as an NFS request sees it. None if the share has homes, but demands no Kerberos.
    pub fn for_nfs(self: &Arc<Self>, accounts: Accounts<'_>, user: Option<&KerberosUser>) -> Option<Arc<Share>> {
        let config = self.config();
        if !config.is_personal() || config.nfs_security == NfsSecurity::Sys {
            return self.for_posix(accounts);
        }
        let view = |top| View {
            top,
            ids: Some(Ids::new(accounts)),
            uses_handles: true,
            limited_to: config.size.into(),
            ..View::default()
        };
        let share = |view| Arc::new(self.beside(Arc::clone(&self.registration), view));
        let own = user.filter(|user| !user.is_machine()).and_then(|user| top(&config.top, Some(&user.name)));
        let fixed = top(config.fixed_top(), None)?;
        Some(share(View { is_above_homes: true, home: own.map(|own| share(view(own))), ..view(fixed) }))
    }

    /// True for the view of the folders from the top of an NFS mount down to the users' homes.
    pub fn is_above_homes(&self) -> bool {
        self.view.is_above_homes
    }

    /// The view that has this path of the volume. None for a path in another user's home.
    pub(crate) fn view_at(self: &Arc<Self>, path: impl FnOnce() -> SmbPath, is_folder: bool) -> Option<&Arc<Share>> {
        if !self.view.is_above_homes {
            return Some(self);
        }
        let path = path();
        let is_own = |home: &&Arc<Share>| path.seen_from(&home.view.top).is_some_and(|inside| is_folder || !inside.is_root());
        let above = || (is_folder && self.config().may_have_top_at_or_below(path.names())).then_some(self);
        self.view.home.as_ref().filter(is_own).or_else(above)
    }

    /// Makes the user's folder and gives that folder its quota, if the share asks for this.
    #[boxed]
    pub async fn prepare_home(&self, service: &Arc<Service>, user: &KerberosUser, token: &Token) -> Result<()> {
        let (Some(home), config) = (&self.view.home, self.config()) else { return Ok(()) };
        let is_asked = config.make_folders || config.size.is_some();
        let is_prepared = user.homes_prepared.lock().get(&config.share).is_some_and(|at| at.elapsed() < PREPARE_EVERY);
        if is_asked && !is_prepared && !home.is_read_only_for(token) {
            match Box::pin(home.provide_top(service, token)).await {
                Ok(()) => Box::pin(home.limit_size(service)).await,
                // A lasting fault must not keep the user from the rest of the mount.
                Err(Error::File(error)) if !matches!(error, FileError::Busy | FileError::Unavailable | FileError::Exhausted) => {
                    tracing::warn!(share = config.name, user = user.name, %error, "cannot make the folder of an NFS user");
                }
                Err(error) => return Err(error),
            }
            user.homes_prepared.lock().insert(config.share, Instant::now());
        }
        Ok(())
    }
}
