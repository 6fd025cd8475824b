//! Reads and changes the catalog of a running cluster, through the API.

use std::fmt::Write as _;
use std::time::Duration;

use rpc::proto::v1 as pb;
use rpc::proto::v1::change_catalog_request::Change;
use serde::Serialize;
use tenure_catalog::plan::{exposes, exposes_or_deletes, is_warning};
use tenure_catalog::{Kind, Record, quoted};
use tenure_sdk::Admin;

use crate::exit::Failure;
use crate::output::{Report, count, printable};

/// How long a node that has taken a change may work on it: it repeats the change after the loss of the leader, and waits for all nodes.
pub const CHANGE_WITHIN: Duration = Duration::from_secs(120);
/// The first words of the refusal that only `--yes` lifts.
pub const LACKS_CONSENT: &str = "this change exposes files or deletes data, and there is no terminal to ask:";

/// The result of a change, or of its dry run.
#[derive(Debug, Serialize)]
pub struct Changed {
    /// False if the catalog was as asked already.
    #[serde(rename = "changed")]
    differs: bool,
    pub dry_run: bool,
    /// The version of the catalog afterwards.
    version: u64,
    /// The first thousand.
    pub differences: Vec<Difference>,
    differences_count: u64,
    /// The answer to an earlier try was lost, so its differences are unknown.
    repeated: bool,
    pub warnings: Vec<String>,
    /// Nodes that may still serve clients without the change.
    lagging: Vec<String>,
    /// The first thousand steps, with the risks first.
    plan: Vec<Step>,
    plan_count: u64,
    /// The number under which the change can be undone.
    number: Option<u64>,
}

#[derive(Debug, Serialize)]
pub struct Difference {
    /// `added`, `changed` or `removed`.
    pub change: String,
    kind: String,
    pub name: String,
    keys: Vec<String>,
}

/// One consequence of a change.
#[derive(Debug, Serialize)]
struct Step {
    /// `gain`, `loss`, `deletion` or `caution`.
    effect: String,
    text: String,
    /// The step exposes files or deletes data, or looks like a slip.
    risk: bool,
    /// The warnings have it too.
    #[serde(skip)]
    is_warning: bool,
}

impl Report for Changed {
    fn for_people(&self) -> String {
        let undoing = self.number.map(|number| format!("To take it back: tenure change undo {number}\n"));
        self.described()
            + &undoing.unwrap_or_default()
            + match (self.differences_count, self.repeated, self.dry_run) {
                (_, true, _) => "The change was made.",
                (0, ..) => "No record differs.",
                (_, _, true) => "This was a dry run: nothing was changed.",
                _ if self.lagging.is_empty() => "Every serving node follows the change.",
                _ => "The catalog has the change.",
            }
    }
}

impl Changed {
    fn of(response: pb::ChangeWithPlanResponse, dry_run: bool) -> Changed {
        let pb::ChangeWithPlanResponse { outcome, plan, plan_count, number, .. } = response;
        let pb::ChangeCatalogResponse { version, differences, differences_count, mut warnings, lagging, repeated } =
            outcome.unwrap_or_default();
        warnings.extend(plan.iter().filter(|step| is_warning(step)).map(|step| step.text.clone()));
        let difference = |pb::CatalogDifference { change, kind, name, keys }| Difference { change, kind, name, keys };
        let step =
            |step: pb::PlanStep| Step { is_warning: is_warning(&step), effect: step.effect, text: step.text, risk: step.is_risk };
        Changed {
            differs: differences_count > 0 || repeated,
            dry_run,
            version,
            differences: differences.into_iter().map(difference).collect(),
            differences_count,
            repeated,
            warnings,
            lagging,
            plan: plan.into_iter().map(step).collect(),
            plan_count,
            number: Some(number).filter(|number| *number != 0),
        }
    }

    /// The differences, the plan and the warnings, each on lines of its own.
    fn described(&self) -> String {
        let mut text = String::new();
        for Difference { change, kind, name, keys } in &self.differences {
            let name = if name.is_empty() { String::new() } else { format!(" {}", quoted(name)) };
            writeln!(text, "{}{change} {kind}{name}", if self.dry_run { "to be " } else { "" }).expect("writing to a string");
            text.extend(keys.iter().map(|key| format!("    {}\n", printable(key))));
        }
        let more = self.differences_count - self.differences.len() as u64;
        text.extend((more > 0).then(|| format!("and {} more\n", count(more, "record"))));
        text.extend(
            self.plan.iter().filter(|step| !step.is_warning).map(|step| format!("{}: {}\n", step.effect, printable(&step.text))),
        );
        text.extend(self.warnings.iter().map(|warning| format!("warning: {}\n", printable(warning))));
        let more = self.plan_count - self.plan.len() as u64;
        text.extend((more > 0).then(|| format!("and {} more in the plan\n", count(more, "step"))));
        text
    }

    /// Fails if a node may still serve without the change.
    pub fn end(&self) -> Result<(), Failure> {
        if self.lagging.is_empty() {
            return Ok(());
        }
        Err(Failure::Unavailable(format!(
            "{} has not confirmed the change, and may still serve clients without it: run tenure doctor",
            self.lagging.join(" and ")
        )))
    }
}

