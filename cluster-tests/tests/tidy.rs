//! The rules that the repository keeps about itself.

#[path = "tidy/book.rs"]
mod book;
#[path = "tidy/conformance.rs"]
mod conformance;
#[path = "tidy/edges.rs"]
mod edges;
#[path = "tidy/layers.rs"]
mod layers;
#[path = "tidy/lint.rs"]
mod lint;
#[path = "tidy/programs.rs"]
mod programs;
#[path = "tidy/same.rs"]
mod same;
#[path = "tidy/smbtorture.rs"]
mod smbtorture;
#[path = "tidy/tables.rs"]
mod tables;
#[path = "tidy/text.rs"]
mod text;
#[path = "tidy/tree.rs"]
mod tree;
