//! The node's own configuration beside the catalog: the folders that it allows, the records in its files, and their import.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use identity::auth::Users;
use lease::CatalogKey;
use rpc::proto::v1 as pb;
use rustix::fs::Access;
use storage::{History, MountTable, Reach};
use tenure_catalog::{Draft, Kind, Record, Refusal, address_of, folder_of, key, overlap, quoted, user_record};
use tenure_common::config::{Period, share_record};
use tonic::Status;

use super::{CatalogNode, aside};

/// How long the file systems of the changed shares may take to answer.
const FOLDERS_WITHIN: Duration = Duration::from_secs(5);
/// How long a member may take to send its files.
const FILES_WITHIN: Duration = Duration::from_secs(60);
const IMPORT_FIRST: &str =
    "run tenure import files first, which moves the shares, users and addresses of all nodes into the catalog";

/// Runs work on the folders of a change in a thread of its own, which a file system that hangs may
/// keep. The error is for operators.
pub(super) async fn on_own_thread<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    let (done, result) = tokio::sync::oneshot::channel();
    let thread = std::thread::Builder::new().spawn(move || drop(done.send(work())));
    thread.map_err(|error| format!("the node cannot start a thread: {error}"))?;
    match tokio::time::timeout(FOLDERS_WITHIN, result).await {
        Ok(Ok(result)) => result,
        Ok(Err(_)) | Err(_) => Err("the file system of a share in the change does not answer".to_owned()),
    }
}

impl CatalogNode {
    pub(crate) fn file_shares(&self) -> Vec<Record> {
        self.config.shares.iter().map(|(id, share)| share_record(*id, share)).collect()
    }

    pub(super) fn file_addresses(&self) -> Vec<Record> {
        let addresses = self.config.smb.iter().flat_map(|smb| &smb.addresses);
        addresses
            .map(|address| {
                Record::new(Kind::Address, format!("{}/{}", address.ip, address.prefix)).with("interface", &address.interface)
            })
            .collect()
    }

    /// True if the node's files have a record of this name.
    fn is_in_files(&self, kind: Kind, name: &str) -> bool {
        match kind {
            Kind::User | Kind::Group => self.front.as_ref().is_some_and(|front| front.users.is_in_file(name)),
            Kind::Share => self.config.shares.values().any(|share| lease::case::same(&share.name, name)),
            Kind::Address => self.file_addresses().iter().any(|address| address.place() == kind.place(name)),
            Kind::Server
            | Kind::Sid
            | Kind::Cluster
            | Kind::Newcomer
            | Kind::Schedule
            | Kind::Machine
            | Kind::Revoked
            | Kind::Domain
            | Kind::Idmap
            | Kind::DirectoryIds
            | Kind::Computer
            | Kind::Authority
            | Kind::Web
            | Kind::WebLogon
            | Kind::PastChange
            | Kind::Reversal
            | Kind::Vacated
            | Kind::Former
            | Kind::SecretReversal
            | Kind::BackupKey
            | Kind::Token => false,
        }
    }

    /// Explains why an operator cannot change a record that only the files have.
    pub(super) fn refuse_if_in_files(&self, draft: &Draft, asked: &pb::CatalogRecord) -> Result<(), Refusal> {
        let kind = Kind::named(&asked.kind)?;
        if draft.files_imported() || draft.get(kind, &asked.name).is_some() {
            Ok(())
        } else {
            self.check_against_files(&Record::new(kind, &asked.name))
        }
    }

    /// Refuses a record of the catalog whose name is in the files, since its removal would bring the other one back.
    pub(super) fn check_against_files(&self, record: &Record) -> Result<(), Refusal> {
        if self.is_in_files(record.kind, &record.name) {
            return Err(Refusal::Conflict(format!("the name of {record} is in the files of {}: {IMPORT_FIRST}", self.config.node)));
        }
        Ok(())
    }

    /// The folder of a share without symbolic links, if the catalog may name it. It blocks.
    pub(crate) fn allowed_folder(&self, path: &Path) -> Result<PathBuf, String> {
        let real = path.canonicalize().map_err(|error| format!("its folder {} cannot be used: {error}", path.display()))?;
        self.allowed_place(path, real)
    }

