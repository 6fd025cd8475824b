//! The operator's commands.

pub(crate) mod addresses;
pub(crate) mod avahi;
pub(crate) mod bundle;
pub(crate) mod catalog;
pub(crate) mod certificates;
pub(crate) mod clients;
pub(crate) mod close;
pub(crate) mod contended;
pub(crate) mod doctor;
pub(crate) mod doctor_fences;
pub(crate) mod doctor_shares;
pub(crate) mod domain;
pub(crate) mod drain;
pub(crate) mod fence;
pub(crate) mod find;
pub(crate) mod hash;
pub(crate) mod leases;
pub(crate) mod locks;
pub(crate) mod members;
pub(crate) mod operator;
pub(crate) mod records;
pub(crate) mod servers;
pub(crate) mod share_snapshot;
pub(crate) mod snapshot;
pub(crate) mod top;
pub(crate) mod upgrade;
pub(crate) mod watch;
pub(crate) mod who;

use std::path::Path;
use std::time::{Duration, Instant};

use tenure_sdk::Admin;

use self::addresses::move_address;
use crate::catalog::Kind;
use crate::cli::cluster::{Address, AddressMove, Break, Bundle, Node, Server, StatusArgs, Upgrade, Watch};
use crate::cli::files::{File, Session};
use crate::cli::operator::Client;
use crate::cli::snapshot::Snapshot;
use crate::cli::{DEFAULT_ENDPOINT, Leader, Lease, Lock, Member, Remote, State};
use crate::config::LocalNode;
use crate::credentials::load_tls;
use crate::exit::Failure;
use crate::output::print;
use crate::status::survey::survey;
use crate::status::{MembersReport, sessions};

/// How long the leader may take to add a node that has joined with a token.
const ADDED_WITHIN: Duration = Duration::from_secs(10);

/// The cluster that a command is for. On a machine that `tenure init` or `tenure join` has set up, that is its own by default.
pub(crate) fn cluster(remote: &Remote) -> Result<Admin, Failure> {
    let remote = with_defaults_of(&LocalNode::of_machine(), remote, false);
    if let Some(folder) =
        remote.tls.as_deref().filter(|folder| folder.ends_with(Path::new("tls").join(crate::credentials::OPERATOR_FOLDER)))
    {
        await_first_certificate(folder, remote.timeout.0 + ADDED_WITHIN)?;
    }
    let tls = load_tls(remote.tls.as_deref())?;
    Ok(Admin::new(&remote.endpoints, remote.timeout.0).through(tls.map(|tls| tls.dialer())))
}

/// Waits while the folder that `tenure join` has made has no certificate, since a command may come a moment after the node's first start.
fn await_first_certificate(folder: &Path, patience: Duration) -> Result<(), Failure> {
    let deadline = Instant::now() + patience;
    while folder.read_dir().is_ok() && !folder.join("tls.crt").exists() {
        if Instant::now() > deadline {
            let why = "this machine's node is no member of its cluster yet, so it has no operator's certificate: start it, and read its log";
            return Err(Failure::Unavailable(why.to_owned()));
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    Ok(())
}

/// Fills in the endpoint and the certificate of a node that has an operator's certificate. With `always` any node gives its endpoint.
pub(crate) fn with_defaults_of(node: &LocalNode, remote: &Remote, always: bool) -> Remote {
    let (mut remote, operator) = (remote.clone(), node.operator());
    let is_default = remote.endpoints == [DEFAULT_ENDPOINT];
    if let Some(own) = node.endpoint.clone().filter(|_| is_default && (always || operator.is_some())) {
        remote.endpoints = vec![own];
    }
    // Another cluster on this machine, such as that of the demo, talks plain text.
    let may_be_own = |endpoint: &String| !rpc::tls::is_loopback(endpoint) || node.endpoint.as_ref() == Some(endpoint);
    remote.tls = remote.tls.take().or(operator.filter(|_| remote.endpoints.iter().any(may_be_own)));
    remote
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
pub(crate) async fn server(verb: Server) -> Result<(), Failure> {
    match verb {
        Server::List(remote) => print(&servers::list(&cluster(&remote)?, remote.timeout.0).await?, remote.output),
        Server::Set(asked) => catalog::set(Kind::Server, "", asked.settings, &asked.how).await,
        Server::Show(remote) => records::show(Kind::Server, "", &remote).await,
    }
}

/// `tenure session`.
pub(crate) async fn session(verb: &Session) -> Result<(), Failure> {
    let Session::List(asked) = verb;
    print(&sessions::list(&cluster(&asked.remote)?, asked.limit).await?, asked.remote.output)
}

/// `tenure address`.
pub(crate) async fn address(verb: Address) -> Result<(), Failure> {
    match verb {
        Address::Add(asked) => catalog::add_address(&asked).await,
        Address::Set(asked) => catalog::set(Kind::Address, &asked.record.name, asked.settings, &asked.record.how).await,
        Address::Remove(asked) => catalog::remove(Kind::Address, &asked.name, &asked.how).await,
        Address::Show(asked) => records::show(Kind::Address, &asked.name, &asked.remote).await,
        Address::List(remote) => print(&survey(&cluster(&remote)?, remote.timeout.0).await?.pool(), remote.output),
        Address::Move(AddressMove { address, node, remote }) => {
            move_address(&cluster(&remote)?, address, node.0, remote.timeout.0).await?;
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
    match verb {
        File::Who(who) => print(&who::who(&cluster(&who.remote)?, who).await?, who.remote.output),
        File::Close(asked) => print(&close::close(&cluster(&asked.remote)?, asked).await?, asked.remote.output),
    }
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
        Member::Remove(one) => print(&members::remove(&one.remote, one.node).await?, one.remote.output),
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
