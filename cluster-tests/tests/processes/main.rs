//! Tests of clusters of real processes.
//!
//! They are one program, because cargo runs test programs one after the other, and these tests mostly wait.

mod bad_input;
mod damage;
mod faults;
mod partitions;
mod smb_clients;
mod traces;
mod vanished;
