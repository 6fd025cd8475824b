//! What the program and the tests of whole clusters have in common.

mod lab {
    pub mod history;
    pub mod local;
}

pub use lab::{history, local};
