//! `tenure cert list`, `revoke` and `rotate`.

use std::path::Path;
use std::time::Duration;

use clap::{Args, Subcommand};
use raft::types::NodeId;
use rpc::proto::v1 as pb;
use rpc::tls::Peer;
use serde::Serialize;
use tenure_catalog::authority::id_of;
use tenure_catalog::{from_hex, quoted};
use tenure_common::config::{Id, Period};
use tenure_common::exit::Failure;
use tenure_common::output::{Report, clock, print, table};
use tenure_sdk::Admin;
use tokio::time::{Instant, sleep};

use crate::consent::{Consent, confirmed};
use crate::remote::{Remote, cluster};

/// How long a node may work on a change: it waits for the leader, and for all members.
const CHANGE_WITHIN: Duration = Duration::from_secs(45);
const ASK_EVERY: Duration = Duration::from_millis(250);

/// The commands of [`Cert`] that ask a running cluster.
#[derive(Debug, Subcommand)]
pub enum CertInCluster {
    /// List the cluster's authority, the certificates of its machines, and the revoked ones
    List(Remote),
    /// Revoke a certificate, and end its connections
    Revoke(CertRevoke),
    /// Replace the cluster's authority and all certificates that it has signed, while the nodes serve
    Rotate(CertRotate),
}

