//! Connects a client to a share. Its view is the part of the volume that it sees: a folder inside
//! another share or a user's home, without the names that are vetoed.

use std::sync::Arc;

use identity::{Accounts, Token};
use storage::{Kind, Name, SmbPath};
use tenure_boxed::boxed;

use super::Share;
use super::security::{Ids, OfHost};
use crate::base::budget::Descriptors;
use crate::base::registration::Registration;
use crate::base::{Cost, Error};
use crate::table::Service;

/// The state of a share that belongs to one tree connect.
#[derive(Debug, Default)]
pub(crate) struct View {
    /// The names from the root of the volume to the folder that the client sees as the root.
    pub(crate) top: Vec<Name>,
    /// The ids that the host has given the user.
    pub(crate) of_host: parking_lot::Mutex<OfHost>,
    /// Maps SIDs to Unix ids and back.
    pub(crate) ids: Option<Ids>,
    /// The share's size when the node last gave the user's folder its quota.
    pub(crate) limited_to: parking_lot::Mutex<Option<u64>>,
    /// The client reaches files by their handles, as NFS clients do, and not by their paths.
    pub(crate) uses_handles: bool,
    /// Each request has to traverse all folders above its file, even if the client uses handles.
    pub(super) checks_whole_paths: bool,
    /// An NFS client sees the folders above the homes of a share with `%U`.
    pub(super) is_above_homes: bool,
    /// The view of the user's own home below those folders.
    pub(super) home: Option<Arc<Share>>,
    /// Set if the volume is a snapshot.
    pub(crate) version: Option<super::version::Version>,
}

impl View {
    /// The number of folders from the root that each request has to traverse. None means all. An
    /// NFS client has traversed the folders in the share when it looked the file up.
    pub(crate) fn folders_to_traverse(&self) -> Option<usize> {
        (self.uses_handles && !self.checks_whole_paths).then_some(self.top.len())
    }

    /// The view of the node itself. As for NFS, no permission binds root there.
    pub(crate) fn of_handles(top: Vec<Name>) -> View {
        View { top, uses_handles: true, ..View::default() }
    }

    /// Derives this user's view of previous versions, whose access rules go by paths.
    pub(super) fn for_versions(&self, top: Vec<Name>) -> View {
        let (of_host, ids) = (self.of_host.lock().clone().into(), self.ids.clone());
        View { top, of_host, ids, uses_handles: self.uses_handles, checks_whole_paths: true, ..View::default() }
    }
}

/// A client that connects to a share.
#[derive(Debug, Clone, Copy)]
pub struct Connecting<'a> {
    /// Its user.
    pub token: &'a Token,
    /// That user's name, as `alice` or `EXAMPLE\alice`.
    pub user: &'a str,
    /// The user whose home folder it has named, if that is another.
    pub home: Option<&'a str>,
    /// The accounts that the server knows.
    pub accounts: Accounts<'a>,
}

/// Why a client that a share's lists admit cannot use it. The text is for the log.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotConnected {
    /// The share has no folder for this user.
    #[error("{0}")]
    NoFolder(String),
    /// The user has no Unix identity.
    #[error("{0}")]
    NoIdentity(String),
}

impl Share {
    /// A share on the volume of this one.
    pub(crate) fn beside(self: &Arc<Self>, registration: Arc<Registration>, view: View) -> Share {
        Share {
            registration,
            volume: self.volume.clone(),
            changes: Arc::clone(&self.changes),
            writing: Arc::clone(&self.writing),
            bundles: Arc::clone(&self.bundles),
            withdrawn: false.into(),
            generation: self.generation,
            base: Some(Arc::clone(self)),
            view,
            readers: Arc::clone(&self.readers),
            descriptors: Descriptors::in_use(0),
        }
    }

