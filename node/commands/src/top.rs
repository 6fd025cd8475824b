//! `tenure top`: the cluster on one screen, looked at anew every second.

use std::io::{self, IsTerminal, stdin, stdout};
use std::time::Duration;

use ratatui::Frame;
use ratatui::crossterm::event::{Event, KeyCode, KeyModifiers, poll, read};
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Color;
use ratatui::widgets::{Axis, Block, Chart, Dataset, GraphType, Paragraph};
use rpc::proto::v1::TrafficSample;
use tenure_common::exit::Failure;
use tenure_common::output::{Format, Report, axis_top, bytes, printable, table};
use tenure_common::status::leases::pages;
use tenure_common::status::overview::{Overview, ShareOverview, overview};
use tenure_common::status::survey::survey;
use tenure_sdk::{Admin, LeaseFilter};
use tokio::time::sleep;

use super::breaks;
use super::remote::{Remote, cluster};
use super::watch::EventReport;

/// The pause between two looks at the cluster.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How soon a key is heeded.
const KEY_WITHIN: Duration = Duration::from_millis(100);
/// Breaks and files that are asked for; the screen shows what has room.
const ROWS: usize = 30;
/// Lines of a part that may have to give way, with its frame.
const LINES_MIN: u16 = 3;
/// Lines of the charts, with their frames, and the seconds that they span.
const CHART_LINES: u16 = 9;
const CHART_SECONDS: f64 = 120.0;

/// Shows the cluster until `q` is pressed.
pub(super) async fn top(cluster: &Admin, asked: &Remote) -> Result<(), Failure> {
    let timeout = asked.timeout.0;
    if asked.output != Format::Table || !(stdin().is_terminal() && stdout().is_terminal()) {
        return Err(Failure::Usage(
            "tenure top needs a terminal; in scripts, use status, lease list --breaking or watch".to_owned(),
        ));
    }
    let failed = |error: io::Error| Failure::Refused(format!("cannot draw: {error}"));
    let mut screen = Screen::look(cluster, timeout).await;
    let mut terminal = ratatui::try_init().map_err(failed)?;
    let mut next = Box::pin(Screen::look_again(cluster, timeout));
    let ended = loop {
        if let Err(error) = terminal.draw(|frame| screen.draw(frame)) {
            break Err(error);
        }
        match is_over() {
            Ok(false) => {}
            Ok(true) => break Ok(()),
            Err(error) => break Err(error),
        }
        tokio::select! {
            seen = &mut next => {
                screen = seen;
                next = Box::pin(Screen::look_again(cluster, timeout));
            }
            () = sleep(KEY_WITHIN) => {}
        }
    };
    ratatui::restore();
    ended.map_err(failed)
}

