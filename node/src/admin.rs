//! The operator's commands.

mod addresses;
mod bundle;
mod clients;
mod contended;
mod doctor;
mod doctor_shares;
mod domain;
mod drain;
mod find;
mod hash;
mod leases;
mod locks;
mod members;
mod operator;
mod servers;
mod snapshot;
mod status;
mod survey;
mod top;
mod upgrade;
mod watch;
mod who;

use std::path::Path;

use rpc::Tls;
use rpc::client::Admin;

use crate::cli::{
    Address, AddressMove, Break, Bundle, Client, File, Leader, Lease, Lock, Member, Node, Remote, Server, Snapshot, State,
    StatusArgs, Upgrade, Watch,
};
use crate::exit::Failure;
use crate::output::print;

pub(crate) use addresses::move_address;
pub(crate) use domain::domain;
pub(crate) use hash::compare;
pub(crate) use leases::{LeaseReport, file_key, pages};
pub(crate) use status::ClusterReport;
use status::MembersReport;
pub(crate) use survey::survey;

/// The certificates in the folder that `--tls` names, if it names one.
pub(crate) fn certificates(folder: Option<&Path>) -> Result<Option<Tls>, Failure> {
    folder.map(Tls::load).transpose().map_err(|error| Failure::Usage(error.to_string()))
}

fn cluster(remote: &Remote) -> Result<Admin, Failure> {
    let tls = certificates(remote.tls.as_deref())?;
    Ok(Admin::new(&remote.endpoints, remote.timeout.0).through(tls.map(|tls| tls.dialer())))
}

/// `tenure status`.
pub(crate) async fn status(asked: &StatusArgs) -> Result<(), Failure> {
    let remote = &asked.remote;
    let report = survey(&cluster(remote)?, remote.timeout.0).await?;
    print(&report, remote.output)?;
    match asked.expect_voters {
        _ if report.survives_failures.is_none() => Err(Failure::Unavailable(report.summary)),
        Some(wanted) if report.voters_up() < wanted => {
            Err(Failure::Refused(format!("{} voters are up, but {wanted} are expected", report.voters_up())))
        }
        Some(_) | None => Ok(()),
    }
}

/// `tenure doctor`.
pub(crate) async fn doctor(remote: &Remote) -> Result<(), Failure> {
    let diagnosis = doctor::examine(&cluster(remote)?).await?;
    print(&diagnosis, remote.output)?;
    diagnosis.end()
}

/// `tenure top`.
pub(crate) async fn top(remote: &Remote) -> Result<(), Failure> {
    top::top(&cluster(remote)?, remote).await
}

/// `tenure upgrade`.
pub(crate) async fn upgrade(verb: &Upgrade) -> Result<(), Failure> {
    let Upgrade::Check(remote) = verb;
    let diagnosis = upgrade::check(&cluster(remote)?, remote.timeout.0).await?;
    print(&diagnosis, remote.output)?;
    diagnosis.end()
}

/// `tenure bundle`.
pub(crate) async fn bundle(asked: &Bundle) -> Result<(), Failure> {
    print(&bundle::write(&cluster(&asked.remote)?, asked).await?, asked.remote.output)
}

/// `tenure watch`.
pub(crate) async fn watch(asked: &Watch) -> Result<(), Failure> {
    watch::watch(&cluster(&asked.remote)?, asked).await
}

/// `tenure server`.
pub(crate) async fn server(verb: &Server) -> Result<(), Failure> {
    let Server::List(remote) = verb;
    print(&servers::list(&cluster(remote)?, remote.timeout.0).await?, remote.output)
}

/// `tenure address`.
pub(crate) async fn address(verb: &Address) -> Result<(), Failure> {
    match verb {
        Address::List(remote) => print(&survey(&cluster(remote)?, remote.timeout.0).await?.pool(), remote.output),
        Address::Move(AddressMove { address, node, remote }) => {
            move_address(&cluster(remote)?, *address, node.0, remote.timeout.0).await?;
            print(
                &members::Done { change: "moved", node: node.to_string(), message: format!("{node} has {address}") },
                remote.output,
            )
        }
    }
}

