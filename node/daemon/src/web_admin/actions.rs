//! Turns a form into the call that the matching command makes. The call checks it and audits it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use maud::{Markup, html};
use raft::types::NodeId;
use rpc::proto::v1 as pb;
use rpc::proto::v1::change_catalog_request::Change;
use rpc::proto::v1::file_server_service_server::FileServerService as _;
use rpc::proto::v1::management_service_server::ManagementService as _;
use tenure_catalog::{Kind, Record, Type, key, quoted, trimmed_name};
use tenure_common::output::{Report as _, count};
use tenure_common::status::drain::{check_after_drain, end_in_words, stays_drained, survey_until, too_old_to_stay_drained};
use tenure_common::status::tasks::EndedSessions;
use tenure_common::status::{ClusterReport, MemberReport, unfenced};
use tonic::{Request, Response, Status};

use super::form::{Action, Fields, url};
use super::frame::{Visit, failure, link, success};
use super::nodes::UNTIL_RESUME;
use super::record_form::{PASSWORD_FIELDS, field_names, new_password_in, shown_value};
use super::{changes, new_share, records};
use crate::catalog::{CatalogNode, ChangeOptions, Premise};
use crate::own_survey::Surveyor;

/// The time for a page and its style sheet to reach the browser, before the node's addresses move.
const PAGE_ARRIVES_WITHIN: Duration = Duration::from_secs(1);

const REPEATED: &str = "This form was sent before, and its change was made then.";
const RESTORE_REPEATED: &str = "This form has started a restore before, which may still run. Audit shows what it has restored.";
const SESSIONS_STAY: &str = "The user's sessions stay open. An administrator can end them on the user's page.";
/// The forms that a node remembers as carried out.
const DONE_FORMS_MAX: usize = 1024;

/// The result of an action, with its message.
pub(super) enum Outcome {
    Done(Markup),
    /// Nothing has changed, because the administrator has to agree to the plan's risks first.
    Asking(Markup),
    /// This node is about to give its addresses away, and the browser has to ask again afterwards.
    Leaving(Markup),
}

fn malformed(field: &str) -> Status {
    Status::invalid_argument(format!("The form's field {field} is wrong. Nothing was changed."))
}

/// Carries a form out once. A browser sends it again on a reload, or after the loss of a node.
pub(super) async fn run(visit: &Visit<'_>, form: &Fields) -> Result<Outcome, Status> {
    let done_forms = &visit.site.done_forms;
    let note_as_done = || {
        let mut done = done_forms.lock();
        done.push_front(form.id);
        done.truncate(DONE_FORMS_MAX);
    };
    // A restore goes on after its browser has left. So the node notes its form as done before it
    // begins, or a double click would make a second copy.
    let is_restore = form.action() == Some(Action::Restore);
    if visit.site.node().applied().has_made(form.id) || done_forms.lock().contains(&form.id) {
        return Ok(Outcome::Done(if is_restore { failure(RESTORE_REPEATED) } else { success(REPEATED, &[]) }));
    }
    if is_restore {
        note_as_done();
    }
    let outcome = call(visit, form).await;
    done_forms.lock().retain(|id| *id != form.id);
    if matches!(outcome, Ok(Outcome::Done(_) | Outcome::Leaving(_))) {
        note_as_done();
    }
    outcome
}

