//! `tenure top`: the cluster on one screen, looked at anew every second.

use std::io::{self, IsTerminal, stdin, stdout};
use std::time::Duration;

use ratatui::Frame;
use ratatui::crossterm::event::{Event, KeyCode, KeyModifiers, poll, read};
use ratatui::layout::{Constraint, Layout};
use ratatui::widgets::{Block, Paragraph};
use rpc::client::{Admin, LeaseFilter};
use tokio::time::sleep;

use super::watch::EventReport;
use super::{contended, pages, survey};
use crate::cli::{Format, Remote};
use crate::exit::Failure;
use crate::output::Report;

/// The pause between two looks at the cluster.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How soon a key is heeded.
const KEY_WITHIN: Duration = Duration::from_millis(100);
/// Breaks and files that are asked for; the screen shows what has room.
const ROWS: usize = 30;
/// Lines of a part that may have to give way, with its frame.
const LINES_MIN: u16 = 4;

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

/// What is shown: titles and texts, from top to bottom.
#[derive(Debug, Default)]
struct Screen {
    parts: Vec<(&'static str, String)>,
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
        let (status, breaks, files, events) =
            tokio::join!(survey(cluster, timeout), pages(cluster, &breaking, ROWS), contended::top(cluster, rows), lately(cluster));
        Screen {
            parts: vec![
                ("Tenure (q ends)", text(status)),
                ("Breaks in flight", text(breaks)),
                ("Files with the most breaks", text(files)),
                ("Lately", events),
            ],
        }
    }

    /// The first part has all the room that it needs, the others share the rest.
    fn draw(&self, frame: &mut Frame<'_>) {
        let heights = self.parts.iter().enumerate().map(|(place, (_, text))| match place {
            0 => Constraint::Length(u16::try_from(text.lines().count() + 2).unwrap_or(u16::MAX)),
            _ => Constraint::Min(LINES_MIN),
        });
        let areas = Layout::vertical(heights).split(frame.area());
        for ((title, text), area) in self.parts.iter().zip(areas.iter()) {
            frame.render_widget(Paragraph::new(text.as_str()).block(Block::bordered().title(*title)), *area);
        }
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

#[cfg(test)]
mod tests {
    use ratatui::Terminal;
    use ratatui::backend::TestBackend;

    use super::*;

    #[test]
    fn everything_has_its_place_on_a_small_screen() {
        let screen = Screen {
            parts: vec![("one", "first\nsecond\nthird".to_owned()), ("two", "fourth".to_owned()), ("three", String::new())],
        };
        let mut terminal = Terminal::new(TestBackend::new(20, 14)).expect("a screen in memory");
        terminal.draw(|frame| screen.draw(frame)).expect("drawn");
        let shown = terminal.backend().to_string();
        for word in ["one", "first", "second", "third", "two", "fourth", "three"] {
            assert!(shown.contains(word), "{word} is missing:\n{shown}");
        }
    }
}
