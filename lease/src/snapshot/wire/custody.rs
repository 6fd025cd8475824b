//! The messages of a lent folder.

use prost::Message;

/// A folder that is lent.
#[derive(Clone, PartialEq, Eq, Message)]
pub(in crate::snapshot) struct Custody {
    #[prost(uint32, tag = "1")]
    pub(in crate::snapshot) version: u32,
    #[prost(uint64, tag = "2")]
    pub(in crate::snapshot) server: u64,
    #[prost(uint64, tag = "3")]
    pub(in crate::snapshot) incarnation: u64,
    #[prost(uint64, tag = "4")]
    pub(in crate::snapshot) first_open: u64,
    #[prost(bytes = "vec", tag = "5")]
    pub(in crate::snapshot) recorded: Vec<u8>,
    #[prost(uint64, optional, tag = "6")]
    pub(in crate::snapshot) until: Option<u64>,
    #[prost(message, optional, tag = "7")]
    pub(in crate::snapshot) firm: Option<Firm>,
}

/// The part of a firm custody (rule level 22).
#[derive(Clone, PartialEq, Eq, Message)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(in crate::snapshot) struct Firm {
    #[prost(string, tag = "1")]
    pub(in crate::snapshot) path: String,
    #[prost(bool, tag = "2")]
    pub(in crate::snapshot) for_changes: bool,
    #[prost(uint32, tag = "3")]
    pub(in crate::snapshot) stage: u32,
    #[prost(bool, tag = "4")]
    pub(in crate::snapshot) has_orphans: bool,
    #[prost(fixed64, repeated, tag = "5")]
    pub(in crate::snapshot) used: Vec<u64>,
    #[prost(bool, tag = "6")]
    pub(in crate::snapshot) has_lost_writes: bool,
    #[prost(message, repeated, tag = "7")]
    pub(in crate::snapshot) clients: Vec<super::Guid>,
    #[prost(bool, tag = "8")]
    pub(in crate::snapshot) awaits_reclaims: bool,
    #[prost(bool, tag = "9")]
    pub(in crate::snapshot) has_rivals: bool,
    #[prost(message, repeated, tag = "10")]
    pub(in crate::snapshot) guarded_clients: Vec<super::Guid>,
    #[prost(fixed64, repeated, tag = "11")]
    pub(in crate::snapshot) given_names: Vec<u64>,
    #[prost(fixed64, repeated, tag = "12")]
    pub(in crate::snapshot) removed_names: Vec<u64>,
}
