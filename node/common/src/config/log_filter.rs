//! The filter of the log: levels, and the names of the parts that they are for.

use tenure_catalog::nearest;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::EnvFilter;

use super::ConfigError;

/// The level of parts that the filter does not name.
pub(super) const DEFAULT: &str = "info";
const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];
/// Parts of the program that log something, then the crates that `smb` covers, and then the libraries.
const TARGETS: [&str; 27] = [
    "audit",
    "lease",
    "raft",
    "rpc",
    "smb",
    "tenure",
    "trace",
    "nfs",
    "files",
    "identity",
    "pool",
    "storage",
    "smb_wire",
    "axum",
    "h2",
    "hyper",
    "hyper_util",
    "mio",
    "openraft",
    "opentelemetry",
    "opentelemetry_otlp",
    "opentelemetry_sdk",
    "rustls",
    "sled",
    "tokio",
    "tonic",
    "tower",
];
/// How many of them are the program's own.
const OWN_TARGETS: usize = 8;

/// The targets that the manual names or has named, and the crates that each of them covers.
const ALIASES: [(&str, &str); 9] = [
    ("smb", "files"),
    ("smb", "identity"),
    ("smb", "pool"),
    ("smb", "storage"),
    ("smb_files", "storage"),
    ("smb_logon", "identity"),
    ("smb_pool", "pool"),
    ("smb_service", "files"),
    ("tenure::serve", "tenure_daemon"),
];

/// The filter with further parts for its `ALIASES`. Of two parts for one target the later counts,
/// so those that the operator wrote come last.
pub fn with_aliases(filter: &str) -> String {
    let mut parts = Vec::new();
    for (alias, covered) in ALIASES {
        for part in filter.split(',') {
            let Some(rest) = part.strip_prefix(alias) else { continue };
            // `smb::handler` means a module of that crate alone.
            let names_module = alias != "smb" && rest.starts_with("::");
            if rest.is_empty() || rest.starts_with(['=', '[']) || names_module {
                parts.push(format!("{covered}{rest}"));
            }
        }
    }
    parts.push(filter.to_owned());
    parts.join(",")
}

/// The filter without what does not matter in it.
///
/// # Errors
///
/// A part of it is neither a level nor names anything: it would be taken for the name of something that logs, and silence everything else.
pub(super) fn read(written: Option<&str>) -> Result<String, ConfigError> {
    let parts = written.unwrap_or(DEFAULT).split(',').map(str::trim).filter(|part| !part.is_empty());
    let parts: Vec<String> = parts.map(part).collect::<Result<_, _>>().map_err(ConfigError::Relation)?;
    let filter = if parts.is_empty() { DEFAULT.to_owned() } else { parts.join(",") };
    EnvFilter::builder().parse(&filter).map_err(|error| {
        ConfigError::Relation(format!(
            "log.filter ({filter}) is not a valid filter: {error}; write as in \"info\" or \"warn,raft=debug\""
        ))
    })?;
    Ok(filter)
}

fn part(part: &str) -> Result<String, String> {
    let named = part.find(['=', '[']);
    let target = part[..named.unwrap_or(part.len())].trim();
    let Some(named) = named else {
        if let Some(level) = level(target) {
            return Ok(level);
        }
        // Without a level it stands for everything that it logs.
        return if is_known(target) { Ok(target.to_owned()) } else { Err(unknown(part, target, &LEVELS)) };
    };
    // An unknown name can be that of a library. It is refused if it is no name at all, or nearly a known one.
    let is_name = target.chars().all(|char| char.is_alphanumeric() || "_:-./".contains(char));
    if !is_known(target) && (!is_name || nearest(target, TARGETS).is_some()) {
        return Err(unknown(part, target, &[]));
    }
    let rest = &part[named..];
    let Some(written) = rest.strip_prefix('=').map(str::trim).filter(|level| !level.is_empty()) else {
        return Ok(format!("{target}{rest}"));
    };
    level(written).map(|level| format!("{target}={level}")).ok_or_else(|| unknown(part, written, &LEVELS))
}

fn level(text: &str) -> Option<String> {
    if text.eq_ignore_ascii_case("warning") {
        return Some("warn".to_owned());
    }
    (!text.is_empty() && text.parse::<LevelFilter>().is_ok()).then(|| text.to_owned())
}

/// Whether something logs under this name, or under one that begins with it: that is what the filter compares.
fn is_known(target: &str) -> bool {
    let first = target.split("::").next().unwrap_or(target);
    let is_alias = ALIASES.iter().any(|(alias, _)| *alias == first);
    target.is_empty() || is_alias || TARGETS.iter().any(|known| *known == first || known.starts_with(target))
}

fn unknown(part: &str, word: &str, levels: &[&'static str]) -> String {
    let near = nearest(word, levels.iter().copied()).or_else(|| nearest(word, TARGETS));
    let near = near.map(|near| format!("; did you mean '{}'?", part.replacen(word, near, 1))).unwrap_or_default();
    format!(
        "log.filter: '{word}' is neither a level ({}) nor a log target ({}){near}",
        LEVELS.join(", "),
        TARGETS[..OWN_TARGETS].join(", ")
    )
}

#[cfg(test)]
#[path = "log_filter_tests.rs"]
mod tests;
