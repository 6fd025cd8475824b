//! Commands of operators that came after [`Command`](crate::Command), which takes no new variants (rule level 9).

use prost::Message;

use crate::catalog::CatalogPiece;
use crate::id::OpenId;

/// An operator's command for [`State::apply_order`](crate::State::apply_order). It has no log time, and gets no reply.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Order {
    /// A piece of a [change of the catalog](crate::CatalogChange).
    Catalog(CatalogPiece),
    /// Closes an open that waits for its client to reconnect. An open of a session stays, because only its SMB server can close it safely.
    CloseKept(OpenId),
}

#[derive(Clone, PartialEq, Eq, Message)]
struct OrderRecord {
    #[prost(message, optional, tag = "1")]
    catalog: Option<CatalogPiece>,
    #[prost(uint64, optional, tag = "2")]
    close_kept: Option<u64>,
}

impl Order {
    /// The order as the log stores it.
    pub fn into_bytes(self) -> Vec<u8> {
        let record = match self {
            Order::Catalog(piece) => OrderRecord { catalog: Some(piece), close_kept: None },
            Order::CloseKept(open) => OrderRecord { catalog: None, close_kept: Some(open.get()) },
        };
        record.encode_to_vec()
    }

    /// None if this version does not know the order.
    pub fn from_bytes(bytes: &[u8]) -> Option<Order> {
        let OrderRecord { catalog, close_kept } = OrderRecord::decode(bytes).ok()?;
        catalog.filter(CatalogPiece::fits).map(Order::Catalog).xor(close_kept.map(|open| Order::CloseKept(OpenId::new(open))))
    }
}
