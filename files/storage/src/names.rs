//! Names and folders: how a path is found, listed, created, renamed and removed.

pub(crate) mod control_folders;
pub(crate) mod create;
pub(crate) mod directory;
pub(crate) mod entries;
pub(crate) mod folder_lock;
pub(crate) mod hidden_folder;
pub(crate) mod listing;
pub(crate) mod listing_attributes;
pub(crate) mod location;
pub(crate) mod name;
pub(crate) mod named;
pub(crate) mod object;
pub(crate) mod open;
mod open_entry;
pub(crate) mod packed;
pub(crate) mod path;
pub(crate) mod path_length;
pub(crate) mod pattern;
pub(crate) mod recycle;
pub(crate) mod remove;
pub(crate) mod rename;
pub(crate) mod short_name;
pub(crate) mod spelling;
pub(crate) mod symlinks;
pub(crate) mod tree;
pub(crate) mod unlisted;
pub(crate) mod window;
