//! `tenure domain join` and `tenure domain leave`.
//!
//! The administrator's password stays in this process and its `kinit`. The nodes get only the keys of the computer account.

use std::collections::BTreeSet;
use std::io::IsTerminal as _;
use std::net::IpAddr;

use clap::Args;
use identity::domain::Account;
use rpc::proto::v1 as pb;
use rpc::proto::v1::JoinStep;
use rpc::proto::v1::change_catalog_request::Change;
use serde::Serialize;
use tenure_catalog::{Kind, account_record};
use tenure_common::exit::Failure;
use tenure_common::output::{Report, print, printable};
use tenure_common::status::survey;
use tenure_domain::{Administrator, ForeignOwner, JoinPlan, NotMade, Registration, Wanted, computer_name, is_host_name, realm};
use tenure_sdk::Admin;

use super::describe;
use crate::catalog::{CHANGE_WITHIN, cluster_for_secrets, make_change, record, records};
use crate::remote::{Remote, cluster};

const UNCHANGED: &str = ". Nothing was changed";

/// The arguments of `tenure domain join`.
#[derive(Debug, Args)]
pub struct DomainJoin {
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
    /// The controller that makes the account [default: a writable one, of this machine's site if possible]
    #[arg(long, value_name = "HOST", value_parser = controller)]
    pub(crate) controller: Option<String>,
    /// Take over an account that an ordinary user owns
    #[arg(long)]
    pub(crate) accept_owner: bool,
    /// Do not register the addresses of the pool in DNS
    #[arg(long)]
    pub(crate) no_dns: bool,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// The arguments of `tenure domain leave`.
#[derive(Debug, Args)]
pub struct DomainLeave {
    /// A user who may delete the computer account; without one, the account stays in the directory
    #[arg(long, short = 'U', value_name = "ADMIN")]
    pub(crate) user: Option<String>,
    /// The controller that deletes the account [default: a writable one, of this machine's site if possible]
    #[arg(long, value_name = "HOST", value_parser = controller, requires = "user")]
    pub(crate) controller: Option<String>,
    /// Do not ask for confirmation; without a terminal the command never asks
    #[arg(long, short)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

fn host(text: &str) -> Result<String, &'static str> {
    Some(text.trim().trim_end_matches('.').to_lowercase())
        .filter(|name| is_host_name(name))
        .ok_or("write a DNS name, as in files.example.net")
}

fn controller(text: &str) -> Result<String, &'static str> {
    let address = text.trim().trim_matches(['[', ']']).parse().map(|address: IpAddr| address.to_string());
    address.or_else(|_| host(text)).map_err(|_| "write a DNS name or an address, as in dc1.example.net")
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
    /// The DNS names that have got addresses of the pool.
    registered: Vec<String>,
    /// The lines before the warnings.
    #[serde(skip)]
    summary: Vec<String>,
}

impl Report for Outcome {
    fn for_people(&self) -> String {
        let warnings = self.warnings.iter().map(|warning| format!("warning: {warning}"));
        self.summary.iter().cloned().chain(warnings).map(|line| printable(&line)).collect::<Vec<_>>().join("\n")
    }
}

fn unchanged(why: String) -> Failure {
    Failure::Refused(why + UNCHANGED)
}

/// The controllers that a command may use. The cluster's present one goes first, because another
/// may not have replicated the account yet.
async fn wanted(cluster: &Admin, realm: &str, present: &str, chosen: Option<&String>) -> Result<Wanted, Failure> {
    let allowed = records::read(cluster, Kind::Domain, "").await?.pop().map(|(domain, _)| domain.list("controllers").to_vec());
    let named = match (chosen, allowed.unwrap_or_default()) {
        (None, allowed) => allowed,
        (Some(chosen), allowed) if allowed.is_empty() || allowed.iter().any(|host| lease::case::same(host, chosen)) => {
            vec![chosen.clone()]
        }
        (Some(chosen), _) => {
            return Err(unchanged(format!("the nodes may not ask {chosen}: run tenure domain set controllers+={chosen}")));
        }
    };
    Ok(Wanted { realm: realm.to_owned(), first: present.to_owned(), named, ..Wanted::default() })
}