/// Whether a key was pressed that ends it.
fn is_over() -> io::Result<bool> {
    while poll(Duration::ZERO)? {
        if let Event::Key(key) = read()? {
            let interrupted = key.code == KeyCode::Char('c') && key.modifiers.contains(KeyModifiers::CONTROL);
            if interrupted || matches!(key.code, KeyCode::Char('q') | KeyCode::Esc) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// The titles and texts of the screen, from top to bottom. The charts follow the first part.
#[derive(Debug, Default)]
struct Screen {
    parts: Vec<(String, String)>,
    samples: Vec<TrafficSample>,
}

impl Screen {
    async fn look_again(cluster: &Admin, timeout: Duration) -> Screen {
        sleep(LOOK_EVERY).await;
        Screen::look(cluster, timeout).await
    }

    /// Asks for everything at once. What can not be had says why in its place.
    async fn look(cluster: &Admin, timeout: Duration) -> Screen {
        // A node that is cut off still shows what it has.
        let breaking = LeaseFilter { breaking: true, stale: true, ..LeaseFilter::default() };
        let rows = u32::try_from(ROWS).unwrap_or(u32::MAX);
        let (overview, status, breaks, files, events) = tokio::join!(
            overview(cluster, ROWS),
            survey(cluster, timeout),
            pages(cluster, &breaking, ROWS),
            breaks::top(cluster, rows),
            lately(cluster)
        );
        let mut screen =
            overview.ok().filter(|overview| !overview.samples.is_empty()).map(Screen::of_file_server).unwrap_or_default();
        let first = if screen.parts.is_empty() { "Tenure (q ends)" } else { "Nodes" };
        let others = [
            (first, text(status)),
            ("Breaks in flight", text(breaks)),
            ("Files with the most breaks", text(files)),
            ("Lately", events),
        ];
        screen.parts.extend(others.map(|(title, text)| (title.to_owned(), text)));
        screen
    }

    fn of_file_server(overview: Overview) -> Screen {
        let columns = ["SHARE", "SERVED", "USED#", "FREE#", "CONNECTIONS#", "REQUESTS#", "READ#", "WRITTEN#"];
        let shares = table(&columns, overview.shares.iter().take(ROWS).map(ShareOverview::row));
        let title = format!("{}: {} (q ends)", printable(&overview.cluster), overview.summary());
        Screen {
            parts: vec![(title, shares), ("Clients".to_owned(), overview.sessions.traffic_table())],
            samples: overview.samples,
        }
    }

    /// Each part gets the room that it needs, but at most a third of the screen. The last parts give way.
    fn draw(&self, frame: &mut Frame<'_>) {
        let mut left = frame.area();
        let most = (left.height / 3).max(LINES_MIN + 2);
        let mut take = |lines: u16| {
            let [area, rest] = Layout::vertical([Constraint::Length(lines), Constraint::Fill(1)]).areas(left);
            left = rest;
            Some(area).filter(|area| area.height >= LINES_MIN)
        };
        for (place, (title, text)) in self.parts.iter().enumerate() {
            let lines = u16::try_from(text.lines().count() + 2).unwrap_or(u16::MAX).max(LINES_MIN);
            let may_grow = place + 1 == self.parts.len() || place == 0 && self.samples.is_empty();
            let Some(area) = take(if may_grow { lines } else { lines.min(most) }) else { return };
            frame.render_widget(Paragraph::new(text.as_str()).block(Block::bordered().title(title.as_str())), area);
            if place == 0
                && !self.samples.is_empty()
                && let Some(area) = take(CHART_LINES)
            {
                let [data, requests] = Layout::horizontal([Constraint::Fill(1); 2]).areas(area);
                self.chart(
                    frame,
                    data,
                    ("Data: read (blue), written (yellow)", true),
                    &[|sample| sample.read_bytes, |sample| sample.written_bytes],
                );
                self.chart(frame, requests, ("Requests", false), &[|sample| sample.requests]);
            }
        }
    }

    fn chart(&self, frame: &mut Frame<'_>, area: Rect, (title, of_bytes): (&str, bool), lines: &[fn(&TrafficSample) -> f64]) {
        let newest = self.samples.last().map_or(0, |sample| sample.unix_seconds);
        let ago = |sample: &TrafficSample| -f64::from(u32::try_from(newest - sample.unix_seconds).unwrap_or(u32::MAX));
        let shown = || self.samples.iter().filter(|sample| ago(sample) >= -CHART_SECONDS);
        let lines: Vec<Vec<(f64, f64)>> =
            lines.iter().map(|value| shown().map(|sample| (ago(sample), value(sample))).collect()).collect();
        let top = axis_top(lines.iter().flatten().map(|(_, value)| *value).fold(0.0, f64::max), of_bytes);
        let labels = [0.0, top / 2.0, top].map(|rate| if of_bytes { format!("{}/s", bytes(rate)) } else { format!("{rate:.0}/s") });
        let datasets = lines.iter().zip([Color::Blue, Color::Yellow]).map(|(points, colour)| {
            Dataset::default().marker(ratatui::symbols::Marker::Braille).graph_type(GraphType::Line).style(colour).data(points)
        });
        let chart = Chart::new(datasets.collect())
            .block(Block::bordered().title(title))
            .x_axis(Axis::default().bounds([-CHART_SECONDS, 0.0]).labels(["-2 min", "-1 min", "now"]))
            .y_axis(Axis::default().bounds([0.0, top]).labels(labels));
        frame.render_widget(chart, area);
    }
}

fn text(report: Result<impl Report, Failure>) -> String {
    report.map_or_else(|failure| failure.to_string(), |report| report.for_people())
}

/// The last events of the cluster, the newest first.
async fn lately(cluster: &Admin) -> String {
    let mut lines = Vec::new();
    if let Ok(mut events) = cluster.newest_events(true).await {
        while let Ok(Some(event)) = events.message().await {
            lines.push(EventReport::new(&event).line(Format::Table));
        }
    }
    lines.reverse();
    lines.join("\n")
}

/// `tenure top`.
pub(crate) async fn run(remote: &Remote) -> Result<(), Failure> {
    top(&cluster(remote)?, remote).await
}

#[cfg(test)]
mod tests {
    use ratatui::Terminal;
    use ratatui::backend::TestBackend;

    use super::*;

    #[test]
    fn everything_has_its_place_on_a_small_screen() {
        let parts = [("one", "first\nsecond\nthird"), ("two", "fourth"), ("three", "")]
            .map(|(title, text)| (title.to_owned(), text.to_owned()));
        let sample =
            |unix_seconds, read_bytes| TrafficSample { unix_seconds, read_bytes, requests: 30.0, ..TrafficSample::default() };
        let screen = Screen { parts: parts.into(), samples: vec![sample(10, 0.0), sample(12, 3e6)] };
        let mut terminal = Terminal::new(TestBackend::new(80, 24)).expect("a screen in memory");
        terminal.draw(|frame| screen.draw(frame)).expect("drawn");
        let shown = terminal.backend().to_string();
        for word in ["one", "first", "second", "third", "two", "fourth", "three", "4 MiB/s", "40/s", "now"] {
            assert!(shown.contains(word), "{word} is missing:\n{shown}");
        }
    }
}
