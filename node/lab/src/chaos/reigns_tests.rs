use std::time::Duration;

use super::{Reigns, interregna};
use crate::history::Moment;

fn at(millis: u64) -> Moment {
    Moment::after(Duration::from_millis(millis))
}

#[test]
fn a_killed_leader_leaves_a_gap_until_the_next_one_speaks() {
    let mut reigns = Reigns::default();
    assert!(reigns.claimed(1, 1, at(0)));
    assert!(!reigns.claimed(1, 1, at(10)));
    reigns.fell(1, at(15));
    assert!(!reigns.claimed(1, 1, at(16)), "an answer that was on its way");
    assert_eq!(reigns.leader(), None);
    assert!(reigns.claimed(2, 2, at(515)));
    assert_eq!(interregna(reigns.all()).collect::<Vec<_>>(), [(at(15), at(515))]);
}

#[test]
fn one_that_was_succeeded_counts_no_more_and_one_that_stood_still_does() {
    let mut reigns = Reigns::default();
    reigns.claimed(1, 1, at(0));
    assert!(reigns.claimed(2, 2, at(100)));
    assert!(!reigns.claimed(1, 1, at(110)), "it does not know yet");
    assert!(!reigns.claimed(2, 2, at(400)), "it was asked late");
    reigns.fell(2, at(405));
    reigns.recovered(2);
    assert!(reigns.claimed(2, 2, at(605)), "nobody led meanwhile");
    let gaps: Vec<_> = interregna(reigns.all()).collect();
    assert_eq!(gaps, [(at(0), at(100)), (at(405), at(605))]);
}
