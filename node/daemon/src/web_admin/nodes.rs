//! The table of nodes, and the page on which an administrator watches one node drain.

use std::collections::BTreeMap;

use maud::{Markup, html};
use tenure_catalog::quoted;
use tenure_common::output::{count, printable};
use tenure_common::status::health::AFTER_A_LOSS;
use tenure_common::status::{ClusterReport, MemberReport, or_dash};
use tonic::Status;

use super::clients;
use super::form::{Action, url};
use super::frame::{Page, Visit, advice, as_of_now, cells, hidden, link, table};
use crate::web::page::events;

/// The page of a node that is out of service loads itself again after this time.
const REFRESH_SECONDS: u32 = 5;
/// The field that asks for a drain which lasts through a restart.
pub(super) const UNTIL_RESUME: &str = "until_resume";
const ONLY_IF_OFF: &str = "This frees the files. Confirm only if the machine is off, or has lost its way to the storage for good. \
    Otherwise a late write from it can damage a file that another client has by then.";

/// `clients` has the number of each node's clients, by the node's name.
pub(super) fn table_of<'a>(
    visit: &Visit<'_>,
    report: &ClusterReport,
    clients: &BTreeMap<String, u64>,
    members: impl Iterator<Item = &'a MemberReport>,
) -> Markup {
    let pool = report.pool();
    let row = |member: &MemberReport| {
        let held = pool.addresses.iter().filter(|address| address.node.as_ref() == Some(&member.node));
        let mut row = vec![link(&url("/nodes", &[("name", &member.node)]), &member.node)];
        row.extend(cells(&[
            member.address.clone(),
            member.role_and_state(),
            or_dash(member.serving.as_ref()),
            held.count().to_string(),
            or_dash(clients.get(&member.node)),
            or_dash(member.version.as_ref()),
        ]));
        row.push(button(visit, member));
        row
    };
    let columns = ["node", "address~", "role", "state", "pool IPs#", "clients#", "version", ""];
    table(&columns, members.map(row), "The cluster has not formed yet.")
}

fn button(visit: &Visit<'_>, member: &MemberReport) -> Markup {
    let fields = [("node", member.node.as_str())];
    if member.is_drained() {
        return visit.button("Resume", Action::Resume, &fields);
    }
    html! {
        @if member.up && visit.may(Action::Drain) {
            details.guard {
                summary { "Drain" }
                p { "Its pool addresses move to other nodes, with their clients." }
                form method="post" {
                    (visit.form_fields(Action::Drain))
                    (hidden("node", &member.node))
                    p { label.flag { input type="checkbox" name=(UNTIL_RESUME); span { "Until Resume, also through a reboot" } } }
                    button { "Confirm" }
                }
            }
        }
    }
}

/// The end of a drain, with the button that puts it off.
fn kind_of_drain(visit: &Visit<'_>, member: &MemberReport) -> Markup {
    html! {
        p { "It stays drained " (member.end_of_drain()) "." }
        @if !member.drained_until_resume {
            (visit.button("Keep it drained through a reboot", Action::Drain, &[("node", &member.node), (UNTIL_RESUME, "on")]))
        }
    }
}

/// The files that wait for a node. If it is silent, an administrator can free them here.
fn waiting_files(visit: &Visit<'_>, report: &ClusterReport, node: &str) -> Markup {
    let is_silent = report.member(node).is_none_or(|member| !member.up);
    html! {
        @for fence in report.fences.iter().filter(|fence| fence.node == node) {
            h2 { "Files that wait for it" }
            p { (advice(&fence.to_string())) }
            ul { @for path in &fence.paths { li { code { (printable(path)) } } } }
            @if is_silent { (visit.guarded_button("Its machine is off", ONLY_IF_OFF, Action::ConfirmFence, &[("node", node)])) }
        }
    }
}

pub(super) async fn page(visit: &Visit<'_>) -> Result<Page, Status> {
    let name = visit.query.get("name");
    let (report, clients) = visit.site.surveyor.survey_with_clients().await?;
    let has_waiting_files = report.fences.iter().any(|fence| fence.node == name);
    let Some(member) = report.member(name) else {
        // Files also wait for a node that has been removed.
        if has_waiting_files {
            return Ok(html! { h1 { "Former node " (name) } (waiting_files(visit, &report, name)) }.into());
        }
        return Err(Status::not_found(format!("There is no node {}.", quoted(name))));
    };
    let is_in_service = member.is_in_service();
    let is_needed = report.needs_for_majority(name);
    let (class, state) = match clients.get(name) {
        _ if !member.up => ("bad", format!("{name} does not answer. {AFTER_A_LOSS}")),
        _ if is_in_service => ("", format!("{name} is in service. Drain it before you work on its machine.")),
        // A drained leader passes through this state while it hands its leadership over.
        _ if !member.is_drained() => ("warning", format!("{name} is not ready at this moment.")),
        _ if is_needed.is_none() => ("warning", format!("{name} is drained. Do not stop it yet, because no node leads.")),
        _ if is_needed == Some(true) => {
            ("bad", format!("{name} is drained. Do not stop it, because the cluster would lose its majority."))
        }
        _ if has_waiting_files => {
            ("bad", format!("{name} is drained. Do not stop it yet, because files wait for its calls to the storage."))
        }
        Some(0) => ("good", format!("{name} is drained, and has no client. You can stop it now.")),
        Some(left) => {
            let left = count(*left, "client");
            (
                "warning",
                format!("{name} is drained, and still has {left}. Only those at an address of the pool move by themselves."),
            )
        }
        None => ("warning", format!("{name} is drained, and has not told its number of clients.")),
    };
    let content = html! {
        h1 { "Node " (name) }
        p #summary class=(class) { (state) }
        (as_of_now())
        @if member.is_drained() { (kind_of_drain(visit, member)) }
        (table_of(visit, &report, &clients, [member].into_iter()))
        (waiting_files(visit, &report, name))
        p.links { (link(&format!("/traffic#{name}"), "Its traffic")) }
        h2 { "Its clients" }
        @if is_in_service {
            (clients::session_list(visit, Some(name)).await?)
        } @else {
            // The page reloads now, and would lose what is typed into the list's search.
            p.links { (link(&url("/sessions", &[("node", name)]), "List its sessions")) }
        }
        (events(&visit.site.node().options.events.watch().0))
    };
    // A reload would fold the question before the administrator has read it.
    let reloads = !is_in_service && (member.up || !has_waiting_files);
    Ok(Page { content, refresh_seconds: reloads.then_some(REFRESH_SECONDS) })
}
