//! Finds the opens and locks of other clients that block a user who has the permissions.

use identity::Accounts;
use identity::domain::{Query, look_up};
use lease::{Access, FileId, FileInfo, FileKey, LeaseInfo, LockInfo, LockOwner, OpenInfo, OplockLevel, Share};
use raft::Consistency;
use rpc::proto::v1 as pb;
use tonic::Status;

use crate::catalog::CatalogNode;

/// The rights with which an open's share mode counts (MS-FSA 2.1.5.1.2.2).
const DATA_ACCESS: u32 = Access::READ_DATA | Access::EXECUTE | Access::WRITE_DATA | Access::APPEND_DATA | Access::DELETE;

const IN_QUARANTINE: &str = "The file is in quarantine, because a node that has lost it may still change it. Every open waits until \
    that node's calls to the storage have returned, or it is fenced. tenure status names the node.";

/// An open whose share mode forbids an action. One that is surely in use comes first.
fn conflicting_open<'a>(file: &'a FileInfo, action: &str) -> Option<&'a OpenInfo> {
    let needed = match action {
        "read" => Share::READ,
        // No share mode of a folder keeps a user from adding a file.
        "write" if file.directory => return None,
        "write" => Share::WRITE,
        _ => Share::DELETE,
    };
    let conflicting = file.opens.iter().filter(|open| open.access.0 & DATA_ACCESS != 0 && open.share.0 & needed == 0);
    conflicting.min_by_key(|open| may_be_cached(file, open))
}

/// An open that conflicts with the share mode of a program like Office, which lets others only read.
fn other_writer<'a>(file: &'a FileInfo, action: &str) -> Option<&'a OpenInfo> {
    if file.directory || action == "delete" {
        return None;
    }
    let writers = file.opens.iter().filter(|open| open.access.0 & (Access::WRITE_DATA | Access::APPEND_DATA | Access::DELETE) != 0);
    writers.min_by_key(|open| may_be_cached(file, open))
}

/// True if the client may keep this open after its program has closed the file. A break ends such
/// an open, and only the client knows whether it is one.
fn may_be_cached(file: &FileInfo, open: &OpenInfo) -> bool {
    let is_own = |lease: &&LeaseInfo| open.key == Some(lease.key) && lease.client == open.client;
    open.oplock == OplockLevel::Batch || file.leases.iter().filter(is_own).any(|lease| lease.state.handles())
}

/// The end of a sentence on an open that may be only a cached handle.
fn caveat(file: &FileInfo, open: &OpenInfo) -> &'static str {
    if may_be_cached(file, open) { ", unless its program has closed the file by now" } else { "" }
}

fn is_disconnected_persistent(open: &OpenInfo) -> bool {
    open.session.is_none() && open.durable.as_ref().is_some_and(|durable| durable.persistent)
}

/// The first lock that forbids an action on its bytes. Any lock forbids writing, and an exclusive one also reading.
fn conflicting_lock<'a>(locks: &'a [LockInfo], action: &str) -> Option<&'a LockInfo> {
    locks.iter().find(|held| !held.waiting && (action == "write" || action == "read" && held.lock.exclusive))
}

/// Names an open and its user. The table knows a user of the domain only by the SID.
async fn described(accounts: Accounts<'_>, open: &OpenInfo) -> String {
    let mut user = open.user.as_deref().unwrap_or("an unnamed user").to_owned();
    if let Ok(sid) = user.parse()
        && let Some(named) = look_up(accounts, &[Query::Sid(sid)], false).await.pop().flatten()
    {
        user = format!("{}\\{}", named.domain, named.name);
    }
    let state = if open.session.is_none() { ", which waits for its client to reconnect," } else { "" };
    format!("open {} of {user}{state}", open.id)
}

fn overrule(verdict: &mut pb::AccessVerdict, word: &str, cause: &str, reason: String) {
    word.clone_into(&mut verdict.verdict);
    cause.clone_into(&mut verdict.cause);
    verdict.reason = reason;
}

impl CatalogNode {
    /// Changes each verdict that a quarantine, an open or a lock restricts further.
    pub(super) async fn apply_conflicts(
        &self,
        accounts: Accounts<'_>,
        (file, folder): (FileKey, FileId),
        verdicts: &mut [pb::AccessVerdict],
    ) -> Result<(), Status> {
        let read = move |state: &lease::State| {
            let found = state.file_info(&file).map(|info| (info, state.locks_on(&file), state.is_kept_from_all(&file)));
            (state.is_file_quarantined(&file, folder), found)
        };
        let (is_quarantined, found) =
            self.coordinator.read(Consistency::Stale, read).await.map_err(|why| rpc::status::unavailable(&why))?;
        if is_quarantined {
            for verdict in verdicts.iter_mut().filter(|verdict| verdict.verdict != "no") {
                overrule(verdict, "no", "quarantine", IN_QUARANTINE.to_owned());
            }
        }
        let Some((file, locks, is_kept)) = found else { return Ok(()) };
        for verdict in verdicts.iter_mut().filter(|verdict| verdict.verdict != "no") {
            let action = verdict.action.as_str();
            let (word, cause, reason) = if file.delete_pending {
                ("no", "open", "The file is deleted, and goes when its last open is closed.".to_owned())
            } else if let Some(open) = file.opens.iter().find(|open| is_kept && is_disconnected_persistent(open)) {
                ("no", "open", format!("The {} is persistent, and keeps every other open out.", described(accounts, open).await))
            } else if let Some(open) = conflicting_open(&file, action) {
                let unless = caveat(&file, open);
                ("no", "open", format!("The {} lets no other open {action}{unless}.", described(accounts, open).await))
            } else if let Some(held) = conflicting_lock(&locks, action) {
                let owner = match file.opens.iter().find(|open| held.owner == LockOwner::Open(open.id)) {
                    Some(open) => format!("The {}", described(accounts, open).await),
                    None => "An NFS client".to_owned(),
                };
                let range = held.lock.range;
                let reaches_end = range.offset.saturating_add(range.length) >= i64::MAX.unsigned_abs();
                let bytes = if reaches_end { "all bytes".to_owned() } else { format!("{} bytes", range.length) };
                ("partly", "lock", format!("{owner} has locked {bytes} from offset {}.", range.offset))
            } else if let Some(open) = other_writer(&file, action) {
                let unless = caveat(&file, open);
                let open = described(accounts, open).await;
                let effect = "That keeps out programs such as Office, which allow no other writer";
                ("partly", "open", format!("The {open} may write or delete{unless}. {effect}."))
            } else {
                continue;
            };
            overrule(verdict, word, cause, reason);
        }
        Ok(())
    }
}
