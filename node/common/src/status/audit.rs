//! The events of the audit log as the commands and the pages both show and export them, and the
//! times by which operators search.

use chrono::{DateTime, Days, NaiveDate, NaiveDateTime, SecondsFormat, TimeDelta, Utc};
use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_catalog::{printable, quoted};

use super::past::for_people;

const COLUMNS: [&str; 9] = ["time", "action", "result", "user", "address", "node", "share", "path", "to"];
/// A spreadsheet runs a cell that begins with one of these.
const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

/// See `AuditEvent` in `past.proto`.
#[derive(Debug, Serialize)]
pub struct Event {
    time: String,
    action: String,
    result: String,
    user: String,
    address: String,
    node: String,
    share: String,
    pub path: String,
    to: Option<String>,
}

impl From<pb::AuditEvent> for Event {
    fn from(pb::AuditEvent { unix_micros, action, result, user, address, node, share, path, to }: pb::AuditEvent) -> Event {
        let time = DateTime::from_timestamp_micros(unix_micros.cast_signed()).unwrap_or_default();
        let time = time.to_rfc3339_opts(SecondsFormat::Micros, true);
        Event { time, action, result, user, address, node, share, path, to: (!to.is_empty()).then_some(to) }
    }
}

impl Event {
    /// Time, user, action, file and address.
    pub fn row(&self) -> Vec<String> {
        let action = if self.result == "ok" { self.action.clone() } else { format!("{} failed: {}", self.action, self.result) };
        let file = self.to.as_ref().map_or_else(|| self.path.clone(), |to| format!("{} → {to}", self.path));
        vec![for_people(&self.time), self.user.clone(), action, file, self.address.clone()]
    }

    /// True if the file may now be in a bin or in a snapshot alone.
    pub fn is_deletion(&self) -> bool {
        self.action == "delete" && self.result == "ok"
    }
}

/// Puts an apostrophe before each formula. In many countries a semicolon begins a cell too.
fn without_formulas(text: &str) -> String {
    let guarded = |part: &str| {
        let is_formula = part.trim_start_matches([' ', '"']).starts_with(FORMULA_STARTS);
        if is_formula { format!("'{part}") } else { part.to_owned() }
    };
    printable(text).split_inclusive([';', ',']).map(guarded).collect()
}

/// Lines of CSV. The first part of an export has a byte order mark for Excel, and the columns'
/// names.
pub fn csv(events: &[Event], is_first: bool) -> Vec<u8> {
    let mut writer =
        csv::WriterBuilder::new().terminator(csv::Terminator::CRLF).from_writer(Vec::from(if is_first { "\u{feff}" } else { "" }));
    let header = is_first.then(|| COLUMNS.map(str::to_owned));
    let cells = |Event { time, action, result, user, address, node, share, path, to }: &Event| {
        let texts: [&str; 9] = [time, action, result, user, address, node, share, path, to.as_deref().unwrap_or_default()];
        texts.map(without_formulas)
    };
    for record in header.into_iter().chain(events.iter().map(cells)) {
        writer.write_record(record).expect("a vector takes all bytes");
    }
    writer.into_inner().expect("a vector takes all bytes")
}

/// The first microsecond that an operator's time means, and the first one after it. A day or a
/// minute lasts to its end. A length such as `2h` goes back from `now`.
fn span_of(written: &str, now: DateTime<Utc>) -> Option<[DateTime<Utc>; 2]> {
    let text = written.trim().to_uppercase().replacen(' ', "T", 1);
    let text = text.trim_end_matches("UTC").trim_end();
    if let Ok(day) = NaiveDate::parse_from_str(text, "%Y-%m-%d") {
        return Some([day, day.checked_add_days(Days::new(1))?].map(|day| day.and_time(chrono::NaiveTime::MIN).and_utc()));
    }
    let in_utc = |format| NaiveDateTime::parse_from_str(text.trim_end_matches('Z'), format).ok().map(|time| time.and_utc());
    let minute = in_utc("%Y-%m-%dT%H:%M").map(|time| [time, time + TimeDelta::minutes(1)]);
    let second = DateTime::parse_from_rfc3339(text).ok().map(|time| time.to_utc()).or_else(|| in_utc("%Y-%m-%dT%H:%M:%S%.f"));
    let step = if text.contains('.') { TimeDelta::microseconds(1) } else { TimeDelta::seconds(1) };
    let ago = || {
        let length = tenure_catalog::age_of(written.trim())?;
        now.checked_sub_signed(TimeDelta::from_std(length).ok()?)
    };
    minute.or(second.map(|time| [time, time + step])).or_else(|| ago().map(|time| [time, time]))
}

/// A request's `since_micros` and `before_micros`. An empty text sets no limit.
pub fn time_range(since: &str, until: &str) -> Result<(u64, u64), String> {
    let now = Utc::now();
    let read = |written: &str, end: usize| {
        if written.trim().is_empty() {
            return Ok(0);
        }
        let wrong =
            || format!("{} is no time: write 2027-01-08, '2027-01-08 14:05' in UTC, or an age such as 2h or 7d", quoted(written));
        Ok::<_, String>(u64::try_from(span_of(written, now).ok_or_else(wrong)?[end].timestamp_micros()).unwrap_or(0).max(1))
    };
    match (read(since, 0)?, read(until, 1)?) {
        (since, before) if before != 0 && before <= since => Err("the end of the time is before its start".to_owned()),
        range => Ok(range),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_cell_of_an_export_is_a_formula() {
        let event = pb::AuditEvent { user: "=cmd".to_owned(), path: "-a/b;\"@c,+d\ne-f".to_owned(), ..Default::default() };
        let text = String::from_utf8(csv(&[event.into()], false)).unwrap();
        assert_eq!(text, "1970-01-01T00:00:00.000000Z,,,'=cmd,,,,\"'-a/b;'\"\"@c,'+d\\ne-f\",\r\n");
    }

    #[test]
    fn a_time_means_its_whole_day_minute_or_second() {
        let now = "2027-01-08T12:00:00Z".parse().unwrap();
        let span = |text| span_of(text, now).map(|span| span.map(|time| time.format("%d %T").to_string()).join(" to "));
        assert_eq!(span(" 2027-01-05 ").unwrap(), "05 00:00:00 to 06 00:00:00");
        assert_eq!(span("2027-01-05 14:05 utc").unwrap(), "05 14:05:00 to 05 14:06:00");
        assert_eq!(span("2027-01-05T14:05:09+01:00").unwrap(), "05 13:05:09 to 05 13:05:10");
        assert_eq!(span("2d").unwrap(), "06 12:00:00 to 06 12:00:00");
        assert_eq!([span("05.01.2027"), span("7")], [None, None]);
    }
}