    /// Like [`allowed_folder`](Self::allowed_folder), for a folder that need not exist. `real` is
    /// its path without symbolic links.
    pub(super) fn allowed_place(&self, path: &Path, real: PathBuf) -> Result<PathBuf, String> {
        let resolved = |path: &Path| path.canonicalize().or_else(|_| std::path::absolute(path)).unwrap_or_else(|_| path.to_owned());
        // An imported share stays where the node's own file has it. Only a root that may be meant is resolved, since another one may hang.
        let is_of_file = self.config.shares.values().any(|share| share.served.as_ref().is_some_and(|served| served.path == path));
        let is_below = |root: &PathBuf| real.starts_with(root) || path.starts_with(root) && real.starts_with(resolved(root));
        if !is_of_file && !self.config.share_roots.iter().any(is_below) {
            let roots: Vec<String> = self.config.share_roots.iter().map(|root| root.display().to_string()).collect();
            return Err(format!(
                "its folder {} is not below one of the share_roots in the node's configuration ({})",
                real.display(),
                roots.join(", ")
            ));
        }
        let (smb, domain) = (self.config.smb.as_ref(), self.config.smb.as_ref().and_then(|smb| smb.domain.as_ref()));
        let own = [
            ("data folder", Some(&self.config.data)),
            ("saved tables", self.config.backup.folder.as_ref()),
            ("certificates", self.config.tls.as_ref()),
            ("configuration", self.config_file.as_ref()),
            ("file of users", smb.and_then(|smb| smb.users.as_ref())),
            ("keytab", domain.map(|domain| &domain.keytab)),
            ("SID map", domain.and_then(|domain| domain.sid_map.as_ref())),
        ];
        let mounts = MountTable::read().map_err(|error| format!("the node cannot read its list of mounts: {error}"))?;
        let meets = |own: &Path| own.starts_with(&real) || real.starts_with(own) || mounts.overlap(&real, own);
        match own
            .into_iter()
            .find(|(_, own)| own.is_some_and(|own| meets(&resolved(own)) || std::path::absolute(own).is_ok_and(|own| meets(&own))))
        {
            Some((what, _)) => Err(format!("its folder {} is in or around the node's {what}", real.display())),
            None => Ok(real),
        }
    }

    /// Carries out `CheckChange`.
    pub(super) async fn check_change(self: &Arc<Self>, request: pb::CheckChangeRequest) -> pb::CheckChangeResponse {
        let node = Arc::clone(self);
        let refusal = on_own_thread(move || node.check_records(request)).await.err().unwrap_or_default();
        pb::CheckChangeResponse { refusal, serves_smb: self.front.is_some() }
    }

    fn check_records(&self, request: pb::CheckChangeRequest) -> Result<(), String> {
        let records = request.records.unwrap_or_default().records.into_iter();
        let records: Vec<Record> =
            records.filter_map(|record| Some(Record::of_message(Kind::named(&record.kind).ok()?, record))).collect();
        let (file_shares, applied) = (if request.files_imported { Vec::new() } else { self.file_shares() }, self.applied());
        let mut folders = BTreeMap::new();
        let mut moved = Vec::new();
        let mut vacated = request.replaced.clone();
        for record in &records {
            if !request.files_imported {
                self.check_against_files(record).map_err(|refusal| refusal.to_string())?;
            }
            if let Some(other) =
                file_shares.iter().find(|other| record.kind == Kind::Share && other.text("id") == record.text("id"))
            {
                return Err(format!("{other} of the node's file has the id of {record}: {IMPORT_FIRST}"));
            }
            if self.front.is_some() {
                let before = Record::find(&applied, record.kind, &record.name);
                let folder =
                    self.check_served(record, before.as_ref()).map_err(|why| format!("{record} cannot be served: {why}"))?;
                // A share inside another is reached from that one's root, without following a link.
                let Some(folder) = folder.filter(|_| record.text("inside").is_none()) else { continue };
                if before.is_none_or(|before| before.list(key::PATH) != record.list(key::PATH)) {
                    moved.push(record);
                    vacated.extend(record.parsed::<u64>(key::ID));
                } else {
                    vacated.retain(|id| record.parsed(key::ID) != Some(*id));
                }
                folders.insert(record.name.as_str(), folder);
            }
        }
        // The drafting node has compared the paths as they are written. Symbolic links can still make two of them one folder.
        let known = self.real_paths.lock().clone();
        let others: Vec<(Record, PathBuf)> = (Record::all(&applied, Kind::Share).chain(file_shares))
            .filter(|share| {
                share.text("inside").is_none() && !request.replaced.contains(&share.parsed(key::ID).unwrap_or_default())
            })
            .filter_map(|share| Some((known.get(&share.parsed(key::ID)?).cloned().or_else(|| folder_of(&share))?, share)))
            .map(|(path, share)| (share, path))
            .collect();
        let all = folders
            .iter()
            .map(|(name, path)| (path.as_path(), *name))
            .chain(others.iter().map(|(share, path)| (path.as_path(), &*share.name)));
        match overlap(all.collect()).filter(|(outer, inner)| folders.contains_key(outer) || folders.contains_key(inner)) {
            Some((outer, inner)) => Err(format!(
                "the folders of the shares {} and {} overlap through a symbolic link: write the inner path below the outer one",
                quoted(outer),
                quoted(inner)
            )),
            None => self.refuse_second_mounts(&moved, &vacated),
        }
    }

