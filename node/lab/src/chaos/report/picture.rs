//! The timeline: what each node was, when nobody led, what was done to them and what clients noticed. Long runs go on in further rows.

#![expect(clippy::cast_precision_loss, reason = "places in a picture: numbers far below 2^52")]

use std::collections::BTreeMap;
use std::time::Duration;

use maud::{Markup, html};

use super::super::record::{Condition, Happened, Happening};
use super::super::reigns::{Reign, interregna};
use super::Marks;
use crate::history::Moment;

/// Where the time begins, in units of the picture, and how wide a row of it is.
const LEFT: f64 = 62.0;
const WIDTH: f64 = 930.0;
/// How high a lane is, and the bar in it.
const LANE: f64 = 22.0;
const BAR: f64 = 15.0;
/// The same of the names of faults.
const NAME_LANE: f64 = 15.0;
/// Lanes for the names of faults: they may stand close.
const NAME_LANES: usize = 3;
/// What a letter of a name needs.
const LETTER: f64 = 6.2;
/// How much time a row may show: the first that needs no more rows than these.
const ROWS_MAX: u64 = 40;
const ROW_SECONDS: [u64; 5] = [60, 120, 300, 600, 1800];
/// Seconds between two lines of a row: the first that needs no more lines than these.
const LINE_SECONDS: [u64; 8] = [1, 2, 5, 10, 20, 60, 120, 300];
const LINES_MAX: u64 = 12;
/// Bars of the row of breaks.
const BINS: usize = 155;

/// A part of the time, with what it is.
struct Span {
    from: Moment,
    until: Moment,
    class: &'static str,
    title: String,
}

/// Draws it all, a picture for each row.
pub(super) fn draw(happenings: &[Happening], marks: &Marks, reigns: &[Reign], end: Moment) -> Markup {
    let seconds = end.since(Moment::default()).as_secs() + 1;
    let row = if seconds <= ROW_SECONDS[0] {
        seconds
    } else {
        ROW_SECONDS.into_iter().find(|row| seconds <= row * ROWS_MAX).unwrap_or_else(|| seconds.div_ceil(ROWS_MAX))
    };
    let row = Duration::from_secs(row);
    let nodes = nodes(happenings, reigns, end);
    let starts = std::iter::successors(Some(Moment::default()), |from| Some(*from + row)).take_while(|from| *from < end);
    let rows = starts.map(|from| Row { from, until: from + row, end });
    html! { div.time { @for row in rows { (row.draw(happenings, marks, reigns, &nodes)) } } }
}

/// Rounds a place in the picture, because further digits would only make the file larger.
fn tenths(place: f64) -> f64 {
    (place * 10.0).round() / 10.0
}

/// The name of a lane, at its left.
fn label(name: &str, y: f64) -> Markup {
    html! { text x="0" y=(y + 12.0) { (name) } }
}

/// What each node was, in layers: whoever leads is up too.
fn nodes(happenings: &[Happening], reigns: &[Reign], end: Moment) -> BTreeMap<u64, Vec<Span>> {
    let mut nodes: BTreeMap<u64, Vec<Span>> = BTreeMap::new();
    for happening in happenings {
        if let Happened::Node { node, condition } = happening.what {
            let spans = nodes.entry(node).or_default();
            if let Some(last) = spans.last_mut() {
                last.until = happening.at;
            }
            let (class, is) = match condition {
                Condition::Up => ("up", "follows"),
                Condition::Down => ("down", "is down"),
                Condition::Paused => ("paused", "stands still"),
            };
            spans.push(Span { from: happening.at, until: end, class, title: format!("n{node} {is}") });
        }
    }
    for reign in reigns {
        let Reign { node, term, from, until } = *reign;
        let title = format!("n{node} leads in term {term}");
        nodes.entry(node).or_default().push(Span { from, until, class: "leads", title });
    }
    nodes
}

/// One row of the time.
struct Row {
    from: Moment,
    until: Moment,
    /// When the run ended.
    end: Moment,
}

impl Row {
    fn x(&self, at: Moment) -> f64 {
        let share = at.since(self.from).as_secs_f64() / self.until.since(self.from).as_secs_f64();
        tenths(LEFT + WIDTH * share.min(1.0))
    }

    fn shows(&self, from: Moment, until: Moment) -> bool {
        from < self.until && until >= self.from
    }

