//! `tenure import samba`: adds the shares, users, groups and id map of a Samba server to the catalog, in one change.
//!
//! The cluster takes a member's computer account over before that, because it has to look up the names in the shares' lists.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use rpc::proto::v1::change_catalog_request::Change;
use serde::Serialize;
use tenure_catalog::{document, quoted};
use tenure_common::exit::Failure;
use tenure_common::output::{self, Report, printable};
use toml::{Table, Value};

use super::accounts::Accounts;
use super::beside_nfs::NfsShares;
use super::config::{Config, Section, run, sections};
use super::idmap::Carried;
use super::parameters::not_carried;
use super::share::Share;
use super::{member, server, usershares};
use crate::catalog::{Changed, Changing, LACKS_CONSENT, change};
use crate::import::existing::Existing;
use crate::import::mounts::Mount;

const UNCHANGED: &str = ". Nothing was changed";

/// A parameter that is not carried over, or the reason for which a share is left out.
#[derive(Debug, Serialize)]
pub(super) struct Note {
    pub(super) section: String,
    pub(super) text: String,
}

/// The records that a configuration gives.
#[derive(Debug, Default, Serialize)]
pub(super) struct Plan {
    #[serde(skip)]
    pub(super) shares: Vec<Table>,
    #[serde(skip)]
    pub(super) server: Table,
    /// The records `domain` and `idmap`.
    #[serde(skip)]
    membership: Table,
    /// The computer account that the cluster has taken over, or would in a dry run.
    #[serde(skip_serializing_if = "Option::is_none")]
    account: Option<String>,
    pub(super) not_carried: Vec<Note>,
    pub(super) left_out: Vec<Note>,
}

#[derive(Serialize)]
struct Imported {
    #[serde(flatten)]
    plan: Plan,
    #[serde(flatten)]
    changed: Changed,
}

impl Report for Imported {
    fn for_people(&self) -> String {
        let mut text = String::new();
        for (head, notes) in [("not carried over from", &self.plan.not_carried), ("left out", &self.plan.left_out)] {
            for Note { section, text: note } in notes {
                writeln!(text, "{head} [{}]: {}", printable(section), printable(note)).expect("writing to a string");
            }
        }
        if let Some(account) = &self.plan.account {
            let verb = if self.changed.dry_run { "to be taken over" } else { "taken over" };
            writeln!(text, "{verb}: the computer account {account}").expect("writing to a string");
        }
        text + &self.changed.for_people()
    }
}

impl Plan {
    /// `limited` has the shares whose own access list keeps somebody out.
    pub(super) fn of(config: &Config, accounts: &mut Accounts, limited: &[String], mounts: &[Mount]) -> Plan {
        let (mut plan, none) = (Plan::default(), Section::new());
        let server = config.of(&none);
        plan.note("global", not_carried(&config.global));
        let of_users = plan.usershares(config);
        // A share that lies in another needs that one first.
        let (mut all, mut folders) = (config.shares.iter().chain(&of_users).collect::<Vec<_>>(), Vec::new());
        all.sort_by_key(|(_, section)| Path::new(config.of(section).text("path")));
        for (name, section) in all {
            let mut notes = not_carried(section);
            let mut share = Share { name, own: config.of(section), server, folders: &folders, mounts, accounts, notes: &mut notes };
            let record = if limited.contains(name) {
                Err("it has an access list of its own: see sharesec".to_owned())
            } else {
                share.record()
            };
            match record {
                Ok(record) => {
                    folders.extend(record.get("path").and_then(Value::as_str).map(PathBuf::from));
                    plan.shares.push(record);
                    notes.dedup();
                    plan.note(name, notes);
                }
                Err(text) => plan.left_out.push(Note { section: name.clone(), text }),
            }
        }
        let unserved = |(name, _): &(String, Section)| Note { section: name.clone(), text: "smbd does not serve it".to_owned() };
        plan.left_out.extend(config.unserved.iter().map(unserved));
        let mut notes = Vec::new();
        plan.server = server::record(server, &mut notes);
        plan.note("global", notes);
        plan
    }

    /// The usershares that smbd serves. It notes the others as left out.
    fn usershares(&mut self, config: &Config) -> Vec<(String, Section)> {
        let all = usershares::read(config).unwrap_or_else(|why| vec![("usershares".to_owned(), Err(why))]);
        let mut served = Vec::new();
        for (name, section) in all {
            match section {
                Ok(section) => served.push((name, section)),
                Err(text) => self.left_out.push(Note { section: name, text }),
            }
        }
        served
    }

    fn note(&mut self, section: &str, notes: Vec<String>) {
        self.not_carried.extend(notes.into_iter().map(|text| Note { section: section.to_owned(), text }));
    }

    fn document(&self, (users, groups): &(Vec<Value>, Vec<Value>), shares: Vec<Table>) -> Change {
        let parts = [
            (document::PARTIAL, Value::from(true)),
            (document::EXISTING_FOLDERS, Value::from(true)),
            ("server", self.server.clone().into()),
            ("share", shares.into()),
            ("user", users.clone().into()),
            ("group", groups.clone().into()),
        ];
        Change::Document(
            parts
                .into_iter()
                .map(|(key, value)| (key.to_owned(), value))
                .chain(self.membership.clone())
                .collect::<Table>()
                .to_string(),
        )
    }

