//! Names and folders: how a path or an id leads to a [`Handle`](crate::Handle), and how a name is
//! listed, made, changed and removed.

mod by_id;
pub(crate) mod create;
pub(crate) mod directory;
pub(crate) mod listing;
pub(crate) mod listing_attributes;
pub(crate) mod location;
pub(crate) mod named;
pub(crate) mod new_special;
pub(crate) mod object;
mod open;
mod path_length;
mod remove;
pub(crate) mod rename;
mod respell;
pub(crate) mod special;
mod symlinks;
pub(crate) mod unfinished;
mod unlisted;
pub(crate) mod walk;
pub(crate) mod window;
