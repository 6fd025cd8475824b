//! The older rule levels under which the tests run too.

/// The levels of the released commits before today's. Their logs still have to replay alike.
pub(crate) const RELEASED_LEVELS: [u32; 7] = [1, 2, 6, 11, 18, 26, 27];
