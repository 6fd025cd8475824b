//! What the program and the tests of whole clusters have in common.

pub use tenure_lab::{history, local};
