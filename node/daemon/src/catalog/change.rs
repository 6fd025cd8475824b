//! Makes a change of the catalog: this node checks it against the newest version, and the table makes it only if that version still holds.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use identity::Sid;
use identity::domain::{Named, Query, look_up};
use lease::{CATALOG_CHANGE_BYTES_MAX, Catalog, MANAGE_GIDS_SINCE, Order, SERVING_SINCE};
use raft::Consistency;
use rpc::proto::v1 as pb;
use rpc::proto::v1::change_catalog_request::Change;
use tenure_catalog::history::Author;
use tenure_catalog::{
    AUDIT_KEEP_SINCE, Draft, HELP_DESK_SINCE, Kind, OWN_DOMAIN, Record, Refusal, differences, document, key, quoted,
};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tonic::Status;

use super::barred_users::may_bar_users;
use super::domain::host_ids;
use super::plans::{self, Drafted};
use super::{CatalogNode, aside};

/// The rule level from which every node knows the keys `node_uid` and `node_privileges`.
const NODE_USER_SINCE: u32 = 28;
/// How long the node waits for a leader before it refuses a read or a change.
const LEADER_WITHIN: Duration = Duration::from_secs(4);
/// How long it waits for a new cluster to reach its rule level.
const FIRST_RAISE_WITHIN: Duration = Duration::from_secs(10);
/// How long it repeats a change that has met others, or the loss of the leader.
const REPEAT_FOR: Duration = Duration::from_secs(20);
/// The longest pause before a repeat, in milliseconds.
const PAUSE_MILLIS_MAX: u64 = 50;

/// An operator's request to change the catalog, or to undo a change.
enum Edit {
    Asked(Change),
    /// Takes back the change with this number.
    Undo(u64),
}

impl Edit {
    /// False if the change certainly gives no share a path.
    fn may_give_path(&self) -> bool {
        match self {
            Edit::Asked(Change::Add(record) | Change::Set(record)) => Kind::named(&record.kind) == Ok(Kind::Share),
            // An import moves shares from the nodes' files into the catalog, and they keep their paths and ids.
            Edit::Asked(Change::Remove(_) | Change::ImportFiles(_)) => false,
            Edit::Asked(Change::Document(_)) | Edit::Undo(_) => true,
        }
    }
}

/// The record from which a page has made its change. Another change may come in between.
#[derive(Debug, Clone)]
pub(crate) enum Premise {
    /// The catalog has no record of this kind and name.
    Missing(Record),
    /// The keys that the change sets have the values of this record.
    Unchanged(Record),
    /// The user of this name is one whose password the help desk may set.
    OrdinaryUser(String),
}

impl Premise {
    fn check(&self, draft: &Draft, edit: &Edit) -> Result<(), Status> {
        match (self, edit) {
            (Premise::Missing(record), _) if draft.get(record.kind, &record.name).is_some() => {
                Err(Status::already_exists(format!("The {record} exists already. Nothing was changed.")))
            }
            (Premise::Unchanged(seen), Edit::Asked(Change::Set(asked))) => {
                let Some(present) = draft.get(seen.kind, &seen.name).map(Record::without_secrets) else { return Ok(()) };
                let keys = asked.settings.iter().map(|setting| setting.key.as_str());
                match keys.chain(["id", "sid"]).find(|key| present.list(key) != seen.list(key)) {
                    Some(key) => Err(Status::aborted(format!(
                        "Somebody has changed {key} to {} meanwhile. Nothing was changed: save again to replace that.",
                        quoted(&present.list(key).join(", "))
                    ))),
                    None => Ok(()),
                }
            }
            (Premise::OrdinaryUser(name), _) => Ok(draft.check_ordinary_user(name)?),
            (Premise::Missing(_) | Premise::Unchanged(_), _) => Ok(()),
        }
    }
}

/// The options of a change that only the node's own code sets.
#[derive(Debug, Clone, Default)]
pub(crate) struct ChangeOptions {
    /// The change is refused unless this holds in the version to which it is made.
    pub(crate) premise: Option<Premise>,
    /// The change waits for consent even if its plan has no risk.
    pub(crate) always_asks: bool,
    /// The node plans the change, and neither makes it nor asks the members. They would refuse a new
    /// share whose folder is not made yet.
    pub(crate) plans_only: bool,
    /// The plan warns that the node makes this folder, in case its path has a typing mistake.
    pub(crate) new_folder: Option<PathBuf>,
}

