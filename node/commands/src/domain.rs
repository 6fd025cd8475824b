//! `tenure domain`.

mod join;

use std::path::PathBuf;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use clap::{Args, Subcommand};
use futures::TryFutureExt as _;
use futures::future::join_all;
use identity::domain::sid_pairs;
use rpc::proto::v1 as pb;
use rpc::proto::v1::CatalogSetting;
use serde::Serialize;
use tenure_catalog::Kind;
use tenure_domain::{Controller, Locator, Wanted};
use tenure_sdk::Admin;

pub(super) use self::join::take_step;
use tenure_common::config::{Config, Overrides};
use tenure_common::exit::Failure;
use tenure_common::output::{Format, Report, print};
use tenure_common::status::domain::DomainReport;
use tenure_common::status::health::{Finding, Verdict};

use super::catalog::{CHANGE_WITHIN, Changing, read, read_text, set, setting, table_setting};
use super::doctor::Diagnosis;
use super::remote::{Remote, cluster};

/// The subcommands of `tenure domain`.
#[derive(Debug, Subcommand)]
pub enum Domain {
    /// Make or take over the computer account that all nodes share, so that the domain's users can log on
    Join(join::DomainJoin),
    /// Delete the computer account, and take the domain out of the catalog
    Leave(join::DomainLeave),
    /// Show the computer account, and whether a domain controller accepts it
    Status(Remote),
    /// Change the password of the computer account now
    ChangePassword(Remote),
    /// Check that this node's keytab and clock, the server's DNS names and the domain controllers agree
    Check(Box<DomainCheck>),
    /// Store the domain's settings or a keytab in the catalog, for all nodes
    Set(DomainSet),
    /// Show the domain of the catalog
    Show(Remote),
    /// Remove the domain from the catalog, without a word to its controllers
    Remove(Changing),
}

/// The arguments of `tenure domain check`.
#[derive(Debug, Args)]
pub struct DomainCheck {
    /// Configuration file of the node
    #[arg(long, short, env = "TENURE_CONFIG", value_name = "FILE", default_value = "/etc/tenure/tenure.toml")]
    pub(crate) config: PathBuf,
    /// A table for people, or JSON for scripts
    #[arg(long, short, value_name = "FORMAT", default_value = "table")]
    pub(crate) output: Format,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
}

/// New values for keys of the domain.
#[derive(Debug, Args)]
pub struct DomainSet {
    /// The keytab of a computer account that another program has made, in place of a join
    #[arg(long, value_name = "FILE", required_unless_present_any = ["settings", "sid_map"])]
    pub(crate) keytab: Option<PathBuf>,
    /// Replace the key sid_map with the lines of this file
    #[arg(long, value_name = "FILE")]
    pub(crate) sid_map: Option<PathBuf>,
    /// administrators, controllers, ntlm, password_every, sid_map or winbind, as in controllers=dc1.example.net
    #[arg(value_name = "KEY=VALUE", value_parser = setting)]
    pub(crate) settings: Vec<CatalogSetting>,
    #[command(flatten)]
    pub(crate) how: Changing,
}

/// `tenure domain`.
pub(crate) async fn run(verb: Domain) -> Result<(), Failure> {
    match verb {
        Domain::Join(asked) => Box::pin(join::join(asked)).await,
        Domain::Leave(asked) => Box::pin(join::leave(asked)).await,
        Domain::Status(remote) => status(&remote).await,
        Domain::ChangePassword(remote) => change_password(&remote).await,
        Domain::Check(asked) => check(*asked).await,
        Domain::Set(asked) => set_domain(asked).await,
        Domain::Show(remote) => super::catalog::records::show(Kind::Domain, "", &remote).await,
        Domain::Remove(how) => super::catalog::remove(Kind::Domain, "", &how).await,
    }
}

/// The domain as the leader sees it.
pub(super) async fn describe(cluster: &Admin) -> Result<pb::DescribeDomainResponse, Failure> {
    cluster.repeating(|endpoint| cluster.describe_domain(endpoint, pb::DescribeDomainRequest {})).await.map_err(Failure::unanswered)
}