async fn call(visit: &Visit<'_>, form: &Fields) -> Result<Outcome, Status> {
    let (service, text, reason) = (&visit.site.service, |name| form.get(name).to_owned(), String::new());
    let action = form.action().ok_or_else(|| malformed("action"))?;
    Ok(Outcome::Done(match action {
        Action::Add | Action::Set | Action::Remove => return change(visit, form, action).await,
        Action::AddMember
        | Action::RemoveMember
        | Action::AddViewer
        | Action::RemoveViewer
        | Action::AddToHelpDesk
        | Action::RemoveFromHelpDesk => {
            return change_list(visit, form, action).await;
        }
        Action::ResetPassword => return reset_password(visit, form).await,
        Action::CreateShare => return Box::pin(create_share(visit, form)).await,
        Action::Undo => {
            let number = form.get("number").parse().map_err(|_| malformed("number"))?;
            let response = changes::submit(visit, form, None, number, None).await?;
            return Ok(outcome_of(form, &response, format!("Undid change {number}.")));
        }
        Action::TakeSnapshot => {
            let taken = service.take_snapshot(Request::new(pb::TakeSnapshotRequest { share: text("share") })).await?.into_inner();
            let late = taken
                .late
                .iter()
                .map(|late| format!("it may lack the last writes of {}, as to {}", quoted(&late.user), quoted(&late.path)));
            let caveats: Vec<String> = late.chain(taken.warnings).collect();
            success(&format!("Took the snapshot {} of share {}.", taken.name, quoted(&taken.share)), &caveats)
        }
        Action::DeleteSnapshot => {
            let unix_seconds = Some(form.get("time").parse().map_err(|_| malformed("time"))?);
            let request = pb::DeleteShareSnapshotRequest { share: text("share"), name: text("snapshot"), reason, unix_seconds };
            service.delete_share_snapshot(Request::new(request)).await?;
            success(&format!("Deleted the snapshot {}.", quoted(form.get("snapshot"))), &[])
        }
        Action::Restore => Box::pin(super::restore::carry_out(visit, form)).await?,
        Action::Scan => Box::pin(super::space::start_scan(visit, form)).await?,
        Action::Close => {
            let request = pb::CloseOpenRequest { open: form.get("open").parse().map_err(|_| malformed("open"))?, reason };
            success(&format!("Closed {}.", quoted(&service.close_open(Request::new(request)).await?.into_inner().file)), &[])
        }
        Action::EndSessions => {
            let request = pb::EndUserSessionsRequest { user: text("user"), address: text("address"), reason };
            let ended = EndedSessions::from(service.end_user_sessions(Request::new(request)).await?.into_inner());
            success(&ended.for_people(), &ended.problems)
        }
        Action::Drain => return Box::pin(drain(visit, node_in(form)?, form.find(UNTIL_RESUME).is_some())).await,
        Action::ConfirmFence => Box::pin(confirm_fence(visit, node_in(form)?)).await?,
        Action::Resume => {
            let node = node_in(form)?;
            let resume = move |own: Arc<CatalogNode>| async move { own.drain_member(resumption(node)).await };
            visit.site.node().audited((format!("ask {node} to resume"), String::new()), resume).await?;
            // Wait until the node serves, so that the page shows its new state.
            let serves = |report: &ClusterReport| report.member(&node.to_string()).is_none_or(MemberReport::is_in_service);
            Box::pin(survey_until(|| async { visit.site.surveyor.survey().await.ok() }, serves)).await;
            success(&format!("{node} serves again."), &[])
        }
        // The gate carries this one out, because a viewer may log off too.
        Action::LogOff => return Err(malformed("action")),
    }))
}

fn node_in(form: &Fields) -> Result<NodeId, Status> {
    form.get("node").parse().map_err(|_| malformed("node"))
}

fn resumption(node: NodeId) -> pb::DrainNodeRequest {
    pb::DrainNodeRequest { node: node.get(), resume: true, until_resume: false }
}

async fn confirm_fence(visit: &Visit<'_>, node: NodeId) -> Result<Markup, Status> {
    // The page may be older than the node's return.
    if visit.site.surveyor.survey().await?.member(&node.to_string()).is_some_and(|member| member.up) {
        return Err(Status::failed_precondition(format!("{node} answers, so its machine is not off. Nothing was changed.")));
    }
    let freed = visit.site.surveyor.0.confirm_audited(node, String::new()).await?.into_inner().files;
    Ok(success(&format!("{node} counts as off. That has freed {}.", count(freed, "file")), &[]))
}

