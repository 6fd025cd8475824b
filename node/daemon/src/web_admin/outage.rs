//! The advice on a node that cannot show its pages, because it has no majority.

use std::net::SocketAddr;

use maud::{Markup, html};
use tenure_common::output::some_of;

use super::Site;

/// Nobody can log on now, so the text has only the names of nodes.
pub(super) async fn advice(site: &Site) -> Markup {
    let lost = match site.surveyor.survey().await {
        Ok(report) => some_of(report.members.iter().filter(|member| !member.up).map(|member| &member.node)),
        Err(status) => return html! { p { "This node cannot ask the others: " (status.message()) } },
    };
    let config = &site.node().config;
    html! {
        @if lost.is_empty() {
            p { "All nodes answer, so they are probably electing a leader. That takes some seconds." }
        } @else {
            p {
                (config.node) " gets no answer from " (lost) ". "
                "Start each one's machine and its service tenure, or mend the network. "
                "The cluster serves again by itself once most of its nodes are up. "
                "If they are lost for good, follow docs/recovery.md."
            }
        }
        @if let Some(address) = config.http {
            p { "The status page of " (config.node) " works without a majority. " (place_of_status_page(address, config.listen)) }
        }
    }
}

/// `own` is the address at which the other nodes reach this one.
fn place_of_status_page(page: SocketAddr, own: SocketAddr) -> Markup {
    let address = if page.ip().is_unspecified() { SocketAddr::new(own.ip(), page.port()) } else { page };
    let url = format!("http://{address}/");
    html! {
        @if address.ip().is_unspecified() {
            "It is at port " (page.port()) " of that node's machine."
        } @else if address.ip().is_loopback() {
            "It answers only on that node's machine, at " code { (url) } "."
        } @else {
            "It is at " a href=(url) { (url) } "."
        }
    }
}
