//! Tests of the built `tenure`, as an operator uses it.
//!
//! They are one program, because cargo runs test programs one after the other, and these tests mostly wait.

mod browser;
mod check;
mod cluster;
#[path = "../common/mod.rs"]
mod common;
mod config;
mod demo;
mod exit_codes;
mod machine;
mod moving;
mod old_data;
mod one_machine;
mod operations;
mod operator;
mod recovery;
mod restarts;
mod rule_level;
mod runbook;
mod security;
mod user;
mod web;
