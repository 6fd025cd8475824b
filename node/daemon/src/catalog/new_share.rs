//! Adds a share for a purpose and a group, and makes its folder (docs/browser.md).

mod connect;
mod folder;

use std::collections::BTreeSet;
use std::path::{Component, Path};
use std::sync::Arc;

use rpc::proto::v1 as pb;
use rpc::proto::v1::change_catalog_request::Change;
use tenure_catalog::key::{self, Key};
use tenure_catalog::{Kind, Purpose, Record, Refusal, document, folder_of, quoted, truth};
use tenure_common::output::some_of;
use tonic::{Code, Status};

use self::folder::{Found, NewFolder};
use super::{CatalogNode, ChangeOptions, aside};

/// The settings of the share that a request adds.
struct Settings(Vec<pb::CatalogSetting>);

impl Settings {
    fn is_of(setting: &pb::CatalogSetting, key: &Key) -> bool {
        Kind::Share.key(setting.key.trim()).is_ok_and(|(name, _)| name == key.name)
    }

    fn get(&self, key: &Key) -> Option<&str> {
        let setting = self.0.iter().rfind(|setting| Settings::is_of(setting, key))?;
        Some(setting.values.first().map_or("", |value| value.trim()))
    }

    fn set(&mut self, key: &Key, value: &str) {
        self.0.retain(|setting| !Settings::is_of(setting, key));
        self.0.insert(0, pb::CatalogSetting { key: key.name.to_owned(), values: vec![value.to_owned()] });
    }

    /// Sets a key unless the operator has.
    fn set_default(&mut self, key: &Key, value: &str) {
        if self.get(key).is_none() {
            self.set(key, value);
        }
    }

    fn has_unix_permissions(&self) -> bool {
        self.get(key::PERMISSIONS).is_some_and(|value| value.eq_ignore_ascii_case("unix"))
    }

    /// Adds the keys of a purpose. Returns a warning if this node cannot follow them.
    fn add_purpose(&mut self, purpose: Purpose) -> Option<String> {
        if purpose == Purpose::Linux && !self.has_unix_permissions() {
            // The other keys of this purpose count only with Unix permissions.
            if self.get(key::PERMISSIONS).is_some() {
                return None;
            }
            if !files::may_chown() {
                return Some(
                    "the node does not run as root, so the share has Windows permissions in place of Unix ones".to_owned(),
                );
            }
        }
        let has_no_bin = self.get(key::RECYCLE).is_some_and(|age| age.is_empty() || truth(age).is_ok_and(|is_on| !is_on));
        for (key, value) in purpose.keys() {
            if !(has_no_bin && key == key::RECYCLE_EXCEPT) {
                self.set_default(key, value);
            }
        }
        None
    }

    /// Admits the members of a group. An empty name admits every user.
    fn admit(&mut self, group: &str) -> Result<(), Status> {
        if group.is_empty() {
            return Ok(());
        }
        // The catalog drops the separators of a list, and a list without names would admit everybody.
        if !group.chars().any(char::is_alphanumeric) {
            return Err(invalid(format!("{} names no group: write one such as staff", quoted(group))));
        }
        self.0.push(pb::CatalogSetting { key: format!("{}+", key::ALLOW), values: vec![group.to_owned()] });
        Ok(())
    }
}

fn invalid(why: String) -> Status {
    Refusal::Invalid(why).into()
}

#[expect(clippy::needless_pass_by_value, reason = "map_err passes the error so")]
fn unservable(why: String) -> Status {
    Refusal::Conflict(format!("the share cannot be served: {why}")).into()
}

/// The share that a request adds.
fn added_share(request: &mut pb::ChangeWithPlanRequest) -> Result<&mut pb::CatalogRecord, Status> {
    match request.change.as_mut().and_then(|change| change.change.as_mut()) {
        Some(Change::Add(record)) if request.undo == 0 && Kind::named(&record.kind) == Ok(Kind::Share) => Ok(record),
        Some(_) | None => Err(Status::invalid_argument("change: it has to add a share")),
    }
}

impl CatalogNode {
    /// Carries out `CreateShare`, to its end even if the caller leaves.
    pub(crate) async fn create_share(self: &Arc<Self>, request: pb::CreateShareRequest) -> Result<pb::CreateShareResponse, Status> {
        rpc::for_caller(Box::pin(Arc::clone(self).create_share_now(request))).await
    }

