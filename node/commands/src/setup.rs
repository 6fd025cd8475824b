//! `tenure init`, `tenure join` and `tenure restore`: the certificates and the configuration of this machine's node.

mod restore;
pub(crate) mod service;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use raft::types::NodeId;
use rcgen::{KeyPair, PublicKeyData as _};
use rpc::tls::{Role, ask_as_newcomer};
use serde::Serialize;
use tenure_catalog::authority::{self, CertificateFile};
use tenure_common::config::OPERATOR_FOLDER;
use tenure_common::config::{DEFAULT_FILE, LocalNode, Period};
use tenure_common::credentials;
use tenure_common::credentials::token::{self, Admission, FOUNDING_FILE, Founding, JoinRequest, JoinResponse, NodeUser, Token};
use tenure_common::exit::Failure;
use tenure_common::output::{self, Format, Report};
use tenure_sdk::Admin;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};
use toml::Value;

pub(crate) use self::restore::{Restore, restore};
use self::service::{Privilege, is_packaged};
use crate::fence;

const PORT: u16 = 7101;
/// A shorter life would leave a node no time to renew its certificate.
const LIFETIME_MIN: Duration = Duration::from_secs(20);
/// The time for one try to join, and the pause after it.
const TRY_WITHIN: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(250);

pub(crate) const DEFAULT_STATE: &str = "/var/lib/tenure";

/// The arguments of `tenure init`.
#[derive(Debug, Args)]
pub struct Init {
    /// The name of the cluster: lower case letters, digits, '.', '-' and '_'
    #[arg(long, value_name = "NAME", default_value = "tenure")]
    pub(crate) cluster: String,
    /// How long the certificates of the nodes last; a node renews its own after a third of that time
    #[arg(long, value_name = "TIME", default_value = "8760h")]
    pub(crate) certificate_lifetime: Period,
    /// What the nodes may do beyond serving Windows permissions; tenure join copies that
    #[arg(long, value_name = "LIST", value_delimiter = ',', ignore_case = true)]
    pub(crate) privileges: Vec<Privilege>,
    /// The uid of the user tenure on all machines; by default, the one that it has here
    #[arg(long, value_name = "UID", value_parser = clap::value_parser!(u32).range(1..65534))]
    pub(crate) uid: Option<u32>,
    #[command(flatten)]
    pub(crate) machine: Machine,
}

/// The arguments of `tenure join`.
#[derive(Debug, Args)]
pub struct Join {
    /// A token from tenure init or tenure token
    #[arg(value_name = "TOKEN")]
    pub(crate) token: String,
    /// How long to wait for the cluster
    #[arg(long, value_name = "TIME", default_value = "30s")]
    pub(crate) timeout: Period,
    #[command(flatten)]
    pub(crate) machine: Machine,
}

/// Where the new node listens, and where it keeps its files.
#[derive(Debug, Args)]
pub(crate) struct Machine {
    /// Where the other nodes reach this one; by default, this machine's address and port 7101
    #[arg(long, value_name = "IP[:PORT]", value_parser = |text: &str| socket(text, 7101))]
    pub(crate) listen: Option<SocketAddr>,
    /// Where SMB clients connect; by default, port 445 of all addresses
    #[arg(long, value_name = "IP[:PORT]", value_parser = |text: &str| socket(text, 445))]
    pub(crate) smb: Option<SocketAddr>,
    /// A folder below which shares may lie; give it once for each. By default /srv, /mnt, /home and the like
    #[arg(long = "share-root", value_name = "DIR")]
    pub(crate) share_roots: Vec<PathBuf>,
    /// The configuration file to write
    #[arg(long, short, env = "TENURE_CONFIG", value_name = "FILE", default_value = DEFAULT_FILE)]
    pub(crate) config: PathBuf,
    /// The folder for the node's log and certificates
    #[arg(long, value_name = "DIR", default_value = DEFAULT_STATE)]
    pub(crate) state: PathBuf,
    /// Text for people, or JSON for scripts
    #[arg(long, short, value_name = "FORMAT", default_value = "table", ignore_case = true)]
    pub(crate) output: Format,
}