    /// The share as this client is to see it. With a `service`, it also makes the user's folder and
    /// gives it its quota, if the share asks for that.
    #[boxed]
    pub async fn connect(
        self: Arc<Self>,
        service: Option<&Arc<Service>>,
        client: Connecting<'_>,
    ) -> Result<Arc<Share>, NotConnected> {
        let (config, mut view) = (self.config(), View::default());
        if config.top.is_empty() && !self.volume.is_unix() {
            return Ok(self);
        }
        if self.volume.is_unix() {
            if let Some(name) = &config.unix.missing_account {
                return Err(NotConnected::NoIdentity(format!("the share forces '{name}', which has no uid or gid in the catalog")));
            }
            let ids = Ids::new(client.accounts);
            if config.unix.acting(client.token, &[]).uid().is_none()
                || config.unix.forces_only_members && client.token.uid().is_none() && !client.token.is_anonymous()
            {
                view.of_host = Box::pin(ids.of_user_on_host(client.token, client.user))
                    .await
                    .map_err(|why| NotConnected::NoIdentity(why.to_string()))?
                    .into();
            }
            view.ids = Some(ids);
        }
        let user = (!client.token.is_anonymous()).then(|| client.home.unwrap_or(client.user));
        view.top =
            top(&config.top, user).ok_or_else(|| NotConnected::NoFolder("the user's name gives no name of a folder".to_owned()))?;
        let share = Arc::new(self.beside(Arc::clone(&self.registration), view));
        let prepare = async {
            if let Some(service) = service
                && share.makes_folder_for(client)
            {
                Box::pin(share.provide_top(service, client.token)).await?;
            }
            let looked = Arc::clone(&share);
            // A symbolic link or a short name must not lead to another user's folder.
            let is_there = move || {
                looked.volume.open_existing(&looked.top()).map(|top| top.kind() == Kind::Directory && looked.is_top(&top.path()))
            };
            let is_there = share.run(Cost::Long, is_there).await?;
            if let Some(service) = service.filter(|_| is_there && config.is_personal()) {
                share.limit_size(service).await;
            }
            Ok::<_, Error>(is_there)
        };
        let why = match tokio::time::timeout(Share::HANGS_AFTER, prepare).await {
            Ok(Ok(true)) => return Ok(share),
            Ok(Ok(false)) => "it is a file or a link".to_owned(),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "the file system does not answer".to_owned(),
        };
        Err(NotConnected::NoFolder(format!("its folder '{}' cannot be used: {why}", share.top())))
    }

    /// True if the client gets its user's folder made. One that names another user's home, or may only read, gets none.
    fn makes_folder_for(&self, client: Connecting<'_>) -> bool {
        let config = self.config();
        let is_asked = config.make_folders || config.size.is_some();
        is_asked && client.home.is_none() && !self.is_read_only_for(client.token)
    }

    /// Asks the host for the gids of a user's new ticket. The groups that the user has left count no longer in any case.
    #[boxed]
    pub async fn renew_ids(&self, token: &Token, user: &str) {
        let is_due = !self.view.of_host.lock().is_empty() && !token.domain_groups().is_empty() && token.uid().is_none();
        let Some(ids) = self.view.ids.as_ref().filter(|_| is_due) else { return };
        match ids.of_user_on_host(token, user).await {
            Ok(renewed) => *self.view.of_host.lock() = renewed,
            Err(why) => tracing::warn!(user, %why, "a user who has logged on again gets no gids for new groups"),
        }
    }

    /// The share as NFS clients see it. None if its folder depends on the user.
    pub fn for_posix(self: &Arc<Self>, accounts: Accounts<'_>) -> Option<Arc<Share>> {
        let view =
            View { top: top(&self.config().top, None)?, ids: Some(Ids::new(accounts)), uses_handles: true, ..View::default() };
        Some(Arc::new(self.beside(Arc::clone(&self.registration), view)))
    }

    /// The connected share for opens with the POSIX extensions, which see owners as uids and gids.
    pub fn with_unix_ids(self: &Arc<Self>, accounts: Accounts<'_>) -> Arc<Share> {
        if self.view.ids.is_some() {
            return Arc::clone(self);
        }
        let limited_to = (*self.view.limited_to.lock()).into();
        let view = View { top: self.view.top.clone(), ids: Some(Ids::new(accounts)), limited_to, ..View::default() };
        Arc::new(self.beside(Arc::clone(&self.registration), view))
    }