/// Drains a node, and resumes it if another drain has meanwhile taken the last other node. All steps
/// are one audited command, which goes on if the browser leaves.
async fn drain_unless_last(surveyor: Surveyor, node: NodeId, until_resume: bool) -> Result<pb::DrainNodeResponse, Status> {
    let own = Arc::clone(&surveyor.0.catalog);
    let drain = move |own: Arc<CatalogNode>| async move {
        let name = node.to_string();
        let drained = own.drain_member(pb::DrainNodeRequest { node: node.get(), resume: false, until_resume }).await?;
        let Err(refusal) = check_after_drain(&name, || async { surveyor.survey().await.ok() }).await else { return Ok(drained) };
        own.drain_member(resumption(node))
            .await
            .map_err(|status| Status::failed_precondition(stays_drained(&name, status.message())))?;
        Err(Status::failed_precondition(refusal.to_string()))
    };
    own.audited((format!("ask {node} to drain"), String::new()), drain).await.map(Response::into_inner)
}

async fn drain(visit: &Visit<'_>, node: NodeId, until_resume: bool) -> Result<Outcome, Status> {
    let (own, report) = (Arc::clone(visit.site.node()), visit.site.surveyor.survey().await?);
    report.check_drain(&node.to_string(), false).map_err(|failure| Status::failed_precondition(failure.to_string()))?;
    let has_address = own.options.pool.iter().flat_map(|pool| pool.statuses()).any(|address| address.held);
    let Some(peer) = rpc::caller().address.filter(|_| node == own.config.node && has_address && report.members.len() > 1) else {
        let drained = Box::pin(drain_unless_last(visit.site.surveyor.clone(), node, until_resume)).await?;
        let sentence = format!("{node} is drained {}. Its pool addresses move to other nodes.", end_in_words(drained.until_resume));
        let caveat = (until_resume && !drained.until_resume).then(|| too_old_to_stay_drained(&node.to_string()));
        return Ok(Outcome::Done(success(&sentence, caveat.as_slice())));
    };
    // The browser may use an address that the drain takes away, so the answer has to leave first.
    // The audit log gets a failure, and the overview then shows that the node still serves.
    let surveyor = visit.site.surveyor.clone();
    tokio::spawn(rpc::as_administrator(&visit.logon.name, peer, async move {
        tokio::time::sleep(PAGE_ARRIVES_WITHIN).await;
        Box::pin(drain_unless_last(surveyor, node, until_resume)).await
    }));
    Ok(Outcome::Leaving(success(&format!("{node} begins to drain. This page shows the result in a moment."), &[])))
}

/// Fails if a colleague has changed a key that the form changes too. The refusal names all such
/// keys, because the next Save replaces them all.
async fn refuse_conflicts(visit: &Visit<'_>, now: &Record, form: &Fields) -> Result<(), Status> {
    let mut conflicts = Vec::new();
    for (key, of_type) in now.kind.keys() {
        let [field, former] = field_names(key);
        let before = form.get(&former);
        let present = shown_value(now, key, *of_type);
        if present != before && form.find(&field).is_some_and(|typed| typed != before && typed != present) {
            conflicts.push(format!("{key} to {}", quoted(&present)));
        }
    }
    if conflicts.is_empty() {
        return Ok(());
    }
    let mut why = format!("Somebody has changed {} meanwhile.", conflicts.join(", and "));
    if let Some(author) = changes::last_author_of(visit, now).await? {
        why = format!("{why} The last change of this {} was by {author}.", now.kind.name());
    }
    Err(Status::aborted(format!("{why} Nothing was changed: save again to replace that.")))
}

/// Fails if the record to remove is no longer the one that the administrator has seen.
async fn refuse_if_replaced(visit: &Visit<'_>, kind: Kind, form: &Fields) -> Result<(), Status> {
    let Some(seen) = form.find("seen") else { return Ok(()) };
    let present = records::named(visit, kind, form.get("name")).await?;
    if records::fingerprint(&present) == seen {
        return Ok(());
    }
    let author = changes::last_author_of(visit, &present).await?.unwrap_or_else(|| "somebody".to_owned());
    Err(Status::aborted(format!(
        "The {present} was changed or replaced by {author} meanwhile. Nothing was removed: look at it again."
    )))
}

