//! `tenure lock list`.

use clap::{Args, Subcommand};
use lease::nfs3::{LockId, Process, address_of};
use lease::{ClientGuid, NfsClient, NfsOwner, NfsOwnerId, OpenId, SessionId};
use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_catalog::hex;
use tenure_common::exit::Failure;
use tenure_common::output::{Report, count, print, table};
use tenure_common::status::file_path::file_key;
use tenure_common::status::leases::{PAGE, file_name};
use tenure_sdk::{Admin, LockFilter};

use super::remote::{Remote, cluster};
use super::value::{self, FileName, client};

/// `tenure file who` shows at most so many locks of a file, as it does opens.
const LOCKS_OF_FILE_MAX: usize = 1000;

/// The subcommands of `tenure lock`.
#[derive(Debug, Subcommand)]
pub enum Lock {
    /// List held and waiting byte-range locks, in order of arrival
    #[command(alias = "ls")]
    List(LockList),
}

/// The arguments of `tenure lock list`.
#[derive(Debug, Args)]
pub struct LockList {
    /// Only locks of this client (32 hexadecimal digits)
    #[arg(long, value_name = "GUID", value_parser = client)]
    pub(crate) client: Option<ClientGuid>,
    /// Only locks on this file: a path as for `file who`, or vol1/<32 hexadecimal digits>
    #[arg(long, value_name = "FILE", value_parser = value::file_name)]
    pub(crate) file: Option<FileName>,
    /// Only lock requests that are waiting
    #[arg(long)]
    pub(crate) waiting: bool,
    /// Show at most this many
    #[arg(long, value_name = "N", default_value = "1000")]
    pub(crate) limit: usize,
    /// Accept the answer of a single node, even if it is behind or cut off from the majority
    #[arg(long)]
    pub(crate) stale: bool,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// One byte-range lock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct LockReport {
    /// The file, as `vol1/<id>`.
    file: String,
    /// Its path, for display.
    name: String,
    /// The first byte.
    offset: u64,
    /// The length in bytes; 0 for a place between two bytes.
    length: u64,
    /// `exclusive` or `shared`.
    kind: &'static str,
    /// Whether it is still waited for.
    waiting: bool,
    /// The open that owns it, as `o5`; none if its owner is one of NFS.
    open: Option<String>,
    /// Its session, as `s17`; none if its owner is one of NFS.
    session: Option<String>,
    /// The owner of NFS, 32 hexadecimal digits; none if it is an open that owns it.
    nfs_owner: Option<String>,
    /// The client of the open or of NFS, 32 hexadecimal digits.
    client: String,
    /// Present if its owner is a process on a client of NFS 3.
    #[serde(skip_serializing_if = "Option::is_none")]
    nfs3: Option<Nfs3Holder>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct Nfs3Holder {
    /// The id with which `tenure file close` ends the process's locks on the file.
    id: String,
    address: String,
    /// The client's number for the process.
    svid: u32,
}

impl Nfs3Holder {
    fn of(entry: &pb::LockEntry) -> Option<Nfs3Holder> {
        let client = NfsClient::from_bytes(entry.client.as_slice().try_into().ok()?);
        let owner = NfsOwnerId::from_bytes(entry.nfs_owner.as_slice().try_into().ok()?);
        let id = LockId::of(&file_key(entry.file.as_ref()?), NfsOwner { client, owner })?;
        Some(Nfs3Holder { id: id.to_string(), address: address_of(client)?, svid: Process::of(owner).0.svid })
    }
}

/// See `tenure lock list`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct LocksReport {
    /// The locks, in the order in which they came.
    locks: Vec<LockReport>,
    /// Whether there are more than were asked for.
    more: bool,
    /// The position in the log that the answer is as new as, at least.
    applied_index: u64,
}

