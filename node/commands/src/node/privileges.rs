//! `tenure node privileges`.
//!
//! An operator has to run the command as root on each machine. The nodes cannot do it themselves,
//! because anybody who took over a node without privileges could then make it root.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use clap::Args;
use rpc::proto::v1 as pb;
use rpc::proto::v1::change_catalog_request::Change;
use serde::Serialize;
use tenure_catalog::{Kind, key};
use tenure_common::catalog_client::read;
use tenure_common::config::LocalNode;
use tenure_common::credentials::token::NodeUser;
use tenure_common::exit::Failure;
use tenure_common::output::{Report, print};
use tenure_sdk::Admin;
use tokio::time::{Instant, sleep};

use crate::catalog::{self, Changing, record};
use crate::remote::cluster;
use crate::setup::service::{self, Privilege};
use crate::upgrade;

/// This file exists while the node has yet to serve with its new settings, so that a second run
/// finishes what a killed one has begun.
const UNFINISHED: &str = "/run/tenure-privileges-unfinished";
const SERVES_WITHIN: Duration = Duration::from_secs(180);
const ASK_EVERY: Duration = Duration::from_millis(500);

/// The arguments of `tenure node privileges`.
#[derive(Debug, Args)]
pub struct NodePrivileges {
    /// What the nodes may do beyond serving Windows permissions
    #[arg(value_name = "LIST", value_delimiter = ',', ignore_case = true, required = true)]
    privileges: Vec<Privilege>,
    /// Restart the node even if the cluster cannot spare it, so that clients have to wait
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    how: Changing,
}

#[derive(Debug, Serialize)]
struct Outcome {
    /// True if the cluster's setting or this machine has changed, or would without `--dry-run`.
    changed: bool,
    dry_run: bool,
    privileges: Vec<String>,
}

impl Report for Outcome {
    fn for_people(&self) -> String {
        let privileges = if self.privileges.is_empty() { "none".to_owned() } else { self.privileges.join(",") };
        match (self.changed, self.dry_run) {
            (false, _) => format!("The cluster and this machine have the privileges {privileges} already. Nothing was changed."),
            (true, true) => format!("This would set the privileges {privileges}. It was a dry run: nothing was changed."),
            (true, false) => {
                format!("This machine has the cluster's privileges, {privileges}. Run the same command on each other machine.")
            }
        }
    }
}

pub(super) async fn run(asked: &NodePrivileges) -> Result<(), Failure> {
    let privileges = service::items_of(&asked.privileges)?;
    if !rustix::process::geteuid().is_root() || !service::is_packaged(&LocalNode::file_of_machine()) {
        let why =
            "run this as root on a machine whose node is the package's service. For a container, set its user and capabilities";
        return Err(Failure::Refused(why.to_owned()));
    }
    let cluster = cluster(&asked.how.remote)?;
    let server = read(&cluster, Kind::Server, "").await?.pop();
    let present = server.map(|(server, _)| NodeUser::of(&server)).unwrap_or_default();
    let wanted = NodeUser { privileges, ..present.clone() };

    let held: BTreeSet<String> = service::installed_privileges().into_iter().chain(present.privileges.clone()).collect();
    let dropped: Vec<&str> = held.iter().filter(|item| !wanted.privileges.contains(item)).map(String::as_str).collect();
    let loses_root = dropped.contains(&NodeUser::UNIX);
    if loses_root && !read(&cluster, Kind::Share, "").await?.is_empty() {
        let why =
            "the shares may have files that only root can open, so the nodes keep running as root while the cluster has a share";
        return Err(Failure::Refused(format!("{why}. Nothing was changed")));
    }
    if !dropped.is_empty() && !asked.how.yes && !asked.how.dry_run {
        let dropped = dropped.join(",");
        return Err(Failure::Usage(format!(
            "the nodes would lose {dropped}: add that to the list, or pass --yes. Nothing was changed"
        )));
    }
    let changes_cluster = BTreeSet::from_iter(&wanted.privileges) != BTreeSet::from_iter(&present.privileges);
    let changes_machine = service::differs_from(&wanted)? || Path::new(UNFINISHED).exists();
    let is_running = service::run("systemctl", &["show", "--property=MainPID", "--value", "tenure"])? != "0";
    if changes_machine && is_running && !asked.force {
        let advice = "tenure upgrade check says why, and --force restarts it all the same. Nothing was changed";
        let spared = upgrade::check(&cluster, asked.how.remote.timeout.0).await?.end();
        spared.map_err(|_| Failure::Refused(format!("the cluster cannot spare this node now: {advice}")))?;
    }

    if changes_cluster && !asked.how.dry_run {
        let setting = pb::CatalogSetting { key: key::NODE_PRIVILEGES.name.to_owned(), values: vec![wanted.privileges.join(",")] };
        catalog::change(Change::Set(record(Kind::Server, "", vec![setting])), &asked.how, false).await?;
    }
    if changes_machine && !asked.how.dry_run {
        if is_running || Path::new(UNFINISHED).exists() {
            restart_as(&wanted, &cluster, asked).await?;
        } else {
            service::configure(&wanted)?;
            service::run("systemctl", &["daemon-reload"])?;
        }
    }
    let changed = changes_cluster || changes_machine;
    print(&Outcome { changed, dry_run: asked.how.dry_run, privileges: wanted.privileges }, asked.how.remote.output)
}

/// Restarts this machine's node with another user, and waits until it serves as before.
async fn restart_as(user: &NodeUser, cluster: &Admin, asked: &NodePrivileges) -> Result<(), Failure> {
    let cannot_note = |error| Failure::Refused(format!("cannot change {UNFINISHED}: {error}"));
    let own = LocalNode::of_machine().endpoint.unwrap_or_default();
    let served_before = served_shares(cluster, &own).await.unwrap_or_default();
    std::fs::write(UNFINISHED, "").map_err(cannot_note)?;
    service::run("systemctl", &["stop", "tenure"])?;
    // The node starts again even after a failure, so that the cluster keeps its member.
    let configured = service::configure(user);
    service::run("systemctl", &["daemon-reload"])?;
    service::run("systemctl", &["start", "tenure"])?;
    configured?;

    let deadline = Instant::now() + SERVES_WITHIN;
    let has_spare = async || upgrade::check(cluster, asked.how.remote.timeout.0).await.is_ok_and(|found| found.end().is_ok());
    while Instant::now() < deadline {
        let serves = served_shares(cluster, &own).await.is_some_and(|served| served.is_superset(&served_before));
        if serves && (asked.force || has_spare().await) {
            return std::fs::remove_file(UNFINISHED).map_err(cannot_note);
        }
        sleep(ASK_EVERY).await;
    }
    let why =
        "the node has its new privileges, but does not serve as before: run tenure doctor before you go on to the next machine";
    Err(Failure::Unavailable(why.to_owned()))
}

/// The ids of the shares that a node serves. None while it does not answer, or does not know them.
async fn served_shares(cluster: &Admin, endpoint: &str) -> Option<BTreeSet<u64>> {
    let status = cluster.status_of(endpoint).await.ok().filter(|status| !status.awaits_shares)?;
    Some(status.shares.iter().filter(|share| share.served).map(|share| share.id).collect())
}
