//! The access checks of one share. These modules read the stored permissions and the
//! users' ids, and the crate `policy` says what they mean.
//!
//! A file keeps who made it. It keeps a list of who may do what from the day on which somebody sets one, or if the folder that it is made in has
//! one to hand down. Until then it has what the folders above it hand down now, and where nobody has ever set a list, everyone may do everything
//! that the share allows. So a list on an old folder holds for all that lies in it, and a new file is never open for longer than its folder.
//!
//! A mode becomes a list too, and so does that of a file which belongs to another user of the host.
//!
//! That holds with Windows permissions. `unix` and `posix` have the rules for Unix permissions, and `check` chooses between the two.

mod check;
mod explain;
mod host;
mod ids;
mod kerberos_user;
mod mode;
mod new;
mod nfs_acl;
mod nfs_user;
mod of_handle;
mod posix;
mod private;
mod special;
mod unix;

pub use self::posix::PosixAcls;

pub(crate) use check::for_samba;
pub use explain::Explanation;
pub(crate) use identity::Token;
pub(crate) use ids::{Ids, OfHost};
pub use kerberos_user::KerberosUser;
pub(crate) use new::Creation;
pub use nfs_acl::Ace;
pub(crate) use nfs_acl::{nfs_acl, with_nfs_acl};
pub use nfs_user::PlannedUsers;
pub(crate) use of_handle::take_along;
pub(crate) use private::OwnFolder;
