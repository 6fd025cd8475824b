//! The plan of a change with the button that confirms it, and the page of the last changes.

use std::collections::{BTreeMap, BTreeSet};

use lease::case::fold;
use maud::{Markup, html};
use rpc::proto::v1 as pb;
use rpc::proto::v1::plan_service_server::PlanService as _;
use tenure_catalog::plan::is_warning;
use tenure_catalog::{Record, quoted};
use tenure_common::output::{clock, count};
use tonic::{Request, Status};

use super::form::{Action, Fields};
use super::frame::{Visit, hidden, text, warnings};
use super::listing::{Cell, Listing, Row};
use super::record_form::{HAD_PASSWORD, PASSWORD_FIELDS, field_names, password_inputs};
use crate::catalog::{ChangeOptions, Premise};

/// The pages' forms have this field. A program that posts without it gets warnings, and is not
/// asked to confirm.
pub(super) const ASKS_FIRST: &str = "asks";
/// With this value of that field, a plan without risks has to be confirmed too.
pub(super) const ALWAYS: &str = "always";
/// The field that names the plan to which the administrator has agreed, and the catalog's version.
pub(super) const CONSENT: &str = "consent";
/// The field of the button that leads from a plan back to its form, with all that was typed.
pub(super) const CANCEL: &str = "cancel";

/// The request for a form. `change` is none if the form undoes a change.
pub(super) fn request(form: &Fields, change: Option<pb::change_catalog_request::Change>, undo: u64) -> pb::ChangeWithPlanRequest {
    pb::ChangeWithPlanRequest {
        change: Some(pb::ChangeCatalogRequest { id: form.id, dry_run: false, change }),
        undo,
        asks_first: form.find(ASKS_FIRST).is_some(),
        consent: form.get(CONSENT).parse().unwrap_or_default(),
    }
}

/// True if a user's form takes a group away, which may cut the user off from open files.
fn leaves_a_group(form: &Fields) -> bool {
    let [typed, former] = field_names("groups");
    let groups_in =
        |list: &str| list.split([',', ';']).map(str::trim).filter(|name| !name.is_empty()).map(fold).collect::<BTreeSet<_>>();
    form.find(&typed).is_some_and(|typed| !groups_in(form.get(&former)).is_subset(&groups_in(typed)))
}

/// Makes the change of a form, unless its plan has to be confirmed first.
pub(super) async fn submit(
    visit: &Visit<'_>,
    form: &Fields,
    change: Option<pb::change_catalog_request::Change>,
    undo: u64,
    premise: Option<Premise>,
) -> Result<pb::ChangeWithPlanResponse, Status> {
    let always_asks = form.get(ASKS_FIRST) == ALWAYS || leaves_a_group(form);
    let options = ChangeOptions { premise, always_asks, ..ChangeOptions::default() };
    Box::pin(visit.site.node().change_audited(request(form, change, undo), options)).await
}

/// The changed values and the plan's steps, with its risks as warnings.
pub(super) fn plan(response: &pb::ChangeWithPlanResponse) -> Markup {
    let (risks, others): (Vec<_>, Vec<_>) = response.plan.iter().partition(|step| is_warning(step));
    let risks: Vec<String> = risks.into_iter().map(|step| step.text.clone()).collect();
    let unshown = response.plan_count - response.plan.len() as u64;
    let differences = response.outcome.iter().flat_map(|outcome| &outcome.differences);
    html! {
        (warnings(&risks))
        ul.plan {
            @for difference in differences {
                @for key in &difference.keys {
                    li { (difference.kind) @if !difference.name.is_empty() { " " (quoted(&difference.name)) } ": " code { (text(key)) } }
                }
            }
            @for step in others { li { (text(&step.text)) } }
            @if unshown > 0 { li { "and " (unshown) " more" } }
        }
    }
}

