//! The pool's addresses beside the machine's own, in a network namespace.

use std::process::Command;
use std::time::{Duration, Instant};

use super::{PoolAddress, add, if_nametoindex, remove};

const INSIDE: &str = "POOL_TEST_IN_NAMESPACE";

fn ip(arguments: &str) -> String {
    let output = Command::new("ip").args(arguments.split(' ')).output().expect("ip starts");
    assert!(output.status.success(), "ip {arguments}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// The addresses of the interface, the primary ones first.
fn addresses() -> Vec<String> {
    ip("-o address show front scope global").lines().filter_map(|line| Some(line.split_whitespace().nth(3)?.to_owned())).collect()
}

fn stop_promoting() {
    for name in ["all", "front"] {
        std::fs::write(format!("/proc/sys/net/ipv4/conf/{name}/promote_secondaries"), "0").expect("written");
    }
}

/// Gives the interface only this pool address.
fn begin_with(address: &str, seconds: u32) -> (PoolAddress, u32) {
    ip("address flush front scope global");
    stop_promoting();
    let (address, interface) =
        (format!("{address} on front").parse().expect("an address"), if_nametoindex("front").expect("it exists"));
    add(&address, interface, seconds).expect("added");
    (address, interface)
}

fn await_addresses(wanted: &[&str]) {
    let deadline = Instant::now() + Duration::from_secs(30);
    while addresses() != wanted {
        assert!(Instant::now() < deadline, "{:?}", addresses());
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
fn the_machine_keeps_its_own_addresses() {
    if std::env::var_os(INSIDE).is_none() {
        if !Command::new("unshare").args(["-rn", "ip", "link", "add", "type", "veth"]).status().is_ok_and(|status| status.success())
        {
            return eprintln!("SKIPPED, since this machine lacks network namespaces or ip");
        }
        let name = std::thread::current().name().expect("the test's name").to_owned();
        let mut again = Command::new("unshare");
        again.arg("-rn").arg(std::env::current_exe().expect("this program")).args(["--exact", &name]).env(INSIDE, "1");
        let output = again.output().expect("unshare starts");
        let said = String::from_utf8_lossy(&output.stdout);
        return assert!(said.contains("1 passed"), "{said}");
    }
    for command in ["link add front type veth peer name switch", "link set front up", "link set switch up"] {
        ip(command);
    }

    let (pool, _) = begin_with("10.2.0.50/24", 9);
    ip("address add 10.2.0.1/24 dev front");
    stop_promoting();
    remove(&pool).expect("removed");
    assert_eq!(addresses(), ["10.2.0.1/24"], "the pool's address was the primary one");

    begin_with("10.2.0.50/24", 2);
    ip("address add 10.2.0.1/24 dev front");
    await_addresses(&["10.2.0.1/24"]);

    let (pool, interface) = begin_with("10.2.0.50/24", 9);
    ip("address add 10.2.0.1/24 dev front");
    add(&pool, interface, 9).expect("renewed");
    assert_eq!(addresses(), ["10.2.0.1/24", "10.2.0.50/24"], "the machine's address is the primary one again");

    for address in ["10.2.0.50/24", "fd00::50/64"] {
        for lifetimes in ["valid_lft forever preferred_lft forever", "valid_lft 3600 preferred_lft 0"] {
            let (pool, interface) = begin_with(address, 9);
            ip(&format!("address replace {address} dev front {lifetimes}"));
            add(&pool, interface, 9).expect_err("the address is the machine's now");
            remove(&pool).expect("nothing to do");
            assert_eq!(addresses(), [address], "{lifetimes}");
        }
    }

    let (pool, interface) = begin_with("fd01::50/64", 9);
    ip("address add fd01::1/64 dev front nodad");
    add(&pool, interface, 9).expect("renewed");
    remove(&pool).expect("removed");
    let route = ip("-6 route show fd01::/64");
    assert!(route.lines().any(|line| !line.contains("expires")), "the machine's route stays: {route}");
}
