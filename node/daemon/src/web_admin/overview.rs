//! The first page: the cluster's health, its shares, its addresses and its nodes.

use tenure_common::status::shares::ClusterShare;
use tenure_common::status::{MemberReport, or_dash};
use tonic::Status;

use super::form::url;
use super::html::{Html, ROWS_MAX, Visit, cells, html, link, notices, table};
use crate::web::page::mood;

pub(super) async fn page(visit: &Visit<'_>) -> Result<Html, Status> {
    let report = visit.site.surveyor.survey().await?;
    let addresses = report.pool().rows().map(cells).collect::<Vec<_>>();
    let nodes = report.members.iter().map(|member| node_row(visit, member));
    Ok(html!(
        r#"<h1>Overview</h1><p id="summary" class="{}">{}</p>{}<h2>Shares</h2>{}<h2>Addresses</h2>{}<h2>Nodes</h2>{}"#,
        mood(&report),
        report.headline(),
        notices(&report),
        shares(&report.shares),
        table(
            &["address", "node", "interface", "connections#", "standby"],
            addresses,
            "There is no address pool: tenure address add makes one."
        ),
        table(&["node", "address~", "role", "state", "version", ""], nodes, "The cluster has not formed yet.")
    ))
}

fn shares(all: &[ClusterShare]) -> Html {
    let mut note = Html::default();
    if all.len() > ROWS_MAX {
        note =
            html!(r#"<p class="small">These have the fewest nodes or the least space. {} has all.</p>"#, link("/shares", "Shares"));
    }
    let row = |share: &ClusterShare| {
        let mut row = cells(share.row());
        row[0] = link(&url("/shares", &[("name", &share.name)]), &share.name);
        row
    };
    let columns = ["share~", "served by", "size#", "free#", "used#", "fenced", "connections#"];
    html!("{}{}", table(&columns, ClusterShare::shown(all, ROWS_MAX).map(row), "There is no share yet."), note)
}

fn node_row(visit: &Visit<'_>, member: &MemberReport) -> Vec<Html> {
    let fields = [("node", member.node.as_str())];
    let button = match member.is_drained() {
        true => visit.button("Resume", "resume", &fields),
        false if member.up => {
            visit.guarded_button("Drain", "Its pool addresses move to other nodes, with their clients.", "drain", &fields)
        }
        false => Html::default(),
    };
    let (state, version) = (or_dash(member.serving.as_ref()), or_dash(member.version.as_ref()));
    [cells(vec![member.node.clone(), member.address.clone(), member.role_and_state(), state, version]), vec![button]].concat()
}
