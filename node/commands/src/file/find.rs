//! Finds the files that an operator means by a path.

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use lease::FileKey;
use rpc::proto::v1 as pb;
use tenure_common::exit::Failure;
use tenure_common::status::file_path;
use tenure_sdk::{Admin, AdminError};

use crate::value::FileName;

/// The files with a path.
pub(crate) struct Named {
    /// The files that the shares have there.
    pub(crate) existing: Vec<FileKey>,
    /// The streams that somebody has open.
    pub(crate) open: pb::WhoHasFileResponse,
}

/// Asks the nodes' shares and the lease table. The table alone knows the files of other SMB servers, and those that were deleted on the host.
pub(crate) async fn named(cluster: &Admin, written: &str, stale: bool) -> Result<Named, Failure> {
    let asked = file_path::parse(written)?;
    let by_name = async |name: &str| match name {
        "" => Ok(pb::WhoHasFileResponse::default()),
        name => cluster.who_has_named(name, stale).await.map_err(Failure::unanswered),
    };
    let mut open = by_name(written).await?;
    if !open.files.is_empty() && file_path::is_relative(&asked) {
        return Ok(Named { existing: Vec::new(), open });
    }
    let found = in_shares(cluster, &asked).await?;
    let existing = file_path::existing(&found);
    if !existing.is_empty() {
        // The whole text counts as a name only if no share has the file. Another SMB server may name its files so.
        open.files.clear();
    }
    for key in &existing {
        open.files.extend(cluster.who_has(key, stale).await.map_err(Failure::unanswered)?.files);
    }
    let mut paths: Vec<&str> =
        found.places.iter().map(|place| &*place.path).chain((!found.has_shares).then_some(&*asked.path)).collect();
    paths.sort_unstable();
    paths.dedup();
    for path in paths {
        let meant = |file: &pb::FileKey| found.places.iter().any(|place| place.volume == file.volume && place.path == path);
        for entry in by_name(path).await?.files {
            if (!found.has_shares || entry.file.as_ref().is_some_and(meant))
                && open.files.iter().all(|known| known.file != entry.file)
            {
                open.files.push(entry);
            }
        }
    }
    match file_path::missing(&asked, &found) {
        Some(failure) if open.files.is_empty() => Err(failure),
        Some(_) | None => Ok(Named { existing, open }),
    }
}

/// Asks all nodes, since their shares and mount points may differ. The first node that finds a file decides.
async fn in_shares(cluster: &Admin, asked: &pb::FindFileRequest) -> Result<pb::FindFileResponse, Failure> {
    let (_, nodes) = tenure_common::status::nodes::members(cluster).await.map_err(Failure::unanswered)?;
    let mut answers: FuturesUnordered<_> = nodes.values().map(|node| cluster.find_file(node, asked.clone())).collect();
    let (mut all, mut silent) = (pb::FindFileResponse::default(), None);
    let mut answered = false;
    while let Some(answer) = answers.next().await {
        match answer {
            Ok(found) if found.places.iter().any(|place| place.file.is_some()) => return Ok(found),
            Ok(found) => {
                (answered, all.has_shares) = (true, all.has_shares || found.has_shares);
                all.places.extend(found.places);
            }
            // An older version does not know the call.
            Err(AdminError::Refused(_)) => answered = true,
            Err(error) => silent = Some(error),
        }
    }
    // For each share, a node that could look counts before one that could not.
    all.places.sort_by_key(|place| (place.share.clone(), place.path.clone(), !place.problem.is_empty()));
    all.places.dedup_by(|one, other| one.share == other.share && one.path == other.path);
    silent.filter(|_| !answered).map_or(Ok(all), |error| Err(Failure::unanswered(error)))
}

/// The one file that `--file` means.
pub(crate) async fn one(cluster: &Admin, name: Option<&FileName>, stale: bool) -> Result<Option<FileKey>, Failure> {
    let path = match name {
        None => return Ok(None),
        Some(FileName::Id(key)) => return Ok(Some(key.clone())),
        Some(FileName::Path(path)) => path,
    };
    let Named { existing: mut keys, open } = named(cluster, path, stale).await?;
    if keys.is_empty() {
        let files = open.files.iter().filter_map(|entry| entry.file.as_ref());
        keys = files.map(|file| FileKey { stream: None, ..file_path::file_key(file) }).collect();
        keys.dedup();
    }
    match &keys[..] {
        [key] => Ok(Some(key.clone())),
        [] => Err(Failure::Refused(format!("no open file is called '{path}'"))),
        several => {
            let ids: Vec<String> = several.iter().map(ToString::to_string).collect();
            Err(Failure::Usage(format!(r"'{path}' names several files: write \\server\share\path, or one of {}", ids.join(", "))))
        }
    }
}
