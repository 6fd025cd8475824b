//! The messages of stranded and lost opens (rule level 27).

use prost::Message;

#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(in crate::snapshot) struct Stranded {
    /// 0 protected, 1 asked, 2 yielding, 3 lost.
    #[prost(uint32, tag = "1")]
    pub(in crate::snapshot) stage: u32,
    #[prost(bool, tag = "2")]
    pub(in crate::snapshot) is_back: bool,
    #[prost(uint64, tag = "3")]
    pub(in crate::snapshot) answered_up_to: u64,
    #[prost(uint64, optional, tag = "4")]
    pub(in crate::snapshot) probed_at: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(in crate::snapshot) struct LostOpens {
    /// The first and the last id of each range, by turns.
    #[prost(uint64, repeated, tag = "1")]
    pub(in crate::snapshot) bounds: Vec<u64>,
    #[prost(uint64, tag = "2")]
    pub(in crate::snapshot) until: u64,
    #[prost(message, repeated, tag = "3")]
    pub(in crate::snapshot) paths: Vec<LostPath>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(in crate::snapshot) struct LostPath {
    #[prost(uint64, tag = "1")]
    pub(in crate::snapshot) open: u64,
    #[prost(string, tag = "2")]
    pub(in crate::snapshot) path: String,
}