impl ChangeOptions {
    /// The user whose password the help desk sets with this change.
    pub(super) fn reset_user(&self) -> Option<&str> {
        if let Some(Premise::OrdinaryUser(name)) = &self.premise { Some(name) } else { None }
    }
}

async fn pause() {
    sleep(Duration::from_millis(rand::random_range(1..=PAUSE_MILLIS_MAX))).await;
}

impl CatalogNode {
    /// The catalog with every change that any node has answered.
    pub(crate) async fn newest(&self) -> Result<Catalog, Status> {
        let deadline = Instant::now() + LEADER_WITHIN;
        loop {
            let coordinator = self.coordinator.clone();
            // In a task of its own, because openraft logs an error for a question that is given up.
            let read =
                tokio::spawn(async move { coordinator.read(Consistency::Linearizable, |state| state.catalog().clone()).await });
            match timeout_at(deadline, read).await {
                Ok(Ok(Ok(catalog))) => return Ok(catalog),
                Ok(_) if Instant::now() < deadline => pause().await,
                Ok(_) | Err(_) => return Err(Status::unavailable("the node has no contact with a majority of its cluster")),
            }
        }
    }

    /// Fails while a member may be too old to follow a change of the catalog.
    pub(crate) async fn require_rule_level(&self) -> Result<(), Status> {
        self.require_level(SERVING_SINCE).await
    }

    async fn require_level(&self, needed: u32) -> Result<(), Status> {
        let mut progress = self.coordinator.progress();
        let has_risen = progress.wait_for(|progress| progress.rule_level >= needed);
        if timeout(FIRST_RAISE_WITHIN, has_risen).await.is_ok_and(|risen| risen.is_ok()) {
            return Ok(());
        }
        let level = progress.borrow().rule_level;
        Err(Status::failed_precondition(format!(
            "this needs rule level {needed}, but the cluster follows level {level}: tenure status says which member holds it back"
        )))
    }

    /// Makes the change that `prepare` drafts, and drafts it again whenever another change was quicker.
    ///
    /// Returns the catalog afterwards, and the result of the last draft. That is none if an earlier call with this id has made the change.
    pub(crate) async fn transact<T, F: Future<Output = Result<(Draft, T), Status>>>(
        &self,
        id: u64,
        prepare: impl Fn(Draft) -> F,
    ) -> Result<(Catalog, Option<T>), Status> {
        let _alone = self.changing.lock().await;
        let (mut result, mut deadline) = (None, None);
        loop {
            let unknown = |status: Status| Status::deadline_exceeded(status.message());
            let catalog = self.newest().await.map_err(|status| if deadline.is_some() { unknown(status) } else { status })?;
            if catalog.has_made(id) {
                return Ok((catalog, result));
            }
            self.require_rule_level().await?;
            if deadline.is_some_and(|deadline| Instant::now() > deadline) {
                return Err(Status::deadline_exceeded("the cluster has not taken the change in time"));
            }
            let (draft, drafted) = prepare(Draft::new(catalog.clone())).await?;
            let manages_gids = |share: &Record| share.list(key::NFS).iter().any(|network| network.contains("manage_gids"));
            if draft.changed().any(|(_, record)| record.is_some_and(manages_gids)) {
                self.require_level(MANAGE_GIDS_SINCE).await?;
            }
            if draft.changed().any(|(_, record)| record.is_some_and(|record| record.text(key::HELP_DESK).is_some())) {
                self.require_level(HELP_DESK_SINCE).await?;
            }
            if draft.changed().any(|(_, record)| record.is_some_and(|record| record.text(key::AUDIT_KEEP).is_some())) {
                self.require_level(AUDIT_KEEP_SINCE).await?;
            }
            if draft.changed().any(|(_, record)| record.is_some_and(tenure_catalog::is_for_second_site)) {
                self.require_level(tenure_catalog::SECOND_SITE_SINCE).await?;
            }
            let sets_up_nodes = |server: &Record| server.text(key::NODE_UID).or(server.text(key::NODE_PRIVILEGES)).is_some();
            if draft.changed().any(|(_, record)| record.is_some_and(sets_up_nodes)) {
                self.require_level(NODE_USER_SINCE).await?;
            }
            let Some(change) = aside(move || draft.into_change(id).map(lease::CatalogChange::into_orders)).await? else {
                return Ok((catalog, Some(drafted)));
            };
            let too_large =
                || Refusal::Invalid(format!("the change has more than {} MiB: make it in parts", CATALOG_CHANGE_BYTES_MAX >> 20));
            result = Some(drafted);
            if let Err(problem) = self.enter(change.ok_or_else(too_large)?).await {
                tracing::debug!(
                    problem,
                    "the outcome of a change of the catalog is unknown; the node looks for it, and repeats it"
                );
                pause().await;
            }
            deadline.get_or_insert_with(|| Instant::now() + REPEAT_FOR);
        }
    }

