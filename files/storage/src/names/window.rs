//! Reads a folder of any size in sorted parts, within bounded memory.
//!
//! The host lists a folder in no useful order. So each part costs one reading of the whole folder,
//! which keeps as many of the first entries in sort order as fit.

use std::collections::BinaryHeap;

use crate::base::error::Result;
use crate::base::name::Name;
use crate::handle::Handle;
use crate::volume::cache::budget::Reservation;

/// Each window gets this memory without a reservation, so that a listing always advances.
const UNRESERVED_BYTES: usize = 64 << 10;
/// A window reserves further memory in steps of this size.
const STEP_BYTES: usize = 256 << 10;
/// The memory of an entry besides its name and a sort key of the same length.
const ENTRY_BYTES: usize = 112;

/// The first of a folder's selected entries in sort order, as many as fit in memory.
#[derive(Debug)]
pub struct Window<T> {
    /// The entries in ascending order.
    pub entries: Vec<T>,
    /// True if the folder has no selected entry behind the window.
    pub is_last: bool,
    /// The estimated memory of the entries.
    pub bytes: usize,
    pub(crate) reserved: Vec<Reservation>,
}

impl<T: Ord> Window<T> {
    /// Builds a window from names in memory.
    pub fn of_names<'a>(names: impl Iterator<Item = &'a Name>, select: impl Fn(&Name) -> Option<T>) -> Window<T> {
        let mut window = WindowBuilder::new(usize::MAX);
        names.filter_map(|name| Some((name, select(name)?))).for_each(|(name, entry)| window.add(name, entry));
        window.finish()
    }
}

/// Collects the entries of a [`Window`].
pub(crate) struct WindowBuilder<T> {
    entries_max: usize,
    /// Each entry has its memory beside it.
    smallest: BinaryHeap<(T, usize)>,
    /// The smallest entry that did not fit. A larger one would leave a gap in the window.
    first_left_out: Option<T>,
    bytes: usize,
    reserved: Vec<Reservation>,
}

impl<T: Ord> WindowBuilder<T> {
    pub(crate) fn new(entries_max: usize) -> WindowBuilder<T> {
        WindowBuilder { entries_max, smallest: BinaryHeap::new(), first_left_out: None, bytes: 0, reserved: Vec::new() }
    }

    pub(crate) fn add(&mut self, name: &Name, entry: T) {
        if self.first_left_out.as_ref().is_some_and(|first| entry >= *first) {
            return;
        }
        let bytes = ENTRY_BYTES + 2 * name.host_bytes().len();
        self.smallest.push((entry, bytes));
        self.bytes += bytes;
        while !self.fits()
            && let Some((largest, bytes)) = self.smallest.pop()
        {
            self.bytes -= bytes;
            self.first_left_out = Some(largest);
        }
    }

    /// Reserves more memory if the entries need it.
    fn fits(&mut self) -> bool {
        let reserved = self.reserved.len() * STEP_BYTES;
        self.smallest.len() <= self.entries_max
            && (self.bytes <= UNRESERVED_BYTES + reserved
                || Reservation::for_window(STEP_BYTES, reserved).map(|step| self.reserved.push(step)).is_some())
    }

    pub(crate) fn finish(self) -> Window<T> {
        let mut entries: Vec<T> = self.smallest.into_iter().map(|(entry, _)| entry).collect();
        entries.sort_unstable();
        Window { entries, is_last: self.first_left_out.is_none(), bytes: self.bytes, reserved: self.reserved }
    }
}

impl Handle {
    /// Reads this folder, and returns the first of the entries that `select` makes of its names.
    pub fn window<T: Ord>(&self, mut select: impl FnMut(&Name) -> Option<T>) -> Result<Window<T>> {
        self.want_names();
        let mut window = WindowBuilder::new(usize::MAX);
        self.as_directory()?.list(|name, _| select(&name).into_iter().for_each(|entry| window.add(&name, entry)))?;
        Ok(window.finish())
    }

    /// All names in this folder that `is_meant` accepts. The others take no memory.
    pub fn names_where(&self, is_meant: impl Fn(&Name) -> bool) -> Result<Vec<Name>> {
        self.as_directory()?.names()?.filter(|name| name.as_ref().map_or(true, &is_meant)).collect()
    }

    /// True if this folder has an entry that a client may see.
    pub fn has_entries(&self) -> Result<bool> {
        Ok(self.as_directory()?.names()?.next().transpose()?.is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::{Name, WindowBuilder};

    #[test]
    fn a_window_has_no_gap_even_if_it_gets_room_later() {
        let (name, mut window) = (Name::file("a").expect("a name"), WindowBuilder::new(2));
        for entry in [5, 3, 4] {
            window.add(&name, entry);
        }
        window.entries_max = 10;
        for entry in [6, 1] {
            window.add(&name, entry);
        }
        let window = window.finish();
        assert_eq!((window.entries, window.is_last), (vec![1, 3, 4], false));
    }
}