/// `tenure node`.
pub(crate) async fn node(verb: &Node) -> Result<(), Failure> {
    let (one, resume) = match verb {
        Node::List(remote) => return list_members(remote).await,
        Node::Drain(one) => (one, false),
        Node::Resume(one) => (one, true),
    };
    print(&drain::drain(&cluster(&one.remote)?, one, resume).await?, one.remote.output)
}

/// `tenure lease`.
pub(crate) async fn lease(verb: &Lease) -> Result<(), Failure> {
    match verb {
        Lease::List(list) => print(&leases::list(&cluster(&list.remote)?, list).await?, list.remote.output),
        Lease::Break(asked) => print(&operator::break_lease(&cluster(&asked.remote)?, asked).await?, asked.remote.output),
        Lease::Show(show) => print(&leases::show(&cluster(&show.remote)?, show).await?, show.remote.output),
    }
}

/// `tenure break`.
pub(crate) async fn breaks(verb: &Break) -> Result<(), Failure> {
    let Break::Top(asked) = verb;
    print(&contended::top(&cluster(&asked.remote)?, asked.limit).await?, asked.remote.output)
}

/// `tenure client`.
pub(crate) async fn client(verb: &Client) -> Result<(), Failure> {
    match verb {
        Client::List(list) => print(&clients::list(&cluster(&list.remote)?, list).await?, list.remote.output),
        Client::Evict(asked) => print(&operator::evict(&cluster(&asked.remote)?, asked).await?, asked.remote.output),
    }
}

/// `tenure file`.
pub(crate) async fn file(verb: &File) -> Result<(), Failure> {
    let File::Who(who) = verb;
    print(&who::who(&cluster(&who.remote)?, who).await?, who.remote.output)
}

/// `tenure lock`.
pub(crate) async fn lock(verb: &Lock) -> Result<(), Failure> {
    let Lock::List(list) = verb;
    print(&locks::list(&cluster(&list.remote)?, list).await?, list.remote.output)
}

/// `tenure member list` and `tenure node list`.
async fn list_members(remote: &Remote) -> Result<(), Failure> {
    let members = MembersReport::from(survey(&cluster(remote)?, remote.timeout.0).await?);
    print(&members, remote.output)
}

/// `tenure member`.
pub(crate) async fn member(verb: &Member) -> Result<(), Failure> {
    match verb {
        Member::List(remote) => list_members(remote).await,
        Member::Add(asked) => print(&members::add(&cluster(&asked.remote)?, asked).await?, asked.remote.output),
        Member::Promote(one) => print(&members::promote(&cluster(&one.remote)?, one.node).await?, one.remote.output),
        Member::Remove(one) => print(&members::remove(&cluster(&one.remote)?, one.node).await?, one.remote.output),
    }
}

/// `tenure leader`.
pub(crate) async fn leader(verb: &Leader) -> Result<(), Failure> {
    let Leader::Transfer(transfer) = verb;
    print(&members::transfer(&cluster(&transfer.remote)?, transfer).await?, transfer.remote.output)
}

/// `tenure snapshot`.
pub(crate) async fn snapshot(verb: Snapshot) -> Result<(), Failure> {
    match verb {
        Snapshot::Save(asked) => print(&snapshot::save(&cluster(&asked.remote)?, &asked).await?, asked.remote.output),
        Snapshot::Verify { file, output } => print(&snapshot::verify(&file)?, output),
        Snapshot::Restore(asked) => {
            let output = asked.output;
            print(&snapshot::restore(*asked).await?, output)
        }
    }
}

/// `tenure state`.
pub(crate) async fn state(verb: &State) -> Result<(), Failure> {
    let State::Hash(remote) = verb;
    let (report, verdict) = hash::run(&cluster(remote)?, remote.timeout.0).await?;
    print(&report, remote.output)?;
    verdict
}
