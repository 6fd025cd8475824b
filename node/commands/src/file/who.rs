//! `tenure file who`.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use lease::{Access, Incarnation, OpenId, RequestId, Sequence, ServerId, SessionId, Share};
use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_catalog::hex;
use tenure_common::exit::Failure;
use tenure_common::output::{Report, count, table};
use tenure_common::status::leases::{LeaseReport, file_name};
use tenure_sdk::Admin;

use crate::lock::{self, LockReport};
use crate::remote::Remote;
use crate::value;

/// The arguments of `tenure file who`.
#[derive(Debug, Args)]
pub struct FileWho {
    /// share/path, a UNC path, an smb:// address, the path on a drive, on a node or within the
    /// share, or vol1/<32 hexadecimal digits>
    #[arg(value_name = "FILE")]
    pub(crate) file: String,
    /// Accept the answer of a single node, even if it is behind or cut off from the majority
    #[arg(long)]
    pub(crate) stale: bool,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

impl FileWho {
    /// The file, if it is written as its id. What is not quite that is a path.
    pub(crate) fn key(&self) -> Option<lease::FileKey> {
        value::exact_file(&self.file).ok()
    }
}

/// See `tenure file who`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct WhoReport {
    /// The files; one for each stream.
    pub(crate) files: Vec<FileReport>,
    /// The position in the log that the answer is as new as, at least.
    pub(crate) applied_index: u64,
    /// No open file has the path, and no node could check that it exists.
    pub(crate) unchecked: bool,
}

/// One stream of a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct FileReport {
    /// The file, as `vol1/<id>`.
    pub(crate) file: String,
    /// Its path, for display.
    pub(crate) name: String,
    /// Whether it is a directory.
    pub(crate) directory: bool,
    /// Whether it goes when its last open is closed.
    pub(crate) delete_pending: bool,
    /// For how much longer nobody caches writes on it, in milliseconds, since clients of SMB and of NFS have taken it from each other.
    pub(crate) disputed_for_ms: Option<u64>,
    /// Its opens, or the first of them.
    pub(crate) opens: Vec<OpenReport>,
    /// How many opens there are.
    pub(crate) opens_count: u32,
    /// Its leases.
    pub(crate) leases: Vec<LeaseReport>,
    /// What waits, first in first out.
    pub(crate) parked: Vec<ParkedReport>,
    /// Its byte-range locks, or the first of them. A lock of NFS needs no open.
    pub(crate) locks: Vec<LockReport>,
}

/// An open.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct OpenReport {
    /// The open, as `o5`.
    pub(crate) open: String,
    /// Its session, as `s17`; none while it waits for its client to come back.
    pub(crate) session: Option<String>,
    /// The client, 32 hexadecimal digits.
    pub(crate) client: String,
    /// The user, as the SMB server named it.
    pub(crate) user: Option<String>,
    /// The name of a user of the domain, for whom `user` is a SID.
    pub(crate) user_name: Option<String>,
    /// The key of its lease, 32 hexadecimal digits.
    pub(crate) key: Option<String>,
    /// Its legacy oplock: `level II`, `exclusive` or `batch`.
    pub(crate) oplock: Option<&'static str>,
    /// Its delegation: `read delegation` or `write delegation`.
    pub(crate) delegation: Option<&'static str>,
    /// What its SMB server does through it without asking the cluster: `read`, or `write`, which includes reading.
    pub(crate) free_use: Option<&'static str>,
    /// What it may do, as the bits of SMB in hexadecimal.
    pub(crate) access: String,
    /// Which of that touches data, as letters of `RWD`.
    pub(crate) may: String,
    /// What it lets others do, as letters of `RWD`.
    pub(crate) share: String,
    /// Whether it survives the loss of its connection: `durable` or `persistent`.
    pub(crate) durable: Option<&'static str>,
    /// While it waits for its client to come back: when it is closed, in milliseconds of log time.
    pub(crate) waits_until_ms: Option<u64>,
}

/// A request that waits.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct ParkedReport {
    /// The request, as `srv4.i7.q9`.
    pub(crate) request: String,
    /// The client, 32 hexadecimal digits; none of what is done without an open.
    pub(crate) client: Option<String>,
    /// What it asks for.
    pub(crate) what: String,
}