/// `tenure domain status`.
async fn status(remote: &Remote) -> Result<(), Failure> {
    let report = DomainReport::of(describe(&cluster(remote)?).await?);
    let report = report.ok_or_else(|| Failure::Refused("the cluster is in no domain: run tenure domain join".to_owned()))?;
    print(&report, remote.output)?;
    report.headline.map_or(Ok(()), |headline| Err(Failure::Refused(headline.to_owned())))
}

#[derive(Serialize)]
struct PasswordChanged {
    controller: String,
}

impl Report for PasswordChanged {
    fn for_people(&self) -> String {
        format!("{} and every serving node have the new password. Tickets for the former one go on working.", self.controller)
    }
}

/// `tenure domain change-password`. It is repeated under one id, so the loss of a node does not change the password twice.
async fn change_password(remote: &Remote) -> Result<(), Failure> {
    let (cluster, request) = (cluster(remote)?, pb::ChangeAccountPasswordRequest { id: rand::random_range(1..=u64::MAX) });
    let patient = cluster.clone().within(CHANGE_WITHIN);
    let answer = cluster.repeating(|endpoint| patient.change_account_password(endpoint, request)).await?;
    print(&PasswordChanged { controller: answer.controller }, remote.output)
}

/// Each configured controller, or else the best one in DNS.
async fn controllers(domain: &identity::domain::Domain) -> Vec<Result<Controller, String>> {
    let find = async |named: &[String]| {
        Locator::default().controller(&Wanted { realm: domain.realm(), named: named.to_vec(), ..Wanted::default() }).await
    };
    match &domain.config().controllers[..] {
        [] => {
            // Without SRV records, the name of the realm may still lead to a controller.
            let by_realm = async |why| find(&[domain.realm().to_lowercase()]).await.map_err(|_| why);
            vec![find(&[]).or_else(by_realm).await]
        }
        named => join_all(named.chunks(1).map(&find)).await,
    }
}

/// It reads the node's configuration and the domain that the node has stored, and needs no running node.
async fn check(asked: DomainCheck) -> Result<(), Failure> {
    let config = Config::load(Some(&asked.config), asked.overrides)?;
    let (stored, Config { node, smb, .. }) = (tenure_common::catalog_files::domain(&config), config);
    let Some((domain, pool)) = smb.and_then(|smb| Some((stored.or(smb.domain)?, smb.addresses))) else {
        return Err(Failure::Usage(
            "the node is not configured for a domain: run tenure domain join or tenure domain set, or set smb.domain.keytab, as docs/domain.md says"
                .to_owned(),
        ));
    };
    let findings = match identity::domain::Domain::load(domain) {
        Ok(domain) => domain.check_at(controllers(&domain).await, &pool.iter().map(|address| address.ip).collect::<Vec<_>>()).await,
        Err(why) => vec![("files", Err(why))],
    };
    let finding = |(check, found): identity::domain::Finding| {
        let verdict = if found.is_ok() { Verdict::Ok } else { Verdict::Bad };
        Finding::new(verdict, &node.to_string(), check, found.unwrap_or_else(|why| why))
    };
    let diagnosis = Diagnosis::of(findings.into_iter().map(finding).collect());
    print(&diagnosis, asked.output)?;
    diagnosis.end()
}

/// `tenure domain set`.
async fn set_domain(DomainSet { keytab, sid_map, mut settings, how }: DomainSet) -> Result<(), Failure> {
    if let Some(path) = sid_map {
        let pairs = sid_pairs(&read_text(&path)?)
            .map_err(|why| Failure::Usage(format!("{}: {why}. Nothing was changed", path.display())))?;
        // The SID stands for a name that has a separator of lists.
        let old = |pair: &identity::domain::SidPair| {
            if pair.written.contains([',', ';']) { pair.old.to_string() } else { pair.written.clone() }
        };
        let lines: Vec<String> = pairs.iter().map(|pair| format!("{}={}", old(pair), pair.new)).collect();
        settings.insert(0, table_setting("sid_map", &lines, &path)?);
    }
    if let Some(path) = keytab {
        settings.push(CatalogSetting { key: "keytab".to_owned(), values: vec![BASE64_STANDARD.encode(read(&path)?)] });
    }
    set(Kind::Domain, "", settings, &how).await
}
