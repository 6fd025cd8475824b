//! An address of the pool, as the configuration names it.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

/// Bytes of an interface's name at most (IFNAMSIZ, without the zero).
const INTERFACE_BYTES_MAX: usize = 15;

/// An address with the length of its network's prefix and this node's interface for it, as `10.0.0.50/24 on eth0`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PoolAddress {
    /// The address.
    pub ip: IpAddr,
    /// In bits.
    pub prefix: u8,
    /// The name of the interface.
    pub interface: String,
}

impl PoolAddress {
    /// True if the other address is in this one's network.
    pub(super) fn is_near(&self, other: IpAddr) -> bool {
        let common = match (self.ip, other) {
            (IpAddr::V4(own), IpAddr::V4(other)) => (own.to_bits() ^ other.to_bits()).leading_zeros(),
            (IpAddr::V6(own), IpAddr::V6(other)) => (own.to_bits() ^ other.to_bits()).leading_zeros(),
            _ => 0,
        };
        common >= self.prefix.into()
    }
}

impl FromStr for PoolAddress {
    type Err = String;

    /// Also takes the forms of CTDB (`10.0.0.50/24 eth0`) and of `ip` and keepalived (`10.0.0.50/24 dev eth0`).
    fn from_str(text: &str) -> Result<PoolAddress, String> {
        let wrong = |why: &str| format!("'{}' {why}: write it as \"10.0.0.50/24 on eth0\"", text.escape_debug());
        let is_filler = |word: &&str| word.eq_ignore_ascii_case("on") || word.eq_ignore_ascii_case("dev");
        let words: Vec<&str> = text.split_whitespace().filter(|word| !is_filler(word)).collect();
        let [network, interface] = words[..] else { return Err(wrong("is not one address and one interface")) };
        let (ip, prefix) = network.split_once('/').ok_or_else(|| wrong("lacks the length of its prefix"))?;
        let ip = ip.trim_matches(['[', ']']).parse::<IpAddr>().map_err(|_| wrong("has no IP address"))?.to_canonical();
        let bits = if ip.is_ipv4() { 32 } else { 128 };
        let prefix = prefix.parse().ok().filter(|prefix| (1..=bits).contains(prefix));
        let prefix = prefix.ok_or_else(|| wrong(&format!("needs a prefix of 1 to {bits} bits")))?;
        let unusable = match ip {
            IpAddr::V4(ip) => prefix < 31 && [0, u32::MAX << prefix].contains(&(ip.to_bits() << prefix)),
            IpAddr::V6(ip) => ip.is_unicast_link_local(),
        };
        if unusable || ip.is_unspecified() || ip.is_multicast() {
            return Err(wrong("is a network, broadcast, multicast or link-local address"));
        }
        if interface.len() > INTERFACE_BYTES_MAX || interface.contains(|c: char| c.is_control() || "/:,".contains(c)) {
            return Err(wrong("does not name one interface"));
        }
        Ok(PoolAddress { ip, prefix, interface: interface.to_owned() })
    }
}

impl fmt::Display for PoolAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{} on {}", self.ip, self.prefix, self.interface)
    }
}

#[cfg(test)]
mod tests {
    use super::PoolAddress;

    #[test]
    fn an_address_is_read_as_other_programs_write_it() {
        let read = |text: &str| text.parse::<PoolAddress>().unwrap().to_string();
        for text in ["10.0.0.50/24 on eth0", " 10.0.0.50/24\teth0\r", "10.0.0.50/24 DEV eth0"] {
            assert_eq!(read(text), "10.0.0.50/24 on eth0");
        }
        assert_eq!(read("[FD00::50]/64 bond0.7"), "fd00::50/64 on bond0.7");
    }

    #[test]
    fn a_wrong_address_is_refused_with_its_cause() {
        for (text, cause) in [
            ("10.0.0.50/24", "one interface"),
            ("10.0.0.50 on eth0", "length of its prefix"),
            ("10.0.0.50/33 on eth0", "1 to 32"),
            ("nas/24 on eth0", "no IP address"),
            ("10.0.0.0/24 on eth0", "network"),
            ("10.0.0.255/24 on eth0", "broadcast"),
            ("fe80::1/64 on eth0", "link-local"),
            ("10.0.0.50/24 eth0,eth1", "one interface"),
        ] {
            assert!(text.parse::<PoolAddress>().unwrap_err().contains(cause), "{text}");
        }
    }
}