/// The settings for the fields that the administrator has changed. `now` is the present record.
fn settings(now: &Record, form: &Fields) -> Result<Vec<pb::CatalogSetting>, Status> {
    let mut settings = Vec::new();
    for (key, of_type) in now.kind.keys() {
        let [field, former] = field_names(key);
        let (before, present) = (form.get(&former), shown_value(now, key, *of_type));
        let Some(typed) = form.find(&field).filter(|typed| *typed != before && *typed != present) else { continue };
        let mut set =
            |key: &str, value: &str| settings.push(pb::CatalogSetting { key: key.to_owned(), values: vec![value.to_owned()] });
        if *of_type == Type::Password {
            set(key, new_password_in(form)?);
        } else if *key == "members" {
            // A large group would be rewritten for each change of one member.
            let [old, new] = [before, typed].map(|list| list.split([',', ';']).map(str::trim).collect::<BTreeSet<_>>());
            set("members-", &old.difference(&new).copied().collect::<Vec<_>>().join(","));
            set("members+", &new.difference(&old).copied().collect::<Vec<_>>().join(","));
        } else {
            set(key, typed);
        }
    }
    Ok(settings)
}

async fn change(visit: &Visit<'_>, form: &Fields, action: Action) -> Result<Outcome, Status> {
    let kind = [Kind::Share, Kind::User, Kind::Group, Kind::Server].into_iter().find(|kind| kind.name() == form.get("kind"));
    let (kind, name) = (kind.ok_or_else(|| malformed("kind"))?, form.get("name"));
    let record = |settings| pb::CatalogRecord { kind: kind.name().to_owned(), name: name.to_owned(), settings };
    let (verb, change, premise) = if action == Action::Add {
        let new = Record::new(kind, trimmed_name(name));
        // The catalog would give an existing user the new password.
        ("Added", Change::Add(record(settings(&new, form)?)), Some(Premise::Missing(new)))
    } else if action == Action::Set {
        let present = records::named(visit, kind, name).await?;
        refuse_conflicts(visit, &present, form).await?;
        ("Changed", Change::Set(record(settings(&present, form)?)), Some(Premise::Unchanged(present)))
    } else {
        refuse_if_replaced(visit, kind, form).await?;
        ("Removed", Change::Remove(record(Vec::new())), None)
    };
    let mut response = changes::submit(visit, form, Some(change), 0, premise).await?;
    if kind == Kind::Share && action == Action::Add && response.awaits_consent == 0 {
        unfenced::warn(&visit.site.node().others, name, &mut response.outcome.get_or_insert_default().warnings).await;
    }
    let mut done = if kind.is_single() {
        format!("{verb} the {}.", kind.name())
    } else {
        format!("{verb} the {} {}.", kind.name(), quoted(name))
    };
    if action == Action::Set && kind == Kind::User {
        if form.get(PASSWORD_FIELDS[0]).is_empty() {
            // A browser's Back empties the fields for a password, and keeps the others.
            done = format!("{done} The password stays as it was.");
        } else if form.get("key.disabled") != "true" {
            done = format!("{done} {SESSIONS_STAY}");
        }
    }
    Ok(outcome_of(form, &response, done))
}

/// Sets a password for the help desk. An administrator uses the user's whole form.
async fn reset_password(visit: &Visit<'_>, form: &Fields) -> Result<Outcome, Status> {
    let name = form.get("name");
    let settings = vec![pb::CatalogSetting { key: "password".to_owned(), values: vec![new_password_in(form)?.to_owned()] }];
    let change = Change::Set(pb::CatalogRecord { kind: Kind::User.name().to_owned(), name: name.to_owned(), settings });
    // A plan would tell whether a guess equals the present password, and would leave no trace.
    let request = pb::ChangeWithPlanRequest { asks_first: false, ..changes::request(form, Some(change), 0) };
    let options = ChangeOptions { premise: Some(Premise::OrdinaryUser(name.to_owned())), ..ChangeOptions::default() };
    let mut response = Box::pin(visit.site.node().change_audited(request, options)).await?;
    // The message "Nothing differs" would also reveal that a guess equals the present password. So
    // the result always counts as a change.
    response.outcome.get_or_insert_default().differences_count = 1;
    Ok(Outcome::Done(result_of(&response, format!("Set the password of {}. {SESSIONS_STAY}", quoted(name)))))
}