    /// Has the leader enter orders in the log.
    pub(crate) async fn enter(&self, orders: Vec<Order>) -> Result<(), String> {
        let mut leaders = self.coordinator.leader();
        let (leader, member) = leaders.borrow_and_update().clone().ok_or("the cluster has no leader")?;
        if leader == self.config.node {
            return self.coordinator.enter_orders(orders).await.map_err(|why| why.to_string());
        }
        let request = pb::EnterOrdersRequest { orders: orders.into_iter().map(Order::into_bytes).collect() };
        let others = self.others.clone().within(REPEAT_FOR);
        tokio::select! {
            entered = others.enter_orders(&member.address, request) => entered.map(drop).map_err(|error| error.to_string()),
            _ = leaders.changed() => Err("the leader has changed".to_owned()),
        }
    }

    /// Carries out `ChangeWithPlan`. `what` is the command in words.
    pub(super) async fn change(
        self: &Arc<Self>,
        request: pb::ChangeWithPlanRequest,
        what: String,
        options: ChangeOptions,
    ) -> Result<pb::ChangeWithPlanResponse, Status> {
        let pb::ChangeWithPlanRequest { change, undo, asks_first, consent } = request;
        let pb::ChangeCatalogRequest { id, dry_run, change } = change.unwrap_or_default();
        let edit = Arc::new(match change {
            _ if undo != 0 => Edit::Undo(undo),
            Some(change) => Edit::Asked(change),
            None => return Err(Status::invalid_argument("change: the request names none")),
        });
        let author = Author { who: rpc::caller_name(), address: rpc::caller().place(), what, time: identity::domain::now() };
        let is_trial = dry_run || options.plans_only;
        let prepare = |draft: Draft| async {
            let unchanged = draft.clone();
            let (draft, mut drafted) = self.draft(draft, Arc::clone(&edit), &author, &options).await?;
            // A consent to another plan is asked for again, even if this plan has no risk.
            let needs_consent = drafted.plan.has_risk() || options.always_asks || consent != 0;
            if asks_first && needs_consent && !dry_run && drafted.outcome.differences_count > 0 && consent != drafted.consent {
                drafted.awaits_consent = Some(drafted.consent);
            }
            Ok((if is_trial || drafted.awaits_consent.is_some() { unchanged } else { draft }, drafted))
        };
        let before = self.applied();
        let (catalog, drafted) = self.transact(if id == 0 { rand::random() } else { id }, prepare).await?;
        let repeated =
            || Drafted { outcome: pb::ChangeCatalogResponse { repeated: true, ..Default::default() }, ..Drafted::default() };
        let Drafted { mut outcome, shares, plan, values, number, awaits_consent, consent: _ } = drafted.unwrap_or_else(repeated);
        outcome.version = catalog.version();
        let is_made = !is_trial && awaits_consent.is_none();
        if is_made {
            aside(move || plans::audit_values(&author, &values)).await?;
            self.await_effects(&edit, [&before, &catalog], &shares, &mut outcome).await;
        }
        Ok(pb::ChangeWithPlanResponse {
            outcome: Some(outcome),
            plan: plan.steps(),
            plan_count: plan.count(),
            awaits_consent: awaits_consent.unwrap_or_default(),
            number: if is_made { number } else { 0 },
        })
    }

    /// Waits until the nodes follow a change of these shares, and adds their warnings.
    async fn await_effects(
        self: &Arc<Self>,
        edit: &Edit,
        [before, catalog]: [&Catalog; 2],
        shares: &[u64],
        response: &mut pb::ChangeCatalogResponse,
    ) {
        if catalog.count(Kind::Idmap as u8) > 0 && catalog.may_differ(before, Kind::Idmap as u8) {
            match self.ask_for_ids(&[]).await {
                Ok(version) => response.version = version,
                Err(status) => response.warnings.push(status.message().to_owned()),
            }
        }
        let request = pb::AwaitCatalogRequest { version: response.version, shares: shares.to_vec() };
        let (problems, lagging) = self.await_members(request).await;
        response.warnings.extend(problems);
        response.lagging = lagging;
        let change = if let Edit::Asked(change) = edit { Some(change) } else { None };
        // A second `user disable` changes no record, and still has to close the opens.
        let sets_user = matches!(change, Some(Change::Set(record)) if record.kind == Kind::User.name());
        if (response.repeated || sets_user || may_bar_users(before, catalog))
            && let Err(why) = self.close_opens_of_barred_users(before, change).await
        {
            let why = why.message();
            response.warnings.push(format!(
                "a disabled, denied or removed user may still have open files ({why}): run tenure session end --user NAME"
            ));
        }
    }

