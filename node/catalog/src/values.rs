//! Checks names and values as operators write them, and gives each its usual spelling.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use files::ShareConfig;
use identity::Sid;
use identity::auth::{check_keytab, check_user_name, nt_hash};
use identity::domain::idmap::{FixedId, Scheme, Slot};
use identity::domain::sid_pairs;
use ipnet::IpNet;
use lease::case;
use lease::limits::{BREAK_TIMEOUT_MAX, BREAK_TIMEOUT_MIN, DURABLE_TIMEOUT_MAX};
use pool::PoolAddress;
use smb::DIALECT_NAMES;
use storage::Pattern;

use super::{Capacity, Kind, Period, Record, Type, exports, key, quoted, truth};

/// The items of one list, and of a SID map or a table of ids.
pub const LIST_ITEMS_MAX: usize = 1024;
pub(super) const TABLE_ITEMS_MAX: usize = 200_000;
/// A share's name, a comment, a name in a list or a password, in bytes.
const TEXT_BYTES_MAX: usize = 1024;
const SHARE_NAME_BYTES_MAX: usize = 256;
const PATH_BYTES_MAX: usize = 4096;
const INTERVAL_SECONDS: std::ops::RangeInclusive<u64> = 10..=31 * 24 * 3600;
const DAY_SECONDS: u64 = 24 * 3600;
const KEPT_MAX: i64 = 10_000;
const KEYTAB_BYTES_MAX: usize = 256 << 10;

/// A new record with this name. The error says what is wrong with the name.
pub(super) fn named(kind: Kind, name: &str) -> Result<Record, String> {
    let fault = match kind {
        Kind::Address => return address(name),
        Kind::Share if name.is_empty() || name.len() > SHARE_NAME_BYTES_MAX || name.contains(char::is_control) => {
            Some(format!("must be 1 to {SHARE_NAME_BYTES_MAX} bytes of printable text"))
        }
        Kind::Share => ShareConfig::unreachable_as(name).map(|why| format!("is no name that a client can connect to: {why}")),
        Kind::User | Kind::Group if name.starts_with('@') || name.to_ascii_uppercase().parse::<Sid>().is_ok() => {
            Some("begins with @ or is a SID, so a share's lists could not name it".to_owned())
        }
        Kind::User | Kind::Group => check_user_name(name).err().map(str::to_owned),
        Kind::Server
        | Kind::Sid
        | Kind::Cluster
        | Kind::Newcomer
        | Kind::Schedule
        | Kind::Machine
        | Kind::Revoked
        | Kind::Domain
        | Kind::Idmap
        | Kind::DirectoryIds
        | Kind::Computer
        | Kind::Authority
        | Kind::Web
        | Kind::WebLogon
        | Kind::PastChange
        | Kind::Reversal
        | Kind::Vacated
        | Kind::Former
        | Kind::SecretReversal
        | Kind::BackupKey
        | Kind::Token => None,
    };
    match fault {
        Some(why) => Err(format!("the name {} of a {} {why}", quoted(name), kind.name())),
        None => Ok(Record::new(kind, if kind.is_single() { "" } else { name })),
    }
}

/// Reads `10.0.0.50/24`, with or without an interface.
fn address(text: &str) -> Result<Record, String> {
    let has_interface = text.split_whitespace().count() > 1;
    let address: PoolAddress = if has_interface { text.parse()? } else { parse_without_interface(text)? };
    let record = Record::new(Kind::Address, format!("{}/{}", address.ip, address.prefix));
    Ok(if has_interface { record.with("interface", address.interface) } else { record })
}

pub(super) fn parse_without_interface(text: &str) -> Result<PoolAddress, String> {
    format!("{text} on -").parse().map_err(|why: String| why.replace(" on -", ""))
}

/// The values of a key in their usual spelling. None of them means the default.
pub(super) fn read((key, of_type): (&str, Type), written: &[String]) -> Result<Vec<String>, String> {
    if !of_type.is_list() {
        return match written {
            [] => Ok(Vec::new()),
            [text] if text.trim().is_empty() => Ok(Vec::new()),
            [text] if of_type == Type::Password => one(key, of_type, text).map(|hash| vec![hash]),
            [text] => one(key, of_type, text.trim())
                .map(|value| if equals_unset(key, of_type, &value) { Vec::new() } else { vec![value] }),
            _ => Err("takes one value, and no list".to_owned()),
        };
    }
    let may_have_spaces = matches!(of_type, Type::Names | Type::Paths) || of_type.is_table();
    let separates =
        |c: char| ",;\n".contains(c) || if of_type == Type::Patterns { c == '/' } else { !may_have_spaces && c.is_whitespace() };
    let items = written
        .iter()
        .flat_map(|text| if of_type == Type::Exports { exports::split(text, separates) } else { text.split(separates).collect() })
        .map(|item| item.trim().trim_matches('"'))
        .filter(|item| !item.is_empty())
        .flat_map(|item| if of_type == Type::Exports { exports::with_world_spelled_out(item) } else { vec![item.to_owned()] });
    let (mut seen, mut values) = (BTreeSet::new(), Vec::new());
    for item in items {
        let value = one(key, of_type, &item)?;
        if seen.insert(if of_type == Type::Paths { value.clone() } else { case::fold(&value) }) {
            values.push(value);
        }
    }
    Ok(values)
}