    async fn create_share_now(self: Arc<Self>, request: pb::CreateShareRequest) -> Result<pb::CreateShareResponse, Status> {
        let pb::CreateShareRequest { change, purpose, group, parent } = request;
        let mut change = change.unwrap_or_default();
        let purpose = if purpose.trim().is_empty() { None } else { Some(purpose.parse::<Purpose>()?) };
        let share = added_share(&mut change)?;
        let name = tenure_catalog::trimmed_name(&share.name).to_owned();
        let mut settings = Settings(std::mem::take(&mut share.settings));
        let warning = purpose.and_then(|purpose| settings.add_purpose(purpose));
        let group = group.trim();
        settings.admit(group)?;

        let explicit_path = settings.get(key::PATH).filter(|path| !path.is_empty()).map(str::to_owned);
        let has_explicit_path = explicit_path.is_some();
        let mut path = match explicit_path {
            Some(path) => path,
            None => self.default_path(parent.trim(), &name)?,
        };
        if purpose.is_some_and(Purpose::is_personal) && !path.contains("%U") {
            path = format!("{}/%U", path.trim_end_matches('/'));
        }
        settings.set(key::PATH, &path);
        // With Unix permissions, nobody could write to a folder that belongs to the node alone.
        let is_for_group = purpose == Some(Purpose::Linux) || !group.is_empty();
        let needs_group_owner = is_for_group && settings.has_unix_permissions() && !path.contains("%U");
        share.settings = settings.0;

        // An existing share needs no folder. The catalog then refuses the name, or recognises a
        // repeated request.
        let exists = Record::find(&self.newest().await?, Kind::Share, &name).is_some();
        let folder = folder_of(&Record::new(Kind::Share, &name).with(key::PATH, &path));
        let mut response = match folder {
            Some(folder) if folder.is_absolute() && !exists => {
                let owning_group = needs_group_owner.then_some(group);
                Box::pin(self.add_with_folder(change.clone(), &folder, has_explicit_path, owning_group)).await?
            }
            Some(_) | None => self.change_audited(change.clone(), ChangeOptions::default()).await?,
        };
        response.outcome.get_or_insert_default().warnings.extend(warning);
        let is_added = response.awaits_consent == 0 && change.change.is_some_and(|change| !change.dry_run);
        let connect = match Record::find(&self.applied(), Kind::Share, &name) {
            Some(share) if is_added => self.connect_lines(&share).await,
            Some(_) | None => Vec::new(),
        };
        Ok(pb::CreateShareResponse { change: Some(response), connect })
    }

    /// The path of a folder with the share's name in `parent`, or else in the default parent.
    fn default_path(&self, parent: &str, name: &str) -> Result<String, Status> {
        let is_one_name = matches!(Path::new(name).components().collect::<Vec<_>>()[..], [Component::Normal(_)]);
        if !is_one_name || name.contains('%') || name.starts_with('.') {
            return Err(invalid(format!(
                "{} cannot be the name of the share's folder: choose another name, or set a path",
                quoted(name)
            )));
        }
        let parent = if parent.is_empty() { self.parents_for_shares().default } else { Some(parent.into()) };
        let parent = parent.ok_or_else(|| {
            invalid("name the folder on the shared storage in which to make it, as in --in /mnt/cephfs".to_owned())
        })?;
        Ok(parent.join(name).to_string_lossy().into_owned())
    }

    /// Makes a missing folder only once the change has passed its checks and has its consent. An
    /// existing folder keeps its owner and its mode.
    async fn add_with_folder(
        self: &Arc<Self>,
        change: pb::ChangeWithPlanRequest,
        path: &Path,
        has_explicit_path: bool,
        owning_group: Option<&str>,
    ) -> Result<pb::ChangeWithPlanResponse, Status> {
        let found = self.look_for_folder(path).await.map_err(unservable)?;
        if found == Found::NotEmpty && !has_explicit_path {
            let why = format!("the folder {} has files already. To share them, set it as the share's path", path.display());
            return Err(Refusal::Conflict(why).into());
        }
        if found != Found::Nothing {
            let mut added = self.change_audited(change, ChangeOptions::default()).await?;
            if owning_group.is_some() {
                let warning = format!(
                    "the folder {} exists, and keeps its owner and mode: check that the group can write to it",
                    path.display()
                );
                added.outcome.get_or_insert_default().warnings.push(warning);
            }
            return Ok(added);
        }

        // A command has asked for the folder with `--mkdir`, but a page has no such flag.
        let may_be_mistyped = has_explicit_path && rpc::calling_person().is_some();
        let options = ChangeOptions { new_folder: may_be_mistyped.then(|| path.to_owned()), ..ChangeOptions::default() };
        let planned = self.change_audited(change.clone(), ChangeOptions { plans_only: true, ..options.clone() }).await?;
        let gid = match owning_group {
            Some(group) => Some(self.gid_of(group).await?),
            None => None,
        };
        if planned.awaits_consent != 0 || change.change.as_ref().is_some_and(|change| change.dry_run) {
            return Ok(planned);
        }

        self.change_with_new_folders(change, options, vec![NewFolder { path: path.to_owned(), gid }]).await
    }

