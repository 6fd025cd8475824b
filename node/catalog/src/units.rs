//! Values of the configuration that have a unit: `35s`, `64MiB`.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// A length of time, written as a number and its unit: `50ms`, `35s`, `1.5s`, `2m`, `1h`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Period(pub Duration);

/// A number of bytes, written as a number and its unit: `512KiB`, `64MiB`, `1GiB`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Size(pub u64);

/// The size of a share in bytes, written as `500GiB`, `500G` or `2TB`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Capacity(pub u64);

/// A text that is no value of the expected kind.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("'{text}' is not a {kind}")]
pub struct NotAValue {
    text: String,
    kind: &'static str,
}

/// A unit: how it is printed, what else people call it, and how many of the smallest it is.
type Unit = (&'static str, &'static [&'static str], u64);

/// Units of time and their milliseconds, largest first.
const TIMES: [Unit; 4] = [
    ("h", &["hr", "hrs", "hour", "hours"], 3_600_000),
    ("m", &["min", "mins", "minute", "minutes"], 60_000),
    ("s", &["sec", "secs", "second", "seconds"], 1_000),
    ("ms", &["msec", "msecs", "millisecond", "milliseconds"], 1),
];
/// Units of size and their bytes, largest first.
const SIZES: [Unit; 4] = [("GiB", &[], 1 << 30), ("MiB", &[], 1 << 20), ("KiB", &[], 1 << 10), ("B", &["byte", "bytes"], 1)];
/// A single letter is a power of 1,024, as in `smb.conf`.
const CAPACITIES: [Unit; 10] = [
    ("PiB", &["P"], 1 << 50),
    ("PB", &[], 10_u64.pow(15)),
    ("TiB", &["T"], 1 << 40),
    ("TB", &[], 10_u64.pow(12)),
    ("GiB", &["G"], 1 << 30),
    ("GB", &[], 10_u64.pow(9)),
    ("MiB", &["M"], 1 << 20),
    ("MB", &[], 10_u64.pow(6)),
    ("KiB", &["K"], 1 << 10),
    ("B", &["byte", "bytes"], 1),
];
/// Nobody waits longer than this for anything; it also keeps sums of periods from overflowing.
const PERIOD_MAX_MILLIS: u64 = 365 * 24 * 3_600_000;

/// The value of `text` in the smallest of `units`, when it is a number and a unit, or several from the largest unit down.
fn scaled(text: &str, units: &[Unit]) -> Option<u64> {
    let (mut rest, mut total, mut least) = (text.trim(), 0_u64, u64::MAX);
    loop {
        let (number, behind) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(rest.len()));
        let behind = behind.trim_start();
        let (unit, behind) = behind.split_at(behind.find(|c: char| !c.is_alphabetic()).unwrap_or(behind.len()));
        let called = |name: &&str| name.eq_ignore_ascii_case(unit);
        let (_, _, factor) = units.iter().find(|(name, others, _)| called(name) || others.iter().any(called))?;
        if *factor >= least {
            return None;
        }
        (total, least) = (total.checked_add(times(number, *factor)?)?, *factor);
        rest = behind.trim_start();
        if rest.is_empty() {
            return Some(total);
        }
    }
}

/// A number with one decimal point at most, times `factor`, if that is a whole number.
fn times(number: &str, factor: u64) -> Option<u64> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if whole.is_empty() || (number.contains('.') && fraction.is_empty()) || fraction.len() > 6 {
        return None;
    }
    let total = whole.parse::<u64>().ok()?.checked_mul(factor)?;
    if fraction.is_empty() {
        return Some(total);
    }
    let parts = 10_u64.pow(u32::try_from(fraction.len()).ok()?);
    let scaled = fraction.parse::<u64>().ok()?.checked_mul(factor)?;
    if scaled % parts != 0 {
        return None;
    }
    total.checked_add(scaled / parts)
}

/// `value` in the largest unit in which it is a whole number.
fn unscaled(value: u64, units: &[Unit], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let fits = units.iter().find(|(_, _, factor)| value >= *factor && value.is_multiple_of(*factor));
    let (unit, _, factor) = fits.or(units.last()).copied().unwrap_or(("", &[], 1));
    f.pad(&format!("{}{unit}", value / factor))
}

/// Whether a text says yes or no.
///
/// # Errors
///
/// It says neither.
pub fn truth(text: &str) -> Result<bool, String> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Ok(true),
        "false" | "no" | "off" | "0" => Ok(false),
        _ => Err(format!("'{text}' is neither true nor false")),
    }
}

impl FromStr for Period {
    type Err = NotAValue;

    fn from_str(text: &str) -> Result<Period, NotAValue> {
        // Nobody can tell seconds from milliseconds, and the file has keys for both.
        if !text.trim().is_empty() && text.trim().bytes().all(|byte| byte.is_ascii_digit()) {
            let kind = "duration, because it has no unit: add ms, s, m or h, as in \"35s\"";
            return Err(NotAValue { text: text.to_owned(), kind });
        }
        scaled(text, &TIMES)
            .filter(|millis| *millis <= PERIOD_MAX_MILLIS)
            .map(|millis| Period(Duration::from_millis(millis)))
            .ok_or_else(|| NotAValue { text: text.to_owned(), kind: "duration: write a number and ms, s, m or h, as in \"35s\"" })
    }
}

impl fmt::Display for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        unscaled(u64::try_from(self.0.as_millis()).unwrap_or(u64::MAX), &TIMES, f)
    }
}

impl FromStr for Size {
    type Err = NotAValue;

    fn from_str(text: &str) -> Result<Size, NotAValue> {
        // A number alone can only mean bytes.
        scaled(text, &SIZES).or_else(|| text.trim().parse().ok()).map(Size).ok_or_else(|| NotAValue {
            text: text.to_owned(),
            kind: "size: write a number and B, KiB, MiB or GiB, as in \"64MiB\"",
        })
    }
}

impl FromStr for Capacity {
    type Err = NotAValue;

    fn from_str(text: &str) -> Result<Capacity, NotAValue> {
        scaled(text, &CAPACITIES).map(Capacity).ok_or_else(|| NotAValue { text: text.to_owned(), kind: "size, such as \"500GiB\"" })
    }
}

impl fmt::Display for Capacity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        unscaled(self.0, &CAPACITIES, f)
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        unscaled(self.0, &SIZES, f)
    }
}

/// Serde by the text form.
macro_rules! as_text {
    ($name:ident) => {
        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<$name, D::Error> {
                String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
            }
        }
    };
}

as_text!(Period);
as_text!(Size);

#[cfg(test)]
#[path = "units_tests.rs"]
mod tests;
