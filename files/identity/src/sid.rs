//! Security identifiers: who somebody is, the same on every node (MS-DTYP 2.4.2).

use std::fmt;
use std::str::FromStr;

use sha2::{Digest, Sha256};

/// Subauthorities of a SID at most.
const SUBAUTHORITIES_MAX: u8 = 15;
/// Bytes before the subauthorities: revision, count, authority.
const HEADER_LENGTH: usize = 8;
/// SECURITY_NT_AUTHORITY, under which accounts are.
const NT_AUTHORITY: u8 = 5;

/// Everyone who has said who he is.
pub const EVERYONE: [u8; 12] = known(1, 0);
/// In a list that is inherited: whoever makes the file.
pub const CREATOR_OWNER: [u8; 12] = known(3, 0);
/// The same for his primary group.
pub const CREATOR_GROUP: [u8; 12] = known(3, 1);
/// In a list: the owner, who then has no rights but those of the list.
pub const OWNER_RIGHTS: [u8; 12] = known(3, 4);
/// Whoever comes over a network.
pub const NETWORK: [u8; 12] = known(NT_AUTHORITY, 2);
/// Who has not said who he is.
pub const ANONYMOUS: [u8; 12] = known(NT_AUTHORITY, 7);
/// Who has.
pub const AUTHENTICATED_USERS: [u8; 12] = known(NT_AUTHORITY, 11);
/// BUILTIN\Administrators.
pub const ADMINISTRATORS: [u8; 16] = builtin(544);
/// BUILTIN\Users.
pub const USERS: [u8; 16] = builtin(545);

/// A SID with one subauthority.
const fn known(authority: u8, id: u32) -> [u8; 12] {
    let [a, b, c, d] = id.to_le_bytes();
    [1, 1, 0, 0, 0, 0, 0, authority, a, b, c, d]
}

/// A group of the domain BUILTIN.
const fn builtin(id: u32) -> [u8; 16] {
    let [a, b, c, d] = id.to_le_bytes();
    [1, 2, 0, 0, 0, 0, 0, NT_AUTHORITY, 32, 0, 0, 0, a, b, c, d]
}

/// A SID, as it is sent (MS-DTYP 2.4.2.2).
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Sid(Vec<u8>);

/// What is no SID.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("not a SID such as S-1-5-32-544")]
pub struct NoSid;

impl Sid {
    /// The SID of a user or a group of which nothing but the name is known. Every node comes to the same, and it is no other name's: 127 bits
    /// of a hash stand in it.
    pub fn of_name(name: &str) -> Sid {
        let hash = Sha256::digest(format!("tenure account {name}"));
        let (numbers, _) = hash.as_chunks::<4>();
        let mut ids: Vec<u32> = numbers.iter().take(4).map(|number| u32::from_le_bytes(*number)).collect();
        if let Some(last) = ids.last_mut() {
            // The ids below 1000 are Windows' own (MS-DTYP 2.4.2.4).
            *last |= 1 << 31;
        }
        ids.insert(0, 21);
        Sid::new(NT_AUTHORITY.into(), &ids)
    }

    /// Takes one that is known.
    pub(crate) fn from_bytes(bytes: &[u8]) -> Sid {
        Sid(bytes.to_vec())
    }

    /// As it is sent.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// None unless these bytes are one SID.
    pub fn decode(bytes: &[u8]) -> Option<Sid> {
        (length(bytes) == Some(bytes.len())).then(|| Sid::from_bytes(bytes))
    }

    /// The account with this relative id in the domain that this SID names.
    pub fn with(&self, id: u32) -> Option<Sid> {
        let mut bytes = [&self.0[..], &id.to_le_bytes()].concat();
        *bytes.get_mut(1)? += 1;
        Sid::decode(&bytes)
    }

    /// True for the SID of a domain, and for those of its accounts.
    pub fn is_of_domain(&self) -> bool {
        self.0.get(2..12) == Some(&[0, 0, 0, 0, 0, NT_AUTHORITY, 21, 0, 0, 0])
    }

    /// The domain and the relative id of an account.
    pub fn split(&self) -> Option<(Sid, u32)> {
        let (domain, id) = self.0.split_last_chunk()?;
        let mut domain = domain.to_vec();
        *domain.get_mut(1).filter(|count| **count > 0)? -= 1;
        Some((Sid(domain), u32::from_le_bytes(*id)))
    }

    fn new(authority: u64, ids: &[u32]) -> Sid {
        let mut bytes = vec![1, u8::try_from(ids.len()).unwrap_or(SUBAUTHORITIES_MAX)];
        bytes.extend(authority.to_be_bytes().iter().skip(2));
        bytes.extend(ids.iter().flat_map(|id| id.to_le_bytes()));
        Sid(bytes)
    }
}

/// Bytes that the SID takes which these bytes begin with; none if they begin with none.
pub fn length(bytes: &[u8]) -> Option<usize> {
    match bytes {
        [1, count, ..] if *count <= SUBAUTHORITIES_MAX => Some(HEADER_LENGTH + 4 * usize::from(*count)),
        _ => None,
    }
}

impl FromStr for Sid {
    type Err = NoSid;

    fn from_str(text: &str) -> Result<Sid, NoSid> {
        let mut parts = text.strip_prefix("S-1-").ok_or(NoSid)?.split('-');
        let authority: u64 = parts.next().and_then(|authority| authority.parse().ok()).ok_or(NoSid)?;
        let ids: Vec<u32> = parts.map(|id| id.parse().map_err(|_| NoSid)).collect::<Result<_, _>>()?;
        if authority >> 48 != 0 || ids.is_empty() || ids.len() > usize::from(SUBAUTHORITIES_MAX) {
            return Err(NoSid);
        }
        Ok(Sid::new(authority, &ids))
    }
}

impl fmt::Display for Sid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(([_, _, authority @ ..], ids)) = self.0.split_first_chunk::<HEADER_LENGTH>() else { return Err(fmt::Error) };
        let authority = authority.iter().fold(0_u64, |sum, byte| sum << 8 | u64::from(*byte));
        write!(f, "S-1-{authority}")?;
        ids.as_chunks::<4>().0.iter().try_for_each(|id| write!(f, "-{}", u32::from_le_bytes(*id)))
    }
}

impl fmt::Debug for Sid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sids_are_read_as_they_are_written() {
        for text in ["S-1-1-0", "S-1-5-32-544", "S-1-5-21-397955417-626881126-188441444-1010"] {
            assert_eq!(text.parse::<Sid>().expect("a SID").to_string(), text);
        }
        assert_eq!("S-1-5-32-544".parse::<Sid>().expect("a SID").as_bytes(), ADMINISTRATORS);
        assert_eq!("S-1-3-4".parse::<Sid>().expect("a SID").as_bytes(), OWNER_RIGHTS);
        let long = format!("S-1-5{}", "-1".repeat(16));
        for text in ["", "S-1-5", "S-2-5-7", "S-1-5-x", "S-1-5-4294967296", "S-1-281474976710656-1", long.as_str()] {
            assert_eq!(text.parse::<Sid>(), Err(NoSid), "{text}");
        }
    }

    #[test]
    fn a_name_has_one_sid_for_ever() {
        // Files on disk name their owners so: another value would take them away.
        assert_eq!(Sid::of_name("TORTURE").to_string(), "S-1-5-21-3326971761-311160697-3179752469-3534804318");
        assert_ne!(Sid::of_name("SECOND"), Sid::of_name("TORTURE"));
    }
}
