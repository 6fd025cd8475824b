//! Whole clusters: real processes on this machine, killed, paused and measured, and simulated ones.
//!
//! * [`cluster`] starts `tenure serve` processes and does to them what a bad day does;
//! * [`etcd`] starts etcd the same way, as a peer to measure against;
//! * [`netns`] gives each of them a host of its own, and cuts the network between them;
//! * [`conformance`] has Samba's smbtorture test the SMB front end through all nodes at once;
//! * [`served`] is one folder that all nodes serve over SMB, for our own clients;
//! * [`sim`] runs whole clusters in one thread, where a seed repeats to the byte, and [`check`] says what must not be;
//! * [`bench`](mod@bench) puts the same load on both and says what came of it.

#![expect(clippy::cast_precision_loss, reason = "figures for people: counts and times far below 2^52")]

pub mod bench;
pub mod caller;
pub mod check;
pub mod cluster;
pub mod conformance;
pub mod etcd;
pub mod gateway;
pub mod netns;
pub mod ports;
pub mod process;
pub mod served;
pub mod sim;
