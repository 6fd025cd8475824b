//! The one model of modes and ACLs (docs/modes.md). It does no I/O.
//!
//! Each request that makes a file or changes its permissions uses these translations, whatever its
//! protocol. A translation may narrow a right, and never widens one. Only a file's owner is exempt,
//! because the owner can change the permissions anyway.
//!
//! | module | translates |
//! | --- | --- |
//! | `bits` | three bits of a mode to rights, and back |
//! | `acl` | chmod, chown and the mode of a new file to changes of an ACL |
//! | `host_user` | the mode of a host user's file to a limit for the ACL that it inherits |
//! | `to_host` | an ACL to the host's POSIX ACLs |
//! | `from_host` | the host's mode and POSIX ACLs to an ACL |
//! | `chmod_by_acl` | an ACL that stands for a chmod or chown to that change |

mod acl;
pub mod bits;
pub mod chmod_by_acl;
pub mod from_host;
mod host_user;
#[cfg(test)]
mod tests;
pub mod to_host;

pub use self::bits::{CONTROL, EXECUTE, NEED_READ, NEED_WRITE, READ, SETGID, SETUID, STICKY, WRITE, bits_needed, kind_of, mask_of};
pub use self::chmod_by_acl::ChmodByAcl;
pub use self::from_host::{Rendering, acl_of_host, mode_below};
pub use self::to_host::{HostFile, acls_for_chmod, withheld_bits};