impl LockReport {
    /// The lock of the wire.
    fn new(entry: &pb::LockEntry) -> LockReport {
        let lock = entry.lock.unwrap_or_default();
        let range = lock.range.unwrap_or_default();
        let of_smb = entry.nfs_owner.is_empty();
        LockReport {
            file: entry.file.as_ref().map(file_name).unwrap_or_default(),
            name: entry.name.clone(),
            offset: range.offset,
            length: range.length,
            kind: if lock.exclusive { "exclusive" } else { "shared" },
            waiting: entry.waiting,
            open: of_smb.then(|| OpenId::new(entry.open).to_string()),
            session: of_smb.then(|| SessionId::new(entry.session).to_string()),
            nfs_owner: (!of_smb).then(|| hex(&entry.nfs_owner)),
            client: hex(&entry.client),
            nfs3: Nfs3Holder::of(entry),
        }
    }

    /// The open, or the owner of NFS.
    fn owner_for_people(&self) -> String {
        if let Some(Nfs3Holder { id, address, .. }) = &self.nfs3 {
            return format!("{id} (NFS 3 at {address})");
        }
        let nfs = self.nfs_owner.as_ref().map(|owner| format!("nfs {owner}"));
        self.open.clone().or(nfs).unwrap_or_default()
    }

    /// `10-19`: the first and the last byte; `at 10` if there is none between.
    fn range_for_people(&self) -> String {
        match self.length {
            0 => format!("at {}", self.offset),
            length => format!("{}-{}", self.offset, self.offset.saturating_add(length - 1)),
        }
    }
}

/// See `tenure lock list`.
pub(super) async fn list(cluster: &Admin, asked: &LockList) -> Result<LocksReport, Failure> {
    let file = super::file::find::one(cluster, asked.file.as_ref(), asked.stale).await?;
    let filter = LockFilter { client: asked.client, file, waiting: asked.waiting, stale: asked.stale };
    matching(cluster, &filter, asked.limit).await
}

async fn matching(cluster: &Admin, filter: &LockFilter, limit: usize) -> Result<LocksReport, Failure> {
    let mut report = LocksReport { locks: Vec::new(), more: false, applied_index: 0 };
    let mut token = String::new();
    loop {
        let page = cluster.locks(filter, PAGE, &token).await.map_err(Failure::unanswered)?;
        report.applied_index = page.applied_index;
        report.locks.extend(page.locks.iter().map(LockReport::new));
        token = page.next_page_token;
        if token.is_empty() || report.locks.len() > limit {
            report.more = !token.is_empty() || report.locks.len() > limit;
            report.locks.truncate(limit);
            return Ok(report);
        }
    }
}

/// The first locks on a stream of a file, for `tenure file who`.
pub(super) async fn on_file(cluster: &Admin, file: &pb::FileKey, stale: bool) -> Result<Vec<LockReport>, Failure> {
    let filter = LockFilter { file: Some(file_key(file)), stale, ..LockFilter::default() };
    let mut locks = matching(cluster, &filter, LOCKS_OF_FILE_MAX).await?.locks;
    // A filter without a stream lets the locks of all streams through.
    let name = file_name(file);
    locks.retain(|lock| lock.file == name);
    Ok(locks)
}

/// Locks as a table.
pub(super) fn table_of(locks: &[LockReport]) -> String {
    let rows = locks.iter().map(|lock| {
        vec![
            lock.name.clone(),
            lock.range_for_people(),
            lock.kind.to_owned(),
            if lock.waiting { "waiting" } else { "held" }.to_owned(),
            lock.owner_for_people(),
            lock.session.clone().unwrap_or_else(|| "-".to_owned()),
            lock.client.clone(),
        ]
    });
    table(&["FILE", "BYTES", "KIND", "STATE", "OWNER", "SESSION", "CLIENT"], rows)
}

impl Report for LocksReport {
    fn for_people(&self) -> String {
        let shown = table_of(&self.locks);
        let number = count(u64::try_from(self.locks.len()).unwrap_or(u64::MAX), "lock");
        match (self.locks.is_empty(), self.more) {
            (true, _) => "No locks".to_owned(),
            (false, true) => format!("{shown}\n\n{number} shown, and there are more (--limit)"),
            (false, false) => format!("{shown}\n\n{number}"),
        }
    }
}

/// `tenure lock`.
pub(crate) async fn run(verb: &Lock) -> Result<(), Failure> {
    let Lock::List(asked) = verb;
    print(&list(&cluster(&asked.remote)?, asked).await?, asked.remote.output)
}

#[cfg(test)]
#[path = "lock_tests.rs"]
mod tests;