    /// The path in the volume of the folder that clients see as the root.
    pub(crate) fn top(&self) -> SmbPath {
        self.in_volume(SmbPath::default())
    }

    /// True if this path of the volume is that folder's.
    pub(crate) fn is_top(&self, path: &SmbPath) -> bool {
        path.seen_from(&self.view.top).is_some_and(|path| path.is_root())
    }

    /// The path in the volume for one that a client has named.
    pub(crate) fn in_volume(&self, path: SmbPath) -> SmbPath {
        path.below(&self.view.top)
    }

    /// True if clients may reach this path of the volume: it is in the share, and has no vetoed name.
    pub(crate) fn reaches(&self, path: &SmbPath) -> bool {
        !self.is_limited()
            || path.seen_from(&self.view.top).is_some_and(|path| !path.names().iter().any(|name| self.vetoes(&name.host_text())))
    }

    pub(crate) fn vetoes(&self, name: &str) -> bool {
        self.registration.spec.read().veto.iter().any(|pattern| pattern.matches(name))
    }

    fn is_limited(&self) -> bool {
        !self.view.top.is_empty() || !self.registration.spec.read().veto.is_empty()
    }

    /// Fails unless a client may give a file this path. The folder counts where it really is, behind links and short names. It blocks.
    pub(crate) fn check_new_name(&self, path: &SmbPath) -> storage::Result<()> {
        let Some(folder) = path.parent().filter(|_| self.is_limited()) else { return Ok(()) };
        let folder = self
            .volume
            .open_existing(&folder)
            .map_err(|error| if error == storage::Error::NotFound { storage::Error::PathNotFound } else { error })?;
        let is_vetoed = path.file_name().is_some_and(|name| self.vetoes(&name.host_text()));
        if self.is_top(path) || self.reaches(&folder.path()) && !is_vetoed { Ok(()) } else { Err(storage::Error::AccessDenied) }
    }
}

/// Puts a user's name into the names of a share's folder. None if that gives no plain name, or if there is no user.
pub(crate) fn top(names: &[String], user: Option<&str>) -> Option<Vec<Name>> {
    let (domain, user) =
        user.and_then(|user| user.split_once('\\')).map_or((None, user), |(domain, user)| (Some(domain), Some(user)));
    // Unicode joins letters that Windows keeps apart, such as k and the Kelvin sign. Two such users must not get one folder.
    let lower =
        |user: &str| Some(user.to_lowercase()).filter(|lower| lease::case::same(lower, user)).unwrap_or_else(|| user.to_owned());
    let name = |written: &String| {
        // `%U` comes last, so that a `%D` in a user's name stays text.
        let with_domain = if written.contains("%D") { written.replace("%D", domain?) } else { written.clone() };
        Name::file(&if written.contains("%U") { with_domain.replace("%U", &lower(user?)) } else { with_domain }).ok()
    };
    names.iter().map(name).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_user_gives_one_name_that_leads_nowhere_else() {
        let top = |user| super::top(&["%D".to_owned(), "%U".to_owned()], user).map(|names| format!("{}/{}", names[0], names[1]));
        assert_eq!(top(Some(r"EXAMPLE\Alice")).as_deref(), Some("EXAMPLE/alice"));
        assert_eq!(top(Some("EXAMPLE\\\u{212a}im")).as_deref(), Some("EXAMPLE/\u{212a}im"));
        for user in [
            None,
            Some("alice"),
            Some(r"EXAMPLE\.."),
            Some(r"..\alice"),
            Some(r"EXAMPLE\a/b"),
            Some(r"EXAMPLE\a\b"),
            Some(r"EXAMPLE\"),
        ] {
            assert_eq!(top(user), None, "{user:?}");
        }
    }
}
