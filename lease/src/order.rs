//! Commands of operators that have no log time and get no reply (rule level 9).

use prost::Message;

use crate::catalog::CatalogPiece;
use crate::fencing::{FenceOrder, FenceOrderRecord};
use crate::id::{OpenId, ServerId};
use crate::levels::CATALOG_SINCE;

/// An operator's command for [`State::apply_order`](crate::State::apply_order). It has no log time, and gets no reply.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Order {
    /// A piece of a [change of the catalog](crate::CatalogChange).
    Catalog(CatalogPiece),
    /// Closes an open that waits for its client to reconnect. An open of a session stays, because only its SMB server can close it safely.
    CloseKept(OpenId),
    /// A step in the fencing of a server (rule level 13).
    #[doc(hidden)]
    Fence(ServerId, FenceOrder),
}

#[derive(Clone, PartialEq, Eq, Message)]
struct OrderRecord {
    #[prost(message, optional, tag = "1")]
    catalog: Option<CatalogPiece>,
    #[prost(uint64, optional, tag = "2")]
    close_kept: Option<u64>,
    #[prost(message, optional, tag = "3")]
    fence: Option<FenceOrderRecord>,
}

impl Order {
    /// The rule level that brought it. A node that does not know that level cannot read a log that has it.
    pub fn rule_level(&self) -> u32 {
        match self {
            Order::Catalog(_) | Order::CloseKept(_) => CATALOG_SINCE,
            Order::Fence(_, order) => order.rule_level(),
        }
    }

    /// The order as the log stores it.
    pub fn into_bytes(self) -> Vec<u8> {
        let record = match self {
            Order::Catalog(piece) => OrderRecord { catalog: Some(piece), ..OrderRecord::default() },
            Order::CloseKept(open) => OrderRecord { close_kept: Some(open.get()), ..OrderRecord::default() },
            Order::Fence(server, order) => {
                OrderRecord { fence: Some(FenceOrderRecord::new(server, order)), ..OrderRecord::default() }
            }
        };
        record.encode_to_vec()
    }

    /// None if this version does not know the order.
    pub fn from_bytes(bytes: &[u8]) -> Option<Order> {
        let OrderRecord { catalog, close_kept, fence } = OrderRecord::decode(bytes).ok()?;
        if let Some(fence) = fence {
            let (server, order) = fence.into_order().filter(|_| catalog.is_none() && close_kept.is_none())?;
            return Some(Order::Fence(server, order));
        }
        catalog.filter(CatalogPiece::fits).map(Order::Catalog).xor(close_kept.map(|open| Order::CloseKept(OpenId::new(open))))
    }
}
