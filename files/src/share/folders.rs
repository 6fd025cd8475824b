//! Makes folders on a user's behalf, with permissions that the user could not give them.

use std::sync::Arc;

use identity::Token;
use lease::{Folder, ForeignAccess};
use storage::{Attributes, Handle, Kind, SmbPath};

use super::Share;
use super::security::OwnFolder;
use crate::base::{Cost, Event, Result};
use crate::table::{Maker, Service};

impl Share {
    /// Opens the folder at a path of the volume, and makes it if the name is free. None if a file or a symbolic link has the name.
    pub(crate) async fn provide_folder(
        self: &Arc<Self>,
        (service, token): (&Arc<Service>, &Arc<Token>),
        path: &SmbPath,
        purpose: OwnFolder,
    ) -> Result<Option<Handle>> {
        let maker = Maker::new(service, self.volume.id(), None, None);
        loop {
            let (share, token, path, of_request) = (Arc::clone(self), Arc::clone(token), path.clone(), Arc::clone(&maker));
            match self.run(Cost::Long, move || share.open_or_make(&token, (&path, purpose), &of_request)).await {
                Err(storage::Error::Unavailable) if maker.wait().await? => {}
                Err(error) => return Err(error.into()),
                Ok((Some(made), true)) => {
                    self.changes.tell(&[Event::added(&made)]);
                    service
                        .table
                        .foreign_access(&ForeignAccess::changing_folder(Folder::beside(&made.key(), made.parent())))
                        .await?;
                    return Ok(Some(made));
                }
                Ok((found, _)) => return Ok(found),
            }
        }
    }

    /// Also returns true if this call has made the folder.
    fn open_or_make(
        &self,
        token: &Token,
        (path, purpose): (&SmbPath, OwnFolder),
        maker: &Maker,
    ) -> storage::Result<(Option<Handle>, bool)> {
        let open = || match self.volume.open_existing(path) {
            // A special file has the name, or a link that leads nowhere.
            Err(storage::Error::AccessDenied) => Ok(None),
            opened => {
                opened.map(|found| Some(found).filter(|found| found.kind() == Kind::Directory && !found.is_through_symlink()))
            }
        };
        match open() {
            Err(storage::Error::NotFound) => {}
            found => return Ok((found?, false)),
        }
        let is_hidden = path.file_name().is_some_and(|name| name.as_str().starts_with('.'));
        let (attributes, new) =
            (if is_hidden { Attributes::HIDDEN } else { Attributes::default() }, self.permissions_of(purpose, token)?);
        match self.volume.create_whole_folder(path, (attributes, &new), &|folder| maker.announce(folder, path)) {
            // Another node was quicker.
            Err(storage::Error::Exists) => Ok((open()?, false)),
            made => Ok((made.and_then(|()| open())?, true)),
        }
    }

    /// Makes the folders of this tree connect that are missing, from the first one on that depends on the user.
    pub(super) async fn provide_top(self: &Arc<Self>, service: &Arc<Service>, token: &Token) -> Result<()> {
        let (config, token) = (self.config(), Arc::new(token.clone()));
        let first = |test: fn(&str) -> bool| config.top.iter().position(|name| test(name)).unwrap_or(usize::MAX);
        let (variable, of_user) = (first(policy::is_variable), first(|name| name.contains("%U")));
        if of_user == usize::MAX {
            return Ok(());
        }
        for depth in variable..self.view.top.len() {
            let purpose = if depth < of_user { OwnFolder::Common } else { OwnFolder::Home };
            let path = SmbPath::default().below(&self.view.top[..=depth]);
            self.provide_folder((service, &token), &path, purpose).await?.ok_or(storage::Error::NotDirectory)?;
        }
        Ok(())
    }
}
