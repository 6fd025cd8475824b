//! Whole clusters in one thread: the real coordinators over a simulated network, on simulated disks and clocks, with model SMB servers and
//! clients. One seed is one set of options and one schedule, and repeats to the byte. Over gRPC the services, the transport between nodes and the
//! client SDK are the real ones too, and only the connections are simulated.
//!
//! Time is simulated, and all chance comes from the seed: the program `sim` is linked with a clock and a source of randomness of its own
//! (`sim/clock.c`, `sim/getrandom.c`), so that hash maps, the runtime and consensus throw the same dice again. A process runs one seed only, since what is
//! left of one would make the next another.

pub mod client;
pub mod clock;
pub mod custody;
pub mod dice;
pub mod disk;
pub mod faults;
pub mod fleet;
pub mod judge;
pub mod marks;
pub mod names;
pub mod net;
pub mod nfs;
pub mod node;
pub mod options;
pub mod run;
pub mod server;
pub mod world;
