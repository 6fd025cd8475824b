//! Who may do what with a file: security descriptors (MS-DTYP 2.4.6), what a new file inherits, and the access check.
//!
//! A file keeps who made it. It keeps a list of who may do what from the day on which somebody sets one, or if the folder that it is made in has
//! one to hand down. Until then it has what the folders above it hand down now, and where nobody has ever set a list, everyone may do everything
//! that the share allows. So a list on an old folder holds for all that lies in it, and a new file is never open for longer than its folder.
//!
//! A mode becomes a list too, and so does that of a file which belongs to another user of the host.
//!
//! That holds with Windows permissions. `unix` and `posix` have the rules for Unix permissions, and `check` chooses between the two.
//! `model` translates between modes and ACLs.

mod access;
mod check;
mod descriptor;
mod explain;
mod file;
mod host;
mod ids;
mod inherit;
mod kerberos_user;
mod list;
mod mac;
mod mode;
mod model;
mod new;
mod nfs_acl;
mod nfs_user;
mod posix;
mod posix_acl;
mod private;
mod smb_posix;
mod special;
mod standing;
#[cfg(test)]
mod tests;
mod unix;
mod unix_marks;

pub(crate) use check::for_samba;
pub(crate) use descriptor::Descriptor;
pub use explain::Explanation;
#[cfg(test)]
use file::{allowed, keeps, of_new};
pub(crate) use file::{take_along, with_inherited_acls};
pub(crate) use identity::Token;
pub(crate) use ids::{Ids, OfHost};
pub use kerberos_user::KerberosUser;
pub(crate) use mode::OwnerChange;
pub use nfs_acl::Ace;
pub use nfs_user::PlannedUsers;
pub use posix_acl::PosixAcls;
pub(crate) use private::OwnFolder;
pub use standing::Standing;
