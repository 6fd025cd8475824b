//! Where an open file was last, and a form of that which takes little memory.
//!
//! A path can have 2,000 names, which take thirty times their text. One rename can give such a path
//! to thousands of opens whose clients have paid for short ones.

use lease::FileId;

use super::name::Name;

/// The last names of a path stay as they are, so an ordinary path costs no work.
const UNPACKED_MAX: usize = 32;

/// Where a file was last.
#[derive(Debug, Clone)]
pub(crate) struct Location {
    pub(crate) parent: FileId,
    pub(crate) names: Vec<Name>,
}

#[derive(Debug)]
pub(crate) struct PackedLocation {
    parent: FileId,
    /// The host's bytes of the first names, with a slash between each two.
    first: Vec<u8>,
    last: Vec<Name>,
}

impl PackedLocation {
    pub(crate) fn new(Location { parent, mut names }: Location) -> PackedLocation {
        if names.len() <= UNPACKED_MAX {
            return PackedLocation { parent, first: Vec::new(), last: names };
        }
        let last = names.split_off(names.len() - UNPACKED_MAX);
        PackedLocation { parent, first: names.iter().map(Name::host_bytes).collect::<Vec<_>>().join(&b'/'), last }
    }

    pub(crate) fn unpack(&self) -> Location {
        let first = self.first.split(|byte| *byte == b'/').filter_map(|name| Name::of_host_bytes(name, Name::file));
        Location { parent: self.parent, names: first.chain(self.last.iter().cloned()).collect() }
    }

    /// None for the root.
    pub(crate) fn last_name(&self) -> Option<&Name> {
        self.last.last()
    }
}

#[cfg(test)]
mod tests {
    use super::{FileId, Location, Name, PackedLocation};

    #[test]
    fn a_path_of_any_depth_comes_back_whole() {
        let kinds = [&b"a"[..], b"b:\\c", b"\xff"].map(|bytes| Name::exact(bytes).expect("a name"));
        for depth in [0, 1, 32, 33, 2000] {
            let names: Vec<Name> = kinds.iter().cycle().take(depth).cloned().collect();
            let packed = PackedLocation::new(Location { parent: FileId::from_u128(1), names: names.clone() });
            assert_eq!((packed.last_name(), &packed.unpack().names), (names.last(), &names));
        }
    }
}
