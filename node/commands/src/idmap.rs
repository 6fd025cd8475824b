//! `tenure idmap`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use identity::domain::idmap::FixedId;
use rpc::proto::v1 as pb;
use rpc::proto::v1::CatalogSetting;
use serde::Serialize;
use tenure_catalog::{Kind, quoted};
use tenure_common::exit::Failure;
use tenure_common::output::{Report, print, table};

use super::catalog::{CHANGE_WITHIN, Changing, read_text, records, remove, set, setting, table_setting};
use super::remote::{Remote, cluster};

/// The subcommands of `tenure idmap`.
#[derive(Debug, Subcommand)]
pub enum Idmap {
    /// Set how the SIDs of the domain become uids and gids, for all nodes
    Set(IdmapSet),
    /// Show the schemes, the slots of autorid and the fixed table
    Show(Remote),
    /// Show the name, the SID and the ids of accounts of the domain
    Lookup(IdmapLookup),
    /// Remove the id map, so that each node asks its host for the numbers
    Remove(Changing),
}

/// New values for keys of the id map.
#[derive(Debug, Args)]
pub struct IdmapSet {
    /// Replace the fixed table with the lines of this file, as net idmap dump prints them
    #[arg(long, value_name = "FILE", required_unless_present = "settings")]
    pub(crate) table: Option<PathBuf>,
    /// schemes, slots or table, as in schemes='EXAMPLE rid 100000-999999'
    #[arg(value_name = "KEY=VALUE", value_parser = setting)]
    pub(crate) settings: Vec<CatalogSetting>,
    #[command(flatten)]
    pub(crate) how: Changing,
}

/// The arguments of `tenure idmap lookup`.
#[derive(Debug, Args)]
pub struct IdmapLookup {
    /// A name such as 'EXAMPLE\alice', a SID, uid:N or gid:N
    #[arg(value_name = "ACCOUNT", required = true)]
    pub(crate) accounts: Vec<String>,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

#[derive(Debug, Serialize)]
struct Found {
    accounts: Vec<FoundAccount>,
}

#[derive(Debug, Serialize)]
struct FoundAccount {
    asked: String,
    name: Option<String>,
    sid: Option<String>,
    uid: Option<u32>,
    gid: Option<u32>,
}

impl Report for Found {
    fn for_people(&self) -> String {
        let row = |FoundAccount { asked, name, sid, uid, gid }: &FoundAccount| {
            let [uid, gid] = [uid, gid].map(|id| id.map(|id| id.to_string()));
            [Some(asked.clone()), name.clone(), sid.clone(), uid, gid].map(|cell| cell.unwrap_or_else(|| "-".to_owned())).to_vec()
        };
        table(&["ASKED", "NAME", "SID", "UID#", "GID#"], self.accounts.iter().map(row))
    }
}

/// `tenure idmap`.
pub(crate) async fn run(verb: Idmap) -> Result<(), Failure> {
    match verb {
        Idmap::Set(IdmapSet { table, mut settings, how }) => {
            if let Some(path) = table {
                let entries = entries(&read_text(&path)?)
                    .map_err(|why| Failure::Usage(format!("{}: {why}. Nothing was changed", path.display())))?;
                // The settings after it can add to it.
                settings.insert(0, table_setting("table", &entries, &path)?);
            }
            set(Kind::Idmap, "", settings, &how).await
        }
        Idmap::Show(remote) => records::show(Kind::Idmap, "", &remote).await,
        Idmap::Lookup(asked) => look_up(asked).await,
        Idmap::Remove(how) => remove(Kind::Idmap, "", &how).await,
    }
}

/// The entries in the text of a table. winbind's counters and comments are skipped.
fn entries(text: &str) -> Result<Vec<String>, String> {
    let lines = (1_usize..).zip(text.lines().map(str::trim));
    let entry = |(number, line): (usize, &str)| {
        line.parse()
            .map(|entry: FixedId| entry.to_string())
            .map_err(|example| format!("line {number} cannot be {}: write {example}", quoted(line)))
    };
    lines
        .filter(|(_, line)| !line.is_empty() && !line.starts_with('#') && !line.to_ascii_uppercase().contains(" HWM"))
        .map(entry)
        .collect()
}

async fn look_up(IdmapLookup { accounts, remote }: IdmapLookup) -> Result<(), Failure> {
    let (cluster, request) = (cluster(&remote)?, pb::LookUpIdsRequest { accounts: accounts.clone() });
    let patient = cluster.clone().within(CHANGE_WITHIN);
    let answer = cluster.repeating(|endpoint| patient.look_up_ids(endpoint, request.clone())).await.map_err(Failure::unanswered)?;
    let found = |(asked, pb::AccountIds { name, sid, uid, gid })| {
        let [name, sid] = [name, sid].map(|text: String| Some(text).filter(|text| !text.is_empty()));
        FoundAccount { asked, name, sid, uid, gid }
    };
    let found = Found { accounts: accounts.into_iter().zip(answer.accounts).map(found).collect() };
    print(&found, remote.output)?;
    match found.accounts.iter().find(|account| account.uid.or(account.gid).is_none()) {
        Some(account) => Err(Failure::Refused(format!("the id map has no id for {}", quoted(&account.asked)))),
        None => Ok(()),
    }
}