/// Shows a plan, and offers to send its form again with the consent.
pub(super) fn question(form: &Fields, response: &pb::ChangeWithPlanResponse) -> Markup {
    // A page must not contain a password, so the administrator types it again.
    let kept = form.iter().filter(|(name, _)| *name != CONSENT && !PASSWORD_FIELDS.contains(name));
    let has_password = !form.get(PASSWORD_FIELDS[0]).is_empty();
    html! {
        h1 { "Confirm this change" }
        p { "Nothing has changed yet." }
        @if form.find(CONSENT).is_some() {
            (warnings(&["The catalog has changed since you saw the plan. This is the present one.".to_owned()]))
        }
        @if let Some(outcome) = &response.outcome { (warnings(&outcome.warnings)) }
        (plan(response))
        form.record method="post" {
            @for (name, value) in kept { (hidden(name, value)) }
            (hidden(CONSENT, &response.awaits_consent.to_string()))
            @if has_password { (hidden(HAD_PASSWORD, "1")) div.fields { (password_inputs("The new password", true)) } }
            button.main { "Confirm" }
            " "
            button name=(CANCEL) value="1" formnovalidate { "Cancel" }
        }
    }
}

async fn last_changes(visit: &Visit<'_>) -> Result<Vec<pb::PastChange>, Status> {
    Ok(visit.site.service.list_catalog_changes(Request::new(pb::ListCatalogChangesRequest {})).await?.into_inner().changes)
}

/// The author of the last change of this record, if the history shows one.
pub(super) async fn last_author_of(visit: &Visit<'_>, record: &Record) -> Result<Option<String>, Status> {
    let start = format!("{record}:");
    let mut changes = last_changes(visit).await?;
    // A difference reads "changed user 'ann': ...".
    let is_of_record = |difference: &String| difference.split_once(' ').is_some_and(|(_, rest)| rest.starts_with(&start));
    changes.retain(|change| change.differences.iter().any(is_of_record));
    Ok(changes.into_iter().max_by_key(|change| change.number).map(|change| change.who))
}

/// The number of the change that this one has undone.
fn undone_by(change: &pb::PastChange) -> Option<u64> {
    change.what.strip_prefix("undo change ")?.parse().ok()
}

/// The changes that are undone, each with the number of its undo. An undo can be undone too.
fn undone(changes: &[pb::PastChange]) -> BTreeMap<u64, u64> {
    let undos: BTreeMap<u64, u64> = changes.iter().filter_map(|change| Some((change.number, undone_by(change)?))).collect();
    let mut undone = BTreeMap::new();
    for (undo, change) in undos.into_iter().rev() {
        if !undone.contains_key(&undo) {
            undone.insert(change, undo);
        }
    }
    undone
}

pub(super) async fn page(visit: &Visit<'_>) -> Result<Markup, Status> {
    let changes = last_changes(visit).await?;
    let undone = undone(&changes);
    let row = |change: pb::PastChange| {
        let unshown = change.records.saturating_sub(change.differences.len() as u64);
        let rest = (unshown > 0)
            .then(|| format!("And {} more. The search does not cover them: see the audit log", count(unshown, "record")));
        let undo = undone_by(&change).map(|number| format!("Undid change {number}"));
        let what = undo.into_iter().chain(change.differences.iter().cloned()).chain(rest).collect::<Vec<_>>().join(". ");
        Row {
            cells: vec![
                Cell::number(change.number),
                clock(change.unix_seconds * 1000).into(),
                change.who.clone().into(),
                what.into(),
            ],
            url: None,
            item: change,
        }
    };
    let undo_button = |change: &pb::PastChange| {
        if let Some(undo) = undone.get(&change.number) {
            html! { span.small { "Undone by change " (undo) } }
        } else if change.irreversible.is_empty() {
            visit.button("Undo", Action::Undo, &[("number", &change.number.to_string()), (ASKS_FIRST, ALWAYS)])
        } else {
            html! { span.small { "Cannot be undone: " (text(&change.irreversible)) } }
        }
    };
    let listing = Listing {
        columns: &["number#", "time (UTC)@", "who~", "change~", ""],
        noun: "change",
        search: &[("find", "Name or value")],
    };
    Ok(html! { h1 { "Changes" } (listing.show(visit, changes.into_iter().map(row).collect(), undo_button)) })
}
