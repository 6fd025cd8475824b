//! The first page: the cluster's health, its nodes, its addresses and the shares that need attention.

use maud::{Markup, html};
use tenure_common::output::clock;
use tenure_common::status::shares::ClusterShare;
use tonic::Status;

use super::form::url;
use super::frame::{Page, Visit, cells, link, table};
use super::nodes;
use crate::web::page::{mood, notices};

const SHARES_SHOWN: usize = 10;
/// An overview that stays open has to show the loss of a node. It has no field to type in.
const REFRESH_SECONDS: u32 = 30;

pub(super) async fn page(visit: &Visit<'_>) -> Result<Page, Status> {
    let (report, clients) = visit.site.surveyor.survey_with_clients().await?;
    let addresses: Vec<_> = report.pool().rows().map(|row| cells(&row)).collect();
    let content = html! {
        h1 { "Overview" }
        p #summary class=(mood(&report)) { (report.headline()) }
        p.small { "As of " (clock(identity::domain::now() * 1000)) " UTC. The page reloads every " (REFRESH_SECONDS) " seconds." }
        (notices(&report.health.notices()))
        h2 { "Nodes" }
        (nodes::table_of(visit, &report, &clients, report.members.iter()))
        h2 { "Addresses" }
        (table(&["address", "node", "interface", "connections#", "standby"], addresses, "There is no address pool: tenure address add makes one."))
        h2 { "Shares" }
        (shares(&report.shares))
    };
    Ok(Page { content, refresh_seconds: Some(REFRESH_SECONDS) })
}

fn shares(all: &[ClusterShare]) -> Markup {
    let row = |share: &ClusterShare| {
        let mut row = cells(&share.row());
        row[0] = link(&url("/shares", &[("name", &share.name)]), &share.name);
        row
    };
    let columns = ["share~", "served by", "size#", "free#", "used#", "fenced", "connections#"];
    html! {
        (table(&columns, ClusterShare::shown(all, SHARES_SHOWN).map(row), "There is no share yet."))
        @if all.len() > SHARES_SHOWN {
            p.small { "These have the fewest nodes or the least space. " (link("/shares", &format!("All {} shares", all.len()))) }
        }
    }
}
