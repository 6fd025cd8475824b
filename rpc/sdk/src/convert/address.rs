//! Addresses of the pool.

use std::collections::BTreeSet;
use std::net::IpAddr;

use lease::AddressOffer;
use lease::limits::ADDRESSES_MAX;

use super::field::BadField;
use crate::proto::v1 as pb;

/// An IP address from the wire.
pub fn ip_address(field: &'static str, text: &str) -> Result<IpAddr, BadField> {
    text.parse().map_err(|_| BadField::new(field, "must be an IP address such as 10.0.0.50".to_owned()))
}

/// At most [`ADDRESSES_MAX`] of them.
pub fn ip_addresses(field: &'static str, texts: &[String]) -> Result<BTreeSet<IpAddr>, BadField> {
    if texts.len() > ADDRESSES_MAX {
        return Err(BadField::new(field, format!("has more than {ADDRESSES_MAX} addresses")));
    }
    texts.iter().map(|text| ip_address(field, text)).collect()
}

pub(super) fn offer_from(
    pb::OfferAddresses { addresses, released, unserved_shares }: &pb::OfferAddresses,
) -> Result<AddressOffer, BadField> {
    Ok(AddressOffer {
        addresses: ip_addresses("addresses", addresses)?,
        released: ip_addresses("released", released)?,
        unserved_shares: *unserved_shares,
    })
}

pub(super) fn offer_to(AddressOffer { addresses, released, unserved_shares }: &AddressOffer) -> pb::OfferAddresses {
    let [addresses, released] = [addresses, released].map(|set| set.iter().map(ToString::to_string).collect());
    pb::OfferAddresses { addresses, released, unserved_shares: *unserved_shares }
}
