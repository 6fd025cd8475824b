//! Finds the top folders of a share. A share with `%U` has one for each user.

use policy::is_variable;
use storage::Error::{AccessDenied, NotDirectory, NotFound, PathNotFound};
use storage::{Name, SmbPath, Volume};

use super::Share;

impl Share {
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
