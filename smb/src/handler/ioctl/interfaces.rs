//! FSCTL_QUERY_NETWORK_INTERFACE_INFO: where else a client may connect to (MS-SMB2 3.3.5.15.11).

use pool::Offer;

use crate::request::Context;
use crate::wire::NtStatus;
use crate::wire::ioctl::{InterfaceCapabilities, IoctlRequest, NetworkInterface};

pub(super) async fn answer(context: &Context, request: &IoctlRequest<'_>) -> Result<Vec<u8>, NtStatus> {
    // SMB 2 has no channels, but smbd lists its interfaces there too.
    if context.connection.is_3x() && !context.connection.has_channels() {
        return Err(NtStatus::NOT_SUPPORTED);
    }
    let config = &context.life.config;
    let offers = context.life.pool.offers((config.listen.ip(), context.connection.local), context.life.service.near()).await;
    // Linux logs an empty list as malformed.
    if offers.is_empty() {
        return Err(NtStatus::NOT_SUPPORTED);
    }
    let interface = |Offer { address, link }| NetworkInterface {
        index: link.index,
        capabilities: if link.has_rss { InterfaceCapabilities::RSS } else { InterfaceCapabilities::empty() },
        link_speed: link.bits_per_second,
        address,
    };
    let interfaces: Vec<NetworkInterface> = offers.into_iter().map(interface).collect();
    let budget = usize::try_from(request.max_output).unwrap_or(usize::MAX);
    NetworkInterface::encode_all(&interfaces, budget).ok_or(NtStatus::BUFFER_TOO_SMALL)
}
