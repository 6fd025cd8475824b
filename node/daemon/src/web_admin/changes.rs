//! The plan of a change with the button that confirms it, and the page of the last changes.

use rpc::proto::v1 as pb;
use rpc::proto::v1::plan_service_server::PlanService as _;
use tenure_catalog::plan::is_warning;
use tenure_common::output::clock;
use tonic::{Request, Status};

use super::form::Fields;
use super::html::{Html, ROWS_MAX, Visit, cells, hidden, html, more, table, warnings};
use super::records::{PASSWORD_FIELDS, password_inputs};

/// The pages' forms have this field. A program that posts without it gets warnings, and is not
/// asked to confirm.
pub(super) const ASKS_FIRST: &str = "asks";
/// The field with the risks to which the administrator has agreed.
const CONSENT: &str = "consent";

/// The request for a form. `change` is none if the form undoes a change.
pub(super) fn request(form: &Fields, change: Option<pb::change_catalog_request::Change>, undo: u64) -> pb::ChangeWithPlanRequest {
    pb::ChangeWithPlanRequest {
        change: Some(pb::ChangeCatalogRequest { id: form.id, dry_run: false, change }),
        undo,
        asks_first: form.find(ASKS_FIRST).is_some(),
        consent: form.get(CONSENT).parse().unwrap_or_default(),
    }
}

/// The plan's steps, with its risks as warnings.
pub(super) fn steps(response: &pb::ChangeWithPlanResponse) -> Html {
    let (risks, others): (Vec<_>, Vec<_>) = response.plan.iter().partition(|step| is_warning(step));
    let risks: Vec<String> = risks.into_iter().map(|step| step.text.clone()).collect();
    let unshown = response.plan_count - response.plan.len() as u64;
    let rest = (unshown > 0).then(|| format!("and {unshown} more"));
    let items: Vec<Html> =
        others.into_iter().map(|step| step.text.clone()).chain(rest).map(|text| html!("<li>{}</li>", text)).collect();
    let list = if items.is_empty() { Html::default() } else { html!(r#"<ul class="plan">{}</ul>"#, Html::from_iter(items)) };
    html!("{}{}", warnings(&risks), list)
}

/// Shows a plan, and offers to send its form again with the consent.
pub(super) fn question(visit: &Visit<'_>, form: &Fields, response: &pb::ChangeWithPlanResponse) -> Html {
    // A page must not contain a password, so the administrator types it again.
    let kept = form.iter().filter(|(name, _)| *name != CONSENT && !PASSWORD_FIELDS.contains(name));
    let has_password = !form.get(PASSWORD_FIELDS[0]).is_empty();
    html!(
        r#"<h1>Confirm this change</h1><p>Nothing has changed yet.</p>{}<form method="post" class="record">{}{}<div class="fields">{}</div><button class="main">Confirm</button> <a href="{}">Cancel</a></form>"#,
        steps(response),
        kept.map(|(name, value)| hidden(name, value)).collect::<Html>(),
        hidden(CONSENT, &response.awaits_consent.to_string()),
        if has_password { password_inputs("The new password", true) } else { Html::default() },
        visit.path
    )
}

pub(super) async fn page(visit: &Visit<'_>) -> Result<Html, Status> {
    let mut changes =
        visit.site.service.list_catalog_changes(Request::new(pb::ListCatalogChangesRequest {})).await?.into_inner().changes;
    changes.retain(|change| change.differences.iter().chain([&change.who, &change.what]).any(|text| visit.matches_filter(text)));
    let row = |change: &pb::PastChange| {
        let number = change.number.to_string();
        let undo = if change.irreversible.is_empty() {
            visit.guarded_button("Undo", "Its records get their old values.", "undo", &[("number", &number), (ASKS_FIRST, "1")])
        } else {
            Html::default()
        };
        let texts = vec![number, clock(change.unix_seconds * 1000), change.who.clone(), change.differences.join(". ")];
        [cells(texts), vec![undo]].concat()
    };
    Ok(html!(
        "<h1>Changes</h1>{}{}{}",
        visit.filter(&[("find", "Name or value")]),
        table(&["number", "time (UTC)", "who~", "change~", ""], changes.iter().take(ROWS_MAX).map(row), "Found no change."),
        more(changes.len() > ROWS_MAX)
    ))
}
