//! Floor 1: what every other floor uses. Nothing here asks the lease table or knows an open.
//!
//! | module | has |
//! | --- | --- |
//! | `error`, `terms` | the errors, rights and options in which front ends talk to the service |
//! | `registration`, `settings` | the present settings of one share, and of all shares |
//! | `budget`, `rate`, `traffic`, `origin` | what clients may use, and what they have used |
//! | `notify` | change events, and who waits for them |
//! | `event_queue`, `event_spool`, `words` | the events for the audit log, and the words by which operators search |
//! | `work` | the one way in which a call reaches a volume |
//! | `version_paths` | a cache for the previous versions that NFS clients read |

pub mod budget;
pub(crate) mod error;
pub(crate) mod event_queue;
pub(crate) mod event_spool;
pub(crate) mod notify;
pub(crate) mod origin;
pub(crate) mod rate;
pub(crate) mod registration;
pub(crate) mod settings;
pub(crate) mod terms;
pub(crate) mod traffic;
pub(crate) mod version_paths;
pub(crate) mod words;
pub(crate) mod work;

pub(crate) use self::error::{Error, Result};
pub(crate) use self::notify::Event;
pub(crate) use self::origin::{Departure, Origin};
pub(crate) use self::terms::*;
pub(crate) use self::work::Cost;
