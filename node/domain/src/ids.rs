//! Reads `uidNumber` and `gidNumber` from the directory, for the scheme `ad`.

use std::time::Duration;

use identity::Sid;
use identity::domain::SidType;
use identity::domain::controller::{Controller, Entry, QUERIES_AT_ONCE};
use identity::domain::idmap::FixedId;
use identity::unix::UnixId;

const ATTRIBUTES: [&str; 4] = ["objectSid", "sAMAccountType", "uidNumber", "gidNumber"];
const SOME_WITHIN: Duration = Duration::from_secs(4);
const ALL_WITHIN: Duration = Duration::from_secs(300);

/// The ids of these accounts, or of all if none is named. The caller has logged on to the controller.
pub async fn ids_in_directory(controller: &Controller, sids: &[Sid]) -> Result<Vec<FixedId>, String> {
    if sids.is_empty() {
        return Ok(ids_in(&controller.find("(|(uidNumber=*)(gidNumber=*))", &ATTRIBUTES, ALL_WITHIN).await?));
    }
    let mut found = Vec::new();
    for sids in sids.chunks(QUERIES_AT_ONCE) {
        let any = sids.iter().map(|sid| format!("(objectSid={sid})")).collect::<Vec<_>>().concat();
        found.extend(ids_in(&controller.find(&format!("(|{any})"), &ATTRIBUTES, SOME_WITHIN).await?));
    }
    Ok(found)
}

/// A user's `gidNumber` does not count, because the groups come from the ticket.
pub(crate) fn ids_in(output: &str) -> Vec<FixedId> {
    let id = |entry: Entry<'_>| {
        let number = |name| entry.text(name)?.parse().ok().filter(|number| (1..u32::MAX).contains(number));
        let id =
            if entry.kind()? == SidType::User { UnixId::User(number("uidNumber")?) } else { UnixId::Group(number("gidNumber")?) };
        Some(FixedId { sid: entry.sid()?, ids: vec![id] })
    };
    Entry::all(output).filter_map(id).collect()
}