/// The rights that share modes are about, as letters.
fn letters(access: u32) -> String {
    let (read, write) = (Access::READ_DATA | Access::EXECUTE, Access::WRITE_DATA | Access::APPEND_DATA);
    let rights = [('R', read), ('W', write), ('D', Access::DELETE)];
    rights.into_iter().filter(|(_, bits)| access & bits != 0).map(|(letter, _)| letter).collect()
}

impl OpenReport {
    fn new(entry: &pb::OpenEntry) -> OpenReport {
        OpenReport {
            open: OpenId::new(entry.open).to_string(),
            session: (entry.session > 0).then(|| SessionId::new(entry.session).to_string()),
            client: hex(&entry.client),
            user: entry.user.clone(),
            user_name: None,
            key: entry.key.as_deref().map(hex),
            oplock: match entry.oplock() {
                pb::OplockLevel::Unspecified => None,
                pb::OplockLevel::Ii => Some("level II"),
                pb::OplockLevel::Exclusive => Some("exclusive"),
                pb::OplockLevel::Batch => Some("batch"),
            },
            delegation: match entry.delegation() {
                pb::Delegation::Unspecified => None,
                pb::Delegation::Read => Some("read delegation"),
                pb::Delegation::Write => Some("write delegation"),
            },
            free_use: match entry.free() {
                pb::FreeUseKind::Unspecified => None,
                pb::FreeUseKind::Read => Some("read"),
                pb::FreeUseKind::Write => Some("write"),
            },
            access: format!("{:#010x}", entry.access),
            may: letters(entry.access),
            share: Share(u8::try_from(entry.share).unwrap_or_default()).to_string(),
            durable: entry.durable.as_ref().map(|durable| if durable.persistent { "persistent" } else { "durable" }),
            waits_until_ms: entry.waits_until_ms,
        }
    }
}

impl ParkedReport {
    fn new(entry: &pb::ParkedEntry) -> ParkedReport {
        let request = RequestId {
            server: ServerId::new(entry.server),
            incarnation: Incarnation::new(entry.incarnation),
            sequence: Sequence::new(entry.sequence),
        };
        ParkedReport {
            request: request.to_string(),
            client: (!entry.client.is_empty()).then(|| hex(&entry.client)),
            what: entry.what.clone(),
        }
    }
}

impl FileReport {
    /// The file of the wire; `now` is log time in milliseconds.
    fn new(entry: &pb::FileEntry, now: u64) -> FileReport {
        FileReport {
            file: entry.file.as_ref().map(file_name).unwrap_or_default(),
            name: entry.name.clone(),
            directory: entry.directory,
            delete_pending: entry.delete_pending,
            disputed_for_ms: entry.disputed_until_ms.map(|until| until.saturating_sub(now)),
            opens: entry.opens.iter().map(OpenReport::new).collect(),
            opens_count: entry.opens_count,
            leases: entry.leases.iter().map(|lease| LeaseReport::new(lease, now)).collect(),
            parked: entry.parked.iter().map(ParkedReport::new).collect(),
            locks: Vec::new(),
        }
    }

    /// The lease of an open, as it stands, or its oplock or delegation.
    fn caching_of(&self, open: &OpenReport) -> String {
        let lease = self.leases.iter().find(|lease| open.key.as_ref() == Some(&lease.key) && lease.client == open.client);
        match (lease, open.oplock.or(open.delegation)) {
            (Some(lease), _) => lease.state_for_people(),
            (None, Some(own)) => own.to_owned(),
            (None, None) => "-".to_owned(),
        }
    }
}

