//! `tenure convert samba` and `tenure export samba`: go through the files of shares on this machine.

use std::path::Path;
use std::time::{Duration, Instant};

use files::ShareSpec;
use files::samba::{Direction, Formats};
use lease::{Catalog, case};
use serde::Serialize;
use storage::History;
use tenure_catalog::{Kind, Record, folder_of, quoted, share_spec};
use tenure_common::exit::Failure;
use tenure_common::output::{self, Report, count, printable};

use super::SomeShares;
use crate::catalog::records;
use crate::remote::cluster;

const PROGRESS_EVERY: Duration = Duration::from_secs(2);
/// How long the command waits, in all, for the nodes to serve new shares.
const SERVED_WITHIN: Duration = Duration::from_secs(60);
const LOOK_EVERY: Duration = Duration::from_millis(200);

#[derive(Debug, Default, Serialize)]
struct Counts {
    share: String,
    files: u64,
    converted: u64,
    failed: u64,
}

#[derive(Serialize)]
struct Summary {
    shares: Vec<Counts>,
}

impl Report for Summary {
    fn for_people(&self) -> String {
        let row =
            |one: &Counts| vec![printable(&one.share), one.files.to_string(), one.converted.to_string(), one.failed.to_string()];
        output::table(&["SHARE", "FILES", "CONVERTED", "FAILED"], self.shares.iter().map(row))
    }
}

pub(crate) async fn convert(asked: &SomeShares, direction: Direction) -> Result<(), Failure> {
    let mut all: Vec<Record> =
        records::read(&cluster(&asked.remote)?, Kind::Share, "").await?.into_iter().map(|(share, _)| share).collect();
    if let Some(name) = asked.names.iter().find(|name| !all.iter().any(|share| case::same(&share.name, name))) {
        return Err(Failure::Refused(format!("the cluster has no share {}: tenure share list shows all", quoted(name))));
    }
    if !rustix::process::geteuid().is_root() {
        return Err(Failure::Refused("only root can read and write the metadata of all files. Nothing was changed".to_owned()));
    }
    // Inner shares come first, since a file is converted only once, and their formats may differ from those of the share around them.
    all.sort_by_cached_key(|share| std::cmp::Reverse(folder_of(share)));
    let mut shares = Vec::new();
    let mut patience = SERVED_WITHIN;
    for share in all.iter().filter(|share| asked.names.is_empty() || asked.names.iter().any(|name| case::same(&share.name, name))) {
        let mut share = share.clone();
        let outermost = folder_of(&share).and_then(|own| all.iter().filter_map(folder_of).rfind(|other| own.starts_with(other)));
        share.set_list("inside", outermost.map(|folder| vec!["0".to_owned(), folder.display().to_string()]).unwrap_or_default());
        let Some(spec) = share_spec(&share, &Catalog::default()) else { continue };
        let has = |format: &str| share.list("samba_formats").iter().any(|own| own == format);
        let formats = Formats { fork_file: has("fork_file"), netatalk: has("netatalk"), native_names: has("native_names") };
        if direction == Direction::FromSamba {
            await_first_service(&spec, &mut patience).await;
        }
        shares.push(convert_share(&spec, formats, direction));
    }
    let failed: u64 = shares.iter().map(|share| share.failed).sum();
    output::print(&Summary { shares }, asked.remote.output)?;
    if failed == 0 {
        return Ok(());
    }
    Err(Failure::Refused(format!(
        "{} could not be converted: mend the causes above, and run the command again",
        count(failed, "file")
    )))
}

/// Waits until a node has served the share, for at most the remaining `patience`. On slow storage
/// the import ends before that. The conversion reports a share that is still not served.
async fn await_first_service(share: &ShareSpec, patience: &mut Duration) {
    let is_new = || History::of(&share.path).is_ok_and(|history| !history.is_established());
    if patience.is_zero() || !is_new() {
        return;
    }
    eprintln!("share {}: waiting until a node serves it", quoted(&share.name));
    while !patience.is_zero() && is_new() {
        tokio::time::sleep(LOOK_EVERY).await;
        *patience = patience.saturating_sub(LOOK_EVERY);
    }
}

/// Shows each failure and the progress on standard error.
fn convert_share(share: &ShareSpec, formats: Formats, direction: Direction) -> Counts {
    let (mut done, mut shown) = (Counts { share: share.name.clone(), ..Counts::default() }, Instant::now());
    let mut note = |path: &Path, result: storage::Result<bool>| {
        done.files += 1;
        match result {
            Ok(converted) => done.converted += u64::from(converted),
            Err(error) => {
                done.failed += 1;
                eprintln!("{}: {error}", printable(&path.display().to_string()));
            }
        }
        if shown.elapsed() > PROGRESS_EVERY {
            shown = Instant::now();
            eprintln!("share {}: {} so far, {} converted", quoted(&share.name), count(done.files, "file"), done.converted);
        }
    };
    if let Err(why) = files::samba::convert(share, formats, direction, &mut note) {
        done.failed += 1;
        eprintln!("share {}: {}", quoted(&share.name), printable(&why));
    }
    done
}
