//! Between the wire formats and the terms of the rules. What arrives is checked here, once: whatever passes makes sense to `lease`, and
//! whatever does not is refused with the name of the field.

mod address;
mod answer;
mod command;
mod custody;
mod delivery;
mod early;
mod field;
mod ids;
mod intent;
mod lock;
mod nfs;
mod notice;
mod open;
mod opened_as;
mod operation;

pub use address::{ip_address, ip_addresses};
pub use answer::{answer, answer_from, delegation_to, durable_to, oplock_level_to};
pub use command::{command_from, command_to, request, request_from, sequence};
pub use delivery::{delivery, failure, free_use_to, reply_to};
#[doc(hidden)]
pub use early::newer_action_from;
pub(crate) use early::{early_command_to, failover_command_to};
pub use field::BadField;
pub use ids::{client_guid, file_key, file_key_to, incarnation, lease_key, node_id, server_id};
pub use intent::{action_from, intent_command_to};
pub use lock::{lock_entry_to, lock_to};
pub(crate) use nfs::nfs_command_to;
pub use nfs::nfs_lock_to;
pub use notice::{Told, notice_to, told};
pub use open::open_to;
pub use operation::{foreign_access_to, operate_from, operate_to};

#[cfg(test)]
mod tests;
