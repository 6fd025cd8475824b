//! The results of everyday tasks, as the commands and the pages for administrators both show them.

use lease::OpenId;
use lease::nfs3::LockId;
use raft::types::NodeId;
use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_catalog::quoted;

use super::{or_dash, past};
use crate::output::{Report, clock, count, size, some_of};

/// The rights of an access mask that concern a file's data (MS-SMB2 2.2.13.1.1).
const RIGHTS: [(u32, &str); 3] = [(0x21, "read"), (0x6, "write"), (0x1_0000, "delete")];

/// One open file or folder.
#[derive(Debug, Serialize)]
pub struct OpenFile {
    /// The id that `tenure file close` takes.
    open: String,
    user: String,
    /// The client's address. Absent while the open waits for a reconnect, as are the next two
    /// fields. The locks of NFS 3 belong to no node.
    address: Option<String>,
    node: Option<String>,
    protocol: Option<&'static str>,
    access: Vec<&'static str>,
    share: String,
    path: String,
}

impl OpenFile {
    pub fn of(entry: pb::OpenFileEntry) -> OpenFile {
        let pb::OpenFileEntry { id, user, path, access, address, node, is_nfs } = entry;
        let ((share, path), is_connected) = (path.split_once('\\').unwrap_or((&path, "")), node != 0);
        OpenFile {
            open: LockId::name_of(OpenId::new(id)),
            user,
            address: (is_connected || is_nfs).then_some(address),
            node: is_connected.then(|| NodeId::new(node).to_string()),
            protocol: (is_connected || is_nfs).then_some(if is_nfs { "NFS" } else { "SMB" }),
            access: RIGHTS.iter().filter(|(bits, _)| access & bits != 0).map(|(_, name)| *name).collect(),
            share: share.to_owned(),
            path: path.replace('\\', "/"),
        }
    }

    /// Id, user, address, node, protocol, access and file.
    pub fn row(&self) -> Vec<String> {
        let address = self.address.clone().unwrap_or_else(|| "disconnected".to_owned());
        let (node, protocol, file) = (or_dash(self.node.as_ref()), or_dash(self.protocol), format!("{}/{}", self.share, self.path));
        vec![self.open.clone(), self.user.clone(), address, node, protocol, self.access.join(", "), file]
    }
}

/// The use of a share's folder, or of one home.
#[derive(Debug, Serialize)]
pub struct Usage {
    pub share: String,
    pub home: Option<String>,
    pub used_bytes: Option<u64>,
    quota_bytes: Option<u64>,
    free_bytes: Option<u64>,
    pub problem: Option<String>,
    /// The time of the scan that has counted the used bytes, where the storage does not.
    pub scanned: Option<String>,
}

impl Usage {
    pub fn of(
        share: &str,
        pb::FolderUsage { home, used_bytes, quota_bytes, free_bytes, problem, scanned }: pb::FolderUsage,
    ) -> Usage {
        let [home, problem] = [home, problem].map(|text| Some(text).filter(|text| !text.is_empty()));
        Usage {
            share: share.to_owned(),
            home,
            used_bytes,
            quota_bytes,
            free_bytes: problem.is_none().then_some(free_bytes),
            problem,
            scanned: scanned.map(|seconds| past::utc(seconds.cast_signed())),
        }
    }

    /// Folder, used bytes, quota, used percentage of the quota, free bytes and a remark.
    pub fn row(&self) -> Vec<String> {
        let folder = self.home.as_ref().map_or_else(|| self.share.clone(), |home| format!("{}/{home}", self.share));
        let percent =
            self.used_bytes.zip(self.quota_bytes).and_then(|(used, quota)| (u128::from(used) * 100).checked_div(quota.into()));
        let full = or_dash(percent.map(|percent| format!("{percent} %")));
        let unenforced = if self.quota_bytes.is_some() { "; the storage does not enforce the size" } else { "" };
        let remark =
            self.problem.clone().or(self.scanned.as_ref().map(|time| format!("scan of {}{unenforced}", past::for_people(time))));
        vec![folder, size(self.used_bytes), size(self.quota_bytes), full, size(self.free_bytes), remark.unwrap_or_default()]
    }
}

/// A snapshot's time in UTC.
pub fn time_of(snapshot: &pb::ShareSnapshot) -> String {
    clock(u64::try_from(snapshot.unix_seconds).unwrap_or(0).saturating_mul(1000))
}

/// The result of `tenure session end`.
#[derive(Debug, Serialize)]
pub struct EndedSessions {
    user: String,
    sessions: u64,
    /// The closed opens of NFS, and the closed opens that waited for a reconnect.
    opens_without_session: u64,
    browser_logons: u64,
    /// The reasons why the user may still have sessions or open files.
    pub problems: Vec<String>,
}

impl From<pb::EndUserSessionsResponse> for EndedSessions {
    fn from(
        pb::EndUserSessionsResponse { user, sessions, opens_without_session, browser_logons, problems }: pb::EndUserSessionsResponse,
    ) -> EndedSessions {
        EndedSessions { user, sessions, opens_without_session, browser_logons, problems }
    }
}

impl Report for EndedSessions {
    fn for_people(&self) -> String {
        let counts = [
            (self.sessions, "SMB session"),
            (self.browser_logons, "browser logon"),
            (self.opens_without_session, "NFS or durable open"),
        ];
        match some_of(counts.into_iter().filter(|(number, _)| *number > 0).map(|(number, noun)| count(number, noun))) {
            none if none.is_empty() && !self.problems.is_empty() => {
                format!("Ended no session and closed no file of {}.", quoted(&self.user))
            }
            none if none.is_empty() => format!("Found no matching session or open file of {}.", quoted(&self.user)),
            ended => format!("Ended {ended} of {}. This does not keep the user from connecting again.", quoted(&self.user)),
        }
    }
}