    /// Refuses the `moved` or new shares if they reach another share's files through a mount. The
    /// shares with the `vacated` ids give their folders up.
    fn refuse_second_mounts(&self, moved: &[&Record], vacated: &[u64]) -> Result<(), String> {
        let known = self.front.iter().flat_map(|front| front.shares.reaches());
        let stays = |id: u64| !vacated.contains(&id);
        let mut others: Vec<(String, Arc<Reach>)> = known
            .filter(|(slot, _)| stays(slot.config().share.get()))
            .map(|(slot, reach)| (slot.config().name.clone(), reach))
            .collect();
        for (share, folder) in moved.iter().filter_map(|share| Some((share, folder_of(share)?))) {
            let unusable = |error| format!("the folder of {share} cannot be compared with those of other shares: {error}");
            let reach = Reach::of(&folder).map_err(unusable)?;
            for (name, theirs) in &others {
                if reach.overlaps(theirs).map_err(unusable)? {
                    return Err(format!(
                        "the folders of {share} and share {0} overlap through a mount, so they would not share their locks: \
                         use the path that {0} has for these files",
                        quoted(name)
                    ));
                }
            }
            others.push((share.name.clone(), Arc::new(reach)));
        }
        Ok(())
    }

    /// Checks a share or an address for this node's SMB server. Returns the real folder of a share.
    fn check_served(&self, record: &Record, before: Option<&Record>) -> Result<Option<PathBuf>, String> {
        let stays = |key| before.is_some_and(|before| before.list(key) == record.list(key));
        let ttl = super::super::smb::ttl(&self.config);
        if let Some(address) = address_of(record).filter(|_| record.kind == Kind::Address) {
            let own = [Some(self.config.listen), self.config.smb.as_ref().map(|smb| smb.listen)];
            return match (own.iter().flatten().any(|own| own.ip() == address.ip), ttl < self.config.silence) {
                (true, _) => Err("a pool address must not be a machine's own address".to_owned()),
                (_, true) => Err("a pool needs each break_timeout in the node's configuration to be 10s or more".to_owned()),
                (false, false) => Ok(None),
            };
        }
        if record.parsed("break_timeout").is_some_and(|Period(time)| time < ttl * 2) && !stays("break_timeout") {
            return Err(format!(
                "its break_timeout must be at least {}, twice the time in which the cluster notices a node that hangs",
                Period(ttl * 2)
            ));
        }
        let Some(path) = &folder_of(record) else { return Ok(None) };
        if !stays("snapshots") || !stays("snapshot_every") {
            self.check_snapshots(record, path)?;
        }
        crate::share_snapshots::check_against_ceph(record, before, path)?;
        // An operator has to be able to close a share whose file system hangs or is gone.
        if stays("path") {
            return Ok(Some(self.real_paths.lock().get(&record.parsed("id").unwrap_or_default()).unwrap_or(path).clone()));
        }
        if before.is_none() && path.try_exists().is_ok_and(|exists| !exists) {
            return Err(format!(
                "its folder {} cannot be used, because it does not exist. Check that the storage is mounted there. For a new share, --mkdir makes the folder",
                path.display()
            ));
        }
        let real = self.allowed_folder(path)?;
        if !real.is_dir() {
            return Err(format!("{} is no folder", path.display()));
        }
        if record.text("inside").is_some()
            && History::of(&real).map_err(|error| error.to_string())?.is_established()
            && record.list("inside").last().is_some_and(|outer| path != Path::new(outer))
        {
            return Err(format!(
                "{} has been a share of its own, and the share around it would not find the streams in its .tenure",
                path.display()
            ));
        }
        match rustix::fs::access(&real, Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK) {
            Err(rustix::io::Errno::ROFS) if record.flag(key::READ_ONLY) => Ok(Some(real)),
            Err(rustix::io::Errno::ROFS) => {
                Err(format!("{} is read-only for the node: set read_only=true, or make it writable", path.display()))
            }
            Err(error) => Err(format!("the node's user cannot write to {}: {error}", path.display())),
            Ok(()) => Ok(Some(real)),
        }
    }

    /// Carries out `ReadNodeFiles`. It reads the file of users anew, since the node may not have seen its last change yet.
    pub(super) async fn node_files(&self) -> Result<pb::ReadNodeFilesResponse, Status> {
        let (file, own) =
            (self.config.smb.as_ref().and_then(|smb| smb.users.clone()), [self.file_shares(), self.file_addresses()].concat());
        let records = aside(move || {
            let users =
                file.as_deref().map(Users::load).transpose().map_err(|error| Status::failed_precondition(error.to_string()))?;
            let users = users.map(|users| users.with_hashes()).unwrap_or_default();
            Ok::<_, Status>(own.into_iter().chain(users.iter().map(user_record)).map(Record::into_message).collect())
        });
        let records = Some(pb::CatalogRecords { records: records.await?? });
        Ok(pb::ReadNodeFilesResponse { records, serves_smb: self.front.is_some(), warnings: self.shares_outside_roots() })
    }

