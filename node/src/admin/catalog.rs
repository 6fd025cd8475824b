//! The commands that change the catalog, and `tenure export`.

use std::fmt::Write as _;
use std::io::Read as _;
use std::path::Path;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rpc::proto::v1 as pb;
use rpc::proto::v1::change_catalog_request::Change;
use serde::Serialize;
use tenure_sdk::Admin;

use super::{cluster, records};
use crate::catalog::{Kind, document, quoted};
use crate::cli::Remote;
use crate::cli::catalog::{AddressAdd, Apply, Changing, DomainSet, Export, ExportTo, Group, Import, Share, setting};
use crate::config::LocalNode;
use crate::consent;
use crate::exit::Failure;
use crate::output::{self, Format, Report, count, printable};

/// How long a node that has taken a change may work on it: it repeats the change after the loss of the leader, and waits for all nodes.
const CHANGE_WITHIN: Duration = Duration::from_secs(120);

/// The result of a change, or of its dry run.
#[derive(Debug, Serialize)]
pub(crate) struct Changed {
    dry_run: bool,
    /// The version of the catalog afterwards.
    version: u64,
    /// The first thousand.
    pub(crate) differences: Vec<Difference>,
    differences_count: u64,
    /// The answer to an earlier try was lost, so its differences are unknown.
    repeated: bool,
    warnings: Vec<String>,
    /// Nodes that may still serve clients without the change.
    lagging: Vec<String>,
}

#[derive(Debug, Serialize)]
pub(crate) struct Difference {
    /// `added`, `changed` or `removed`.
    pub(crate) change: String,
    kind: String,
    pub(crate) name: String,
    keys: Vec<String>,
}

impl Report for Changed {
    fn for_people(&self) -> String {
        let mut text = String::new();
        for Difference { change, kind, name, keys } in &self.differences {
            let name = if name.is_empty() { String::new() } else { format!(" {}", quoted(name)) };
            writeln!(text, "{}{change} {kind}{name}", if self.dry_run { "to be " } else { "" }).expect("writing to a string");
            text.extend(keys.iter().map(|key| format!("    {}\n", printable(key))));
        }
        let more = self.differences_count - self.differences.len() as u64;
        text.extend((more > 0).then(|| format!("and {} more\n", count(more, "record"))));
        text.extend(self.warnings.iter().map(|warning| format!("warning: {}\n", printable(warning))));
        text + match (self.differences_count, self.repeated, self.dry_run) {
            (_, true, _) => "The change was made.",
            (0, ..) => "No record differs.",
            (_, _, true) => "This was a dry run: nothing was changed.",
            _ if self.lagging.is_empty() => "Every serving node follows the change.",
            _ => "The catalog has the change.",
        }
    }
}

impl Changed {
    /// A sentence that names the users and shares which go. None if there are none.
    fn removals(&self) -> Option<String> {
        const NAMED_MAX: usize = 20;
        let goes =
            |one: &&Difference| one.change == "removed" && [Kind::Share, Kind::User].iter().any(|kind| kind.name() == one.kind);
        let all: Vec<String> =
            self.differences.iter().filter(goes).map(|one| format!("{} {}", one.kind, quoted(&one.name))).collect();
        let more = if all.len() > NAMED_MAX { " and more, which --dry-run shows" } else { "" };
        (!all.is_empty())
            .then(|| format!("This removes {}{more}, and disconnects their clients.", all[..all.len().min(NAMED_MAX)].join(", ")))
    }

    /// Fails if a node may still serve without the change.
    pub(crate) fn end(&self) -> Result<(), Failure> {
        if self.lagging.is_empty() {
            return Ok(());
        }
        Err(Failure::Unavailable(format!(
            "{} has not confirmed the change, and may still serve clients without it: run tenure doctor",
            self.lagging.join(" and ")
        )))
    }
}

/// Makes a change through any node. It is repeated under one id, so the loss of a node or of the leader does not make it twice.
pub(crate) async fn make_change(cluster: &Admin, change: Change, dry_run: bool) -> Result<Changed, Failure> {
    let request = pb::ChangeCatalogRequest { id: rand::random_range(1..=u64::MAX), dry_run, change: Some(change) };
    let patient = cluster.clone().within(CHANGE_WITHIN);
    let answer = cluster.repeating(|endpoint| patient.change_catalog(endpoint, request.clone())).await?;
    let pb::ChangeCatalogResponse { version, differences, differences_count, warnings, lagging, repeated } = answer;
    let differences =
        differences.into_iter().map(|pb::CatalogDifference { change, kind, name, keys }| Difference { change, kind, name, keys });
    Ok(Changed { dry_run, version, differences: differences.collect(), differences_count, repeated, warnings, lagging })
}

