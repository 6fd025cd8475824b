//! Unit tests, by concern. Scenarios that read aloud are in `testscripts`.

mod addresses;
mod anew;
mod answers;
mod breaks;
mod catalog;
mod chosen_id;
mod containment;
mod custody;
mod foreign;
mod golden;
mod keys;
mod lasting;
mod limits;
mod lists;
mod lives;
mod locks;
mod older_rules;
mod opened_as;
mod opens;
mod remembered;
mod requests;
mod seed;
mod snapshot;
mod text;
mod touched;
mod world;
