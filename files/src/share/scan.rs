//! Counts a share's files by owner and by top folder (docs/quotas.md).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use identity::Sid;
use identity::unix::UnixId;
use policy::Descriptor;
use prost::Message as _;
use rpc::proto::v1 as pb;
use storage::{Kind, SmbPath, StoredOwner, TreeEntry, TreeFolder, TreeWalk, Volume};

use super::security::Ids;
use super::{Share, top};
use crate::base::Cost;

/// The scan works for this time, and then pauses so many times as long as the work took. Slow
/// storage thus gets fewer calls.
const SLICE: Duration = Duration::from_millis(50);
const PAUSE_FACTOR: u32 = 3;
/// The most users, top folders and quotas in a result. Further ones are summed up under one name.
const ROWS_MAX: usize = 100_000;
const OTHERS: &str = "(others)";
const NO_OWNER: &str = "(no owner)";

/// The bytes and the number of files.
type Sum = (u64, u64);

/// A scan between two slices.
struct Count {
    walk: TreeWalk,
    /// The folder that is being counted, and its files that are left.
    folder: Option<(SmbPath, Vec<TreeEntry>)>,
    /// The names of a path that say which top folder or home it is in.
    top_names: std::ops::Range<usize>,
    owners: BTreeMap<Option<Sid>, Sum>,
    folders: BTreeMap<String, Sum>,
    unread_folders: u64,
    limited_folders: Vec<String>,
}

fn sid_of(owner: &StoredOwner) -> Option<Sid> {
    let stored = if owner.descriptor.is_empty() { None } else { Sid::decode(&Descriptor::stored(&owner.descriptor).owner) };
    stored.or(owner.uid.map(|uid| UnixId::User(uid).sid()))
}

fn add<K: Ord>(sums: &mut BTreeMap<K, Sum>, key: K, others: impl FnOnce() -> K, (bytes, files): Sum) {
    let key = if sums.len() < ROWS_MAX || sums.contains_key(&key) { key } else { others() };
    let sum = sums.entry(key).or_default();
    *sum = (sum.0.saturating_add(bytes), sum.1 + files);
}

fn largest_first(sums: BTreeMap<String, Sum>) -> Vec<pb::SpaceUse> {
    let mut rows: Vec<_> = sums.into_iter().map(|(name, (bytes, files))| pb::SpaceUse { name, bytes, files }).collect();
    rows.sort_by_key(|row| std::cmp::Reverse(row.bytes));
    rows
}