/// Adds or removes one member of a group or of a role.
async fn change_list(visit: &Visit<'_>, form: &Fields, action: Action) -> Result<Outcome, Status> {
    let (account, group) = (form.get("account").trim(), form.get("group"));
    let (verb, sign, preposition) = if matches!(action, Action::AddMember | Action::AddViewer | Action::AddToHelpDesk) {
        ("Added", '+', "to")
    } else {
        ("Removed", '-', "from")
    };
    // The users store their groups, and the group administrators needs no record of its own.
    let (kind, name, key, item, list) = if matches!(action, Action::AddMember | Action::RemoveMember) {
        (Kind::User, account, "groups", group, format!("the group {}", quoted(group)))
    } else if matches!(action, Action::AddToHelpDesk | Action::RemoveFromHelpDesk) {
        (Kind::Server, "", key::HELP_DESK.name, account, "the help desk".to_owned())
    } else {
        (Kind::Server, "", key::VIEWERS.name, account, "the viewers".to_owned())
    };
    let settings = vec![pb::CatalogSetting { key: format!("{key}{sign}"), values: vec![item.to_owned()] }];
    let change = Change::Set(pb::CatalogRecord { kind: kind.name().to_owned(), name: name.to_owned(), settings });
    let response = changes::submit(visit, form, Some(change), 0, None).await?;
    Ok(outcome_of(form, &response, format!("{verb} {} {preposition} {list}.", quoted(account))))
}

async fn create_share(visit: &Visit<'_>, form: &Fields) -> Result<Outcome, Status> {
    let name = form.get("name").trim();
    let settings = settings(&Record::new(Kind::Share, name), form)?;
    let share = pb::CatalogRecord { kind: Kind::Share.name().to_owned(), name: name.to_owned(), settings };
    let [purpose, group, parent] = ["purpose", "group", "parent"].map(|field| form.get(field).to_owned());
    let request =
        pb::CreateShareRequest { change: Some(changes::request(form, Some(Change::Add(share)), 0)), purpose, group, parent };
    let created = visit.site.node().create_share(request).await?;
    let mut response = created.change.unwrap_or_default();
    if response.awaits_consent != 0 {
        return Ok(Outcome::Asking(changes::question(form, &response)));
    }
    unfenced::warn(&visit.site.node().others, name, &mut response.outcome.get_or_insert_default().warnings).await;
    Ok(Outcome::Done(html! {
        (result_of(&response, format!("Added the share {}.", quoted(name))))
        (new_share::connect_table(&created.connect))
        (changes::plan(&response))
        p.links { (link(&url("/shares", &[("name", name)]), "Go to the new share")) }
    }))
}

/// The plan of a change of the catalog, or its result. `done` is the result's first sentence if a
/// record has changed.
fn outcome_of(form: &Fields, response: &pb::ChangeWithPlanResponse, done: String) -> Outcome {
    if response.awaits_consent != 0 {
        return Outcome::Asking(changes::question(form, response));
    }
    Outcome::Done(html! { (result_of(response, done)) (changes::plan(response)) })
}

fn result_of(response: &pb::ChangeWithPlanResponse, done: String) -> Markup {
    let changed = response.outcome.clone().unwrap_or_default();
    let lagging =
        changed.lagging.iter().map(|node| format!("{node} has not confirmed the change, and may serve clients without it"));
    let sentence = match changed.differences_count {
        _ if changed.repeated => REPEATED.to_owned(),
        0 => "Nothing differs, so nothing was changed.".to_owned(),
        _ => done,
    };
    success(&sentence, &lagging.chain(changed.warnings).collect::<Vec<_>>())
}