/// An operator's request to change the catalog, or to undo a change.
#[derive(Debug, Clone)]
pub enum Edit {
    Change(Change),
    /// Takes back the change with this number.
    Undo(u64),
}

/// How a change is made.
#[derive(Debug, Clone, Copy)]
pub enum Manner {
    DryRun,
    /// The plan's risks become warnings.
    AtOnce,
    /// Nobody can be asked, so a change that exposes files or deletes data is refused.
    Unattended,
    /// The function shows the risks to a person, and fails unless that person agrees.
    AskingFirst(fn(&str) -> Result<(), Failure>),
}

/// Makes a change without asking anybody.
pub async fn make_change(cluster: &Admin, change: Change, dry_run: bool) -> Result<Changed, Failure> {
    submit(cluster, Edit::Change(change), if dry_run { Manner::DryRun } else { Manner::AtOnce }).await
}

/// Makes a change through any node. It is repeated under one id, so the loss of a node or of the leader does not make it twice.
pub async fn submit(cluster: &Admin, edit: Edit, manner: Manner) -> Result<Changed, Failure> {
    let mut request = request_for(edit, manner);
    let patient = cluster.clone().within(CHANGE_WITHIN);
    loop {
        let response = cluster.repeating(|endpoint| patient.change_with_plan(endpoint, request.clone())).await?;
        if let Some(changed) = result_unless_resend(response, &mut request, manner)? {
            return Ok(changed);
        }
    }
}

/// Adds a share with the keys of a purpose, and has a node make its folder. This function fills
/// in `request.change`.
pub async fn create_share(
    cluster: &Admin,
    share: pb::CatalogRecord,
    mut request: pb::CreateShareRequest,
    manner: Manner,
) -> Result<(Changed, Vec<pb::ConnectLine>), Failure> {
    let mut change = request_for(Edit::Change(Change::Add(share)), manner);
    let patient = cluster.clone().within(CHANGE_WITHIN);
    loop {
        request.change = Some(change.clone());
        let created = cluster.repeating(|endpoint| patient.create_share(endpoint, request.clone())).await?;
        if let Some(changed) = result_unless_resend(created.change.unwrap_or_default(), &mut change, manner)? {
            return Ok((changed, created.connect));
        }
    }
}

fn request_for(edit: Edit, manner: Manner) -> pb::ChangeWithPlanRequest {
    let (change, undo) = match edit {
        Edit::Change(change) => (Some(change), 0),
        Edit::Undo(number) => (None, number),
    };
    let dry_run = matches!(manner, Manner::DryRun);
    let change = Some(pb::ChangeCatalogRequest { id: rand::random_range(1..=u64::MAX), dry_run, change });
    pb::ChangeWithPlanRequest {
        change,
        undo,
        asks_first: matches!(manner, Manner::Unattended | Manner::AskingFirst(_)),
        consent: 0,
    }
}

/// The result of a change. None if the person has just agreed to its risks, so that `request` has
/// to be sent again. The node asks once more if another change has come in between.
fn result_unless_resend(
    response: pb::ChangeWithPlanResponse,
    request: &mut pb::ChangeWithPlanRequest,
    manner: Manner,
) -> Result<Option<Changed>, Failure> {
    match manner {
        Manner::AskingFirst(ask) if response.awaits_consent != 0 => {
            request.consent = response.awaits_consent;
            ask(&Changed::of(response, true).described()).map(|()| None)
        }
        Manner::Unattended if response.awaits_consent != 0 => {
            request.consent = response.awaits_consent;
            // A removal by name is no omission, leaves all files, and can be undone.
            let is_removal = matches!(request.change.as_ref().and_then(|change| change.change.as_ref()), Some(Change::Remove(_)));
            let needs_yes = if is_removal { exposes } else { exposes_or_deletes };
            if !response.plan.iter().any(needs_yes) {
                return Ok(None);
            }
            Err(Failure::Usage(format!(
                "{LACKS_CONSENT}\n{}Pass --yes to confirm. Nothing was changed",
                Changed::of(response, true).described()
            )))
        }
        Manner::DryRun => Ok(Some(Changed::of(response, true))),
        Manner::AtOnce | Manner::Unattended | Manner::AskingFirst(_) => Ok(Some(Changed::of(response, false))),
    }
}

/// The records of a kind, or the one with this name.
pub async fn read(cluster: &Admin, kind: Kind, name: &str) -> Result<Vec<(Record, bool)>, Failure> {
    let mut request = pb::ReadCatalogRequest { kind: kind.name().to_owned(), name: name.to_owned(), page_token: String::new() };
    let mut records = Vec::new();
    loop {
        let page =
            cluster.repeating(|endpoint| cluster.read_catalog(endpoint, request.clone())).await.map_err(Failure::unanswered)?;
        records.extend(
            page.records
                .into_iter()
                .map(|record| (page.from_files.contains(&record.name), Record::of_message(kind, record)))
                .map(|(from_file, record)| (record, from_file)),
        );
        if page.next_page_token.is_empty() {
            return Ok(records);
        }
        request.page_token = page.next_page_token;
    }
}
