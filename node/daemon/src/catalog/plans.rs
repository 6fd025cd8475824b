//! The service of `plan.proto`: an operator's change with its plan, its entry in the history, and
//! its lines in the audit log (docs/changes.md).

use std::sync::Arc;

use rpc::AuditedCommand;
use rpc::proto::v1 as pb;
use rpc::proto::v1::plan_service_server::PlanService;
use tenure_catalog::history::{self, Author};
use tenure_catalog::plan::Plan;
use tenure_catalog::{ChangedValues, Draft, Kind, changed_values, quoted};
use tonic::{Request, Response, Status};

use super::service::{Answer, Service, described};
use super::{CatalogNode, ChangeOptions, aside};

/// A change that the node has checked and planned, but not made yet.
#[derive(Default)]
pub(super) struct Drafted {
    pub(super) outcome: pb::ChangeCatalogResponse,
    /// The ids of the shares that it adds or changes.
    pub(super) shares: Vec<u64>,
    pub(super) plan: Plan,
    pub(super) values: Vec<ChangedValues>,
    /// The number under which it can be undone, or else 0.
    pub(super) number: u64,
    /// The number by which an operator agrees to this change on this version of the catalog.
    pub(super) consent: u64,
    /// That number, if the operator has yet to agree.
    pub(super) awaits_consent: Option<u64>,
}

impl Drafted {
    /// Plans a checked change, and adds it to the history. Values that `drafted` has already count
    /// even if no record changes.
    pub(super) fn complete(mut draft: Draft, mut drafted: Drafted, author: &Author, imports: bool) -> (Draft, Drafted) {
        // The nodes have followed their files so far, so an import gives nobody a right.
        if !imports {
            drafted.plan = Plan::of(&draft);
        }
        if drafted.values.is_empty() {
            drafted.values = changed_values(&draft);
        }
        drafted.consent = drafted.plan.consent(&draft, &drafted.values);
        if imports || !drafted.values.is_empty() {
            match draft.add_to_history(author, &drafted.values) {
                Ok(number) => drafted.number = number,
                Err(_) if imports => {}
                Err(why) => drafted.outcome.warnings.push(format!("this change cannot be undone: {why}")),
            }
        }
        (draft, drafted)
    }
}

/// The history's line for a reset. A reset to the present password gets it too, or else the help
/// desk could confirm a guess without a trace.
pub(super) fn new_password(draft: &Draft, user: &str) -> Option<ChangedValues> {
    let user = draft.get(Kind::User, user)?;
    Some(ChangedValues { record: format!("changed {user}"), values: "password_hash: set".to_owned() })
}

/// Writes one line for each record that a change has altered.
pub(super) fn audit_values(author: &Author, changed: &[ChangedValues]) {
    for ChangedValues { record, values } in changed {
        tracing::info!(target: "audit", record, values, from = author.address, who = author.who, "a record of the catalog has changed");
    }
}

impl CatalogNode {
    /// Runs a change to its end even if the caller leaves. The audit log gets it unless it is only
    /// planned.
    pub(crate) async fn change_audited(
        self: &Arc<Self>,
        request: pb::ChangeWithPlanRequest,
        options: ChangeOptions,
    ) -> Result<pb::ChangeWithPlanResponse, Status> {
        let asked = request.change.as_ref();
        let what = match (request.undo, options.reset_user()) {
            (0, None) => described(asked.and_then(|asked| asked.change.as_ref())),
            (0, Some(user)) => format!("{} user {}", history::RESET, quoted(user)),
            (number, _) => format!("undo change {number}"),
        };
        if options.plans_only || asked.is_some_and(|asked| asked.dry_run) {
            return self.change(request, what, options).await;
        }
        let node = Arc::clone(self);
        rpc::for_caller(async move {
            let audit = AuditedCommand::new(&node.options.events, "")?;
            let response = node.change(request, what.clone(), options).await.inspect_err(|why| audit.failed(&what, why))?;
            if response.awaits_consent == 0 {
                audit.done(&what, None);
            }
            Ok(response)
        })
        .await
    }

    /// Carries out the change of a command, which may be a document with new folders.
    pub(super) async fn change_for_command(
        self: &Arc<Self>,
        request: pb::ChangeWithPlanRequest,
    ) -> Result<pb::ChangeWithPlanResponse, Status> {
        match request.change.as_ref().and_then(|asked| asked.change.as_ref()) {
            Some(pb::change_catalog_request::Change::Document(text)) if request.undo == 0 => {
                let text = text.clone();
                rpc::for_caller(Box::pin(Arc::clone(self).apply_with_folders(request, text))).await
            }
            Some(_) | None => self.change_audited(request, ChangeOptions::default()).await,
        }
    }
}

#[tonic::async_trait]
impl PlanService for Service {
    async fn change_with_plan(&self, request: Request<pb::ChangeWithPlanRequest>) -> Answer<pb::ChangeWithPlanResponse> {
        self.0.change_for_command(request.into_inner()).await.map(Response::new)
    }

    async fn list_catalog_changes(&self, _: Request<pb::ListCatalogChangesRequest>) -> Answer<pb::ListCatalogChangesResponse> {
        let catalog = self.0.newest().await?;
        aside(move || Response::new(pb::ListCatalogChangesResponse { changes: history::list(&catalog) })).await
    }
}
