//! Unix ids for the SIDs of a domain, and SIDs for those ids. The numbers are those of winbind's backends of the same names.

#[cfg(test)]
mod tests;
mod text;

use std::collections::BTreeMap;

pub use self::text::{Backend, FixedId, Scheme, Slot, both};
use crate::Sid;
use crate::unix::UnixId;

/// Maps SIDs to Unix ids and back. Each node builds it from the catalog alone, so all nodes give the same numbers.
#[derive(Debug, Default)]
pub struct IdMap {
    /// The schemes `rid` and `ad`, by the SID of their domain.
    of_domain: BTreeMap<Sid, Scheme>,
    /// The first id of `autorid`, the size of a slot, and the number of slots.
    autorid: Option<(u32, u32, u32)>,
    slots: BTreeMap<(Sid, u32), u32>,
    blocks: BTreeMap<u32, (Sid, u32)>,
    /// The table, and the ids that were copied from the directory.
    fixed: BTreeMap<Sid, Vec<UnixId>>,
    owners: BTreeMap<UnixId, Sid>,
}

impl IdMap {
    /// The schemes name their domains by SID. The error says which two parts contradict each other.
    pub fn new(mut schemes: Vec<Scheme>, slots: Vec<Slot>, table: Vec<FixedId>) -> Result<IdMap, String> {
        let mut map = IdMap::default();
        schemes.sort_by_key(|scheme| *scheme.range.start());
        if let Some([one, other]) = schemes.windows(2).find(|pair| pair[0].range.end() >= pair[1].range.start()) {
            return Err(format!("the ranges of '{one}' and '{other}' overlap"));
        }
        for scheme in schemes {
            let (text, (low, high)) = (scheme.to_string(), scheme.range.clone().into_inner());
            let is_second = if let Backend::Autorid { size } = scheme.backend {
                map.autorid.replace((low, size, (high - low + 1) / size)).is_some()
            } else {
                map.of_domain.insert(scheme.domain.parse().map_err(|_| format!("'{text}' names no SID"))?, scheme).is_some()
            };
            if is_second {
                return Err(format!("'{text}' is the second scheme for its domain"));
            }
        }
        slots.into_iter().try_for_each(|slot| map.add_slot(&slot))?;
        table.into_iter().try_for_each(|entry| map.add_fixed(&entry))?;
        Ok(map)
    }

    fn add_slot(&mut self, slot: &Slot) -> Result<(), String> {
        if self.autorid.is_none_or(|(.., count)| slot.number >= count) {
            return Err(format!("the slot {slot} lies in no range of autorid"));
        }
        let block = (slot.domain.clone(), slot.block);
        if self.slots.insert(block.clone(), slot.number).is_some() || self.blocks.insert(slot.number, block).is_some() {
            return Err(format!("the slot {slot} has the number or the RIDs of another, and files may belong to that one's ids"));
        }
        Ok(())
    }

    fn add_fixed(&mut self, entry: &FixedId) -> Result<(), String> {
        for id in &entry.ids {
            let other = self.owners.insert(*id, entry.sid.clone()).or_else(|| self.computed_sid(id.number()));
            if let Some(other) = other.filter(|other| *other != entry.sid) {
                return Err(format!("'{entry}' has the id of {other}"));
            }
            let ids = self.fixed.entry(entry.sid.clone()).or_default();
            if ids.iter().any(|known| known.is_user() == id.is_user()) {
                return Err(format!("'{entry}' is the second id of its SID"));
            }
            ids.push(*id);
        }
        Ok(())
    }

    /// Adds the ids that the directory has. Those outside the range of `ad` do not count, so the directory cannot make anybody root.
    pub fn add_copies(&mut self, copies: impl Iterator<Item = FixedId>) {
        for FixedId { sid, ids } in copies {
            let range = self.scheme_of(&sid).filter(|scheme| scheme.backend == Backend::Ad).map(|scheme| &scheme.range);
            if range.is_some_and(|range| ids.iter().all(|id| range.contains(&id.number()))) && !self.fixed.contains_key(&sid) {
                for id in &ids {
                    self.owners.entry(*id).or_insert_with(|| sid.clone());
                }
                self.fixed.insert(sid, ids);
            }
        }
    }

