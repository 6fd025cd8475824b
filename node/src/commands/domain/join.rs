//! `tenure domain join` and `tenure domain leave`.
//!
//! The administrator's password stays in this process and its `kinit`. The nodes get only the keys of the computer account.

use std::io::IsTerminal as _;

use clap::Args;
use rpc::proto::v1 as pb;
use rpc::proto::v1::JoinStep;
use rpc::proto::v1::change_catalog_request::Change;
use serde::Serialize;
use smb::domain::Account;
use tenure_catalog::{Kind, account_record};
use tenure_domain::{Administrator, JoinPlan, NotMade, Wanted, computer_name, is_host_name, realm};
use tenure_sdk::Admin;

use super::describe;
use crate::commands::catalog::{CHANGE_WITHIN, cluster_for_secrets, make_change, record, records};
use crate::commands::remote::{Remote, cluster};
use crate::exit::Failure;
use crate::output::{Report, print, printable};

const UNCHANGED: &str = ". Nothing was changed";

/// The arguments of `tenure domain join`.
#[derive(Debug, Args)]
pub(crate) struct DomainJoin {
    /// The DNS name of the domain, as in example.net
    #[arg(value_name = "REALM", value_parser = realm)]
    pub(crate) realm: String,
    /// A user who may add computers; the password is read from the terminal, or from standard input
    #[arg(long, short = 'U', value_name = "ADMIN")]
    pub(crate) user: String,
    /// The name of the computer account [default: smb.name if it is set, or else the name of the cluster]
    #[arg(long, value_name = "NAME", value_parser = computer_name)]
    pub(crate) name: Option<String>,
    /// A further DNS name that clients use; NAME.REALM is always one
    #[arg(long = "host", value_name = "DNS_NAME", value_delimiter = ',', value_parser = host)]
    pub(crate) hosts: Vec<String>,
    /// The organisational unit of a new account, as in Servers/Storage or OU=Storage,OU=Servers
    #[arg(long, value_name = "UNIT")]
    pub(crate) ou: Option<String>,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// The arguments of `tenure domain leave`.
#[derive(Debug, Args)]
pub(crate) struct DomainLeave {
    /// A user who may delete the computer account; without one, the account stays in the directory
    #[arg(long, short = 'U', value_name = "ADMIN")]
    pub(crate) user: Option<String>,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

fn host(text: &str) -> Result<String, &'static str> {
    Some(text.trim().trim_end_matches('.').to_lowercase())
        .filter(|name| is_host_name(name))
        .ok_or("write a DNS name, as in files.example.net")
}

/// The outcome of a join or of its undoing.
#[derive(Debug, Serialize)]
struct Outcome {
    realm: String,
    /// As `NAS$`.
    account: String,
    /// The command's effect on the account in the directory: `made`, `taken over`, `deleted`, `kept` or `missing`.
    in_directory: &'static str,
    warnings: Vec<String>,
    #[serde(skip)]
    summary: String,
}

impl Report for Outcome {
    fn for_people(&self) -> String {
        self.warnings.iter().fold(printable(&self.summary), |text, warning| format!("{text}\nwarning: {}", printable(warning)))
    }
}

fn unchanged(why: String) -> Failure {
    Failure::Refused(why + UNCHANGED)
}

/// Finds a controller, asks for the password, and logs on.
async fn administrator(cluster: &Admin, realm: &str, user: &str) -> Result<Administrator, Failure> {
    if user.contains('%') {
        return Err(Failure::Usage(
            "--user takes only a name, since other users can read a program's arguments. The command asks for the password"
                .to_owned(),
        ));
    }
    let named = records::read(cluster, Kind::Domain, "").await?.pop().map(|(domain, _)| domain.list("controllers").to_vec());
    let wanted = Wanted { realm: realm.to_owned(), named: named.unwrap_or_default(), ..Wanted::default() };
    let administrator = Administrator::find(&wanted, user).await.map_err(unchanged)?;
    let input = std::io::stdin();
    let password = if input.is_terminal() {
        rpassword::prompt_password(format!("Password of {}: ", printable(administrator.principal())))
    } else {
        crate::commands::user::first_line(input.lock())
    };
    match password.map_err(|error| unchanged(format!("cannot read the password: {error}")))? {
        password if password.is_empty() => {
            return Err(unchanged("the password is empty: type it, or pass it on standard input".to_owned()));
        }
        password => administrator.log_on(&password).await.map_err(unchanged)?,
    }
    Ok(administrator)
}

/// Has the cluster take one step of a join.
pub(in crate::commands) async fn take_step(
    cluster: &Admin,
    step: JoinStep,
    account: &Account,
) -> Result<pb::JoinDomainResponse, Failure> {
    let request = pb::JoinDomainRequest { step: step.into(), account: Some(account_record(account).into_message()) };
    let patient = cluster.clone().within(CHANGE_WITHIN);
    Ok(cluster.repeating(|endpoint| patient.join_domain(endpoint, request.clone())).await?)
}

/// `tenure domain join`.
pub(super) async fn join(asked: DomainJoin) -> Result<(), Failure> {
    let cluster = cluster_for_secrets(&asked.remote)?;
    let described = describe(&cluster).await?;
    let usual = if described.account.is_empty() { &described.default_name } else { &described.account };
    let name = asked.name.map_or_else(|| computer_name(usual), Ok);
    let name =
        name.map_err(|why| Failure::Usage(format!("'{}' is no name for a computer: pass --name, and {why}", printable(usual))))?;
    let administrator = administrator(&cluster, &asked.realm, &asked.user).await?;
    let plan = administrator.plan(&name, &asked.hosts, asked.ou.as_deref()).await.map_err(unchanged)?;
    let lagging = carry_out(&cluster, &administrator, &plan).await?;
    let Account { realm, name, hosts, domain, .. } = plan.account;
    let mut warnings: Vec<String> =
        lagging.iter().map(|node| format!("{node} has not confirmed the join: run tenure doctor")).collect();
    for host in &hosts {
        if tokio::net::lookup_host((&**host, 0)).await.is_err() {
            warnings.push(format!(
                "DNS has no address for {host}. Add the cluster's addresses there, so that clients can use Kerberos"
            ));
        }
    }
    warnings.extend((plan.exists && asked.ou.is_some()).then(|| "the account stays in its organisational unit".to_owned()));
    let in_directory = if plan.exists { "taken over" } else { "made" };
    let summary = format!(
        "The cluster has joined {realm}, and has {in_directory} the account {}.\nUsers log on as {domain}\\NAME, at {} or at any address of the cluster.",
        plan.place,
        hosts.join(", ")
    );
    print(&Outcome { realm, account: format!("{name}$"), in_directory, warnings, summary }, asked.remote.output)
}

/// Stores the password, gives it to the controller, and has the cluster use it. Returns the nodes that lag.
async fn carry_out(cluster: &Admin, administrator: &Administrator, plan: &JoinPlan) -> Result<Vec<String>, Failure> {
    const GOES_ON: &str = ". The leader finishes the join by itself if the controller has the password: see tenure domain status";
    take_step(cluster, JoinStep::Stage, &plan.account).await?;
    let made = administrator.carry_out(plan).await;
    if let Err(NotMade::Refused(why)) = made {
        // If this fails too, the leader forgets the password after ten minutes.
        take_step(cluster, JoinStep::Abort, &plan.account).await.ok();
        return Err(unchanged(why));
    }
    let why = match (take_step(cluster, JoinStep::Finish, &plan.account).await, made) {
        (Ok(finished), _) => return Ok(finished.lagging),
        (Err(Failure::Refused(why)), Ok(())) if !plan.exists => why,
        (Err(failure), Ok(())) => return Err(failure.with(GOES_ON)),
        (Err(_), Err(unknown)) => return Err(Failure::Unavailable(format!("{unknown}{GOES_ON}"))),
    };
    let aborted =
        take_step(cluster, JoinStep::Abort, &plan.account).await.map_err(|_| Failure::Unavailable(format!("{why}{GOES_ON}")))?;
    if aborted.joined {
        return Ok(aborted.lagging);
    }
    Err(match administrator.delete(&plan.place).await {
        Ok(()) => unchanged(why),
        Err(error) => Failure::Refused(format!("{why}. The new account stays in the directory: {error}")),
    })
}

/// `tenure domain leave`.
pub(super) async fn leave(asked: DomainLeave) -> Result<(), Failure> {
    let cluster = cluster(&asked.remote)?;
    let pb::DescribeDomainResponse { realm, account, .. } = describe(&cluster).await?;
    if account.is_empty() {
        return Err(Failure::Refused(
            "the cluster has joined no domain; tenure domain remove takes a keytab out of the catalog".to_owned(),
        ));
    }
    let removal = || Change::Remove(record(Kind::Domain, "", Vec::new()));
    // The account must not go if the cluster would refuse its part.
    make_change(&cluster, removal(), true).await?;
    let mut in_directory = "kept";
    if let Some(user) = &asked.user {
        let administrator = administrator(&cluster, &realm, user).await?;
        in_directory = match administrator.place_of(account.trim_end_matches('$')).await.map_err(unchanged)? {
            None => "missing",
            Some(place) => match administrator.delete(&place).await {
                Ok(()) => "deleted",
                Err(NotMade::Refused(why)) => return Err(unchanged(why)),
                Err(NotMade::Unknown(why)) => return Err(Failure::Unavailable(format!("{why}. Run the command again"))),
            },
        };
    }
    let changed = make_change(&cluster, removal(), false).await.map_err(|failure| failure.with(". Run the command again"))?;
    let warnings =
        (in_directory == "kept").then(|| format!("{account} stays in the directory: delete it there")).into_iter().collect();
    let summary =
        format!("The cluster has left {realm}{}.", if in_directory == "deleted" { ", and its account is deleted" } else { "" });
    print(&Outcome { realm, account, in_directory, warnings, summary }, asked.remote.output)?;
    changed.end()
}
