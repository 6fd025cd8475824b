//! `tenure share add`.

use std::path::{Path, PathBuf};

use clap::Args;
use rpc::proto::v1 as pb;
use rpc::proto::v1::change_catalog_request::Change;
use serde::Serialize;
use tenure_catalog::{Kind, Purpose};
use tenure_common::catalog_client::create_share;
use tenure_common::exit::Failure;
use tenure_common::output::{Report, print, table};
use tenure_common::status::unfenced;

use crate::catalog::{Changed, Edit, RecordAdd, record, setting, submit};
use crate::remote::cluster;

/// The arguments of `tenure share add`.
#[derive(Debug, Args)]
pub struct ShareAdd {
    /// The folder, below one of the share_roots of every node
    #[arg(long, value_name = "DIR")]
    pub(crate) path: Option<PathBuf>,
    /// Make the folder, and set the keys for office, homes, time-machine, linux or virtual-machines
    #[arg(long, value_name = "PURPOSE")]
    purpose: Option<Purpose>,
    /// Make the folder, and admit only this group
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// Make the folder in DIR, under the share's name [default: where most shares are]
    #[arg(long = "in", value_name = "DIR", conflicts_with = "path")]
    parent: Option<PathBuf>,
    /// Make the folder if it is missing
    #[arg(long)]
    mkdir: bool,
    #[command(flatten)]
    pub(crate) record: RecordAdd,
}

#[derive(Debug, Serialize)]
struct Added {
    #[serde(flatten)]
    changed: Changed,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    connect: Vec<ConnectLine>,
}

#[derive(Debug, Serialize)]
struct ConnectLine {
    system: String,
    line: String,
}

impl Report for Added {
    fn for_people(&self) -> String {
        if self.connect.is_empty() {
            return self.changed.for_people();
        }
        let rows = self.connect.iter().map(|ConnectLine { system, line }| vec![system.clone(), line.clone()]);
        format!("{}\n\n{}", self.changed.for_people(), table(&["FROM", "CONNECT WITH"], rows))
    }
}

fn text_of<'a>(flag: &str, path: &'a Path) -> Result<&'a str, Failure> {
    path.to_str().ok_or_else(|| Failure::Usage(format!("{flag} is no UTF-8 text")))
}

pub(super) async fn run(asked: ShareAdd) -> Result<(), Failure> {
    let ShareAdd { path, purpose, group, parent, mkdir, record: RecordAdd { record: named, mut settings } } = asked;
    if let Some(path) = path {
        settings.push(setting(&format!("path={}", text_of("--path", &path)?)).map_err(Failure::Usage)?);
    }
    let makes_folder = mkdir || purpose.is_some() || group.is_some() || parent.is_some();
    let has_path = settings.iter().any(|setting| Kind::Share.key(&setting.key).is_ok_and(|(key, _)| key == "path"));
    if !has_path && !makes_folder {
        return Err(Failure::Usage(
            "name the share's folder, as in: tenure share add projects --path /srv/projects. With --purpose office the node makes one"
                .to_owned(),
        ));
    }
    if has_path && parent.is_some() {
        return Err(Failure::Usage("--in and a path both name the folder: leave one out".to_owned()));
    }
    // A script's empty variable must not open the share to everybody.
    if group.as_ref().is_some_and(|group| group.trim().is_empty()) {
        return Err(Failure::Usage("--group is empty: name a group, or leave it out to admit every user".to_owned()));
    }
    let cluster = cluster(&named.how.remote)?;
    let share = record(Kind::Share, &named.name, settings);
    let (mut changed, connect) = if makes_folder {
        let request = pb::CreateShareRequest {
            change: None,
            purpose: purpose.map_or("", Purpose::name).to_owned(),
            group: group.unwrap_or_default(),
            parent: parent.as_deref().map_or(Ok(""), |parent| text_of("--in", parent))?.to_owned(),
        };
        create_share(&cluster, share, request, named.how.manner()).await?
    } else {
        (submit(&cluster, Edit::Change(Change::Add(share)), named.how.manner()).await?, Vec::new())
    };
    if !changed.dry_run {
        unfenced::warn(&cluster, &named.name, &mut changed.warnings).await;
    }
    let connect = connect.into_iter().map(|pb::ConnectLine { system, line }| ConnectLine { system, line }).collect();
    let added = Added { changed, connect };
    print(&added, named.how.remote.output)?;
    added.changed.end()
}