/// Makes a change. With `has_secret` it refuses plain text over the network before it sends anything.
pub(crate) async fn change(change: Change, how: &Changing, has_secret: bool) -> Result<Changed, Failure> {
    let remote = super::with_defaults_of(&LocalNode::of_machine(), &how.remote, false);
    if let Some(endpoint) =
        remote.endpoints.iter().find(|endpoint| has_secret && remote.tls.is_none() && !rpc::tls::is_loopback(endpoint))
    {
        return Err(Failure::Refused(format!(
            "a password hash or a key would go to {endpoint} in plain text: pass --tls with an operator's certificate. A cluster without TLS takes no \
             secrets beyond loopback. Nothing was changed"
        )));
    }
    make_change(&cluster(&remote)?, change, how.dry_run).await
}

async fn run(asked: Change, how: &Changing, has_secret: bool) -> Result<(), Failure> {
    let changed = change(asked, how, has_secret).await?;
    output::print(&changed, how.remote.output)?;
    changed.end()
}

pub(crate) fn record(kind: Kind, name: &str, settings: Vec<pb::CatalogSetting>) -> pb::CatalogRecord {
    pb::CatalogRecord { kind: kind.name().to_owned(), name: name.to_owned(), settings }
}

pub(crate) async fn set(kind: Kind, name: &str, settings: Vec<pb::CatalogSetting>, how: &Changing) -> Result<(), Failure> {
    let has_secret = settings.iter().any(|setting| kind.key(&setting.key).is_ok_and(|(_, of_type)| of_type.is_secret()));
    run(Change::Set(record(kind, name, settings)), how, has_secret).await
}

pub(crate) async fn remove(kind: Kind, name: &str, how: &Changing) -> Result<(), Failure> {
    run(Change::Remove(record(kind, name, Vec::new())), how, false).await
}

/// `tenure share`.
pub(crate) async fn share(verb: Share) -> Result<(), Failure> {
    match verb {
        Share::Add(asked) => {
            let (mut settings, named) = (asked.record.settings, asked.record.record);
            let path =
                asked.path.map(|path| path.to_str().map(|path| format!("path={path}")).ok_or("--path is no UTF-8 text".to_owned()));
            settings.extend(path.map(|path| setting(&path?)).transpose().map_err(Failure::Usage)?);
            if !settings.iter().any(|setting| Kind::Share.key(&setting.key).is_ok_and(|(key, _)| key == "path")) {
                return Err(Failure::Usage(
                    "name the share's folder, as in: tenure share add projects --path /srv/projects".to_owned(),
                ));
            }
            run(Change::Add(record(Kind::Share, &named.name, settings)), &named.how, false).await
        }
        Share::Set(asked) => set(Kind::Share, &asked.record.name, asked.settings, &asked.record.how).await,
        Share::Remove(asked) => remove(Kind::Share, &asked.name, &asked.how).await,
        Share::List(remote) => records::list(Kind::Share, &remote).await,
        Share::Show(asked) => records::show(Kind::Share, &asked.name, &asked.remote).await,
        Share::Snapshot(asked) => super::share_snapshot::take(&asked.name, &asked.remote).await,
        Share::Avahi(asked) => super::avahi::print(&asked).await,
    }
}

/// `tenure group`.
pub(crate) async fn group(verb: Group) -> Result<(), Failure> {
    match verb {
        Group::Add(asked) => {
            run(Change::Add(record(Kind::Group, &asked.record.name, asked.settings)), &asked.record.how, false).await
        }
        Group::Set(asked) => set(Kind::Group, &asked.record.name, asked.settings, &asked.record.how).await,
        Group::Remove(asked) => remove(Kind::Group, &asked.name, &asked.how).await,
        Group::List(remote) => records::list(Kind::Group, &remote).await,
        Group::Show(asked) => records::show(Kind::Group, &asked.name, &asked.remote).await,
    }
}

