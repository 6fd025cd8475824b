//! Finds the time in the name of a snapshot, as the usual tools spell it.

use chrono::{Local, NaiveDate, NaiveDateTime, TimeDelta, TimeZone};

/// The characters that can stand between the parts of a date or a time.
const SEPARATORS: &[u8] = b"-_.: Tthm";
/// Names with one of these words are in UTC. The packages of zfs-auto-snapshot and Sanoid run those tools in UTC.
const IN_UTC: [&str; 4] = ["gmt", "utc", "zfs-auto-snap", "autosnap_"];
/// Seconds since 1970 that have ten digits, and lie before the year 2100.
const UNIX_TIMES: std::ops::Range<i64> = 1_000_000_000..4_102_444_800;

/// Seconds since 1970. A time without a zone is the machine's local time.
pub(super) fn in_name(name: &str) -> Option<i64> {
    in_zone(name, &Local)
}

pub(super) fn is_in_utc(name: &str) -> bool {
    let lower = name.to_ascii_lowercase();
    IN_UTC.iter().any(|word| lower.contains(word))
}

fn in_zone(name: &str, local: &impl TimeZone) -> Option<i64> {
    let bytes = name.as_bytes();
    let mut starts = (0..bytes.len()).filter(|at| bytes[*at].is_ascii_digit() && (*at == 0 || !bytes[at - 1].is_ascii_digit()));
    let Some((time, rest)) = starts.find_map(|at| date_and_time(&bytes[at..])) else {
        return name
            .split(|c: char| !c.is_ascii_digit())
            .filter_map(|digits| digits.parse().ok())
            .find(|time| UNIX_TIMES.contains(time));
    };
    // btrbk counts the further snapshots of one day or minute from _1 on. Clients tell snapshots apart by their second.
    let count = if let [.., b'_', digit @ b'1'..=b'9'] = rest { digit - b'0' } else { 0 };
    let time = time + TimeDelta::seconds(count.into());
    match offset(rest).or_else(|| is_in_utc(name).then_some(0)) {
        Some(offset) => Some(time.and_utc().timestamp() - offset),
        // A time that the change to summer time skips counts as UTC.
        None => Some(local.from_local_datetime(&time).earliest().map_or(time.and_utc().timestamp(), |time| time.timestamp())),
    }
}

/// Takes a number of so many digits from the front, with any separators before it.
fn number(text: &mut &[u8], digits: usize) -> Option<u32> {
    let skipped = text.iter().take(2).take_while(|byte| SEPARATORS.contains(byte)).count();
    let (own, rest) = text[skipped..].split_at_checked(digits).filter(|(own, _)| own.iter().all(u8::is_ascii_digit))?;
    *text = rest;
    Some(own.iter().fold(0, |sum, digit| sum * 10 + u32::from(digit - b'0')))
}

/// The date at the front of a text, with hour, minute and second as far as they follow. Also returns the rest of the text.
fn date_and_time(mut text: &[u8]) -> Option<(NaiveDateTime, &[u8])> {
    let year = number(&mut text, 4).filter(|year| (1970..2100).contains(year))?;
    let date = NaiveDate::from_ymd_opt(year.cast_signed(), number(&mut text, 2)?, number(&mut text, 2)?)?;
    let mut clock = [0; 3];
    for (index, end) in [24, 60, 60].into_iter().enumerate() {
        let mut rest = text;
        let Some(value) = number(&mut rest, 2).filter(|value| *value < end) else { break };
        // In 20240131T1200-0500 the digits behind the minute are a zone.
        if index == 2 && offset(text).is_some() && rest.first().is_some_and(u8::is_ascii_digit) {
            break;
        }
        (clock[index], text) = (value, rest);
    }
    Some((date.and_hms_opt(clock[0], clock[1], clock[2])?, text))
}

/// The zone at the front of a text, as seconds ahead of UTC: `Z`, `+0100`, `-05:00`, or syncoid's `-GMT01:00` and `-GMT-05:00`.
fn offset(text: &[u8]) -> Option<i64> {
    if let Some(zone) = text.strip_prefix(b"-GMT") {
        // ZFS allows no plus sign in a name.
        return offset(zone).or_else(|| offset(&[b"+", zone].concat()));
    }
    let (sign, mut rest) = text.split_first()?;
    if *sign == b'Z' {
        return Some(0);
    }
    let sign = [(b'+', 1), (b'-', -1)].into_iter().find(|(own, _)| own == sign)?.1;
    let (hours, minutes) = (number(&mut rest, 2)?, number(&mut rest, 2)?);
    let is_zone = hours <= 14 && [0, 30, 45].contains(&minutes) && !rest.first().is_some_and(u8::is_ascii_digit);
    is_zone.then(|| sign * i64::from(hours * 3600 + minutes * 60))
}

#[cfg(test)]
mod tests {
    use chrono::{DateTime, FixedOffset};

    #[test]
    fn the_usual_spellings_give_their_time() {
        let two_hours_ahead = FixedOffset::east_opt(7200).expect("a zone");
        let utc = |name| Some(DateTime::from_timestamp(super::in_zone(name, &two_hours_ahead)?, 0)?.naive_utc().to_string());
        for (name, expected) in [
            ("@GMT-2015.10.31-19.40.30", "2015-10-31 19:40:30"),
            ("snap1_GMT-2015.10.31-19.40.30", "2015-10-31 19:40:30"),
            ("zfs-auto-snap_hourly-2024-01-31-1217", "2024-01-31 12:17:00"),
            ("autosnap_2024-01-31_12:00:01_daily", "2024-01-31 12:00:01"),
            ("autosnap_2024-01-31_12:00:01dst_hourly", "2024-01-31 12:00:01"),
            ("zfs-auto-snap_frequent-2024-01-31-0500", "2024-01-31 05:00:00"),
            ("syncoid_nas2_2024-01-31:12:00:05-GMT01:00", "2024-01-31 11:00:05"),
            ("syncoid_offsitepve2001_2024-01-31:12:00:05-GMT-03:30", "2024-01-31 15:30:05"),
            ("syncoid_nas_2024-01-31:12:00:05-GMT00:00", "2024-01-31 12:00:05"),
            ("syncoid_nas_2024-01-31:12:00:05", "2024-01-31 10:00:05"),
            ("home.20240131_1", "2024-01-30 22:00:01"),
            ("home.20240131T1230_2", "2024-01-31 10:30:02"),
            ("scheduled-20240131T120005Z-1001", "2024-01-31 12:00:05"),
            ("auto-2024-01-31_12-30", "2024-01-31 10:30:00"),
            ("auto-20240131.1230-2w", "2024-01-31 10:30:00"),
            ("home.20240131T1230", "2024-01-31 10:30:00"),
            ("home.20240131T123005+0100", "2024-01-31 11:30:05"),
            ("home.20240131T1230-0500", "2024-01-31 17:30:00"),
            ("2024-01-31T12:30:05-05:00", "2024-01-31 17:30:05"),
            ("2024-01-31 12h30", "2024-01-31 10:30:00"),
            ("backup-2024-01-31-123005", "2024-01-31 10:30:05"),
            ("backup-2024-01-31-1230", "2024-01-31 10:30:00"),
            ("vol2-2024_01_31", "2024-01-30 22:00:00"),
            ("snap-1706702400", "2024-01-31 12:00:00"),
        ] {
            assert_eq!(utc(name).as_deref(), Some(expected), "{name}");
        }
        for name in ["daily.0", "42", "2024-13-01", "before the upgrade", "é2024", ""] {
            assert_eq!(utc(name), None, "{name}");
        }
    }
}