    /// Drafts, checks and plans an operator's change.
    async fn draft(
        self: &Arc<Self>,
        mut draft: Draft,
        edit: Arc<Edit>,
        author: &Author,
        options: &ChangeOptions,
    ) -> Result<(Draft, Drafted), Status> {
        if let Some(premise) = &options.premise {
            premise.check(&draft, &edit)?;
        }
        let imports = matches!(*edit, Edit::Asked(Change::ImportFiles(true))) && !draft.files_imported();
        let mut warnings = if imports { self.import_files(&mut draft).await? } else { Vec::new() };
        if draft.base().count(Kind::Vacated as u8) > 0 && edit.may_give_path() {
            draft.set_busy_volumes(self.busy_volumes().await?);
            draft.stop_vouching_for_idle_shares();
        }
        let node = Arc::clone(self);
        // An operator with a shell can always make a new administrator, so only a browser is refused.
        let in_browser = rpc::calling_person();
        let edited = move || {
            node.edit(&mut draft, &edit)?;
            if let Some(administrator) = in_browser {
                draft.keep_an_administrator(&administrator)?;
            }
            Ok::<_, Refusal>(draft)
        };
        let mut draft = aside(edited).await??;
        let own_domain = if draft.changes_id_map() { self.own_domain().await } else { None };
        let mut found = self.look_up_names(draft.foreign_names()).await?;
        found.extend(own_domain.map(|sid| (OWN_DOMAIN.to_owned(), sid)));
        let (mut draft, checked, has_secret, mut warnings, (differences, differences_count)) = aside(move || {
            draft.resolve(&found)?;
            if draft.changes_id_map() {
                draft.check_id_map(&found, &host_ids())?;
            }
            draft.check_shared_ids()?;
            // The nodes have followed their files so far, so an import lifts no restriction.
            if !imports {
                draft.check_restrictions(host_knows)?;
            }
            warnings.extend(draft.shared_id_warnings());
            let has_secret = draft.changed().any(|(_, after)| after.is_some_and(Record::has_secret));
            let (checked, differences) = (to_be_checked(&draft), differences(&draft));
            Ok::<_, Refusal>((draft, checked, has_secret, warnings, differences))
        })
        .await??;
        if has_secret {
            self.require_privacy().await?;
        }
        let shares = checked.iter().filter(|record| record.kind == Kind::Share).filter_map(|share| share.parsed(key::ID)).collect();
        // An import changes nothing for the nodes.
        if !imports && !options.plans_only && !checked.is_empty() {
            warnings.extend(self.check_with_members(checked, &draft).await?);
        }
        self.note_slips_of_storage(&mut draft, options.new_folder.as_deref()).await;
        let outcome = pb::ChangeCatalogResponse { differences, differences_count, warnings, ..Default::default() };
        let values = Vec::from_iter(options.reset_user().and_then(|name| plans::new_password(&draft, name)));
        let author = author.clone();
        aside(move || Drafted::complete(draft, Drafted { outcome, shares, values, ..Drafted::default() }, &author, imports)).await
    }

    fn edit(&self, draft: &mut Draft, edit: &Edit) -> Result<(), Refusal> {
        match edit {
            Edit::Asked(Change::Add(record)) => draft.add(record),
            Edit::Asked(Change::Set(record)) => self.refuse_if_in_files(draft, record).and_then(|()| draft.set(record)),
            Edit::Asked(Change::Remove(record)) => self.refuse_if_in_files(draft, record).and_then(|()| draft.remove(record)),
            Edit::Asked(Change::Document(text)) => draft.apply(&document::read(text)?),
            Edit::Asked(Change::ImportFiles(_)) => Ok(()),
            Edit::Undo(number) => draft.undo(*number),
        }?;
        let (rule_level, now) = (self.coordinator.progress().borrow().rule_level, identity::domain::now());
        draft.add_keys_of_new_shares(rule_level);
        draft.note_vacated_folders(now, rule_level);
        draft.delay_deletions(now);
        if !draft.files_imported() {
            draft.changed().filter_map(|(_, after)| after).try_for_each(|record| self.check_against_files(record))?;
        }
        draft.check(&self.file_shares())
    }