    /// Carries out a change that applies a document, and makes the missing folders of its new shares.
    pub(super) async fn apply_with_folders(
        self: Arc<Self>,
        change: pb::ChangeWithPlanRequest,
        text: String,
    ) -> Result<pb::ChangeWithPlanResponse, Status> {
        let catalog = self.newest().await?;
        let wanted = aside(move || {
            // The change itself reports the faults of the document.
            let Ok(document) = document::read(&text) else { return BTreeSet::new() };
            if document.needs_existing_folders {
                return BTreeSet::new();
            }
            // The folder of a share that exists must not be made anew: its mount may be missing.
            let new = document.share_folders().filter(|(name, _)| Record::find(&catalog, Kind::Share, name.trim()).is_none());
            new.map(|(_, folder)| folder).filter(|folder| folder.is_absolute()).collect()
        });
        let mut missing = BTreeSet::new();
        for path in wanted.await? {
            let has_new_parent = path.parent().is_some_and(|parent| missing.contains(parent));
            // The members refuse the share of any other folder that cannot be used, and say why.
            if has_new_parent || self.look_for_folder(&path).await == Ok(Found::Nothing) {
                missing.insert(path);
            }
        }
        if missing.is_empty() {
            return self.change_audited(change, ChangeOptions::default()).await;
        }

        let is_dry_run = change.change.as_ref().is_some_and(|change| change.dry_run);
        let mut response =
            self.change_audited(change.clone(), ChangeOptions { plans_only: true, ..ChangeOptions::default() }).await?;
        let paths: Vec<String> = missing.iter().map(|path| path.display().to_string()).collect();
        if response.awaits_consent == 0 && !is_dry_run {
            let folders = missing.into_iter().map(|path| NewFolder { path, gid: None }).collect();
            response = self.change_with_new_folders(change, ChangeOptions::default(), folders).await?;
        }
        response.outcome.get_or_insert_default().warnings.push(format!("new, empty folders for shares: {}", some_of(paths)));
        Ok(response)
    }

    /// Makes the folders, each after its parent, and then the change. Removes them after a refusal.
    async fn change_with_new_folders(
        self: &Arc<Self>,
        change: pb::ChangeWithPlanRequest,
        options: ChangeOptions,
        folders: Vec<NewFolder>,
    ) -> Result<pb::ChangeWithPlanResponse, Status> {
        let mut made = Vec::new();
        let changed = async {
            for folder in folders {
                folder.make().await.map_err(unservable)?;
                tracing::info!(target: "audit", folder = %folder.path.display(), who = rpc::caller_name(), "the node has made the folder of a share");
                made.push(folder);
            }
            self.change_audited(change, options).await
        };
        let changed = changed.await;
        let is_refused = match &changed {
            Ok(changed) => changed.awaits_consent != 0,
            // After DEADLINE_EXCEEDED the change may still be made, so its folders have to stay.
            Err(status) => status.code() != Code::DeadlineExceeded,
        };
        if is_refused {
            for folder in made.into_iter().rev() {
                if !self.may_be_in_use(&folder.path).await {
                    folder.remove().await;
                }
            }
        }
        changed
    }

    /// True if a share uses this folder, or if the catalog cannot be read. Another administrator may
    /// have added such a share meanwhile.
    async fn may_be_in_use(&self, path: &Path) -> bool {
        let Ok(catalog) = self.newest().await else { return true };
        Record::all(&catalog, Kind::Share).any(|share| folder_of(&share).is_some_and(|folder| folder == path))
    }

    async fn gid_of(&self, group: &str) -> Result<u32, Status> {
        if group.is_empty() {
            return Err(invalid("a share for Linux needs a group, to which its folder will belong".to_owned()));
        }
        let sid = match Record::find(&self.applied(), Kind::Group, group) {
            Some(record) => record.parsed("sid"),
            None => self.look_up_names(BTreeSet::from([group.to_owned()])).await?.remove(group),
        };
        let gid = match sid.zip(self.front()) {
            Some((sid, front)) => front.shares.gid_of_group(front.accounts(), sid).await.map_err(Status::failed_precondition)?,
            None => None,
        };
        let why = format!(
            "a share with Unix permissions needs one group with a gid, and {} is none. Give the group a gid first",
            quoted(group)
        );
        gid.ok_or_else(|| Refusal::Conflict(why).into())
    }
}