    /// Has the cluster take the computer account over, and adds the id map. Returns warnings.
    async fn add_membership(&mut self, file: &Path, config: &Config, how: &Changing) -> Result<Vec<String>, Failure> {
        let (none, mut notes) = (Section::new(), Vec::new());
        let (server, ids) = (config.of(&none), Carried::read(file, config, &mut notes));
        let (mut carried, mut warnings) = (ids.parameters.clone(), Vec::from_iter(member::warning(server)));
        self.membership.insert("idmap".to_owned(), ids.record().into());
        let taken = async {
            let account = member::read(file, server).map_err(Failure::Refused)?;
            member::take_over(&account, how).await.map(|is_new| (account, is_new))
        };
        match taken.await {
            Ok((account, is_new)) => {
                self.account = Some(format!("{}$@{}", account.name, account.realm));
                carried.extend(["realm", "security", "server role", "workgroup", "additional dns hostnames"].map(str::to_owned));
                if is_new && how.dry_run {
                    warnings.push(
                        "a dry run has no account to look names of the domain up with, and may leave out the shares that have some"
                            .to_owned(),
                    );
                } else if is_new {
                    self.membership.insert("domain".to_owned(), member::administrators(file).into());
                }
            }
            Err(Failure::Refused(why) | Failure::Usage(why)) => {
                notes.push(format!("the computer account: {}", why.trim_end_matches(UNCHANGED)));
            }
            Err(unavailable @ Failure::Unavailable(_)) => return Err(unavailable),
        }
        self.not_carried
            .retain(|note| note.section != "global" || note.text.split_once(" = ").is_none_or(|(name, _)| !carried.contains(name)));
        self.note("global", notes);
        Ok(warnings)
    }

    /// Leaves out the share that a refusal names first, or only its snapshots if those are the cause. False if it names none.
    fn leave_out(&mut self, refusal: &str) -> bool {
        let named = self
            .shares
            .iter()
            .enumerate()
            .filter_map(|(place, share)| Some((refusal.find(&format!("share {}", quoted(&name_of(share))))?, place)));
        let Some((_, place)) = named.min() else { return false };
        let note = Note { section: name_of(&self.shares[place]), text: refusal.trim_end_matches(UNCHANGED).to_owned() };
        if refusal.contains("snapshots") && self.shares[place].remove("snapshots").is_some() {
            self.not_carried.push(note);
        } else {
            self.shares.remove(place);
            self.left_out.push(note);
        }
        true
    }
}

fn name_of(share: &Table) -> String {
    share.get("name").and_then(Value::as_str).unwrap_or_default().to_owned()
}

/// The shares whose own access list does not give everyone everything.
fn limited_shares(file: &Path) -> Result<Vec<String>, String> {
    let is_limited = |lines: &[(String, String)]| {
        !lines.iter().filter(|(name, _)| name == "acl").map(|(_, entry)| &**entry).eq(["S-1-1-0:ALLOWED/0x0/FULL"])
    };
    Ok(sections(&run("sharesec", file, &["--view-all"])?, ':')
        .into_iter()
        .filter(|(_, lines)| is_limited(lines))
        .map(|(name, _)| name)
        .collect())
}

pub(crate) async fn import(file: &Path, mounts: &[Mount], how: &Changing) -> Result<(), Failure> {
    let file = std::path::absolute(file).and_then(|file| file.metadata().map(|_| file));
    let file = file.map_err(|error| {
        Failure::Usage(format!("cannot read Samba's configuration: {error}; name it as in /etc/samba/smb.conf"))
    })?;
    let (config, mut notes) = (Config::read(&file).map_err(Failure::Usage)?, Vec::new());
    let read =
        Accounts::read(&file, config.of(&Section::new()), &mut notes).and_then(|accounts| Ok((accounts, limited_shares(&file)?)));
    let (mut accounts, limited) = match read {
        Ok(read) => read,
        Err(why) if config.of(&Section::new()).flag("clustering") => {
            notes.push(format!("local users, and the shares' own access lists: they can be read only while CTDB runs ({why})"));
            (Accounts::default(), Vec::new())
        }
        Err(why) => {
            return Err(Failure::Refused(format!("{why}. Run the import as root on the Samba server. Nothing was changed")));
        }
    };
    let mut plan = Plan::of(&config, &mut accounts, &limited, mounts);
    plan.note("global", notes);
    let records = accounts.records().map_err(Failure::Refused)?;
    let existing = Existing::read(&how.remote).await?;
    let nfs_shares = NfsShares::of(&existing);
    let warnings =
        if config.of(&Section::new()).is_in_domain() { plan.add_membership(&file, &config, how).await? } else { Vec::new() };
    let mut changed = loop {
        let (shares, renamings) = nfs_shares.merged_with(&plan.shares);
        match change(plan.document(&records, shares), how, true).await {
            Err(Failure::Refused(why) | Failure::Usage(why)) if !why.starts_with(LACKS_CONSENT) && plan.leave_out(&why) => {}
            Err(failure) if plan.account.is_some() && !how.dry_run => {
                return Err(failure.with(". Only the computer account is taken over"));
            }
            changed => {
                plan.not_carried.extend(renamings);
                break changed?;
            }
        }
    };
    changed.warnings.extend(warnings);
    let imported = Imported { plan, changed };
    output::print(&imported, how.remote.output)?;
    imported.changed.end()
}