    fn draw(&self, happenings: &[Happening], marks: &Marks, reigns: &[Reign], nodes: &BTreeMap<u64, Vec<Span>>) -> Markup {
        let top = NAME_LANE * NAME_LANES as f64 + 6.0;
        let clients_lane = top + LANE * nodes.len() as f64;
        let breaks_lane = clients_lane + LANE;
        let bottom = breaks_lane + LANE;
        let view_box = format!("0 0 {} {}", LEFT + WIDTH + 16.0, bottom + 18.0);
        html! {
            svg viewBox=(view_box) role="img" aria-label={ "The cluster from " (self.from) " on" } {
                (self.grid(top, bottom))
                @for (place, (node, spans)) in nodes.iter().enumerate() {
                    @let y = top + LANE * place as f64;
                    (label(&format!("n{node}"), y))
                    @for span in spans { (self.bar(span, y, BAR)) }
                }
                @for (from, until) in interregna(reigns) {
                    @let title = format!("nobody led for {} ms", until.since(from).as_millis());
                    (self.bar(&Span { from, until, class: "nobody", title }, top - 3.0, bottom - top))
                }
                (self.faults(happenings, top, clients_lane))
                (label("clients", clients_lane))
                @for (client, from, until) in &marks.waits {
                    @let title = format!("{client} waited {} ms", until.since(*from).as_millis());
                    (self.bar(&Span { from: *from, until: *until, class: "outage", title }, clients_lane, BAR))
                }
                (label("breaks", breaks_lane))
                (self.breaks(&marks.breaks, breaks_lane))
            }
        }
    }

    fn grid(&self, top: f64, bottom: f64) -> Markup {
        let length = self.until.since(self.from).as_secs();
        let step = LINE_SECONDS.into_iter().find(|step| length / step <= LINES_MAX).unwrap_or(length);
        let is_short = self.end < Moment::after(Duration::from_secs(61));
        html! {
            @for seconds in (0..=length).step_by(usize::try_from(step.max(1)).unwrap_or(1)) {
                @let at = self.from + Duration::from_secs(seconds);
                @let x = self.x(at);
                @let whole = at.since(Moment::default()).as_secs();
                line.grid x1=(x) x2=(x) y1=(top) y2=(bottom) {}
                text.soft x=(x) y=(bottom + 13.0) text-anchor=(if seconds == 0 { "start" } else { "middle" }) {
                    @if is_short { (whole) " s" } @else { (format!("{}:{:02}", whole / 60, whole % 60)) }
                }
            }
        }
    }

    fn bar(&self, span: &Span, y: f64, height: f64) -> Markup {
        let x = self.x(span.from.max(self.from));
        // What is short is to be seen all the same.
        let width = tenths(self.x(span.until) - x).max(1.0);
        html! {
            @if self.shows(span.from, span.until) {
                rect class=(span.class) x=(x) y=(y) width=(width) height=(height) { title { (span.title) } }
            }
        }
    }

    /// A line where each fault begins, with its name where there is room.
    fn faults(&self, happenings: &[Happening], top: f64, bottom: f64) -> Markup {
        let mut taken = [0.0; NAME_LANES];
        let mut fault = |at: Moment, name: &str, what: &str| {
            let (x, needs) = (self.x(at), LETTER * name.chars().count() as f64);
            // At the end of a row the name stands before its line.
            let begins = if x + needs > LEFT + WIDTH { x - needs } else { x };
            let lane = taken.iter().position(|taken| *taken <= begins);
            if let Some(lane) = lane {
                taken[lane] = begins + needs + LETTER;
            }
            let y = top - 6.0 - NAME_LANE * (NAME_LANES - lane.unwrap_or(NAME_LANES - 1)) as f64 + 11.0;
            html! {
                line.fault x1=(x) x2=(x) y1=(y + 2.0) y2=(bottom) {}
                @if lane.is_some() { text x=(tenths(begins + 2.0)) y=(y) { (name) title { (what) } } }
            }
        };
        html! {
            @for happening in happenings.iter().filter(|happening| (self.from..self.until).contains(&happening.at)) {
                @if let Happened::Fault { name, what, .. } = &happening.what { (fault(happening.at, name, what)) }
            }
        }
    }

    /// How many leases were broken when.
    fn breaks(&self, breaks: &[Moment], y: f64) -> Markup {
        let mut bins = [0_u32; BINS];
        let bin = self.until.since(self.from) / u32::try_from(BINS).expect("few bars");
        for at in breaks.iter().filter(|at| (self.from..self.until.min(self.end)).contains(at)) {
            let place = usize::try_from(at.since(self.from).as_micros() / bin.as_micros()).unwrap_or(usize::MAX);
            bins[place.min(BINS - 1)] += 1;
        }
        let most = f64::from(bins.iter().copied().max().unwrap_or_default().max(1));
        let width = WIDTH / BINS as f64;
        html! {
            @for (place, number) in bins.iter().enumerate().filter(|(_, number)| **number > 0) {
                @let height = tenths(BAR * f64::from(*number) / most);
                rect.breaks x=(LEFT + width * place as f64) y=(tenths(y + BAR - height)) width=(width - 1.0) height=(height) {}
            }
        }
    }
}