fn socket(text: &str, port: u16) -> Result<SocketAddr, String> {
    let without_port = |_| text.trim().trim_matches(['[', ']']).parse::<IpAddr>().map(|ip| SocketAddr::new(ip, port));
    text.trim().parse().or_else(without_port).map_err(|_| format!("write an IP address, as in 10.0.0.1 or 10.0.0.1:{port}"))
}

/// A node that is ready to start.
#[derive(Debug, Serialize)]
struct SetUp {
    /// False if an earlier run has set the node up.
    changed: bool,
    cluster: String,
    node: String,
    listen: SocketAddr,
    config: PathBuf,
    /// Only for a cluster's first node.
    #[serde(skip_serializing_if = "Option::is_none")]
    token: Option<String>,
    /// The file with the key of Ceph's fence, if this command has written it.
    #[serde(skip_serializing_if = "Option::is_none")]
    fence_keyring: Option<String>,
}

impl Report for SetUp {
    fn for_people(&self) -> String {
        let SetUp { changed, cluster, node, listen, config, token, fence_keyring } = self;
        if !changed {
            return format!("This machine is {node} of cluster '{cluster}' already, at {listen}. Nothing was changed.");
        }
        let start = if is_packaged(config) {
            "systemctl enable --now tenure".to_owned()
        } else {
            format!("tenure serve --config {}", config.display())
        };
        let fence = fence_keyring.as_ref().map(|path| format!(" {path} has its key for the fence on CephFS.")).unwrap_or_default();
        let text = format!("This machine is {node} of cluster '{cluster}', at {listen}.{fence} Start the node:\n\n    {start}");
        token.iter().fold(text, |text, token| {
            format!("{text}\n\nThen run this on one other machine, within an hour. tenure token makes a token for each further one.\n\n    tenure join {token}")
        })
    }
}