fn equals_unset(key: &str, of_type: Type, value: &str) -> bool {
    !key::is_kept_at_default(key) && value.parse().is_ok_and(|flag| of_type == Type::Flag(flag) || of_type == Type::Age && !flag)
}

/// One value, or one item of a list. The error follows the key in a sentence, and shows no secret.
fn one(key: &str, of_type: Type, text: &str) -> Result<String, String> {
    let wrong = |example: &str| format!("cannot be {}: write {example}", quoted(text));
    let is_text = |bytes_max: usize| text.len() <= bytes_max && !text.contains(char::is_control);
    match of_type {
        Type::Flag(_) => flag(key, text).map_err(wrong),
        Type::Age | Type::Interval if could_mean_months(text) => {
            Err(wrong("minutes as in 90m, and a month as 31d, because M could mean both"))
        }
        Type::Age => age(text).ok_or_else(|| wrong("a time from 1s to 3650d, such as 30d, or forever, or false")),
        Type::Attribute => attribute(text).ok_or_else(|| wrong("a name that begins with user. or security., such as user.NTACL")),
        Type::Id => number(text, 1..=i64::MAX).ok_or_else(|| wrong("a number from 1 on")),
        Type::UnixId => number(text, 0..=i64::from(u32::MAX - 1)).ok_or_else(|| wrong("a number, such as 1001")),
        Type::Mode => mode(text).map(|mode| format!("{mode:04o}")).ok_or_else(|| wrong("an octal mode, such as 0664")),
        Type::Choice(words) | Type::Choices(words) => words
            .iter()
            .find(|word| word.eq_ignore_ascii_case(text))
            .map(|word| (*word).to_owned())
            .ok_or_else(|| wrong(&words.join(" or "))),
        Type::Patterns => {
            Pattern::parse(text).map(|_| text.to_owned()).map_err(|_| wrong("names of files, such as Thumbs.db or *.tmp"))
        }
        Type::Text | Type::Names if !is_text(TEXT_BYTES_MAX) => Err(wrong(&format!("one line of at most {TEXT_BYTES_MAX} bytes"))),
        Type::Text => Ok(text.to_owned()),
        // Samba marks a group so.
        Type::Names => Ok(text
            .to_ascii_uppercase()
            .parse::<Sid>()
            .map_or_else(|_| text.trim_start_matches(['@', '+']).trim_matches('"').to_owned(), |sid| sid.to_string())),
        Type::Path | Type::Paths => {
            let path = Path::new(text);
            let is_plain =
                is_text(PATH_BYTES_MAX) && path.is_absolute() && path.components().all(|part| part != Component::ParentDir);
            let path = is_plain.then(|| path.components().collect::<PathBuf>().display().to_string());
            path.ok_or_else(|| wrong("an absolute path without .., such as /srv/projects"))
        }
        Type::Time => {
            let (least, most) = (BREAK_TIMEOUT_MIN, if key == "durable_timeout" { DURABLE_TIMEOUT_MAX } else { BREAK_TIMEOUT_MAX });
            let time = text.parse::<Period>().ok().filter(|time| (least..=most).contains(&time.0));
            time.map(|time| time.to_string())
                .ok_or_else(|| wrong(&format!("a time from {} to {}, such as 35s", Period(least), Period(most))))
        }
        Type::Interval if key == "password_every" && text.eq_ignore_ascii_case("never") => Ok("never".to_owned()),
        Type::Interval => interval(text).ok_or_else(|| wrong("a time from 10s to 31d, such as 1h or daily")),
        Type::Count => number(text, 1..=KEPT_MAX).ok_or_else(|| wrong(&format!("a number from 1 to {KEPT_MAX}"))),
        Type::Capacity => capacity(key, text).map_err(wrong),
        Type::Sid => text
            .to_ascii_uppercase()
            .parse::<Sid>()
            .map(|sid| sid.to_string())
            .map_err(|_| wrong("a SID, such as S-1-5-21-1-2-3-1001")),
        Type::Dialect => dialect(text).map(str::to_owned).ok_or_else(|| wrong("2.0.2, 2.1, 3.0, 3.0.2 or 3.1.1")),
        Type::Interface => format!("10.0.0.1/8 on {text}")
            .parse()
            .map(|address: PoolAddress| address.interface)
            .map_err(|_| wrong("the name of one interface, such as eth0")),
        Type::Networks | Type::Exports if has_host_bits(exports::network_of(text)) => {
            let written = exports::network_of(text);
            let address = written.split('/').next().unwrap_or_default();
            let whole = network(written).unwrap_or_default();
            Err(wrong(&format!("{address} for that one machine, or {whole} for all of that network")))
        }
        Type::Networks => network(text)
            .map(|network| network.to_string())
            .ok_or_else(|| wrong("addresses or networks, such as 10.0.0.0/24; host names do not work")),
        Type::Exports => exports::spelled(text).map_err(|fault| format!("cannot be {}: {fault}", quoted(text))),
        Type::Hosts => is_host_name(text).then(|| text.to_owned()).ok_or_else(|| wrong("DNS names, such as dc1.example.net")),
        Type::SidPairs | Type::Schemes | Type::Slots | Type::FixedIds => table_item(of_type, text).map_err(wrong),
        Type::Hash => {
            from_hex::<16>(text).map(|hash| hex(&hash)).ok_or_else(|| "must be an NT hash of 32 hexadecimal digits".to_owned())
        }
        Type::Password if text.len() > TEXT_BYTES_MAX => Err(format!("has more than {TEXT_BYTES_MAX} bytes")),
        Type::Password => Ok(hex(&nt_hash(text))),
        Type::Keytab => keytab(text),
    }
}

