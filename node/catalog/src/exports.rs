//! The items of a share's key `nfs`: networks, each with the options that `/etc/exports` has.

use ipnet::IpNet;
use smb::ExportOptions;

use super::network;

const EXAMPLE: &str = "addresses or networks, such as 10.0.0.0/24 or 10.0.1.0/24(ro,no_root_squash); host names do not work. \
    The options are ro, rw, root_squash, no_root_squash, all_squash, anonuid=N and anongid=N. For Kerberos, set the key nfs_security";

/// An item without its options.
pub(super) fn network_of(item: &str) -> &str {
    item.split('(').next().unwrap_or(item)
}

pub(super) fn parse(item: &str) -> Option<(IpNet, ExportOptions)> {
    let options = item.split_once('(').map_or(Some(""), |(_, rest)| rest.strip_suffix(')'))?;
    network(network_of(item)).zip(ExportOptions::parse(options))
}

/// An item in its usual spelling. The error is a right example.
pub(super) fn spelled(item: &str) -> Result<String, &'static str> {
    parse(item).map(|(network, options)| format!("{network}{options}")).ok_or(EXAMPLE)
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
