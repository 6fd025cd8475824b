//! `tenure file restore-streams`.

use std::path::{Path, PathBuf};

use clap::Args;
use files::ShareSpec;
use lease::Catalog;
use serde::Serialize;
use tenure_catalog::{Kind, share_spec};
use tenure_common::exit::Failure;
use tenure_common::output::{Report, count, print, printable};

use crate::catalog::records;
use crate::remote::{Remote, cluster};

/// The arguments of `tenure file restore-streams`.
#[derive(Debug, Args)]
pub struct RestoreStreams {
    /// The restored file or folder, as a path on this machine
    #[arg(value_name = "PATH")]
    path: PathBuf,
    /// Its copy in a snapshot, or in a backup that is unpacked with .tenure/streams
    #[arg(long, value_name = "PATH")]
    from: PathBuf,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Default, Serialize)]
struct Restored {
    /// The files that have got streams.
    files: u64,
    streams: u64,
    failed: u64,
}

impl Report for Restored {
    fn for_people(&self) -> String {
        if self.streams == 0 && self.failed == 0 {
            return "The backup has no streams for this path. Check that it is unpacked with extended attributes.".to_owned();
        }
        format!("Restored {} of {}.", count(self.streams, "stream"), count(self.files, "file"))
    }
}

pub(super) async fn run(asked: &RestoreStreams) -> Result<(), Failure> {
    if !rustix::process::geteuid().is_root() {
        return Err(Failure::Refused("only root can write the streams of all files. Nothing was changed".to_owned()));
    }
    let (path, copy) = (resolved(&asked.path)?, resolved(&asked.from)?);
    if path.is_dir() != copy.is_dir() {
        return Err(Failure::Refused(format!("only one of the paths is a folder: give --from the copy of {}", shown(&path))));
    }
    let (share, inside) = share_with(&path, &asked.remote).await?;
    let mut done = Restored::default();
    let mut note = |path: &Path, streams: storage::Result<usize>| match streams {
        Ok(streams) => {
            done.files += u64::from(streams > 0);
            done.streams += streams as u64;
        }
        Err(error) => {
            done.failed += 1;
            eprintln!("{}: {error}", shown(path));
        }
    };
    files::samba::restore_streams(&share, &inside, &copy, &mut note).map_err(|why| Failure::Refused(printable(&why)))?;
    print(&done, asked.remote.output)?;
    if done.failed == 0 {
        return Ok(());
    }
    Err(Failure::Refused(format!(
        "{} may lack streams: mend the causes above, and run the command again",
        count(done.failed, "file")
    )))
}

/// The outermost share around a path, which keeps the streams, and the path from its folder.
async fn share_with(path: &Path, remote: &Remote) -> Result<(ShareSpec, PathBuf), Failure> {
    let records = records::read(&cluster(remote)?, Kind::Share, "").await?;
    let around = records.iter().filter_map(|(record, _)| {
        let share = share_spec(record, &Catalog::default())?;
        // A folder that this machine cannot reach does not have the path.
        let inside = path.strip_prefix(share.path.canonicalize().ok()?).ok()?.to_owned();
        Some((share, inside))
    });
    let outermost = around.max_by_key(|(_, inside)| inside.iter().count());
    outermost.ok_or_else(|| Failure::Refused(format!("{} lies in no share: tenure share list shows their folders", shown(path))))
}

fn resolved(path: &Path) -> Result<PathBuf, Failure> {
    path.canonicalize().map_err(|error| Failure::Refused(format!("cannot use {}: {error}", shown(path))))
}

fn shown(path: &Path) -> String {
    printable(&path.display().to_string())
}
