//! The metadata of a file: its id, times, attributes and permissions. These
//! functions take a descriptor, so a lookup or a listing needs no handle.

pub(crate) mod acl_mark;
pub(crate) mod generation;
pub(crate) mod host_owned;
pub(crate) mod ids;
pub(crate) mod large_attributes;
pub(crate) mod other_share;
pub(crate) mod proof;
pub(crate) mod records;
mod security_descriptors;
pub(crate) mod special_rights;
pub(crate) mod stored;
pub(crate) mod unix;
