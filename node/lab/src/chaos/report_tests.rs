use std::time::Duration;

use super::super::record::{Condition, Happened, Happening};
use super::super::reigns::Reign;
use super::{Marks, cause, picture};
use crate::history::Moment;

fn at(millis: u64) -> Moment {
    Moment::after(Duration::from_millis(millis))
}

fn history() -> Vec<Happening> {
    let fault = Happened::Fault { fault: 1, name: "kill n1".to_owned(), what: "n1 <is> killed".to_owned(), nodes: vec![1] };
    let up = |node| Happened::Node { node, condition: Condition::Up };
    let happenings = [(0, up(1)), (0, up(2)), (5000, fault), (5000, Happened::Node { node: 1, condition: Condition::Down })];
    happenings.into_iter().map(|(millis, what)| Happening { at: at(millis), what }).collect()
}

#[test]
fn the_picture_shows_when_nobody_led_and_why() {
    let reigns =
        [Reign { node: 1, term: 1, from: at(0), until: at(5000) }, Reign { node: 2, term: 2, from: at(5500), until: at(9000) }];
    let page = picture::draw(&history(), &Marks::default(), &reigns, at(10_000)).into_string();
    assert_eq!(page.matches("<svg").count(), 1);
    assert!(page.contains("nobody led for 500 ms"), "{page}");
    assert!(page.contains("kill n1<title>n1 &lt;is&gt; killed</title>"), "{page}");
    assert_eq!(cause(&history(), at(5000), at(5500)), Some("n1 <is> killed"));
    assert_eq!(cause(&history(), at(1000), at(1500)), None);
}

#[test]
fn a_long_run_goes_on_in_further_rows() {
    let page = picture::draw(&history(), &Marks::default(), &[], at(150_000)).into_string();
    assert_eq!(page.matches("<svg").count(), 3);
}
