//! A cluster as a member of Active Directory: the client's side of the protocols that lead to a domain controller.
//!
//! | module | purpose |
//! | --- | --- |
//! | `locate` | finds the controllers in DNS, and the best one that answers |
//! | `join` | makes and deletes the computer account, as an administrator |
//! | `ids` | reads uids and gids from the directory |
//! | `netlogon` | the secure channel: logons with NTLM, names of trusted domains, and new passwords |
//! | `dcerpc`, `seal` | the connection that carries it |
//! | `turns` | the order of the logons that wait for a controller |
//!
//! Only the program `tenure` uses this crate, so it has no stable API.
#![expect(missing_docs, reason = "only Tenure uses this crate, so a name that says it all needs no comment")]

mod dcerpc;
pub mod fuzz;
mod ids;
mod join;
mod locate;
mod netlogon;
mod seal;
mod turns;

pub use identity::domain::controller::Controller;
pub use ids::ids_in_directory;
pub use join::{Administrator, ForeignOwner, JoinPlan, NotMade, Registration, complete_as_computer, computer_name, realm};
pub use locate::{Locator, Wanted, is_host_name};
pub use netlogon::{Failure, Netlogon, may_lag};
pub use turns::Turns;
