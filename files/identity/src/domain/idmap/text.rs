//! The parts of an id map as operators write them. Each error is a right example.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use crate::Sid;
use crate::unix::UnixId;

/// The ids in a slot of `autorid` unless the scheme says otherwise, and the fewest.
const SLOT_IDS: (u32, u32) = (100_000, 2000);

/// How a scheme finds the id of a SID.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Backend {
    /// The first id of the range stands for this RID.
    Rid { base: u32 },
    /// The range is cut into slots of this size. Each goes to a block of RIDs of one domain.
    Autorid { size: u32 },
    /// The directory has the attributes `uidNumber` and `gidNumber`.
    Ad,
}

/// As `EXAMPLE rid 100000-999999`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scheme {
    /// A name or a SID. Empty for the cluster's own domain, and with `autorid` for all domains.
    pub domain: String,
    pub backend: Backend,
    pub range: RangeInclusive<u32>,
}

/// As `1=S-1-5-21-1-2-3#0`: slot 1 has the first block of RIDs of that domain.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Slot {
    pub number: u32,
    pub domain: Sid,
    pub block: u32,
}

/// As `UID 3000 S-1-5-21-1-2-3-1104`. With `ID` the number is both a uid and a gid.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct FixedId {
    pub sid: Sid,
    pub ids: Vec<UnixId>,
}

/// The ids of a SID whose number is both a uid and a gid. The gid is first, because an entry of an ACL for it fits users and groups alike.
pub fn both(number: u32) -> Vec<UnixId> {
    vec![UnixId::Group(number), UnixId::User(number)]
}

fn words(text: &str) -> Vec<String> {
    let parts = text.split(|c: char| c.is_whitespace() || ":=#,;\"".contains(c));
    parts.filter(|word| !word.is_empty()).map(str::to_ascii_uppercase).collect()
}

/// Root's id must never be a domain's, and the kernel takes the highest for "no change".
fn id(text: &str) -> Option<u32> {
    text.parse().ok().filter(|id| (1..u32::MAX).contains(id))
}

fn scheme(text: &str) -> Option<Scheme> {
    let words = words(text);
    let at = words.iter().take(2).rposition(|word| ["RID", "AUTORID", "AD"].contains(&&**word))?;
    let end = words.iter().skip(at).position(|word| ["BASE_RID", "SIZE"].contains(&&**word)).map_or(words.len(), |end| at + end);
    let range = words[at + 1..end].concat();
    let range = range.split_once('-').and_then(|(low, high)| Some(id(low)?..=id(high)?)).filter(|range| !range.is_empty())?;
    let option = |name: &str, default| match &words[end..] {
        [] => Some(default),
        [key, value] if key == name => value.parse().ok(),
        _ => None,
    };
    let domain = words[..at].concat().trim_matches('*').to_owned();
    let fits = |size: &u32| (SLOT_IDS.1..=(range.end() - range.start()).div_ceil(2)).contains(size);
    let backend = match &*words[at] {
        "RID" => Backend::Rid { base: option("BASE_RID", 0)? },
        "AUTORID" if domain.is_empty() => Backend::Autorid { size: option("SIZE", SLOT_IDS.0).filter(fits)? },
        "AD" if end == words.len() => Backend::Ad,
        _ => return None,
    };
    Some(Scheme { domain, backend, range })
}

impl FromStr for Scheme {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Scheme, &'static str> {
        scheme(text).ok_or(
            "schemes such as 'EXAMPLE rid 100000-999999', 'EXAMPLE ad 10000-99999' or 'autorid 1000000-1999999 size=100000'. \
             A range begins above 0, and that of autorid has room for two slots",
        )
    }
}

impl fmt::Display for Scheme {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, option) = match self.backend {
            Backend::Rid { base: 0 } => ("rid", String::new()),
            Backend::Rid { base } => ("rid", format!(" base_rid={base}")),
            Backend::Autorid { size } => ("autorid", format!(" size={size}")),
            Backend::Ad => ("ad", String::new()),
        };
        f.write_str(format!("{} {name} {}-{}{option}", self.domain, self.range.start(), self.range.end()).trim_start())
    }
}

impl FromStr for Slot {
    type Err = &'static str;

    /// Also reads the lines of `net idmap get ranges`.
    fn from_str(text: &str) -> Result<Slot, &'static str> {
        let words: Vec<String> = words(text).into_iter().filter(|word| word != "RANGE").collect();
        let read = || {
            let [number, domain, block @ ..] = &words[..] else { return None };
            let block = if block.is_empty() { 0 } else { block.join(" ").parse().ok()? };
            Some(Slot { number: number.parse().ok()?, domain: domain.parse().ok()?, block })
        };
        read().ok_or("slots with the SID of a domain and a block of its RIDs, such as 1=S-1-5-21-1-2-3#0")
    }
}

impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}#{}", self.number, self.domain, self.block)
    }
}

impl FromStr for FixedId {
    type Err = &'static str;

    /// The words may come in any order.
    fn from_str(text: &str) -> Result<FixedId, &'static str> {
        let (numbers, others): (Vec<String>, Vec<String>) = words(text).into_iter().partition(|word| id(word).is_some());
        let (sids, kinds): (Vec<String>, Vec<String>) = others.into_iter().partition(|word| word.starts_with("S-"));
        let read = || {
            let ([number], [sid]) = (&numbers[..], &sids[..]) else { return None };
            let ids = match (&*kinds.concat(), id(number)?) {
                ("UID", uid) => vec![UnixId::User(uid)],
                ("GID", gid) => vec![UnixId::Group(gid)],
                ("ID" | "", number) => both(number),
                _ => return None,
            };
            Some(FixedId { sid: sid.parse().ok()?, ids })
        };
        read().ok_or("entries with a number above 0, such as 'UID 3000 S-1-5-21-1-2-3-1104' or 'GID 3001 S-1-5-21-1-2-3-513'")
    }
}

impl fmt::Display for FixedId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.ids[..] {
            [UnixId::User(_)] => "UID",
            [UnixId::Group(_)] => "GID",
            _ => "ID",
        };
        write!(f, "{kind} {} {}", self.ids.first().map_or(0, |id| id.number()), self.sid)
    }
}
