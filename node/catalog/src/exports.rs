//! The items of a share's key `nfs`: networks, each with the options that `/etc/exports` has.

use files::{ExportOptions, UnknownOption};
use ipnet::IpNet;

use super::{network, printable};

/// The networks for which `*` stands.
pub const WORLD: [&str; 2] = ["0.0.0.0/0", "::/0"];
const EXAMPLE: &str = "10.0.0.0/24 or 10.0.1.0/24(ro,no_root_squash)";

/// The reason for which an item is refused.
#[derive(Debug, thiserror::Error)]
pub(super) enum Fault {
    #[error("write addresses or networks, such as {EXAMPLE}; host names do not work, but tenure import exports looks them up")]
    Network,
    #[error("the options need their closing parenthesis: write addresses or networks, such as {EXAMPLE}")]
    Unclosed,
    #[error("{}", printable(&.0.to_string()))]
    Option(#[from] UnknownOption),
}

/// An item without its options.
pub(super) fn network_of(item: &str) -> &str {
    item.split('(').next().unwrap_or(item)
}

fn try_parse(item: &str) -> Result<(IpNet, ExportOptions), Fault> {
    let options = item.split_once('(').map_or(Some(""), |(_, rest)| rest.strip_suffix(')')).ok_or(Fault::Unclosed)?;
    let network = network(network_of(item)).ok_or(Fault::Network)?;
    Ok((network, ExportOptions::parse(options)?))
}

pub(super) fn parse(item: &str) -> Option<(IpNet, ExportOptions)> {
    try_parse(item).ok()
}

/// An item in its usual spelling.
pub(super) fn spelled(item: &str) -> Result<String, Fault> {
    try_parse(item).map(|(network, options)| format!("{network}{options}"))
}

/// The items for which one item stands. Only `*` stands for several.
pub(super) fn with_world_spelled_out(item: &str) -> Vec<String> {
    if network_of(item) == "*" { WORLD.map(|network| item.replacen('*', network, 1)).into() } else { vec![item.to_owned()] }
}

/// Cuts a text at the separators outside parentheses.
pub(super) fn split(text: &str, separates: impl Fn(char) -> bool) -> Vec<&str> {
    let mut is_inside = false;
    let ends_item = |c: char| {
        is_inside = c == '(' || is_inside && c != ')';
        !is_inside && separates(c)
    };
    text.split(ends_item).collect()
}
