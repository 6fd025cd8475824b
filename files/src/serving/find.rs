//! Looks up what an operator names: a path in the shares, as a client's open would, or a group.

use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use futures::future::join_all;
use identity::{Accounts, Sid};
use lease::{FileKey, case};
use rpc::proto::v1 as pb;
use storage::{Error, Name, SmbPath, Threads};
use tenure_boxed::boxed;
use tokio::time::timeout;

use super::{Shares, Slot};
use crate::base::Cost;
use crate::share::security::Ids;

/// How long the file system may take for one step.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// The threads that resolve paths of the host. On a file system that hangs each step keeps one.
static THREADS: LazyLock<Threads> = LazyLock::new(|| Threads::new(16));

/// Carries out `FindFile`.
pub(super) async fn find(shares: &Shares, request: pb::FindFileRequest) -> pb::FindFileResponse {
    let pb::FindFileRequest { share, path } = request;
    let mut places = if share.is_empty() && path.starts_with('/') { on_host(shares, Path::new(&path)).await } else { Vec::new() };
    if places.is_empty() {
        let named = shares.iter().filter(|slot| share.is_empty() || case::same(&slot.config().name, &share));
        places = named.map(|slot| (slot, path.clone())).collect();
    }
    let places = join_all(places.iter().map(|(slot, path)| place(slot, path))).await;
    pb::FindFileResponse { places, has_shares: shares.iter().next().is_some() }
}

impl Shares {
    /// Replaces the short names in a path of the lease table with the host's names. Returns the path
    /// unchanged if the file is gone, or if its storage does not answer in time.
    #[boxed]
    pub async fn path_for_operators(&self, file: FileKey, in_table: &str) -> String {
        let served = self.of_volume(file.volume).filter(|slot| slot.is_working()).and_then(|slot| slot.served_now());
        let path = SmbPath::parse(in_table).ok().filter(|path| path.names().iter().any(Name::may_stand_for_another));
        let Some((share, path)) = served.zip(path) else { return in_table.to_owned() };
        let volume = share.volume.clone();
        let real = in_time(share.run(Cost::Long, move || Ok(volume.open_known(&path, &file)?.path().for_operators()))).await;
        real.unwrap_or_else(|_| in_table.to_owned())
    }

    /// The gid of a group of the catalog or the domain. None if it has none.
    #[boxed]
    pub async fn gid_of_group(&self, accounts: Accounts<'_>, group: Sid) -> Result<Option<u32>, String> {
        let ids = Ids::new(accounts);
        let mut mapped = ids.known([group.clone()]);
        ids.complete(&mut mapped).await?;
        let own = mapped.get(&group).and_then(|ids| ids.first());
        Ok(own.filter(|id| !id.is_user()).map(|id| id.number()))
    }
}

/// The shares whose folder a path of the host leads into, each with the rest of the path. Either may be written with symbolic links.
async fn on_host(shares: &Shares, path: &Path) -> Vec<(Arc<Slot>, String)> {
    let real = real_path(path).await;
    let real = &real;
    let below = |slot: Arc<Slot>| async move {
        let rest = match path.strip_prefix(&slot.config().path) {
            Ok(rest) => rest,
            Err(_) if slot.is_working() => real.as_ref()?.strip_prefix(real_path(&slot.config().path).await?).ok()?,
            Err(_) => return None,
        };
        Some((slot, rest.to_str()?.to_owned()))
    };
    join_all(shares.iter().map(below)).await.into_iter().flatten().collect()
}

/// Resolves the symbolic links in the part of the path that exists.
async fn real_path(path: &Path) -> Option<PathBuf> {
    let path = path.to_owned();
    let resolve = move || Ok(path.ancestors().find_map(|part| Some(part.canonicalize().ok()?.join(path.strip_prefix(part).ok()?))));
    in_time(THREADS.run(resolve)).await.ok()?
}

async fn place(slot: &Slot, path: &str) -> pb::FilePlace {
    let path = normal(path);
    let found = look_up(slot, path.clone()).await;
    let file = |key: FileKey| pb::FileKey {
        volume: key.volume.get(),
        file: key.file.to_bytes().to_vec(),
        stream: key.stream.as_deref().map(str::to_owned),
    };
    let problem = found.as_ref().err().cloned().unwrap_or_default();
    pb::FilePlace {
        share: slot.config().name.clone(),
        volume: slot.config().volume.get(),
        path,
        file: found.ok().flatten().map(file),
        problem,
    }
}

/// The path as a client sends it: with backslashes, and without empty names, `.` and `..`.
fn normal(path: &str) -> String {
    let mut names = Vec::new();
    for name in path.split(['/', '\\']).filter(|name| !["", "."].contains(name)) {
        // A `..` that leaves the share stays, and names no file.
        if name != ".." || names.pop_if(|last| *last != "..").is_none() {
            names.push(name);
        }
    }
    names.join("\\")
}

async fn look_up(slot: &Slot, path: String) -> Result<Option<FileKey>, String> {
    let share = slot.served_now().filter(|_| slot.is_working()).ok_or("the node does not serve the share; run tenure doctor")?;
    let volume = share.volume.clone();
    in_time(share.run(Cost::Long, move || match volume.typed_path(&path).and_then(|path| volume.lookup(&path)) {
        Ok(lookup) => Ok(lookup.found.map(|found| found.key(volume.id()))),
        Err(Error::NotFound | Error::PathNotFound | Error::InvalidName | Error::TooLong) => Ok(None),
        Err(error) => Err(error),
    }))
    .await
}

/// The error is for operators.
async fn in_time<T>(working: impl Future<Output = storage::Result<T>>) -> Result<T, String> {
    timeout(ANSWER_WITHIN, working).await.map_err(|_| "the file system does not answer")?.map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_path_is_written_as_clients_send_it() {
        for (written, sent) in [("/a//b/", r"a\b"), (r".\a\..\b", "b"), ("../../a", r"..\..\a"), ("/", "")] {
            assert_eq!(super::normal(written), sent);
        }
    }
}