    /// The SIDs of names that the domain, the file of users or Windows itself knows. It fails if
    /// the domain of a name does not answer.
    pub(super) async fn look_up_names(&self, names: BTreeSet<String>) -> Result<BTreeMap<String, Sid>, Status> {
        let nobody = (identity::auth::ServerNames::new(""), identity::auth::Users::default());
        let accounts = self
            .front
            .as_ref()
            .map_or(identity::Accounts { names: &nobody.0, users: &nobody.1, domain: None }, super::Front::accounts);
        let (names, mut found) = (Vec::from_iter(names), BTreeMap::new());
        // The domain is asked for `other.example\staff` as `staff@other.example`. Any user may have
        // that logon name, so the account's own name has to match too.
        let fits = |written: &str, found: &str| {
            written.split_once('\\').is_none_or(|(_, name)| name.is_empty() || lease::case::same(name, found))
        };
        // The domain is asked for so many at a time.
        for names in names.chunks(64) {
            let queries: Vec<Query> = names.iter().map(|name| Query::of_name(name)).collect();
            for ((name, query), mut named) in names.iter().zip(&queries).zip(look_up(accounts, &queries, false).await) {
                let failed = |why: String| {
                    Status::failed_precondition(format!(
                        "cannot look up {} in its domain: {why}. Try again later, or write a SID. Nothing was changed",
                        quoted(name)
                    ))
                };
                if let Some(domain) = accounts.domain() {
                    // The host's names are case-sensitive, and a query is in capitals. So ask again
                    // with the name as it was written.
                    if let Some(of_host) = domain.account_on_host(name).await.map_err(|error| failed(error.to_string()))? {
                        named = Some(choose_account(name, named, of_host)?);
                    }
                    if named.is_none()
                        && let Some(why) = domain.lookup_problem(query)
                    {
                        return Err(failed(why));
                    }
                }
                found.extend(named.filter(|named| fits(name, &named.name)).map(|named| (name.clone(), named.sid)));
            }
        }
        Ok(found)
    }

    /// Fails if the nodes talk plain text beyond the loopback interface.
    pub(crate) async fn require_privacy(&self) -> Result<(), Status> {
        let own = [Some(self.config.listen), self.config.admin].into_iter().flatten().map(|address| address.to_string());
        let mut addresses = own.chain(self.members().await?.into_iter().map(|member| member.member.address));
        match addresses.find(|address| self.options.tls.is_none() && !rpc::tls::is_loopback(address)) {
            None => Ok(()),
            Some(address) => Err(Status::failed_precondition(format!(
                "the cluster talks plain text at {address}, so password hashes and keys would cross the network unprotected: set tls on all nodes. \
                 Nothing was changed"
            ))),
        }
    }
}

/// True if this node's host gives the name a uid. It blocks.
fn host_knows(name: &str) -> Result<bool, Refusal> {
    let failed = |error| Refusal::Conflict(format!("the host's name service has failed for {}: {error}", quoted(name)));
    Ok(identity::unix::user_on_host(name).map_err(failed)?.is_some())
}

/// The records that each node has to look at, without secrets: changed shares and addresses, and new names while the files still count.
fn to_be_checked(draft: &Draft) -> Vec<Record> {
    let files_count = !draft.files_imported();
    let checked = draft.changed().filter_map(|(before, after)| {
        let after = after?;
        let is_new_name = files_count && before.is_none() && matches!(after.kind, Kind::User | Kind::Group);
        let is_whole = matches!(after.kind, Kind::Share | Kind::Address);
        is_whole.then(|| after.clone()).or_else(|| is_new_name.then(|| Record::new(after.kind, &after.name)))
    });
    checked.collect()
}

/// The account that a name in a list means, if the host of a Unix realm has one of that name.
/// `known` is what the name means without regard to case.
fn choose_account(written: &str, known: Option<Named>, of_host: Named) -> Result<Named, Status> {
    match known {
        Some(known) if known.name == written && known.domain != of_host.domain => Ok(known),
        Some(known) if known.domain != of_host.domain => Err(Status::invalid_argument(format!(
            "{} is ambiguous: write {} for the host's account, or {} for {}. Nothing was changed",
            quoted(written),
            quoted(&format!("{}@{}", of_host.name, of_host.domain)),
            quoted(&known.name),
            known.sid
        ))),
        Some(_) | None => Ok(of_host),
    }
}