impl Count {
    /// Works for one slice. True once the scan is complete. The call blocks.
    fn advance(&mut self, volume: &Volume) -> storage::Result<bool> {
        let until = Instant::now() + SLICE;
        while Instant::now() < until {
            let (path, left) = match self.folder.take() {
                Some((path, left)) => (path, Some(left)),
                None => match self.walk.next_folder() {
                    Some(path) => (path, None),
                    None => return Ok(true),
                },
            };
            match self.count_folder(volume, path, left, until) {
                Err(storage::Error::AccessDenied) => self.unread_folders += 1,
                // A client has just deleted the folder.
                Ok(()) | Err(storage::Error::NotFound) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(false)
    }

    fn count_folder(
        &mut self,
        volume: &Volume,
        path: SmbPath,
        left: Option<Vec<TreeEntry>>,
        until: Instant,
    ) -> storage::Result<()> {
        let Some(folder) = volume.tree_folder(&path)? else { return Ok(()) };
        let mut left = left.map_or_else(|| self.enter(&path, &folder), Ok)?;
        let top_names = path.names().get(self.top_names.clone());
        let mut sum = Sum::default();
        while let Some(entry) = left.pop() {
            if let Some((stat, owner)) = folder.scan_file(&entry.name)? {
                // Each of several hard links gets its part of the file.
                let bytes = stat.size / u64::from(stat.links.max(1));
                add(&mut self.owners, sid_of(&owner), || None, (bytes, 1));
                sum = (sum.0.saturating_add(bytes), sum.1 + 1);
            }
            if Instant::now() > until {
                break;
            }
        }
        if top_names.is_some() || sum.1 > 0 {
            let name = top_names.unwrap_or_default().iter().map(storage::Name::as_str).collect::<Vec<_>>().join("/");
            add(&mut self.folders, name, || OTHERS.to_owned(), sum);
        }
        self.folder = (!left.is_empty()).then_some((path, left));
        Ok(())
    }

    /// Lists a folder, and returns its files.
    fn enter(&mut self, path: &SmbPath, folder: &TreeFolder<'_>) -> storage::Result<Vec<TreeEntry>> {
        folder.mark_acl()?;
        let mut entries = folder.entries()?;
        self.walk.enter(path, &entries, |_| true);
        if path.names().len() > self.top_names.start && self.limited_folders.len() < ROWS_MAX && folder.has_own_quota()? {
            self.limited_folders.push(path.to_string());
        }
        entries.retain(|entry| entry.kind == Some(Kind::File));
        Ok(entries)
    }
}

impl Share {
    /// Counts the share's files, and stores the result for all nodes.
    pub(crate) async fn scan(self: &Arc<Self>, ids: &Ids) -> storage::Result<()> {
        let config = self.config();
        let fixed = top(config.fixed_top(), None).ok_or(storage::Error::InvalidName)?;
        let begun = identity::domain::now();
        let started = Instant::now();
        let mut count = Count {
            walk: TreeWalk::new(SmbPath::default().below(&fixed)),
            folder: None,
            top_names: fixed.len()..config.top.len().max(fixed.len() + 1),
            owners: BTreeMap::new(),
            folders: BTreeMap::new(),
            unread_folders: 0,
            limited_folders: Vec::new(),
        };
        loop {
            // The storage may be gone, and a count of its remains would be far too low.
            if self.is_withdrawn() {
                return Err(storage::Error::Unavailable);
            }
            let volume = self.volume.clone();
            let slice = Instant::now();
            let is_complete;
            (is_complete, count) = self.run(Cost::Long, move || Ok((count.advance(&volume)?, count))).await?;
            if is_complete {
                break;
            }
            tokio::time::sleep(slice.elapsed() * PAUSE_FACTOR).await;
        }

        let scan = pb::SpaceScan {
            begun,
            seconds: started.elapsed().as_secs(),
            limited_uids: self.limited_uids(count.owners.keys().flatten()).await?,
            users: largest_first(by_name(count.owners, ids).await),
            folders: largest_first(count.folders),
            unread_folders: count.unread_folders,
            limited_folders: count.limited_folders,
        };
        let volume = self.volume.clone();
        self.run(Cost::Long, move || volume.store_scan(config.share.get(), &scan.encode_to_vec())).await
    }

    /// The uids among these owners that have a disk quota.
    async fn limited_uids(&self, owners: impl Iterator<Item = &Sid>) -> storage::Result<Vec<u32>> {
        let mut limited = Vec::new();
        for owner in owners.filter(|_| self.volume.is_unix() && !self.volume.mount().is_remote()) {
            if let Some(UnixId::User(uid)) = UnixId::of(owner.as_bytes())
                && self.quota_of_uid(uid).await?.is_some()
            {
                limited.push(uid);
            }
        }
        Ok(limited)
    }

    /// None also if the node may not read such quotas, for which the share has its own warning.
    pub(crate) async fn quota_of_uid(&self, uid: u32) -> storage::Result<Option<storage::Quota>> {
        let volume = self.volume.clone();
        match self.run(Cost::Long, move || volume.open_existing(&SmbPath::default())?.user_quota(uid)).await {
            Err(storage::Error::AccessDenied) => Ok(None),
            quota => quota,
        }
    }

    /// The last scan of any node. A damaged one counts as none, so that the next scan replaces it.
    pub(crate) async fn last_scan(&self) -> storage::Result<Option<pb::SpaceScan>> {
        let volume = self.volume.clone();
        let id = self.config().share.get();
        self.run(Cost::Long, move || Ok(volume.stored_scan(id)?.and_then(|bytes| pb::SpaceScan::decode(&bytes[..]).ok()))).await
    }
}

/// Joins the files that a user owns by a SID and by a uid.
async fn by_name(owners: BTreeMap<Option<Sid>, Sum>, ids: &Ids) -> BTreeMap<String, Sum> {
    let names = ids.names_of(owners.keys().flatten().cloned().collect()).await;
    let mut users = BTreeMap::new();
    for (owner, sum) in owners {
        let name = owner.map_or_else(|| NO_OWNER.to_owned(), |sid| names.get(&sid).cloned().unwrap_or_else(|| nameless(&sid)));
        add(&mut users, name, || OTHERS.to_owned(), sum);
    }
    users
}

/// The text for an account that has no name.
pub(crate) fn nameless(sid: &Sid) -> String {
    if let Some(UnixId::User(uid)) = UnixId::of(sid.as_bytes()) { format!("uid {uid}") } else { sid.to_string() }
}
