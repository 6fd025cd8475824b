//! The speed of this machine's interfaces, and whether they spread received packets over several processors (RSS).

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use ethtool::{EthtoolAttr, EthtoolChannelAttr, EthtoolHandle, EthtoolLinkModeAttr};
use futures::StreamExt as _;
use nix::ifaddrs::getifaddrs;
use nix::net::if_::{InterfaceFlags, if_nametoindex};

/// The speed of an interface whose driver names none, as those of most virtual machines.
const USUAL_BITS_PER_SECOND: u64 = 1_000_000_000;
/// How long the kernel may take for all interfaces. It waits for each driver.
const ANSWERS_WITHIN: Duration = Duration::from_secs(2);
/// A VLAN on a bridge on a bond has three layers below it.
const LAYERS_MAX: u32 = 4;

/// One interface.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Link {
    /// Its name.
    pub name: String,
    /// The kernel's number for it.
    pub index: u32,
    /// Its speed.
    pub bits_per_second: u64,
    /// It has several receive queues, so a client gains from several connections.
    pub has_rss: bool,
}

impl Default for Link {
    fn default() -> Link {
        Link { name: String::new(), index: 1, bits_per_second: USUAL_BITS_PER_SECOND, has_rss: false }
    }
}

/// The interfaces that are up and have a carrier, by their numbers.
pub(super) async fn running() -> io::Result<BTreeMap<u32, Link>> {
    let names = getifaddrs()?.filter(|found| found.flags.contains(InterfaceFlags::IFF_RUNNING)).map(|found| found.interface_name);
    // The label of an IPv4 address follows the name of its interface after a colon.
    let numbered = names.filter(|name| !name.contains(':')).filter_map(|name| Some((if_nametoindex(name.as_str()).ok()?, name)));
    let mut links: BTreeMap<u32, Link> = numbered.map(|(index, name)| (index, Link { name, index, ..Link::default() })).collect();
    // Before Linux 5.6, the kernel has no such socket, and the defaults stay.
    let Ok((connection, mut kernel, _)) = ethtool::new_connection() else { return Ok(links) };
    let ask = async {
        for link in links.values_mut() {
            link.bits_per_second = speed(&mut kernel, &link.name).await.unwrap_or(USUAL_BITS_PER_SECOND);
            link.has_rss = has_rss(&mut kernel, &link.name).await;
        }
    };
    tokio::select! {
        () = connection => {}
        _ = tokio::time::timeout(ANSWERS_WITHIN, ask) => {}
    }
    Ok(links)
}

async fn speed(kernel: &mut EthtoolHandle, name: &str) -> Option<u64> {
    let answer = kernel.link_mode().get(Some(name)).execute().await.ok()?.next().await?.ok()?;
    let megabits =
        |attribute| if let EthtoolAttr::LinkMode(EthtoolLinkModeAttr::Speed(speed)) = attribute { Some(speed) } else { None };
    let known = answer.payload.nlas.into_iter().find_map(megabits).filter(|speed| ![0, u32::MAX].contains(speed))?;
    Some(u64::from(known) * 1_000_000)
}

/// A bond, a bridge or a VLAN has the queues of the interfaces below it.
async fn has_rss(kernel: &mut EthtoolHandle, name: &str) -> bool {
    let mut layer = vec![name.to_owned()];
    for _ in 0..LAYERS_MAX {
        for name in &layer {
            if receive_queues(kernel, name).await > Some(1) {
                return true;
            }
        }
        let entries = layer.iter().flat_map(|name| std::fs::read_dir(format!("/sys/class/net/{name}"))).flatten().flatten();
        layer = entries.filter_map(|entry| Some(entry.file_name().to_str()?.strip_prefix("lower_")?.to_owned())).collect();
    }
    false
}

async fn receive_queues(kernel: &mut EthtoolHandle, name: &str) -> Option<u32> {
    let answer = kernel.channel().get(Some(name)).execute().await.ok()?.next().await?.ok()?;
    let queues = |attribute| {
        if let EthtoolAttr::Channel(EthtoolChannelAttr::RxCount(count) | EthtoolChannelAttr::CombinedCount(count)) = attribute {
            count
        } else {
            0
        }
    };
    Some(answer.payload.nlas.into_iter().map(queues).sum())
}
