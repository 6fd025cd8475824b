//! Finds the top folders of a share, and makes folders on a user's behalf, with permissions that
//! the user could not give them. A share with `%U` has one top folder for each user.

use std::sync::Arc;

use identity::Token;
use lease::{Folder, ForeignAccess};
use policy::is_variable;
use storage::Error::{AccessDenied, NotDirectory, NotFound, PathNotFound};
use storage::{Attributes, Handle, Kind, Name, SmbPath, Volume};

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
            match self.run(Cost::Long, move || share.open_or_make(&token, &path, purpose, &of_request)).await {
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
        path: &SmbPath,
        purpose: OwnFolder,
        maker: &Maker,
    ) -> storage::Result<(Option<Handle>, bool)> {
        let open = || match self.volume.open_existing(path) {
            // A special file has the name, or a link that leads nowhere.
            Err(AccessDenied) => Ok(None),
            opened => {
                opened.map(|found| Some(found).filter(|found| found.kind() == Kind::Directory && !found.is_through_symlink()))
            }
        };
        match open() {
            Err(NotFound) => {}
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
        let (variable, of_user) = (first(is_variable), first(|name| name.contains("%U")));
        if of_user == usize::MAX {
            return Ok(());
        }
        for depth in variable..self.view.top.len() {
            let purpose = if depth < of_user { OwnFolder::Common } else { OwnFolder::Home };
            let path = SmbPath::default().below(&self.view.top[..=depth]);
            self.provide_folder((service, &token), &path, purpose).await?.ok_or(NotDirectory)?;
        }
        Ok(())
    }

    /// The top of this view in a list for administrators: `projects`, or `homes\alice`.
    pub fn listed_top(&self) -> String {
        let config = self.config();
        let home = config.top.iter().zip(&self.live().view.top).skip_while(|(written, _)| !is_variable(written));
        home.fold(config.name.clone(), |top, (_, name)| format!("{top}\\{name}"))
    }
}

/// The paths of the matching entries in these folders. The call blocks.
pub(crate) fn entries_in(
    volume: &Volume,
    folders: Vec<SmbPath>,
    is_meant: &dyn Fn(&Name) -> bool,
) -> storage::Result<Vec<SmbPath>> {
    let mut found = Vec::new();
    for folder in folders {
        match volume.open_existing(&folder).and_then(|folder| folder.names_where(is_meant)) {
            Err(NotFound | PathNotFound | NotDirectory | AccessDenied) => {}
            names => found.extend(names?.iter().map(|name| folder.join(name))),
        }
    }
    Ok(found)
}

/// The existing paths that fit the names of a share's top. The call blocks.
pub(crate) fn possible_tops(volume: &Volume, top: &[String]) -> storage::Result<Vec<SmbPath>> {
    let step = |folders, own: &String| entries_in(volume, folders, &|name| is_variable(own) || name.same(own));
    top.iter().try_fold(vec![SmbPath::default()], step)
}
