//! The first page: the cluster's health, its nodes, its addresses and the shares that need attention.

use maud::{Markup, html};
use tenure_common::status::shares::ClusterShare;
use tonic::Status;

use super::form::url;
use super::frame::{Page, Visit, as_of_now, cells, link, table};
use super::nodes;
use super::page_words::in_page_words;
use crate::web::page::{events, mood, notices};

const SHARES_SHOWN: usize = 10;
/// An overview that stays open has to show the loss of a node. It has no field to type in.
const REFRESH_SECONDS: u32 = 30;

pub(super) async fn page(visit: &Visit<'_>) -> Result<Page, Status> {
    let (report, clients) = visit.site.surveyor.survey_with_clients().await?;
    let addresses: Vec<_> = report.pool().rows().map(|row| cells(&row)).collect();
    let findings: Vec<_> =
        report.health.notices().into_iter().map(|(verdict, sentence)| (verdict, in_page_words(&sentence))).collect();
    let content = html! {
        h1 { "Overview" }
        p #summary class=(mood(&report)) { (report.headline()) }
        (as_of_now())
        (notices(&findings))
        @for fence in &report.fences {
            p.links { (link(&url("/nodes", &[("name", &fence.node)]), &format!("The files that wait for {}", fence.node))) }
        }
        h2 { "Nodes" }
        (nodes::table_of(visit, &report, &clients, report.members.iter()))
        h2 { "Addresses" }
        (table(&["address", "node", "interface", "connections#", "standby"], addresses, "There is no address pool: tenure address add makes one."))
        h2 { "Shares" }
        (shares(&report.shares))
        @if !report.is_healthy() { (events(&visit.site.node().options.events.watch().0)) }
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