/// See `tenure file who`.
pub(crate) async fn who(cluster: &Admin, asked: &FileWho) -> Result<WhoReport, Failure> {
    let (answer, exists) = if let Some(key) = asked.key() {
        (cluster.who_has(&key, asked.stale).await.map_err(Failure::unanswered)?, false)
    } else {
        let named = super::find::named(cluster, &asked.file, asked.stale).await?;
        (named.open, !named.existing.is_empty())
    };
    let unchecked = !exists && asked.key().is_none() && answer.files.is_empty();
    let mut files: Vec<FileReport> = answer.files.iter().map(|entry| FileReport::new(entry, answer.log_time_ms)).collect();
    let users = files.iter().flat_map(|file| &file.opens).filter_map(|open| open.user.clone());
    let names = names_of(cluster, users.filter(|user| user.starts_with("S-1-5-21-")).collect()).await;
    for (file, entry) in files.iter_mut().zip(&answer.files) {
        if let Some(key) = entry.file.as_ref().filter(|_| !entry.directory) {
            file.locks = lock::on_file(cluster, key, asked.stale).await?;
        }
    }
    for open in files.iter_mut().flat_map(|file| &mut file.opens) {
        open.user_name = open.user.as_ref().and_then(|sid| names.get(sid)).cloned();
    }
    Ok(WhoReport { files, applied_index: answer.applied_index, unchecked })
}

/// Asks all nodes, since only the one that has seen a user's ticket may know the name.
async fn names_of(cluster: &Admin, sids: BTreeSet<String>) -> BTreeMap<String, String> {
    let mut names = BTreeMap::new();
    if !sids.is_empty()
        && let Ok((_, nodes)) = tenure_common::status::nodes::members(cluster).await
    {
        let mut answers: FuturesUnordered<_> =
            nodes.values().map(|node| cluster.look_up_sids(node, sids.iter().cloned().collect())).collect();
        while names.len() < sids.len()
            && let Some(answer) = answers.next().await
        {
            names.extend(sids.iter().cloned().zip(answer.unwrap_or_default()).filter(|(_, name)| !name.is_empty()));
        }
    }
    names
}

impl OpenReport {
    /// `s17`, `s17 durable`, or `away, durable` while it waits for its client to come back.
    fn session_for_people(&self) -> String {
        match (&self.session, self.durable) {
            (Some(session), None) => session.clone(),
            (Some(session), Some(durable)) => format!("{session} {durable}"),
            (None, durable) => format!("away, {}", durable.unwrap_or("kept")),
        }
    }
}

impl Report for FileReport {
    fn for_people(&self) -> String {
        let mut kind = if self.directory { "directory, ".to_owned() } else { String::new() };
        if self.delete_pending {
            kind += "to be deleted, ";
        }
        if let Some(left) = self.disputed_for_ms {
            kind = format!("{kind}only read caching is granted for the next {} s, ", left.div_ceil(1000));
        }
        let opens = self.opens.iter().map(|open| {
            let session = open.session_for_people();
            let (user, may) = (
                open.user_name.as_deref().or(open.user.as_deref()).unwrap_or("-"),
                if open.may.is_empty() { "-" } else { &open.may },
            );
            let free = open.free_use.unwrap_or("-");
            let who = [&open.open, user, &self.caching_of(open), may, &open.share, &session, free, &open.client];
            who.map(str::to_owned).into()
        });
        let mut text =
            format!("{} ({kind}{})\n", tenure_common::output::printable(&self.name), tenure_common::output::printable(&self.file));
        text += &table(&["OPEN", "USER", "CACHES", "ACCESS", "SHARES", "SESSION", "FREE USE", "CLIENT"], opens);
        if !self.locks.is_empty() {
            text = format!("{text}\n\n{}", lock::table_of(&self.locks));
        }
        if !self.parked.is_empty() {
            let parked = self.parked.iter().map(|parked| {
                let client = parked.client.clone().unwrap_or_else(|| "-".to_owned());
                vec![parked.request.clone(), parked.what.clone(), client]
            });
            text = format!("{text}\n\n{}", table(&["WAITING", "WHAT", "CLIENT"], parked));
        }
        let (shown, all) = (self.opens.len(), u64::from(self.opens_count));
        if shown as u64 == all { text } else { format!("{text}\n\n{shown} of {} shown", count(all, "open")) }
    }
}

impl Report for WhoReport {
    fn for_people(&self) -> String {
        if self.unchecked {
            return "Nobody has a file with this path open. No node could check that the file exists".to_owned();
        }
        if self.files.is_empty() {
            return "Nobody has the file open".to_owned();
        }
        self.files.iter().map(Report::for_people).collect::<Vec<_>>().join("\n\n")
    }
}

#[cfg(test)]
#[path = "who_tests.rs"]
mod tests;
