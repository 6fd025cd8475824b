//! The metadata that is stored with a file, as values and as bytes. Other nodes, older versions and
//! Samba read the same bytes.

pub(crate) mod acl;
pub(crate) mod bundle;
pub(crate) mod dosattrib;
pub(crate) mod ntacl;
pub(crate) mod record;
pub(crate) mod transition;
pub(crate) mod unix_rights;
