//! Finds a share in the list, and replaces the list while the node runs.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::path::PathBuf;
use std::sync::Arc;

use lease::VolumeId;
use policy::{ServerRules, ShareSpec};
use storage::fold;

use super::{Shares, Slot};
use crate::base::settings::ShareSource;

/// The shares at one moment.
#[derive(Debug, Default)]
pub(super) struct List {
    pub(super) slots: Vec<Arc<Slot>>,
    /// The position of the first slot with each folded name, id and volume.
    by_name: BTreeMap<String, usize>,
    by_id: BTreeMap<u64, usize>,
    by_volume: BTreeMap<VolumeId, usize>,
    /// The share that clients reach under the name of a user.
    homes: Option<usize>,
}

impl List {
    fn of(slots: Vec<Arc<Slot>>) -> List {
        let mut list = List::default();
        for (position, config) in slots.iter().map(|slot| slot.config()).enumerate().rev() {
            list.by_name.insert(fold(&config.name), position);
            list.by_id.insert(config.share.get(), position);
            if config.inside.is_none() {
                list.by_volume.insert(config.volume, position);
            }
            list.homes = config.homes.map(|_| position).or(list.homes);
        }
        List { slots, ..list }
    }
}

impl Shares {
    /// Makes these the node's shares. A share that stays keeps its clients, and has its new settings at once.
    ///
    /// The front end then disconnects the clients of each share that [is removed](crate::Share::is_removed).
    pub fn replace(&self, specs: Vec<ShareSpec>) {
        let before = Arc::clone(&self.list.borrow());
        let mut left: BTreeMap<u64, &Arc<Slot>> =
            before.by_id.iter().map(|(id, position)| (*id, &before.slots[*position])).collect();
        let mut slots = Vec::new();
        for spec in specs {
            let id = spec.share.get();
            let stays = left.get(&id).is_some_and(|slot| slot.config().can_become(&spec));
            slots.push(match stays.then(|| left.remove(&id)).flatten() {
                Some(slot) => {
                    if let Some(share) = slot.served_now().filter(|_| spec.inside.is_none()) {
                        share.volume.set_snapshot_folder(spec.snapshots.as_ref());
                    }
                    *slot.registration.spec.write() = Arc::new(spec);
                    Arc::clone(slot)
                }
                None => Arc::new(Slot::new(spec)),
            });
        }
        self.settings.replace(slots.iter().map(|slot| slot.config()));
        self.list.send_replace(Arc::new(List::of(slots)));
        for slot in left.into_values() {
            slot.registration.removed.cancel();
            self.removed.lock().insert(slot.config().volume);
        }
    }

    /// The settings of the whole server.
    pub fn server_rules(&self) -> ServerRules {
        *self.server_rules.borrow()
    }

    /// Changes them.
    pub fn set_server_rules(&self, rules: ServerRules) {
        self.server_rules.send_replace(rules);
    }

    /// Names the folders that shares have had. They keep the streams of the files that the host has
    /// moved out of them.
    pub fn set_former_folders(&self, folders: BTreeSet<PathBuf>) {
        *self.former_folders.lock() = folders;
    }

    /// Names the source of later changes. Only the first call counts.
    pub fn set_source(&self, source: Arc<dyn ShareSource>) {
        self.settings.source.get_or_init(|| source);
    }

    /// The source of changes, if the list can change.
    pub fn source(&self) -> Option<&dyn ShareSource> {
        self.settings.source.get().map(|source| &**source)
    }

    fn look_up(&self, position: impl FnOnce(&List) -> Option<&usize>) -> Option<Arc<Slot>> {
        let list = self.list.borrow();
        position(&list).map(|position| Arc::clone(&list.slots[*position]))
    }

    /// The share with this id.
    pub fn with_id(&self, id: u64) -> Option<Arc<Slot>> {
        self.look_up(|list| list.by_id.get(&id))
    }

    pub(super) fn slot(&self, id: u64) -> Result<Arc<Slot>, &'static str> {
        self.with_id(id).ok_or("the node has no such share")
    }

    /// The share that clients call so, in whatever case.
    pub fn named(&self, name: &str) -> Option<Arc<Slot>> {
        self.look_up(|list| list.by_name.get(&fold(name)))
    }

    /// The share of home folders, which a client reaches under the name of a user if no other share has that name.
    pub fn homes(&self) -> Option<Arc<Slot>> {
        self.look_up(|list| list.homes.as_ref())
    }

    /// The share whose folder is the top of this volume.
    pub fn of_volume(&self, volume: VolumeId) -> Option<Arc<Slot>> {
        self.look_up(|list| list.by_volume.get(&volume))
    }

    /// True if the node had a share on this volume, and has none now.
    pub(crate) fn has_removed(&self, volume: VolumeId) -> bool {
        self.removed.lock().contains(&volume) && self.of_volume(volume).is_none()
    }

    /// All shares, in the order in which they were given.
    pub fn iter(&self) -> impl Iterator<Item = Arc<Slot>> + use<> {
        let list = Arc::clone(&self.list.borrow());
        (0..list.slots.len()).map(move |position| Arc::clone(&list.slots[position]))
    }
}