/// One item of a SID map or an id map. The error is a right example.
fn table_item(of_type: Type, text: &str) -> Result<String, &'static str> {
    if of_type == Type::Schemes {
        text.parse().map(|scheme: Scheme| scheme.to_string())
    } else if of_type == Type::Slots {
        text.parse().map(|slot: Slot| slot.to_string())
    } else if of_type == Type::FixedIds {
        text.parse().map(|entry: FixedId| entry.to_string())
    } else {
        let pair = sid_pairs(text)
            .ok()
            .and_then(|mut pairs| pairs.pop())
            .filter(|_| !text.trim_end().contains(|c: char| c.is_control() && c != '\t'));
        pair.map(|pair| format!("{}={}", pair.written, pair.new))
            .ok_or("a former name or SID and a SID of the domain, as in alice=S-1-5-21-1-2-3-1104")
    }
}

/// True for a time such as `1M`, which is a month for systemd and a minute for others.
fn could_mean_months(text: &str) -> bool {
    text.strip_suffix('M').is_some_and(|number| number.trim().parse::<f64>().is_ok())
}

/// Reads the time between two snapshots, also in days and as a word. It has whole seconds.
fn interval(text: &str) -> Option<String> {
    let lower = text.to_ascii_lowercase();
    let word = [("hourly", 1), ("daily", 24), ("weekly", 168)].into_iter().find(|(word, _)| *word == lower).map(|(_, hours)| hours);
    let days = ["d", "day", "days"].iter().find_map(|unit| lower.strip_suffix(unit)?.trim().parse::<u8>().ok());
    let hours = word.or(days.map(|days| u64::from(days) * 24)).map(|hours| Period(Duration::from_secs(hours * 3600)));
    hours
        .or_else(|| text.parse().ok())
        .filter(|Period(time)| time.subsec_nanos() == 0 && INTERVAL_SECONDS.contains(&time.as_secs()))
        .map(|time| time.to_string())
}

fn number(text: &str, range: std::ops::RangeInclusive<i64>) -> Option<String> {
    text.parse().ok().filter(|number| range.contains(number)).map(|number: i64| number.to_string())
}

/// The error is a right example.
fn flag(key: &str, text: &str) -> Result<String, &'static str> {
    let example = if key == "encrypt" {
        "true or false; prefer_encryption=true lets in clients that cannot encrypt"
    } else {
        "true or false"
    };
    truth(text).map(|flag| flag.to_string()).map_err(|_| example)
}

/// Reads how long a recycle bin keeps a file. `true` means 30 days, and `false` no bins.
fn age(text: &str) -> Option<String> {
    match (truth(text), age_of(text)) {
        // A number without a unit could mean days.
        (Ok(true), _) if text != "1" => Some("30d".to_owned()),
        (Ok(false), _) => Some(false.to_string()),
        _ if ["forever", "never"].iter().any(|word| word.eq_ignore_ascii_case(text)) => Some("forever".to_owned()),
        (_, Some(time)) if time.as_secs().is_multiple_of(DAY_SECONDS) => Some(format!("{}d", time.as_secs() / DAY_SECONDS)),
        (_, time) => time.map(|time| Period(time).to_string()),
    }
}

