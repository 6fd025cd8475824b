//! A client whose machine vanishes while it has a file open, as after a power cut: no connection is closed, and no packet arrives any more. Needs root, and
//! says so where it has to be left out.

use std::net::SocketAddr;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use cluster_tests::cluster::tenure;
use cluster_tests::netns::Network;
use lease::ClientGuid;
use smb::client::{Client, Handle};
use smb_wire::wire::FileId;
use tenure_lab::local::{Launcher, quoted};
use tokio::runtime::Builder;
use tokio::time::sleep;

/// The hosts: the node, the client that vanishes, and another.
const NODE: usize = 1;
const GONE: usize = 2;
const OTHER: usize = 3;
/// Where the node serves SMB.
const SMB: &str = "10.77.0.1:4450";
/// How long the node may take to serve.
const START_WITHIN: Duration = Duration::from_secs(60);
/// How long a client may be unreachable, in seconds, and by when its file is certainly free.
const UNREACHABLE: u64 = 10;
const FREE_WITHIN: Duration = Duration::from_secs(UNREACHABLE + 20);

fn start(network: &Network) -> Result<Launcher> {
    let mut node = Launcher::new("vanished", vec![network.address(NODE)])?;
    let share = node.folder.path().join("files");
    std::fs::create_dir(&share)?;
    let settings = format!(
        "plaintext = true\nsmb = {{ listen = \"{SMB}\", limits = {{ unreachable = \"{UNREACHABLE}s\" }} }}\n\
         share = [{{ id = 1, name = \"files\", path = {}, anonymous = true }}]\n",
        quoted(share.display()),
    );
    node.configure(1, &(node.members() + &settings))?;
    let mut command = network.on(NODE);
    command.arg(tenure()?);
    node.start(1, node.serve(1, command))?;
    Ok(node)
}

/// Opens the file on a host and locks its beginning, as soon as that is possible. The client caches nothing, so that no break is sent to it.
async fn hold(guid: u128, within: Duration) -> Result<(Client, FileId)> {
    let (begun, address): (_, SocketAddr) = (Instant::now(), SMB.parse()?);
    loop {
        let held = async {
            let mut client = Client::connect(address, ClientGuid::from_u128(guid), "files", None).await?;
            let file = client.open_for("ledger", None, Handle::Plain).await?.file_id;
            client.lock(file, 0, 100).await?;
            Ok((client, file))
        };
        let held: Result<_> = held.await;
        if held.is_ok() || begun.elapsed() > within {
            return held;
        }
        sleep(Duration::from_millis(100)).await;
    }
}

#[test]
fn what_a_client_had_open_is_free_soon_after_its_machine_has_vanished() -> Result<()> {
    let network = match Network::lay(OTHER) {
        Ok(network) => network,
        Err(why) => {
            eprintln!("SKIPPED, since this machine has no networks to cut: {why:#}");
            return Ok(());
        }
    };
    let node = start(&network)?;
    let (network, runtime) = (&network, || Builder::new_current_thread().enable_all().build());
    let (holds, held) = mpsc::channel();
    let (over, ends) = mpsc::channel::<()>();
    thread::scope(|scope| {
        scope.spawn(move || -> Result<()> {
            network.enter(GONE)?;
            let runtime = runtime()?;
            let client = runtime.block_on(hold(1, START_WITHIN))?;
            holds.send(())?;
            // The connection stays as it is, and hears nothing.
            ends.recv().ok();
            drop(client);
            Ok(())
        });
        let freed = held.recv_timeout(START_WITHIN).context("the first client has no file").and_then(|()| {
            network.enter(OTHER)?;
            let runtime = runtime()?;
            ensure!(runtime.block_on(hold(2, Duration::ZERO)).is_err(), "two clients have locked the same bytes");
            network.cut(NODE, GONE)?;
            runtime.block_on(hold(2, FREE_WITHIN)).map(drop)
        });
        drop(over);
        freed.context("nobody gets at the file of a client that is gone")
    })?;
    drop(node);
    Ok(())
}
