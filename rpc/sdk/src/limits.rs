//! How much of each thing the API takes.

/// Bytes of one message between an SMB server or an operator and a node, in either direction.
pub const MESSAGE_BYTES_MAX: usize = 4 << 20;
/// Requests in one message of a stream.
pub const REQUESTS_PER_MESSAGE_MAX: usize = 4096;
/// Fields of a message, the elements of its lists counted one by one: more than any has. What has more is not read.
pub const FIELDS_PER_MESSAGE_MAX: usize = 4 * REQUESTS_PER_MESSAGE_MAX;
/// The size limit of a message that carries a whole catalog, in bytes.
pub const CATALOG_MESSAGE_BYTES_MAX: usize = lease::CATALOG_CHANGE_BYTES_MAX + MESSAGE_BYTES_MAX;
