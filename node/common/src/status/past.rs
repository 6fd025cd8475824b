//! Versions, restores and the use of space, as the commands and the pages both show them.

use std::time::Duration;

use chrono::{DateTime, SecondsFormat, Utc};
use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_catalog::quoted;

use crate::output::{Report, count, roughly, size};

/// A time in seconds since 1970, as RFC 3339 writes it.
pub fn utc(seconds: i64) -> String {
    DateTime::from_timestamp(seconds, 0).map_or_else(|| seconds.to_string(), |time| time.to_rfc3339_opts(SecondsFormat::Secs, true))
}

/// Such a time for a table: `2027-01-08 14:05:09`.
pub fn for_people(time: &str) -> String {
    time.split(['.', 'Z']).next().unwrap_or(time).replace('T', " ")
}

/// A former state of a file or folder. See `FileVersion` in `past.proto`.
#[derive(Debug, Clone, Serialize)]
pub struct Version {
    pub id: String,
    pub path: String,
    pub is_folder: bool,
    pub bytes: Option<u64>,
    written: String,
    snapshot: Option<String>,
    bin: Option<String>,
    deleted: Option<String>,
    pub present: String,
}

impl From<pb::FileVersion> for Version {
    fn from(version: pb::FileVersion) -> Version {
        let pb::FileVersion { id, path, is_folder, bytes, written, snapshot, bin, deleted, present } = version;
        Version {
            id,
            path,
            is_folder,
            bytes: (!is_folder).then_some(bytes),
            written: utc(written),
            snapshot: snapshot.map(utc),
            bin: (!bin.is_empty()).then_some(bin),
            deleted: deleted.map(utc),
            present,
        }
    }
}

impl Version {
    /// The bin or the snapshot that has it.
    pub fn source(&self) -> String {
        let deleted = self.deleted.as_deref().map(for_people).unwrap_or_default();
        let bin = self.bin.as_ref().map(|bin| format!("bin of {bin}, since {deleted}"));
        let snapshot = self.snapshot.as_ref().map(|time| format!("snapshot of {}", for_people(time)));
        bin.into_iter().chain(snapshot).collect::<Vec<_>>().join(", in the ")
    }

    /// Path, time of the last write, size, source, and today's entry.
    pub fn row(&self) -> Vec<String> {
        let bytes = if self.is_folder { "folder".to_owned() } else { size(self.bytes) };
        let today = match self.present.as_str() {
            "same" => "unchanged",
            "other" if self.is_folder => "exists",
            "other" => "differs",
            gone => gone,
        };
        vec![self.path.clone(), for_people(&self.written), bytes, self.source(), today.to_owned()]
    }

    /// Puts the versions of a path together, with the last written one first.
    pub fn sort(versions: &mut [Version]) {
        versions.sort_by(|one, other| (&one.path, &other.written).cmp(&(&other.path, &one.written)));
    }
}

/// The result of a restore.
#[derive(Debug, Serialize)]
pub struct Restored {
    version: Version,
    path: String,
    files: u64,
    bytes: u64,
    pub left_out: u64,
    pub problems: Vec<String>,
}

impl From<pb::RestoreFileResponse> for Restored {
    fn from(pb::RestoreFileResponse { version, path, files, bytes, left_out, problems }: pb::RestoreFileResponse) -> Restored {
        Restored { version: version.unwrap_or_default().into(), path, files, bytes, left_out, problems }
    }
}

impl Report for Restored {
    fn for_people(&self) -> String {
        let amount = format!("{} with {}", count(self.files, "file"), size(Some(self.bytes)));
        let lacking =
            if self.left_out == 0 { String::new() } else { format!(" {} of its entries are NOT restored.", self.left_out) };
        format!("Restored {amount} as {}, from the {}.{lacking}", quoted(&self.path), self.version.source())
    }
}

/// The files of one user or top folder.
#[derive(Debug, Serialize)]
pub struct SpaceUse {
    pub name: String,
    pub bytes: u64,
    pub files: u64,
}

/// A share's use by user and by top folder.
#[derive(Debug, Serialize)]
pub struct Space {
    /// The start of the scan. Absent before the first one is complete.
    scanned: Option<String>,
    age_seconds: Option<u64>,
    pub is_scanning: bool,
    pub problem: Option<String>,
    unread_folders: u64,
    pub users: Vec<SpaceUse>,
    /// The files at the share's top have the name `.`.
    pub folders: Vec<SpaceUse>,
}

impl From<pb::ReadSpaceUseResponse> for Space {
    fn from(pb::ReadSpaceUseResponse { scan, is_scanning, problem }: pb::ReadSpaceUseResponse) -> Space {
        let begun = scan.as_ref().map(|scan| scan.begun.cast_signed());
        let scan = scan.unwrap_or_default();
        let row = |pb::SpaceUse { name, bytes, files }| SpaceUse {
            name: if name.is_empty() { ".".to_owned() } else { name },
            bytes,
            files,
        };
        Space {
            scanned: begun.map(utc),
            age_seconds: begun.map(|begun| u64::try_from(Utc::now().timestamp() - begun).unwrap_or(0)),
            is_scanning,
            problem: (!problem.is_empty()).then_some(problem),
            unread_folders: scan.unread_folders,
            users: scan.users.into_iter().map(row).collect(),
            folders: scan.folders.into_iter().map(row).collect(),
        }
    }
}

impl Space {
    pub fn has_scan(&self) -> bool {
        self.scanned.is_some()
    }

    /// Sentences on the age of the figures, and on what they lack.
    pub fn remarks(&self) -> Vec<String> {
        let age = self.scanned.as_ref().zip(self.age_seconds).map(|(time, age)| {
            format!(
                "The figures are from a scan that began {} ago, at {} UTC.",
                roughly(Duration::from_secs(age)),
                for_people(time)
            )
        });
        let unread = format!("They lack {}, which the node may not read.", count(self.unread_folders, "folder"));
        [
            age.or_else(|| Some("No scan is complete yet.".to_owned())),
            (self.unread_folders > 0).then_some(unread),
            self.is_scanning.then(|| "A scan is running.".to_owned()),
            self.problem.as_ref().map(|problem| format!("The last scan has failed: {problem}.")),
        ]
        .into_iter()
        .flatten()
        .collect()
    }
}
