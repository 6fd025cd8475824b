//! The settings of a share's recycle bins, and the paths that may lead into one (docs/recycle.md).

use storage::{Name, Pattern, SmbPath};

use crate::retention::Retention;

/// The folder that has the bins of a share.
pub const BINS: &str = ".recycle";

/// The settings of a share's recycle bins.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Recycling {
    /// How long a file stays in a bin.
    pub retention: Retention,
    /// The deletion of a file is final if it has such a name, or lies in a folder that has.
    pub except: Vec<Pattern>,
    /// A rename fails if the file that it replaces cannot go to a bin.
    pub is_required: bool,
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
