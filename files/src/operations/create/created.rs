//! The answer to a CREATE.

use std::sync::Arc;

use lease::{Durable, Grant, OplockLevel};

use crate::base::{AccessMask, CreateAction, Stat};
use crate::operations::Open;

/// An open that was granted.
#[derive(Debug)]
pub struct Created {
    /// The open. The front end has to close it, or end its session.
    pub open: Arc<Open>,
    /// What was done to the file.
    pub action: CreateAction,
    /// The lease that the client has now.
    pub lease: Option<Grant>,
    /// Its oplock.
    pub oplock: OplockLevel,
    /// How the open outlives its connection.
    pub durable: Option<Durable>,
    /// The file's sizes, times and attributes.
    pub stat: Stat,
    /// What the client could do with the file at most.
    pub maximal: AccessMask,
}