/// Finds a controller, asks for the password, and logs on.
async fn administrator(wanted: &Wanted, user: &str) -> Result<Administrator, Failure> {
    if user.contains('%') {
        return Err(Failure::Usage(
            "--user takes only a name, since other users can read a program's arguments. The command asks for the password"
                .to_owned(),
        ));
    }
    let administrator = Administrator::find(wanted, user).await.map_err(unchanged)?;
    let input = std::io::stdin();
    let password = if input.is_terminal() {
        rpassword::prompt_password(format!("Password of {}: ", printable(administrator.principal())))
    } else {
        crate::user::first_line(input.lock())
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
pub(crate) async fn take_step(cluster: &Admin, step: JoinStep, account: &Account) -> Result<pb::JoinDomainResponse, Failure> {
    let request = pb::JoinDomainRequest { step: step.into(), account: Some(account_record(account).into_message()) };
    let patient = cluster.clone().within(CHANGE_WITHIN);
    Ok(cluster.repeating(|endpoint| patient.join_domain(endpoint, request.clone())).await?)
}

/// `tenure domain join`.
pub(super) async fn join(asked: DomainJoin) -> Result<(), Failure> {
    let cluster = cluster_for_secrets(&asked.remote)?;
    let described = describe(&cluster).await?;
    let usual = if described.account.is_empty() { &described.default_name } else { &described.account };
    let name = asked.name.clone().map_or_else(|| computer_name(usual), Ok);
    let name =
        name.map_err(|why| Failure::Usage(format!("'{}' is no name for a computer: pass --name, and {why}", printable(usual))))?;
    let wanted = wanted(&cluster, &asked.realm, &described.controller, asked.controller.as_ref()).await?;
    let administrator = administrator(&wanted, &asked.user).await?;
    let plan = administrator.plan(&name, &asked.hosts, asked.ou.as_deref()).await.map_err(unchanged)?;
    let mut warnings = plan.warnings.clone();
    // A cluster that uses the account already loses nothing by a new password.
    warnings.extend(check_owner(&administrator, &plan, asked.accept_owner || !described.account.is_empty()).await?);
    let pool = if asked.no_dns { Vec::new() } else { pool(&cluster, &asked.remote).await? };
    let lagging = carry_out(&cluster, &administrator, &plan, &mut warnings).await;
    // The leader may still finish the join, so the operator needs the warnings after a failure too.
    let with_warning = |failure: Failure, warning: &String| failure.with(&format!(". Warning: {}", printable(warning)));
    let lagging = lagging.map_err(|failure| warnings.iter().fold(failure, with_warning))?;
    warnings.extend(lagging.iter().map(|node| format!("{node} has not confirmed the join: run tenure doctor")));
    let mut registered = Vec::new();
    for host in plan.account.hosts.iter().filter(|host| host.contains('.')) {
        let Registration { is_added, advice } = administrator.register(&plan.account, host, &pool).await;
        registered.extend(is_added.then(|| host.clone()));
        warnings.extend(advice);
    }
    warnings.extend((plan.exists && asked.ou.is_some()).then(|| "the account stays in its organisational unit".to_owned()));
    let Account { realm, name, hosts, domain, controller, .. } = plan.account;
    let in_directory = if plan.exists { "taken over" } else { "made" };
    let mut summary = vec![
        format!("The cluster has joined {realm}, and has {in_directory} the account {} at {controller}.", plan.place),
        format!("Users log on as {domain}\\NAME, at {} or at any address of the cluster.", hosts.join(", ")),
    ];
    let addresses = pool.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(", ");
    summary.extend(registered.iter().map(|host| format!("{host} is registered in the domain's DNS with {addresses}.")));
    print(&Outcome { realm, account: format!("{name}$"), in_directory, warnings, registered, summary }, asked.remote.output)
}

/// Refuses an account that an ordinary user owns, or returns a warning about that owner.
async fn check_owner(administrator: &Administrator, plan: &JoinPlan, is_accepted: bool) -> Result<Option<String>, Failure> {
    let owner = administrator.foreign_owner(plan).await;
    let owner = owner.map_err(|why| unchanged(format!("cannot read the owner of {}: {why}", plan.place)))?;
    let Some(ForeignOwner { name, joiner_is_admin }) = owner else { return Ok(None) };
    let danger =
        format!("{} belongs to {name}. That owner can reset its password, and pose as any user of the cluster", plan.place);
    if joiner_is_admin && !is_accepted {
        return Err(unchanged(format!(
            "{}: delete the account, choose another with --name, or pass --accept-owner",
            printable(&danger)
        )));
    }
    Ok(Some(danger))
}

/// The addresses of the pool, from the catalog and from the nodes' files.
async fn pool(cluster: &Admin, remote: &Remote) -> Result<Vec<IpAddr>, Failure> {
    let (_, answers) = survey::ask(cluster, remote.timeout.0).await?;
    let addresses = answers.values().flat_map(|answer| &answer.addresses).filter_map(|status| status.address.parse().ok());
    Ok(addresses.collect::<BTreeSet<_>>().into_iter().collect())
}

/// Stores the password, gives it to the controller, and has the cluster use it. Returns the nodes that lag.
async fn carry_out(
    cluster: &Admin,
    administrator: &Administrator,
    plan: &JoinPlan,
    warnings: &mut Vec<String>,
) -> Result<Vec<String>, Failure> {
    const GOES_ON: &str = ". The leader finishes the join by itself if the controller has the password: see tenure domain status";
    take_step(cluster, JoinStep::Stage, &plan.account).await?;
    let made = administrator.carry_out(plan).await;
    if let Err(NotMade::Refused(why)) = made {
        // If this fails too, the leader forgets the password after ten minutes.
        take_step(cluster, JoinStep::Abort, &plan.account).await.ok();
        return Err(unchanged(why));
    }
    warnings.extend(administrator.complete(plan).await);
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
    let pb::DescribeDomainResponse { realm, account, controller, .. } = describe(&cluster).await?;
    if account.is_empty() {
        return Err(Failure::Refused(
            "the cluster has joined no domain; tenure domain remove takes a keytab out of the catalog".to_owned(),
        ));
    }
    let removal = || Change::Remove(record(Kind::Domain, "", Vec::new()));
    // The account must not go if the cluster would refuse its part.
    make_change(&cluster, removal(), true).await?;
    if !asked.yes && crate::consent::has_terminal() {
        crate::consent::ask(&format!("The users of {realm} can then no longer log on, and only a new join takes that back."))?;
    }
    let mut in_directory = "kept";
    if let Some(user) = &asked.user {
        let administrator = administrator(&wanted(&cluster, &realm, &controller, asked.controller.as_ref()).await?, user).await?;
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
    print(
        &Outcome { realm, account, in_directory, warnings, registered: Vec::new(), summary: vec![summary] },
        asked.remote.output,
    )?;
    changed.end()
}
