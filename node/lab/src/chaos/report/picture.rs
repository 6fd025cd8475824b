//! The timeline: what each node was, when nobody led, what was done to them and what clients noticed. Long runs go on in further rows.

#![expect(clippy::cast_precision_loss, reason = "places in a picture: numbers far below 2^52")]

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::time::Duration;

use super::super::record::{Condition, Happened, Happening};
use super::super::reigns::{Reign, interregna};
use super::{Marks, escaped};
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
pub(super) fn draw(page: &mut String, happenings: &[Happening], marks: &Marks, reigns: &[Reign], end: Moment) {
    let seconds = end.since(Moment::default()).as_secs() + 1;
    let row = if seconds <= ROW_SECONDS[0] {
        seconds
    } else {
        ROW_SECONDS.into_iter().find(|row| seconds <= row * ROWS_MAX).unwrap_or_else(|| seconds.div_ceil(ROWS_MAX))
    };
    let row = Duration::from_secs(row);
    let nodes = nodes(happenings, reigns, end);
    page.push_str("<div class=\"time\">\n");
    let mut from = Moment::default();
    while from < end {
        let part = Row { from, until: from + row, end };
        part.draw(page, happenings, marks, reigns, &nodes).expect("writing to a string");
        from = part.until;
    }
    page.push_str("</div>\n");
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
        LEFT + WIDTH * share.min(1.0)
    }

    fn shows(&self, from: Moment, until: Moment) -> bool {
        from < self.until && until >= self.from
    }

    fn draw(
        &self,
        page: &mut String,
        happenings: &[Happening],
        marks: &Marks,
        reigns: &[Reign],
        nodes: &BTreeMap<u64, Vec<Span>>,
    ) -> fmt::Result {
        let top = NAME_LANE * NAME_LANES as f64 + 6.0;
        let bottom = top + LANE * (nodes.len() + 2) as f64;
        let (width, height) = (LEFT + WIDTH + 16.0, bottom + 18.0);
        writeln!(
            page,
            "<svg viewBox=\"0 0 {width:.0} {height:.0}\" role=\"img\" aria-label=\"The cluster from {} on\">",
            self.from
        )?;
        self.grid(page, top, bottom)?;
        for (place, (node, spans)) in nodes.iter().enumerate() {
            let y = top + LANE * place as f64;
            writeln!(page, "<text x=\"0\" y=\"{:.1}\">n{node}</text>", y + 12.0)?;
            spans.iter().try_for_each(|span| self.bar(page, span, y, BAR))?;
        }
        for (from, until) in interregna(reigns) {
            let title = format!("nobody led for {} ms", until.since(from).as_millis());
            self.bar(page, &Span { from, until, class: "nobody", title }, top - 3.0, bottom - top)?;
        }
        self.faults(page, happenings, top, top + LANE * nodes.len() as f64)?;
        let lane = top + LANE * nodes.len() as f64;
        writeln!(page, "<text x=\"0\" y=\"{:.1}\">clients</text>", lane + 12.0)?;
        for (client, from, until) in &marks.waits {
            let title = format!("{client} waited {} ms", until.since(*from).as_millis());
            self.bar(page, &Span { from: *from, until: *until, class: "outage", title }, lane, BAR)?;
        }
        self.breaks(page, &marks.breaks, lane + LANE)?;
        writeln!(page, "</svg>")
    }

    fn grid(&self, page: &mut String, top: f64, bottom: f64) -> fmt::Result {
        let length = self.until.since(self.from).as_secs();
        let step = LINE_SECONDS.into_iter().find(|step| length / step <= LINES_MAX).unwrap_or(length);
        for seconds in (0..=length).step_by(usize::try_from(step.max(1)).unwrap_or(1)) {
            let at = self.from + Duration::from_secs(seconds);
            let (x, whole) = (self.x(at), at.since(Moment::default()).as_secs());
            writeln!(page, "<line class=\"grid\" x1=\"{x:.1}\" x2=\"{x:.1}\" y1=\"{top}\" y2=\"{bottom}\"/>")?;
            let text = if self.end < Moment::after(Duration::from_secs(61)) {
                format!("{whole} s")
            } else {
                format!("{}:{:02}", whole / 60, whole % 60)
            };
            let anchor = if seconds == 0 { "start" } else { "middle" };
            writeln!(page, "<text class=\"soft\" x=\"{x:.1}\" y=\"{:.1}\" text-anchor=\"{anchor}\">{text}</text>", bottom + 13.0)?;
        }
        Ok(())
    }

    fn bar(&self, page: &mut String, span: &Span, y: f64, height: f64) -> fmt::Result {
        let Span { from, until, class, title } = span;
        if !self.shows(*from, *until) {
            return Ok(());
        }
        let (x, end) = (self.x((*from).max(self.from)), self.x(*until));
        // What is short is to be seen all the same.
        let width = (end - x).max(1.0);
        let title = escaped(title);
        writeln!(
            page,
            "<rect class=\"{class}\" x=\"{x:.1}\" y=\"{y:.1}\" width=\"{width:.1}\" height=\"{height:.1}\"><title>{title}</title></rect>"
        )
    }

    /// A line where each fault begins, with its name where there is room.
    fn faults(&self, page: &mut String, happenings: &[Happening], top: f64, bottom: f64) -> fmt::Result {
        let mut taken = [0.0; NAME_LANES];
        for happening in happenings {
            let Happened::Fault { name, what, .. } = &happening.what else { continue };
            if happening.at < self.from || happening.at >= self.until {
                continue;
            }
            let (x, needs) = (self.x(happening.at), LETTER * name.chars().count() as f64);
            // At the end of a row the name stands before its line.
            let begins = if x + needs > LEFT + WIDTH { x - needs } else { x };
            let lane = taken.iter().position(|taken| *taken <= begins);
            let y = top - 6.0 - NAME_LANE * (NAME_LANES - lane.unwrap_or(NAME_LANES - 1)) as f64 + 11.0;
            writeln!(page, "<line class=\"fault\" x1=\"{x:.1}\" x2=\"{x:.1}\" y1=\"{:.1}\" y2=\"{bottom:.1}\"/>", y + 2.0)?;
            if let Some(lane) = lane {
                taken[lane] = begins + needs + LETTER;
                let (name, what) = (escaped(name), escaped(what));
                writeln!(page, "<text x=\"{:.1}\" y=\"{y:.1}\">{name}<title>{what}</title></text>", begins + 2.0)?;
            }
        }
        Ok(())
    }

    /// How many leases were broken when.
    fn breaks(&self, page: &mut String, breaks: &[Moment], y: f64) -> fmt::Result {
        writeln!(page, "<text x=\"0\" y=\"{:.1}\">breaks</text>", y + 12.0)?;
        let mut bins = [0_u32; BINS];
        let bin = self.until.since(self.from) / u32::try_from(BINS).expect("few bars");
        for at in breaks.iter().filter(|at| (self.from..self.until.min(self.end)).contains(at)) {
            let place = usize::try_from(at.since(self.from).as_micros() / bin.as_micros()).unwrap_or(usize::MAX);
            bins[place.min(BINS - 1)] += 1;
        }
        let most = f64::from(bins.iter().copied().max().unwrap_or_default().max(1));
        let width = WIDTH / BINS as f64;
        for (place, number) in bins.iter().enumerate().filter(|(_, number)| **number > 0) {
            let (x, height) = (LEFT + width * place as f64, BAR * f64::from(*number) / most);
            let (y, width) = (y + BAR - height, width - 1.0);
            writeln!(page, "<rect class=\"breaks\" x=\"{x:.1}\" y=\"{y:.1}\" width=\"{width:.1}\" height=\"{height:.1}\"/>")?;
        }
        Ok(())
    }
}
