//! Looks up what an operator names: a path in the shares, as a client's open would, or a group.

use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use futures::future::join_all;
use identity::{Accounts, Sid};
use lease::FileKey;
use rpc::proto::v1 as pb;
use storage::{Error, Name, SmbPath, Threads};
use tenure_boxed::boxed;
use tokio::time::timeout;

use super::readings::{Reading, after_drive, in_each_share, in_named_share, names_in};
use super::{Shares, Slot};
use crate::base::Cost;
use crate::share::security::Ids;

/// How long the file system may take for one step.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// The threads that resolve paths of the host. On a file system that hangs each step keeps one.
static THREADS: LazyLock<Threads> = LazyLock::new(|| Threads::new(16));

/// Carries out `FindFile`.
pub(super) async fn find(shares: &Shares, request: pb::FindFileRequest) -> pb::FindFileResponse {
    pb::FindFileResponse { places: places(shares, &request).await, has_shares: shares.iter().next().is_some() }
}

async fn places(shares: &Shares, pb::FindFileRequest { share, path, user }: &pb::FindFileRequest) -> Vec<pb::FilePlace> {
    if !share.is_empty() {
        return look_up_all(in_named_share(shares, share, &names_in(path), user), user).await;
    }
    if path.starts_with('/') {
        let readings = on_host(shares, Path::new(path)).await;
        if !readings.is_empty() {
            return look_up_all(readings, user).await;
        }
    }
    let on_drive = after_drive(path);
    let names = names_in(on_drive.unwrap_or(path));
    let mut readings = names.split_first().map(|(first, rest)| in_named_share(shares, first, rest, user)).unwrap_or_default();
    if on_drive.is_some() {
        // Only the client knows its drive, so the first name is as likely a folder as a share.
        readings = readings.into_iter().map(Reading::only_tried).collect();
    }
    let mut places = look_up_all(readings, user).await;
    if !places.iter().any(|place| place.is_named && place.file.is_some()) {
        places.extend(look_up_all(in_each_share(shares, &names, user), user).await);
    }
    places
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

/// Reads a path of the host in each share whose folder it leads into, with inner shares first.
/// Either may be written with symbolic links.
async fn on_host(shares: &Shares, path: &Path) -> Vec<Reading> {
    let real = real_path(path).await;
    let real = &real;
    let below = |slot: Arc<Slot>| async move {
        let rest = match path.strip_prefix(&slot.config().path) {
            Ok(rest) => rest,
            Err(_) if slot.is_working() => real.as_ref()?.strip_prefix(real_path(&slot.config().path).await?).ok()?,
            Err(_) => return None,
        };
        Reading::of_volume_path(&slot, &names_in(rest.to_str()?))
    };
    let mut readings: Vec<Reading> = join_all(shares.iter().map(below)).await.into_iter().flatten().collect();
    readings.sort_by_key(|reading| reading.names.len());
    readings
}

/// Resolves the symbolic links in the part of the path that exists.
async fn real_path(path: &Path) -> Option<PathBuf> {
    let path = path.to_owned();
    let resolve = move || Ok(path.ancestors().find_map(|part| Some(part.canonicalize().ok()?.join(path.strip_prefix(part).ok()?))));
    in_time(THREADS.run(resolve)).await.ok()?
}

async fn look_up_all(readings: Vec<Reading>, user: &str) -> Vec<pb::FilePlace> {
    join_all(readings.iter().map(|reading| place(reading, user))).await.into_iter().flatten().collect()
}

/// None if the reading takes a name for a user's, and no such user has a folder.
async fn place(reading: &Reading, user: &str) -> Option<pb::FilePlace> {
    let in_volume = [reading.top(), reading.names.clone()].concat();
    let config = reading.slot.config();
    let mut place = pb::FilePlace {
        share: config.name.clone(),
        volume: config.volume.get(),
        path: in_volume.join("\\"),
        path_in_share: reading.names.join("\\"),
        home: reading.home.join("\\"),
        is_home_of_another: reading.is_home_of_another(user),
        is_named: reading.is_named,
        missing_names: u32::MAX,
        ..Default::default()
    };
    match look_up(&reading.slot, in_volume).await {
        Ok(Found::File(key)) => {
            let stream = key.stream.as_deref().map(str::to_owned);
            place.file = Some(pb::FileKey { volume: key.volume.get(), file: key.file.to_bytes().to_vec(), stream });
            place.missing_names = 0;
        }
        Ok(Found::Missing(count)) => place.missing_names = u32::try_from(count).unwrap_or(u32::MAX),
        Err(problem) => place.problem = problem,
    }
    let has_top = place.missing_names as usize <= reading.names.len();
    if has_top || !reading.needs_home { Some(place) } else { None }
}

enum Found {
    File(FileKey),
    /// So many names at the end of the path do not exist.
    Missing(usize),
}

async fn look_up(slot: &Slot, names: Vec<String>) -> Result<Found, String> {
    let share =
        slot.served_now().filter(|_| slot.is_working()).ok_or("the node does not serve the share: tenure doctor says why")?;
    let volume = share.volume.clone();
    let key_of = move |names: &[String]| match volume.typed_path(&names.join("\\")).and_then(|path| volume.lookup(&path)) {
        Ok(lookup) => Ok(lookup.found.map(|found| found.key(volume.id()))),
        Err(Error::NotFound | Error::PathNotFound | Error::InvalidName | Error::TooLong) => Ok(None),
        Err(error) => Err(error),
    };
    let look = move || {
        if let Some(key) = key_of(&names)? {
            return Ok(Found::File(key));
        }
        let mut existing = 0;
        while existing + 1 < names.len() && key_of(&names[..=existing])?.is_some() {
            existing += 1;
        }
        Ok(Found::Missing(names.len() - existing))
    };
    in_time(share.run(Cost::Long, look)).await
}

/// The error is for operators.
async fn in_time<T>(working: impl Future<Output = storage::Result<T>>) -> Result<T, String> {
    timeout(ANSWER_WITHIN, working).await.map_err(|_| "the file system does not answer")?.map_err(|error| error.to_string())
}
