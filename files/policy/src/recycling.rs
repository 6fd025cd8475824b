//! The settings of a share's recycle bins, and the paths that may lead into one (docs/recycle.md).

use std::time::{Duration, SystemTime};

use storage::{Name, Pattern, SmbPath};

/// The folder that has the bins of a share.
pub const BINS: &str = ".recycle";

/// The settings of a share's recycle bins.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Recycling {
    /// How long a file stays in a bin. None keeps it until its user deletes it there.
    pub age: Option<Duration>,
    /// The deletion of a file is final if it has such a name, or lies in a folder that has.
    pub except: Vec<Pattern>,
    /// A longer `age` from before an operator's change, and the time until which that counts.
    pub former: Option<(Option<Duration>, SystemTime)>,
}

impl Recycling {
    /// The age that counts now.
    pub fn present_age(&self) -> Option<Duration> {
        self.former.filter(|(_, until)| SystemTime::now() < *until).map_or(self.age, |(age, _)| age)
    }
}

/// True if this path may lead into a bin.
pub fn has_bins_in(path: &SmbPath) -> bool {
    path.names().iter().any(is_of_bins)
}

/// True if the entries of the folder at this path may be bins.
pub fn may_be_parent_of_bins(path: &SmbPath) -> bool {
    path.file_name().is_some_and(is_of_bins)
}

/// True for `.recycle` in any case, also with a number behind it.
pub fn is_of_bins(name: &Name) -> bool {
    name.as_str().get(..BINS.len()).is_some_and(|start| lease::case::same(start, BINS))
}
