//! What a file has besides its name and its data: its id, times, attributes and permissions.

pub(crate) mod acl;
pub(crate) mod archive;
pub(crate) mod attributes;
pub(crate) mod bundle;
pub(crate) mod extra;
mod file_places;
pub(crate) mod folder_time;
pub(crate) mod generation;
pub(crate) mod graveyard;
pub(crate) mod handle_index;
mod handle_search;
pub(crate) mod host_owned;
pub(crate) mod identity;
pub(crate) mod ids;
pub(crate) mod kept_times;
pub(crate) mod large_attributes;
pub(crate) mod migrate;
mod missed_times;
mod other_share;
pub(crate) mod record;
pub(crate) mod security_descriptors;
pub(crate) mod special_rights;
pub(crate) mod stamp;
pub(crate) mod stat;
pub(crate) mod unix;
pub(crate) mod xattr;
