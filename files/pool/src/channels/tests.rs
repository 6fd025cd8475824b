//! Which addresses a node offers.

use super::*;

/// The cluster uses eth0. Clients use eth1, which has an address of the pool and one of keepalived, and the faster eth2.
fn offered(listen: &str, local: &str, only: Option<&[&str]>) -> Vec<String> {
    let on = |index: u32, address: &str| {
        let network: IpNet = address.parse().unwrap();
        let link = Link { name: format!("eth{index}"), index, bits_per_second: u64::from(index), has_rss: false };
        let (secondary, of_pool) = (address.ends_with(".60/24"), address.ends_with(".50/24"));
        (Present { ip: network.addr(), prefix: network.prefix_len(), interface: index, secondary, of_pool }, link)
    };
    let of_eth1 = ["10.1.0.1/24", "10.1.0.50/24", "10.1.0.60/24", "fe80::1/64", "fd00::1/64"].map(|address| on(1, address));
    let others = [on(9, "127.0.0.1/8"), on(0, "10.0.0.1/24"), on(0, "10.0.0.2/24"), on(2, "10.2.0.1/24")];
    let machine = Machine { addresses: of_eth1.into_iter().chain(others).collect(), toward_members: vec![[10, 0, 0, 1].into()] };
    let only = only.map(|only| only.iter().map(|one| one.parse().unwrap()).collect());
    let ends = (listen.parse().unwrap(), local.parse().unwrap());
    let offers = machine.offers(ends, &[[10, 1, 0, 50].into()], &Settings { cluster: None, only });
    offers.iter().map(|offer| offer.address.to_string()).collect()
}

#[test]
fn a_node_offers_what_it_serves_and_keeps() {
    assert_eq!(offered("0.0.0.0", "10.1.0.1", None), ["10.2.0.1", "10.1.0.1"]);
    assert_eq!(offered("0.0.0.0", "10.1.0.50", None), ["10.2.0.1", "10.1.0.50", "10.1.0.1"]);
    assert_eq!(offered("::", "10.1.0.1", None), ["10.2.0.1", "10.1.0.1", "fd00::1"]);
    assert_eq!(offered("10.1.0.1", "10.1.0.1", None), ["10.1.0.1"]);
    assert_eq!(offered("10.1.0.1", "10.1.0.50", None), ["10.1.0.50"]);
    assert_eq!(
        offered("0.0.0.0", "10.0.0.1", None),
        ["10.2.0.1", "10.1.0.1", "10.0.0.1"],
        "this client is in the cluster's network"
    );
}

#[test]
fn the_key_only_narrows() {
    assert_eq!(offered("::", "10.2.0.1", Some(&["eth1"])), ["10.1.0.1", "fd00::1"]);
    assert_eq!(offered("::", "10.1.0.1", Some(&["10.0.0.0/8"])), ["10.2.0.1", "10.1.0.1"]);
    assert_eq!(offered("::", "10.1.0.1", Some(&["10.1.0.50", "eth0", " 10.2.0.1"])), ["10.2.0.1"]);
    assert_eq!(offered("::", "10.1.0.1", Some(&[])), [""; 0]);
    for wrong in ["", "eth0, eth1", "eth*", "10.0.0", "10.0.0.0/33"] {
        assert!(wrong.parse::<Selector>().unwrap_err().contains("10.0.2.0/24"), "{wrong}");
    }
}