    /// One sentence for each share of the node's file that no root allows.
    pub(super) fn shares_outside_roots(&self) -> Vec<String> {
        let served = self.config.shares.values().filter_map(|share| Some((&share.name, &share.served.as_ref()?.path)));
        let outside = served.filter(|(_, path)| !self.config.share_roots.iter().any(|root| path.starts_with(root)));
        outside
            .map(|(name, path)| {
                format!("add {} to share_roots before you delete share {} from the file", path.display(), quoted(name))
            })
            .collect()
    }

    /// Adds the records in the files of all nodes to the draft. Returns warnings.
    pub(super) async fn import_files(&self, draft: &mut Draft) -> Result<Vec<String>, Status> {
        if self.config.smb.as_ref().is_some_and(|smb| smb.users.is_some()) {
            self.require_privacy().await?;
        }
        let others = &self.others.clone().within(FILES_WITHIN);
        let read = |member: raft::MemberStatus| async move {
            let files = if member.node == self.config.node {
                self.node_files().await.map_err(|status| status.message().to_owned())
            } else {
                others.read_node_files(&member.member.address, pb::ReadNodeFilesRequest {}).await.map_err(|error| error.to_string())
            };
            let unread = |why| {
                Refusal::Conflict(format!(
                    "the import compares the files of all nodes, but cannot read those of {}: {why}",
                    member.node
                ))
            };
            files.map(|files| (member.node.to_string(), files)).map_err(unread)
        };
        let files = join_all(self.members().await?.into_iter().map(read)).await.into_iter().collect::<Result<Vec<_>, _>>()?;
        let mut warnings: Vec<String> = files
            .iter()
            .flat_map(|(node, files)| files.warnings.iter().map(move |warning| format!("on {node}, {warning}")))
            .collect();
        let records = aside(move || merge(files)).await??;
        if records.is_empty() {
            warnings.push("the nodes' files have no share, user or address; after the import, none in them counts".to_owned());
        }
        for record in records.into_values() {
            if draft.get(record.kind, &record.name).is_none() {
                draft.put(record);
            }
        }
        draft.put(draft.single(Kind::Cluster).with("files_imported", true));
        Ok(warnings)
    }
}

/// The records of all nodes. They have to agree, because nobody can tell which node is right.
fn merge(files: Vec<(String, pb::ReadNodeFilesResponse)>) -> Result<BTreeMap<CatalogKey, Record>, Refusal> {
    let servers: Vec<String> = files.iter().filter(|(_, files)| files.serves_smb).map(|(node, _)| node.clone()).collect();
    let mut merged = BTreeMap::<CatalogKey, (Record, Vec<String>)>::new();
    for (node, files) in files {
        for message in files.records.unwrap_or_default().records {
            let mut record = Record::of_message(Kind::named(&message.kind)?, message);
            let (known, nodes) = merged.entry(record.place()).or_insert_with(|| (record.clone(), Vec::new()));
            match (known.text("path"), record.text("path")) {
                // A node without an SMB server has only the share's lease settings.
                (None, Some(_)) if known.text("id") == record.text("id") => known.clone_from(&record),
                (Some(_), None) if known.text("id") == record.text("id") => record.clone_from(known),
                _ => {}
            }
            if known.list("interface") != record.list("interface") {
                // Each node then chooses its interface in the address's network.
                known.set_list("interface", Vec::new());
                record.set_list("interface", Vec::new());
            }
            if record.kind != Kind::Address {
                record.name.clone_from(&known.name);
            }
            if *known != record {
                let keys = record.kind.keys().iter().map(|(key, _)| *key).filter(|key| known.list(key) != record.list(key));
                let (key, nodes) = (keys.chain(["name"]).next().unwrap_or_default(), nodes.join(" and "));
                return Err(Refusal::Conflict(format!(
                    "the {key} of {record} differs between {nodes} and {node}: make their files equal"
                )));
            }
            nodes.push(node.clone());
        }
    }
    for (user, nodes) in merged.values().filter(|(record, _)| record.kind == Kind::User) {
        if let Some(node) = servers.iter().find(|node| !nodes.contains(node)) {
            return Err(Refusal::Conflict(format!(
                "{user} is in the file of {}, but not in that of {node}: make their files equal",
                nodes.join(" and ")
            )));
        }
    }
    Ok(merged.into_iter().map(|(key, (record, _))| (key, record)).collect())
}