/// `tenure address add`. Its words are the address as a node's file has it, and settings.
pub(super) async fn add_address(asked: &AddressAdd) -> Result<(), Failure> {
    let words: Vec<&str> = asked.words.iter().map(String::as_str).filter(|word| !word.contains('=')).collect();
    let settings = asked.words.iter().filter_map(|word| setting(word).ok()).collect();
    run(Change::Add(record(Kind::Address, &words.join(" "), settings)), &asked.how, false).await
}

/// `tenure domain set`.
pub(super) async fn set_domain(DomainSet { keytab, mut settings, how }: DomainSet) -> Result<(), Failure> {
    if let Some(path) = keytab {
        settings.push(pb::CatalogSetting { key: "keytab".to_owned(), values: vec![BASE64_STANDARD.encode(read(&path)?)] });
    }
    set(Kind::Domain, "", settings, &how).await
}

/// `tenure apply`.
pub(crate) async fn apply(asked: &Apply) -> Result<(), Failure> {
    let text = rpc::text::decode(read(&asked.file)?)
        .map_err(|error| Failure::Usage(format!("cannot read {}: {error}", asked.file.display())))?;
    let has_secret = text.lines().any(|line| !line.trim_start().starts_with('#') && document::may_set_secret(line));
    if !asked.yes && !asked.how.dry_run && consent::has_terminal() {
        let trial = Changing { dry_run: true, remote: asked.how.remote.clone() };
        change(Change::Document(text.clone()), &trial, has_secret).await?.removals().as_deref().map_or(Ok(()), consent::ask)?;
    }
    run(Change::Document(text), &asked.how, has_secret).await
}

/// The bytes of a file, or of standard input for `-`.
fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    let (mut bytes, most) = (Vec::new(), document::BYTES_MAX as u64);
    let read = if path == Path::new("-") {
        std::io::stdin().take(most + 1).read_to_end(&mut bytes)
    } else {
        std::fs::File::open(path).and_then(|file| file.take(most + 1).read_to_end(&mut bytes))
    };
    match read.map_err(|error| Failure::Usage(format!("cannot read {}: {error}", path.display())))? {
        length if length > document::BYTES_MAX => {
            Err(Failure::Usage(format!("{} has more than {} MiB. Nothing was changed", path.display(), most >> 20)))
        }
        _ => Ok(bytes),
    }
}

/// `tenure import`.
pub(crate) async fn import(verb: &Import) -> Result<(), Failure> {
    match verb {
        Import::Files(how) => run(Change::ImportFiles(true), how, false).await,
        Import::Samba { file, how } => crate::samba::import(file, how).await,
    }
}

/// `tenure export`.
pub(crate) async fn export(asked: &Export) -> Result<(), Failure> {
    if let Some(ExportTo::Samba { clean, shares }) = &asked.to {
        return crate::samba::convert(shares, smb::samba::Direction::ToSamba(*clean)).await;
    }
    let (cluster, request) = (cluster(&asked.remote)?, pb::ExportCatalogRequest { secrets: asked.secrets });
    let patient = cluster.clone().within(CHANGE_WITHIN);
    let document =
        cluster.repeating(|endpoint| patient.export_catalog(endpoint, request)).await.map_err(Failure::unanswered)?.document;
    match asked.remote.output {
        Format::Table => output::line(document.trim_end()),
        Format::Json => {
            let table: toml::Table = document.parse().map_err(|_| Failure::Refused("the node has sent no TOML".to_owned()))?;
            output::line(&serde_json::to_string_pretty(&table).expect("it can be written as JSON"))
        }
    }
}

/// A new join token.
#[derive(Serialize)]
struct NewToken {
    token: String,
}

impl Report for NewToken {
    /// Only the token, so that a script can pass it on.
    fn for_people(&self) -> String {
        self.token.clone()
    }
}

/// `tenure token`.
pub(crate) async fn token(remote: &Remote) -> Result<(), Failure> {
    let cluster = cluster(remote)?;
    let patient = cluster.clone().within(CHANGE_WITHIN);
    let token = cluster
        .repeating(|endpoint| patient.create_token(endpoint, pb::CreateTokenRequest {}))
        .await
        .map_err(Failure::unanswered)?
        .token;
    output::print(&NewToken { token }, remote.output)
}
