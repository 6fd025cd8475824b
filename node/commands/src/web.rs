//! `tenure web`: turns administration in the browser on and off.

use std::net::SocketAddr;
use std::num::NonZeroU16;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use futures::future::join_all;
use raft::types::NodeId;
use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_common::exit::Failure;
use tenure_common::output::{Report, print, some_of, table};
use tenure_common::status::nodes;
use tenure_sdk::Admin;

use super::catalog::{CHANGE_WITHIN, cluster_for_secrets, read_text};
use super::remote::{Remote, cluster};

/// The subcommands of `tenure web`.
#[derive(Debug, Subcommand)]
pub enum Web {
    /// Serve the pages for administrators on all nodes, or change their port or certificate
    Enable(Enable),
    /// Close the port on all nodes, log all administrators off, and forget the certificate
    Disable(Remote),
    /// Show the addresses of the pages, and their certificate's fingerprint
    Show(Remote),
}

/// The arguments of `tenure web enable`.
#[derive(Debug, Args)]
pub struct Enable {
    /// The port for HTTPS; 7443 at first
    #[arg(long, value_name = "PORT")]
    port: Option<NonZeroU16>,
    /// A PEM file with your own certificate and its chain; without one, the cluster makes a
    /// self-signed certificate
    #[arg(long, value_name = "FILE", requires = "key")]
    certificate: Option<PathBuf>,
    /// A PEM file with that certificate's private key
    #[arg(long, value_name = "FILE", requires = "certificate")]
    key: Option<PathBuf>,
    /// Make a new self-signed certificate that has this DNS name too
    #[arg(long = "name", value_name = "NAME", value_delimiter = ',', conflicts_with = "certificate")]
    names: Vec<String>,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Default, Serialize)]
struct WebReport {
    enabled: bool,
    /// The SHA-256 of the certificate.
    fingerprint: Option<String>,
    nodes: Vec<OnNode>,
}

#[derive(Debug, Serialize)]
struct OnNode {
    node: String,
    url: Option<String>,
    problem: Option<String>,
}

impl Report for WebReport {
    fn for_people(&self) -> String {
        if !self.enabled {
            return "Administration in the browser is off: tenure web enable turns it on.".to_owned();
        }
        let row = |OnNode { node, url, problem }: &OnNode| vec![node.clone(), url.clone().or(problem.clone()).unwrap_or_default()];
        format!(
            "{}\n\nThe certificate's SHA-256 fingerprint is {}.\nAdministrators log on with their password. To make one: tenure user set NAME groups+=administrators",
            table(&["NODE", "ADDRESS"], self.nodes.iter().map(row)),
            self.fingerprint.as_deref().unwrap_or("unknown")
        )
    }
}

/// `tenure web`.
pub(crate) async fn run(verb: &Web) -> Result<(), Failure> {
    let (remote, cluster, change) = match verb {
        Web::Show(remote) => (remote, cluster(remote)?, None),
        Web::Disable(remote) => (remote, cluster(remote)?, Some(pb::SetWebAdminRequest::default())),
        Web::Enable(asked) => (&asked.remote, cluster_for_secrets(&asked.remote)?, Some(asked.request()?)),
    };
    if let Some(change) = change {
        let patient = cluster.clone().within(CHANGE_WITHIN);
        cluster.repeating(|endpoint| patient.set_web_admin(endpoint, change.clone())).await?;
    }
    let report = describe(&cluster).await?;
    print(&report, remote.output)?;
    let lacking = some_of(report.nodes.iter().filter(|node| node.url.is_none()).map(|node| &node.node));
    if report.enabled && !lacking.is_empty() {
        Err(Failure::Refused(format!("the pages are on, but not served by {lacking}")))
    } else {
        Ok(())
    }
}

impl Enable {
    fn request(&self) -> Result<pb::SetWebAdminRequest, Failure> {
        let pem = |file: &Option<PathBuf>| match file.as_ref().map(|file| (file, read_text(file))) {
            Some((file, Ok(text))) if !text.contains("-----BEGIN") => {
                Err(Failure::Usage(format!("{} is no PEM file: it has no line that begins with -----BEGIN", file.display())))
            }
            Some((_, text)) => text,
            None => Ok(String::new()),
        };
        let port = self.port.map_or(0, |port| port.get().into());
        Ok(pb::SetWebAdminRequest {
            enabled: true,
            port,
            certificate: pem(&self.certificate)?,
            key: pem(&self.key)?,
            names: self.names.clone(),
        })
    }
}

async fn describe(cluster: &Admin) -> Result<WebReport, Failure> {
    let (status, addresses) = nodes::members(cluster).await.map_err(Failure::unanswered)?;
    let asked =
        status.members.iter().map(|member| cluster.describe_web_admin(&addresses[&member.node], pb::DescribeWebAdminRequest {}));
    let (answers, mut report) = (join_all(asked).await, WebReport::default());
    if let Some(Err(error)) = answers.first().filter(|_| answers.iter().all(Result::is_err)) {
        return Err(Failure::unanswered(error.clone()));
    }
    for (member, answer) in status.members.iter().zip(answers) {
        let unanswered =
            |error| pb::DescribeWebAdminResponse { problem: Failure::unanswered(error).to_string(), ..Default::default() };
        let pb::DescribeWebAdminResponse { enabled, listen, fingerprint, problem, .. } = answer.unwrap_or_else(unanswered);
        let [fingerprint, problem] = [fingerprint, problem].map(|text| Some(text).filter(|text| !text.is_empty()));
        let url = listen.parse().ok().map(|listen: SocketAddr| match member.address.rsplit_once(':') {
            Some((host, _)) if listen.ip().is_unspecified() => format!("https://{host}:{}/", listen.port()),
            Some(_) | None => format!("https://{listen}/"),
        });
        (report.enabled, report.fingerprint) = (report.enabled || enabled, report.fingerprint.or(fingerprint));
        report.nodes.push(OnNode { node: NodeId::new(member.node).to_string(), url, problem });
    }
    Ok(report)
}