fn unless_missing(result: std::io::Result<()>) -> std::io::Result<()> {
    result.or_else(|error| if error.kind() == std::io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

/// The node that an earlier run has set up, if it is of the cluster that `is_meant` recognises by
/// its name and its authorities, and listens where this run asks.
fn earlier_node(machine: &Machine, is_meant: impl Fn(&str, &str) -> bool) -> Option<SetUp> {
    let file: toml::Table = std::fs::read(&machine.config).and_then(rpc::text::decode).ok()?.parse().ok()?;
    let text = |key| file.get(key)?.as_str();
    let authorities = std::fs::read_to_string(Path::new(text("tls")?).join("ca.crt")).ok()?;
    let listen = text("listen")?.parse().ok()?;
    if !is_meant(text("cluster")?, &authorities) || machine.listen.is_some_and(|asked| asked != listen) {
        return None;
    }
    let cluster = text("cluster")?.to_owned();
    let node = text("node")?.to_owned();
    Some(SetUp { changed: false, cluster, node, listen, config: machine.config.clone(), token: None, fence_keyring: None })
}

/// See `tenure init`.
pub(crate) async fn init(asked: &Init) -> Result<(), Failure> {
    let (machine, lifetime, node) = (&asked.machine, asked.certificate_lifetime.0, NodeId::new(1));
    if lifetime < LIFETIME_MIN {
        return Err(Failure::Usage(format!("--certificate-lifetime must be at least {LIFETIME_MIN:?}; the default is a year")));
    }
    let mut node_user = NodeUser { uid: asked.uid, privileges: service::items_of(&asked.privileges)? };
    if let Some(earlier) = earlier_node(machine, |cluster, _| cluster == asked.cluster) {
        let names_user = asked.uid.is_some() || !asked.privileges.is_empty();
        if names_user && is_packaged(&machine.config) && service::differs_from(&node_user)? {
            let why = "this machine has a node already, with another uid or other privileges: see tenure help node privileges";
            return Err(Failure::Refused(why.to_owned()));
        }
        return output::print(&earlier, machine.output);
    }
    if node_user.uid.is_none() && is_packaged(&machine.config) {
        node_user.uid = Some(service::own_uid()?);
    }
    let authority = credentials::new_authority(&asked.cluster)?;
    let listen = machine.listen.map_or_else(|| own_address().map(|ip| SocketAddr::new(ip, PORT)), Ok)?;
    let state = prepare(machine, listen)?;
    set_up_service(machine, &node_user)?;
    let token = Token::new(&authority, listen.to_string());
    let first_token = (token::hash(&token.secret), identity::domain::now() + token::LASTS.as_secs());
    let founding = Founding { authority: authority.clone(), lifetime_seconds: lifetime.as_secs(), token: first_token, node_user };
    let founding = serde_json::to_string(&founding).expect("it can be written as JSON");
    let files: Vec<_> =
        authority.issue(&[Role::Node(node)], lifetime)?.into_iter().chain([(FOUNDING_FILE, founding, 0o600)]).collect();
    credentials::write(&state.join("tls").join(OPERATOR_FOLDER), &authority.issue(&[Role::Admin], lifetime)?)?;
    let members = format!("members = {{ {node} = {} }}", Value::from(listen.to_string()));
    let done = write(machine, &state, (&asked.cluster, node, listen), &members, &files, |text| text)?;
    let fence_keyring = fence::setup::for_new_node(&state).await;
    output::print(&SetUp { token: Some(token.text()), fence_keyring, ..done }, machine.output)
}

/// See `tenure join`.
pub(crate) async fn join(asked: &Join) -> Result<(), Failure> {
    let machine = &asked.machine;
    let token = Token::parse(&asked.token).ok_or_else(|| {
        Failure::Usage(
            "that is no whole token: one begins with tenure1-, and tenure token on a node of the cluster makes one".to_owned(),
        )
    })?;
    let has_authority =
        |authorities: &str| authority::pem_blocks(authorities).any(|one| token.is_authority()(&authority::der(one)));
    if let Some(earlier) = earlier_node(machine, |_, authorities| has_authority(authorities))
        && is_still_member(machine, &earlier.node, &token).await?
    {
        return output::print(&earlier, machine.output);
    }
    let (key, deadline) = (KeyPair::generate()?, Instant::now() + asked.timeout.0);
    let (listen, state, admission) = loop {
        let problem = match timeout(TRY_WITHIN, ask(machine, &token, &key)).await {
            Ok(Ok(admitted)) => break admitted,
            Ok(Err(Failure::Unavailable(why))) => why,
            Ok(Err(failure)) => return Err(failure),
            Err(_) => "no answer in time".to_owned(),
        };
        if Instant::now() >= deadline {
            return Err(Failure::Unavailable(format!(
                "cannot join through {}: {problem}. Is the node there started?",
                token.address
            )));
        }
        sleep(RETRY_PAUSE).await;
    };
    let Admission { cluster, node, authority, certificate, members, restore_id, node_user } = admission;
    set_up_service(machine, &node_user).map_err(|failure| Failure::Refused(format!("{failure}. Then join with a new token")))?;
    // The node puts an operator's certificate there once it is a member.
    credentials::write(&state.join("tls").join(OPERATOR_FOLDER), &[])?;
    let restored = restore_id.map(|id| format!("\nrestore_id = {id}")).unwrap_or_default();
    let (join, files) = (format!("join = {}{restored}", Value::from(members)), authority::files(authority, &key, certificate));
    let done = write(machine, &state, (&cluster, NodeId::new(node), listen), &join, &files, |text| text)?;
    let fence_keyring = fence::setup::for_new_node(&state).await;
    output::print(&SetUp { fence_keyring, ..done }, machine.output)
}

/// Gives the package's service the cluster's user, and says what that changes. Drop-ins that an
/// operator has copied by hand stay, unless the cluster needs further ones.
fn set_up_service(machine: &Machine, user: &NodeUser) -> Result<(), Failure> {
    if !is_packaged(&machine.config) {
        return Ok(());
    }
    let mut privileges = service::installed_privileges();
    let has_all = user.privileges.iter().all(|item| privileges.contains(item));
    if has_all && !privileges.is_empty() {
        return Ok(());
    }
    privileges.extend(user.privileges.iter().cloned());
    let new_uid = service::new_uid(user)?;
    service::configure(&NodeUser { uid: user.uid, privileges })?;
    if !has_all {
        eprintln!("The node will run as root, with the cluster's privileges {}.", user.privileges.join(","));
    }
    if let Some(uid) = new_uid {
        eprintln!("The user tenure now has the cluster's uid {uid}.");
    }
    Ok(())
}

/// False if the token's cluster has removed this machine's node, or was restored without it. Such a
/// cluster still has the same authority.
async fn is_still_member(machine: &Machine, node: &str, token: &Token) -> Result<bool, Failure> {
    let operator = LocalNode::read(&machine.config).operator().filter(|folder| folder.join("tls.crt").exists());
    // A node gets that certificate once it is a member, so this one has yet to start.
    let Some(tls) = credentials::load_tls(operator.as_deref())? else { return Ok(true) };
    let cluster = Admin::new(std::slice::from_ref(&token.address), TRY_WITHIN).through(Some(tls.dialer()));
    match cluster.status_of(&token.address).await {
        Ok(status) => Ok(status.members.iter().any(|member| NodeId::new(member.node).to_string() == node)),
        Err(error) => Err(Failure::Unavailable(format!(
            "this machine has the node {node}, but {} does not confirm it as a member: {error}. If the cluster has removed it, or was \
             restored, stop the node, and delete {} and the node's state",
            token.address,
            machine.config.display()
        ))),
    }
}

/// Shows the token to the cluster. The node is to listen on the address from which this machine reaches the cluster, unless the operator names one.
async fn ask(machine: &Machine, token: &Token, key: &KeyPair) -> Result<(SocketAddr, PathBuf, Admission), Failure> {
    let unreachable = |error: std::io::Error| Failure::Unavailable(error.to_string());
    let stream = TcpStream::connect(&token.address).await.map_err(unreachable)?;
    let listen = machine.listen.unwrap_or(SocketAddr::new(stream.local_addr().map_err(unreachable)?.ip(), PORT));
    let state = prepare(machine, listen)?;
    let request = JoinRequest { secret: token.secret, key: key.subject_public_key_info(), address: listen.to_string() };
    let request = serde_json::to_vec(&request).expect("it can be written as JSON");
    let answer = ask_as_newcomer(stream, token.is_authority(), &request).await.map_err(|error| {
        if error.kind() == std::io::ErrorKind::InvalidData {
            return Failure::Refused(format!(
                "{} does not prove that it is a node of the token's cluster ({error}), so it has not got the token. Is this machine's clock right?",
                token.address
            ));
        }
        unreachable(error)
    })?;
    match serde_json::from_slice(&answer).map_err(|error| Failure::Refused(format!("cannot read the cluster's answer: {error}")))? {
        JoinResponse::Admitted(admission) => Ok((listen, state, admission)),
        JoinResponse::Refused(why) => Err(Failure::Refused(why)),
        JoinResponse::Unavailable(why) => Err(Failure::Unavailable(why)),
    }
}

/// The address of this machine that has the default route, or its only one.
fn own_address() -> Result<IpAddr, Failure> {
    // Connecting a UDP socket sends nothing. The address is reserved for documentation, so only the default route leads there.
    let routed = || -> std::io::Result<IpAddr> {
        let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
        socket.connect((Ipv4Addr::new(192, 0, 2, 1), PORT))?;
        Ok(socket.local_addr()?.ip())
    };
    let listed = nix::ifaddrs::getifaddrs().into_iter().flatten().filter_map(|found| Some(found.address?.as_sockaddr_in()?.ip()));
    let all: Vec<Ipv4Addr> = listed.filter(|ip| !ip.is_loopback() && !ip.is_link_local()).collect();
    routed().ok().or(if let [only] = all[..] { Some(only.into()) } else { None }).ok_or_else(|| {
        Failure::Usage(
            "cannot tell at which address other machines reach this one: name it, as in --listen 10.0.0.1:7101".to_owned(),
        )
    })
}

/// Checks that the machine has no node yet and can have this one, before a token is used up. Returns the folder of the node's state.
fn prepare(machine: &Machine, listen: SocketAddr) -> Result<PathBuf, Failure> {
    let Machine { config, state, .. } = machine;
    let (local, own) = (LocalNode::read(config), [state.join("tls"), state.join("data"), state.join("identity")]);
    let is_configured = local.is_configured || config.exists() && local.fault.is_some();
    if let Some(there) = own.iter().find(|path| path.exists()).or(is_configured.then_some(config)) {
        return Err(Failure::Refused(format!(
            "{} exists, so this machine has a node already. To start anew, stop the node, and delete {} and the contents of {}",
            there.display(),
            config.display(),
            state.display()
        )));
    }
    make_room((config, state), listen)
}

fn cannot(path: &Path, error: &std::io::Error) -> Failure {
    Failure::Refused(format!("cannot write to {}: {error}; run the command as root", path.display()))
}

/// Checks that a node could listen here, and makes the folders of its configuration and of its state. Returns the second.
fn make_room((config, state): (&Path, &Path), listen: SocketAddr) -> Result<PathBuf, Failure> {
    if listen.ip().is_unspecified() {
        return Err(Failure::Usage(format!(
            "--listen {listen} names no address at which other nodes reach this one, as 10.0.0.1:7101 does"
        )));
    }
    std::net::TcpListener::bind(listen)
        .map_err(|error| Failure::Refused(format!("a node cannot listen on {listen}: {error}; name another with --listen")))?;
    let folder = std::path::absolute(config).map_err(|error| cannot(config, &error))?;
    for folder in [folder.parent().unwrap_or(&folder), state] {
        std::fs::create_dir_all(folder).and_then(|()| tempfile::tempfile_in(folder)).map_err(|error| cannot(folder, &error))?;
    }
    std::path::absolute(state).map_err(|error| cannot(state, &error))
}

/// Writes the certificates, and then the configuration. `membership` has its lines that name the other nodes, and `complete` can add to its text.
fn write(
    machine: &Machine,
    state: &Path,
    (cluster, node, listen): (&str, NodeId, SocketAddr),
    membership: &str,
    files: &[CertificateFile],
    complete: impl FnOnce(String) -> String,
) -> Result<SetUp, Failure> {
    let (tls, config) = (state.join("tls"), machine.config.clone());
    credentials::write(&tls, files)?;
    // Several nodes can share a machine, each with its own loopback address.
    let own_or = |other: IpAddr| if listen.ip().is_loopback() { listen.ip() } else { other };
    let any: IpAddr = if listen.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let smb = machine.smb.unwrap_or(SocketAddr::new(own_or(any), 445));
    let http = SocketAddr::new(own_or(Ipv4Addr::LOCALHOST.into()), listen.port().checked_add(1).unwrap_or(PORT + 1));
    let path = |path: &Path| Value::from(path.display().to_string());
    let roots: Vec<Value> =
        machine.share_roots.iter().map(|root| path(&std::path::absolute(root).unwrap_or_else(|_| root.clone()))).collect();
    let roots = if roots.is_empty() { String::new() } else { format!("share_roots = {}\n", Value::from(roots)) };
    let text = format!(
        "# The settings of this node. Shares, users and addresses are in the cluster's catalog: see tenure export.\n\
         cluster = \"{cluster}\"\nnode = \"{node}\"\nlisten = \"{listen}\"\n{membership}\ndata = {}\ntls = {}\n{roots}\n\
         [smb]\nlisten = \"{smb}\"\n\n[http]\nlisten = \"{http}\"\n",
        path(&state.join("data")),
        path(&tls)
    );
    let finish = || -> std::io::Result<()> {
        give_to_owner(&tls, &state.metadata()?)?;
        if is_packaged(&config) {
            service::allow_serving()?;
        }
        credentials::replace(&config, complete(text).as_bytes(), 0o644)
    };
    finish().map_err(|error| Failure::Refused(format!("cannot write the node's configuration {}: {error}", config.display())))?;
    Ok(SetUp {
        changed: true,
        cluster: cluster.to_owned(),
        node: node.to_string(),
        listen,
        config,
        token: None,
        fence_keyring: None,
    })
}

/// Gives a file or a folder to the owner of the node's state. If that is root, systemd gives all of it to the service's user at the first start.
fn give_to_owner(path: &Path, owner: &std::fs::Metadata) -> std::io::Result<()> {
    let own = path.symlink_metadata()?;
    if own.is_dir() {
        std::fs::read_dir(path)?.try_for_each(|entry| give_to_owner(&entry?.path(), owner))?;
    }
    let differs = own.uid() != owner.uid() && rustix::process::geteuid().is_root();
    if differs { std::os::unix::fs::lchown(path, Some(owner.uid()), Some(owner.gid())) } else { Ok(()) }
}
