//! The rules that the repository keeps about itself.

mod book;
mod circles;
mod conformance;
mod edges;
mod layers;
mod lint;
mod programs;
mod same;
mod smbtorture;
mod subjects;
mod tables;
mod text;
mod tree;
