//! Properties of the table under random commands.
//!
//! [`play`] drives it as SMB servers do, with retries, late and stale requests, lost connections and dying servers, and looks after
//! every entry whether the promises hold that no script can enumerate; [`garbage`] drives it with entries that no server would send;
//! [`matrix`] compares every pair of a holder and an opener with a model that is too simple to be wrong; [`limits`] has those that no script can reach.

mod action;
mod belief;
mod foreign;
mod garbage;
mod handles;
#[path = "../common/levels.rs"]
mod levels;
mod limits;
mod matrix;
mod owed;
mod play;
mod seen;
mod settings;
mod snapshot;

use lease::{ActionEntry, Command, LogTime, RULE_LEVEL, State};
use proptest::prelude::*;
use proptest::sample::select;

use crate::levels::RELEASED_LEVELS;

/// The level at which a random history begins. It is mostly today's, because users run that.
fn first_level() -> impl Strategy<Value = u32> {
    prop_oneof![2 => Just(RULE_LEVEL), 1 => select(&RELEASED_LEVELS[..])]
}

/// An empty table that follows today's rules.
fn todays_table() -> State {
    let mut state = State::new();
    drop(state.apply_action(&ActionEntry::new(LogTime::ZERO, None, Command::RaiseRules { level: RULE_LEVEL }.into())));
    state
}