    /// True if the cluster has no id map, so that each node asks its host.
    pub fn is_empty(&self) -> bool {
        self.of_domain.is_empty() && self.autorid.is_none() && self.fixed.is_empty()
    }

    fn scheme_of(&self, sid: &Sid) -> Option<&Scheme> {
        self.of_domain.get(&sid.split()?.0)
    }

    /// The ids of a SID. There are two if its number is both a gid and a uid.
    pub fn ids(&self, sid: &Sid) -> Vec<UnixId> {
        self.fixed.get(sid).cloned().or_else(|| self.computed_id(sid).map(both)).unwrap_or_default()
    }

    pub fn sid(&self, id: UnixId) -> Option<Sid> {
        self.owners.get(&id).cloned().or_else(|| self.computed_sid(id.number()).filter(|sid| !self.fixed.contains_key(sid)))
    }

    fn computed_id(&self, sid: &Sid) -> Option<u32> {
        let (domain, rid) = sid.split()?;
        if let Some(scheme) = self.of_domain.get(&domain) {
            let Backend::Rid { base } = scheme.backend else { return None };
            return scheme.range.start().checked_add(rid.checked_sub(base)?).filter(|id| scheme.range.contains(id));
        }
        let (low, size, _) = self.autorid?;
        Some(low + self.slots.get(&(domain, rid / size))? * size + rid % size)
    }

    /// The SID to which `rid` or `autorid` gives this number.
    pub fn computed_sid(&self, number: u32) -> Option<Sid> {
        if let Some((domain, scheme)) = self.of_domain.iter().find(|(_, scheme)| scheme.range.contains(&number)) {
            let Backend::Rid { base } = scheme.backend else { return None };
            return domain.with(base.checked_add(number - scheme.range.start())?);
        }
        let (low, size, _) = self.autorid?;
        let offset = number.checked_sub(low)?;
        let (domain, block) = self.blocks.get(&(offset / size)).filter(|(domain, _)| !self.of_domain.contains_key(domain))?;
        domain.with(block.checked_mul(size)?.checked_add(offset % size)?)
    }

    /// True if the directory may have an id for this SID, as it has the scheme `ad`.
    pub fn is_in_directory(&self, sid: &Sid) -> bool {
        self.scheme_of(sid).is_some_and(|scheme| scheme.backend == Backend::Ad)
    }

    pub fn uses_directory(&self) -> bool {
        self.of_domain.values().any(|scheme| scheme.backend == Backend::Ad)
    }

    /// True if the SID has no id, and the leader may find one: in the directory, or in a new slot.
    pub fn lacks(&self, sid: &Sid) -> bool {
        sid.is_of_domain()
            && self.ids(sid).is_empty()
            && (self.is_in_directory(sid) || self.autorid.is_some() && self.scheme_of(sid).is_none())
    }

    /// Gives the SID's block of RIDs a slot, if it needs one. The slot has none of the numbers for which `is_taken` holds.
    ///
    /// Slot 0 stays free, because winbind counts single ids up in it.
    pub fn assign_slot(&mut self, sid: &Sid, is_taken: impl Fn(std::ops::Range<u32>) -> bool) -> Result<Option<Slot>, String> {
        let needs_slot = self.lacks(sid) && !self.is_in_directory(sid);
        let Some(((low, size, count), (domain, rid))) = self.autorid.zip(sid.split()).filter(|_| needs_slot) else {
            return Ok(None);
        };
        let is_free = |number: &u32| {
            let (first, end) = (low + number * size, low + number * size + size);
            let in_table = |kind: fn(u32) -> UnixId| self.owners.range(kind(first)..kind(end)).next().is_some();
            !self.blocks.contains_key(number) && !is_taken(first..end) && !in_table(UnixId::User) && !in_table(UnixId::Group)
        };
        let number =
            (1..count).find(is_free).ok_or_else(|| format!("the range of autorid has no free slot for {sid}: raise its end"))?;
        let slot = Slot { number, domain, block: rid / size };
        self.add_slot(&slot).map(|()| Some(slot))
    }
}