/// The arguments of `tenure cert revoke`.
#[derive(Debug, Args)]
pub struct CertRevoke {
    /// An id from tenure cert list, a certificate's file or folder, or a removed node such as n3
    #[arg(value_name = "CERTIFICATE")]
    pub(crate) certificate: String,
    #[command(flatten)]
    pub(crate) consent: Consent,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// The arguments of `tenure cert rotate`.
#[derive(Debug, Args)]
pub struct CertRotate {
    /// Only add the new authority to each node's ca.crt, so that you can copy that to your own SMB servers and viewers first
    #[arg(long)]
    pub(crate) prepare: bool,
    /// How long to wait for all members; they go on afterwards
    #[arg(long, value_name = "TIME", default_value = "60s")]
    pub(crate) wait: Period,
    #[command(flatten)]
    pub(crate) consent: Consent,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

#[derive(Debug, Serialize)]
struct Listed {
    certificates: Vec<Entry>,
    /// The members that a rotation waits for.
    waiting_for: Vec<String>,
}

#[derive(Debug, Serialize)]
struct Entry {
    id: String,
    holder: String,
    machine: Option<String>,
    state: String,
    /// In seconds since 1970.
    expires: Option<u64>,
}

impl Report for Listed {
    fn for_people(&self) -> String {
        if self.certificates.is_empty() {
            return "The cluster has no authority of its own, and has revoked no certificate.".to_owned();
        }
        let row = |Entry { id, holder, machine, state, expires }: &Entry| {
            let expires = expires.map(|seconds| clock(seconds.saturating_mul(1000)));
            vec![holder.clone(), machine.clone().unwrap_or_default(), state.clone(), id.clone(), expires.unwrap_or_default()]
        };
        let text = table(&["HOLDER", "MACHINE", "STATE", "ID", "EXPIRES"], self.certificates.iter().map(row));
        if self.waiting_for.is_empty() {
            text
        } else {
            format!("{text}\n\nThe new authority waits for {}.", self.waiting_for.join(" and "))
        }
    }
}

impl Listed {
    /// The id of the authority in this state.
    fn authority(&self, state: &str) -> Option<&str> {
        self.certificates.iter().find(|entry| entry.holder == "authority" && entry.state == state).map(|entry| entry.id.as_str())
    }
}

/// A change that was made.
#[derive(Debug, Serialize)]
struct Changed {
    /// `revoked`, `prepared` or `rotated`.
    change: &'static str,
    message: String,
}

impl Report for Changed {
    fn for_people(&self) -> String {
        self.message.clone()
    }
}

pub(crate) async fn run(verb: &CertInCluster) -> Result<(), Failure> {
    match verb {
        CertInCluster::List(remote) => print(&list(&cluster(remote)?).await?, remote.output),
        CertInCluster::Revoke(asked) => {
            let request = request_for(asked)?;
            confirmed(&asked.consent, "Its holder loses all access to the cluster, and that cannot be undone.")?;
            revoke(&cluster(&asked.remote)?, request).await?;
            print(
                &Changed { change: "revoked", message: format!("{} is revoked", quoted(&asked.certificate)) },
                asked.remote.output,
            )
        }
        CertInCluster::Rotate(asked) => print(&rotate(asked).await?, asked.remote.output),
    }
}

async fn list(cluster: &Admin) -> Result<Listed, Failure> {
    let listed = cluster.repeating(|endpoint| cluster.list_certificates(endpoint, pb::ListCertificatesRequest {})).await;
    let pb::ListCertificatesResponse { certificates, waiting_for } = listed.map_err(Failure::unanswered)?;
    let name = |node| NodeId::new(node).to_string();
    let entry = |pb::CertificateEntry { id, holder, machine, state, expires }| Entry {
        id,
        holder,
        machine: (machine != 0).then(|| name(machine)),
        state,
        expires: (expires != 0).then_some(expires),
    };
    Ok(Listed {
        certificates: certificates.into_iter().map(entry).collect(),
        waiting_for: waiting_for.into_iter().map(name).collect(),
    })
}

fn request_for(asked: &CertRevoke) -> Result<pb::RevokeCertificateRequest, Failure> {
    let (text, path) = (asked.certificate.trim(), Path::new(&asked.certificate));
    let mut request = pb::RevokeCertificateRequest { reason: asked.consent.reason.clone(), ..Default::default() };
    if path.exists() {
        let file = if path.is_dir() { path.join("tls.crt") } else { path.to_owned() };
        let Peer { key, roles, .. } = Peer::read(&file).map_err(|error| Failure::Usage(error.to_string()))?;
        if roles.is_empty() {
            return Err(Failure::Usage(format!(
                "{} names no role, so it is no holder's certificate: name a tls.crt",
                file.display()
            )));
        }
        (request.id, request.roles) = (id_of(&key), roles.iter().map(ToString::to_string).collect());
    } else if let Ok(Id(node)) = text.trim_start_matches("node/").parse() {
        request.node = node.get();
    } else if from_hex::<16>(text).is_some() {
        text.clone_into(&mut request.id);
    } else {
        return Err(Failure::Usage(format!(
            "{} is no certificate: name its file, as srv4/tls.crt, an id from tenure cert list, or a removed node, as n3",
            quoted(text)
        )));
    }
    Ok(request)
}

/// Fails unless every member that serves has ended the certificate's connections.
pub(crate) async fn revoke(cluster: &Admin, request: pb::RevokeCertificateRequest) -> Result<(), Failure> {
    let patient = cluster.clone().within(CHANGE_WITHIN);
    let lagging = match cluster.repeating(|endpoint| patient.revoke_certificate(endpoint, request.clone())).await {
        // The command has revoked the certificate with which it runs.
        Err(error) if error.to_string().contains(rpc::tls::REVOKED) => {
            return Err(Failure::Refused(format!("{error}. Run tenure cert list with another to see what is revoked")));
        }
        answer => answer?.lagging,
    };
    if lagging.is_empty() {
        return Ok(());
    }
    Err(Failure::Unavailable(format!(
        "{} has not confirmed the revocation, and may still accept the certificate",
        lagging.join(" and ")
    )))
}

async fn rotate(asked: &CertRotate) -> Result<Changed, Failure> {
    let first = cluster(&asked.remote)?;
    let before = list(&first).await?;
    let replaces = before.authority("previous").or(before.authority("valid")).unwrap_or_default().to_owned();
    if !asked.prepare && !replaces.is_empty() {
        let what = "All tokens and all copies of an operator's certificate stop working. SMB servers and viewers of your own need the new ca.crt.";
        confirmed(&asked.consent, what)?;
    }
    let request = pb::RotateAuthorityRequest { only_prepare: asked.prepare, replaces, reason: asked.consent.reason.clone() };
    let patient = first.clone().within(CHANGE_WITHIN);
    first.repeating(|endpoint| patient.rotate_authority(endpoint, request.clone())).await?;
    let deadline = Instant::now() + asked.wait.0;
    loop {
        // The node renews the operator's certificate on the way, so the command reads that each time.
        let why = match async { list(&cluster(&asked.remote)?).await }.await {
            Ok(now) => match (now.authority("valid"), now.authority("next"), now.authority("previous")) {
                (Some(new), _, None) if new != request.replaces => {
                    return Ok(Changed {
                        change: "rotated",
                        message: format!("The authority is {new} now, and the old one is revoked."),
                    });
                }
                (_, Some(new), _) if asked.prepare && now.waiting_for.is_empty() => {
                    let message =
                        format!("Each node's ca.crt has the new authority {new}. Copy that file, and then run tenure cert rotate.");
                    return Ok(Changed { change: "prepared", message });
                }
                _ if now.waiting_for.is_empty() => "the leader has not taken the next step yet".to_owned(),
                _ => format!("it waits for {}. Start that node, or remove it", now.waiting_for.join(" and ")),
            },
            Err(failure) => {
                format!("this command cannot ask any more, as is usual with a copy of an operator's certificate ({failure})")
            }
        };
        if Instant::now() >= deadline {
            return Err(Failure::Unavailable(format!(
                "the rotation goes on, but {why}. tenure cert list on a node shows its state"
            )));
        }
        sleep(ASK_EVERY).await;
    }
}