/// Reads a time, also in days, weeks, months and years. None for `forever`.
pub fn age_of(text: &str) -> Option<Duration> {
    let lower = text.to_ascii_lowercase();
    let mut units = [("d", 1), ("day", 1), ("days", 1), ("w", 7), ("week", 7), ("weeks", 7)].into_iter().chain([
        ("month", 31),
        ("months", 31),
        ("year", 365),
        ("years", 365),
    ]);
    let days = units.find_map(|(unit, days)| Some(u64::from(lower.strip_suffix(unit)?.trim().parse::<u16>().ok()?) * days));
    let time = days.map(|days| Duration::from_secs(days * DAY_SECONDS)).or_else(|| text.parse().ok().map(|Period(time)| time));
    time.filter(|time| time.subsec_nanos() == 0 && (1..=3650 * DAY_SECONDS).contains(&time.as_secs()))
}

/// The nodes' own attributes cannot hold Samba's ACLs, and they cannot read those of other namespaces.
fn attribute(text: &str) -> Option<String> {
    let own = text.strip_prefix("user.").or_else(|| text.strip_prefix("security."))?;
    let is_plain = (1..=200).contains(&own.len()) && own.bytes().all(|byte| byte.is_ascii_graphic()) && !own.starts_with("tenure.");
    is_plain.then(|| text.to_owned())
}

/// Reads a size, or the bytes in a second. The error is a right example.
fn capacity(key: &str, text: &str) -> Result<String, &'static str> {
    let (text, example) = match key {
        "max_bandwidth" => {
            (text.trim_end_matches("/s").trim_end_matches("/S").trim(), "bytes in a second with their unit, such as 100MiB")
        }
        _ => (text, "a size with its unit, such as 500GiB or 2TB"),
    };
    text.parse::<Capacity>().ok().filter(|size| size.0 >= 1024).map(|size| size.to_string()).ok_or(example)
}

fn is_host_name(text: &str) -> bool {
    text.len() <= 253 && text.contains(char::is_alphabetic) && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}

/// Reads octal permission bits.
pub(super) fn mode(text: &str) -> Option<u32> {
    u32::from_str_radix(text.trim_start_matches("0o"), 8).ok().filter(|mode| *mode <= 0o7777)
}

/// Reads `3.1.1`, and Samba's `SMB3_11` and `SMB3`.
pub fn dialect(text: &str) -> Option<&'static str> {
    let digits = |text: &str| text.chars().filter(char::is_ascii_digit).collect::<String>().trim_end_matches('0').to_owned();
    let is_plain = text.to_ascii_lowercase().trim_start_matches("smb").chars().all(|c| c.is_ascii_digit() || "._ ".contains(c));
    let wanted = if digits(text) == "2" { "202".to_owned() } else { digits(text) };
    DIALECT_NAMES.iter().map(|(_, name)| *name).find(|name| is_plain && digits(name) == wanted)
}

/// Reads an address, a network with its prefix, or one with its mask.
pub fn network(text: &str) -> Option<IpNet> {
    address_with_prefix(text).as_ref().map(IpNet::trunc)
}

/// True for a text such as `10.0.0.17/2`. It names one machine and admits many, so its prefix has
/// probably lost a digit.
fn has_host_bits(text: &str) -> bool {
    address_with_prefix(text).is_some_and(|written| written != written.trunc())
}

fn address_with_prefix(text: &str) -> Option<IpNet> {
    let (ip, rest) = text.split_once('/').map_or((text, None), |(ip, rest)| (ip, Some(rest)));
    let ip: IpAddr = ip.trim_matches(['[', ']']).parse().ok()?;
    let Some(rest) = rest else { return Some(ip.to_canonical().into()) };
    rest.parse().map_or_else(|_| IpNet::with_netmask(ip, rest.parse().ok()?).ok(), |prefix| IpNet::new(ip, prefix).ok())
}

fn keytab(text: &str) -> Result<String, String> {
    let bytes = BASE64_STANDARD.decode(text.split_whitespace().collect::<String>());
    let bytes =
        bytes.map_err(|_| "must be the bytes of a keytab in Base64; tenure domain set --keytab FILE reads a file".to_owned())?;
    if bytes.len() > KEYTAB_BYTES_MAX {
        return Err(format!("has more than {KEYTAB_BYTES_MAX} bytes"));
    }
    check_keytab(&bytes).map(|()| BASE64_STANDARD.encode(&bytes)).map_err(|why| format!("cannot be used: {why}"))
}

pub fn hex(bytes: &[u8]) -> String {
    HEXLOWER.encode(bytes)
}

pub fn from_hex<const N: usize>(text: &str) -> Option<[u8; N]> {
    HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok()?.try_into().ok()
}
