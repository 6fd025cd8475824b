//! This node's own SMB front end: the table `[smb]` of the file.

use std::fmt::Display;
use std::net::SocketAddr;
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::str::FromStr;

use identity::domain::DomainConfig;
use lease::ServerId;
use pool::{PoolAddress, Selector};
use raft::types::NodeId;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{file, smb_limits};

/// The name that the servers of a cluster share unless another is set.
const NAME: &str = "tenure";

/// How this node serves SMB.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Smb {
    /// Where clients connect.
    pub listen: SocketAddr,
    /// The address pool.
    pub addresses: Vec<PoolAddress>,
    /// Narrows the addresses that clients are offered for further channels.
    pub multichannel: Option<Vec<Selector>>,
    /// The SMB server that this node's front end is, for the lease table.
    pub server: ServerId,
    /// The file of who may log on with a password; without one nobody can.
    pub users: Option<PathBuf>,
    /// What the servers of the cluster call themselves in a logon.
    pub name: String,
    /// Whether users have to sign what they send.
    pub signing_required: bool,
    /// Whether clients may use the controls that only Samba's tests know.
    pub test_controls: bool,
    /// Who stops and starts nodes for them.
    pub test_runner: Option<PathBuf>,
    /// How much of a thing it takes on.
    pub limits: smb::Limits,
    /// This node's own address for clients, and the port of its witness.
    pub witness: Option<SocketAddr>,
    /// The domain whose users log on with Kerberos.
    pub domain: Option<DomainConfig>,
}

impl Smb {
    /// A front end in which every key has a value, as the documents show it.
    pub(super) fn example() -> Smb {
        Smb {
            listen: SocketAddr::from(([10, 0, 0, 1], 445)),
            addresses: vec![PoolAddress { ip: [10, 0, 0, 50].into(), prefix: 24, interface: "eth0".to_owned() }],
            multichannel: Some(vec![Selector::Interface("eth1".to_owned())]),
            server: ServerId::new(1),
            users: Some(PathBuf::from("/etc/tenure/users")),
            name: NAME.to_owned(),
            signing_required: false,
            test_controls: false,
            test_runner: Some(PathBuf::from("/run/tenure-tests")),
            limits: smb::Limits::default(),
            witness: Some(SocketAddr::from(([10, 0, 0, 1], 7135))),
            domain: Some(DomainConfig {
                keytab: PathBuf::from("/etc/tenure/keytab"),
                ntlm: true,
                sid_map: Some(PathBuf::from("/etc/tenure/sid-map")),
                controllers: vec!["dc1.example.net".to_owned()],
                winbind: false,
            }),
        }
    }

    /// The front end as it is written. The server is called like its node, unless it is said otherwise.
    pub(super) fn read(written: file::Smb, listen: SocketAddr, node: NodeId) -> Smb {
        let file::Smb {
            listen: _,
            addresses,
            multichannel,
            server,
            users,
            name,
            signing_required,
            test_controls,
            test_runner,
            witness,
            limits,
            domain,
        } = written;
        Smb {
            listen,
            addresses: addresses.into_iter().flatten().map(|address| address.0).collect(),
            multichannel: multichannel.map(|all| all.into_iter().map(|one| one.0).collect()),
            server: ServerId::new(server.map_or(node.get(), NonZeroU64::get)),
            users,
            name: name.unwrap_or_else(|| NAME.to_owned()),
            // Without signatures, a ticket that was copied from the network would work on another node.
            signing_required: signing_required.unwrap_or(domain.is_some()),
            test_controls: test_controls.unwrap_or_default(),
            test_runner,
            limits: smb_limits::read(&limits),
            witness,
            domain: domain.map(|file::Domain { keytab, ntlm, sid_map, controllers, winbind }| DomainConfig {
                keytab,
                ntlm: ntlm.unwrap_or(true),
                sid_map,
                controllers,
                winbind,
            }),
        }
    }

    /// What stands in a file that says the same.
    pub(super) fn written(&self) -> file::Smb {
        let Smb {
            listen,
            addresses,
            multichannel,
            server,
            users,
            name,
            signing_required,
            test_controls,
            test_runner,
            witness,
            limits,
            domain,
        } = self;
        file::Smb {
            listen: (*listen).into(),
            addresses: (!addresses.is_empty()).then(|| addresses.iter().cloned().map(Text).collect()),
            multichannel: multichannel.clone().map(|all| all.into_iter().map(Text).collect()),
            server: NonZeroU64::new(server.get()),
            users: users.clone(),
            name: Some(name.clone()),
            signing_required: Some(*signing_required),
            test_controls: Some(*test_controls),
            test_runner: test_runner.clone(),
            limits: smb_limits::written(limits),
            witness: *witness,
            domain: domain.clone().map(|DomainConfig { keytab, ntlm, sid_map, controllers, winbind }| file::Domain {
                keytab,
                ntlm: Some(ntlm),
                sid_map,
                controllers,
                winbind,
            }),
        }
    }
}

/// A value in its text form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Text<T>(T);

impl<'de, T: FromStr<Err = String>> Deserialize<'de> for Text<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Text<T>, D::Error> {
        String::deserialize(deserializer)?.parse().map(Text).map_err(serde::de::Error::custom)
    }
}

impl<T: Display> Serialize for Text<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}
