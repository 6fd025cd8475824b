//! The records of the cluster's authority, of its machines' certificates, and of revoked ones
//! (docs/tls.md).

use std::collections::BTreeSet;
use std::time::Duration;

use lease::Catalog;
use raft::types::NodeId;
use rpc::tls::{Peer, Role};

use super::authority::{Authority, der, id_of};
use super::{Draft, Kind, Record, key};

/// The authority in the catalog. A rotation goes through these steps:
///
/// | step | record | each member |
/// | --- | --- | --- |
/// | 1 | has a `next` authority | trusts it too, and reports that |
/// | 2 | has that one as `current`, and the old one as `previous` | renews its certificates, and reports that |
/// | 3 | has no `previous` one; that is revoked | stops trusting it |
#[derive(Clone)]
pub struct Authorities {
    pub current: Authority,
    pub next: Option<Authority>,
    /// False while an operator wants the rotation to stay at step 1.
    pub proceeds: bool,
    /// A certificate in PEM.
    pub previous: Option<String>,
    /// How long the certificates of machines last.
    pub lifetime: Duration,
}

impl Authorities {
    pub fn new(current: Authority, lifetime: Duration) -> Authorities {
        Authorities { current, next: None, proceeds: false, previous: None, lifetime }
    }

    pub fn of(catalog: &Catalog) -> Option<Authorities> {
        let record = Record::find(catalog, Kind::Authority, "")?;
        let text = |key| record.text(key).map(str::to_owned);
        let authority = |certificate, key| {
            let (cluster, restore_id) = (text("cluster")?, record.parsed("restore_id"));
            Some(Authority { cluster, certificate: text(certificate)?, key: text(key)?, restore_id })
        };
        Some(Authorities {
            current: authority("certificate", "key")?,
            next: authority("next_certificate", "next_key"),
            proceeds: record.flag(key::PROCEEDS),
            previous: text("previous_certificate"),
            lifetime: Duration::from_secs(record.parsed("lifetime_seconds")?),
        })
    }

    pub fn into_record(self) -> Record {
        let Authorities { current: Authority { cluster, certificate, key, restore_id }, next, proceeds, previous, lifetime } = self;
        let mut record = Record::new(Kind::Authority, "").with("cluster", cluster).with("lifetime_seconds", lifetime.as_secs());
        record.set_list("restore_id", restore_id.iter().map(ToString::to_string).collect());
        record.set_list("previous_certificate", previous.into_iter().collect());
        if let Some(next) = next {
            record = record.with("next_certificate", next.certificate).with("next_key", next.key).with("proceeds", proceeds);
        }
        record.with("certificate", certificate).with("key", key)
    }

    /// The certificates in PEM that a member has to trust, the newest first, each with its state for operators.
    pub fn trusted(&self) -> impl Iterator<Item = (&str, &'static str)> {
        let next = self.next.as_ref().map(|next| (next.certificate.as_str(), "next"));
        next.into_iter()
            .chain([(self.current.certificate.as_str(), "valid")])
            .chain(self.previous.as_deref().map(|old| (old, "previous")))
    }

    pub fn newest_id(&self) -> String {
        self.next.as_ref().unwrap_or(&self.current).id()
    }

    /// Those of these members that have not reported the present step of a rotation.
    pub fn waiting_for(&self, catalog: &Catalog, members: impl Iterator<Item = NodeId>) -> Vec<NodeId> {
        let (key, wanted) = (if self.next.is_some() { "trusts" } else { "follows" }, self.newest_id());
        let has_reported = |node: &NodeId| {
            Record::find(catalog, Kind::Machine, &node.to_string()).is_some_and(|own| own.text(key) == Some(&wanted))
        };
        members.filter(|node| (self.next.is_some() || self.previous.is_some()) && !has_reported(node)).collect()
    }
}

/// In the record of a token or a newcomer: the operator's key and the node that have made the
/// token.
/// Each has the name that its record of [`Kind::Revoked`] would have.
pub const TOKEN_MAKERS: &str = "makers";

/// The name of the record that revokes a key or an authority with this id.
pub fn revoked_name(id: &str) -> String {
    format!("id/{id}")
}

impl Draft {
    /// Revokes a key or an authority.
    pub fn revoke(&mut self, id: &str, holder: &str, machine: Option<NodeId>) {
        if self.get(Kind::Revoked, &revoked_name(id)).is_none() {
            let record = Record::new(Kind::Revoked, revoked_name(id)).with("holder", holder);
            self.put(machine.iter().fold(record, |record, node| record.with("machine", node)));
            self.end_tokens_of_unknown_makers();
        }
    }

    /// Revokes the role of a removed node, and the operator's keys on its machine.
    pub fn retire(&mut self, cluster: &str, node: NodeId) {
        let (role, machine) = (Role::Node(node).to_string(), self.get(Kind::Machine, &node.to_string()));
        self.put(Record::new(Kind::Revoked, &role).with("holder", &role).with("machine", node).with("cluster", cluster));
        for id in machine.iter().flat_map(|machine| machine.list("operator_keys")) {
            self.revoke(id, &Role::Admin.to_string(), Some(node));
        }
        self.delete(Kind::Machine, &node.to_string());
        self.end_tokens_of_unknown_makers();
    }

    /// A token of `init`, of `restore` or of an older version does not say who has made it.
    fn end_tokens_of_unknown_makers(&mut self) {
        for token in self.all(Kind::Token).iter().filter(|token| token.list(TOKEN_MAKERS).is_empty()) {
            self.delete(Kind::Token, &token.name);
        }
    }

    /// True if the key or the node that has made a join token is revoked.
    pub fn has_revoked_maker_of(&self, token: &Record) -> bool {
        token.list(TOKEN_MAKERS).iter().any(|maker| self.get(Kind::Revoked, maker).is_some())
    }

    /// Takes the next step of a rotation.
    pub fn rotate(&mut self, mut authorities: Authorities) {
        if let Some(previous) = authorities.previous.take() {
            self.revoke(&id_of(&der(&previous)), "authority", None);
        } else if let Some(next) = authorities.next.take() {
            authorities.previous = Some(std::mem::replace(&mut authorities.current, next).certificate);
            // A token names the old authority.
            self.delete_all(Kind::Token);
        }
        self.put(authorities.into_record());
    }

    pub fn delete_all(&mut self, kind: Kind) {
        for record in self.all(kind) {
            self.delete(kind, &record.name);
        }
    }
}

/// The part of the catalog by which a node judges the certificates of others.
#[derive(Debug, Default)]
pub struct Restrictions {
    /// The names of the records of [`Kind::Revoked`].
    revoked: BTreeSet<String>,
    /// The cluster's own authorities, in DER.
    own: Vec<Vec<u8>>,
    /// The URI that their certificates have had since the cluster was restored.
    mark: Option<String>,
}

impl Restrictions {
    pub fn of(catalog: &Catalog, cluster: &str) -> Restrictions {
        // A table that was restored under another name has the node ids of another cluster.
        let revoked = Record::all(catalog, Kind::Revoked).filter(|record| record.text("cluster").is_none_or(|of| of == cluster));
        let authorities = Authorities::of(catalog).filter(|authorities| authorities.current.cluster == cluster);
        Restrictions {
            revoked: revoked.map(|record| record.name).collect(),
            own: authorities.iter().flat_map(Authorities::trusted).map(|(certificate, _)| der(certificate)).collect(),
            mark: authorities.and_then(|authorities| authorities.current.mark()),
        }
    }

    pub fn has_revoked(&self, key_or_authority: &[u8]) -> bool {
        self.revoked.contains(&revoked_name(&id_of(key_or_authority)))
    }

    /// The roles that a certificate has, or none if it is revoked. `trusted` is the node's ca.crt, and `signer` has signed the node's certificate.
    pub fn roles(&self, peer: &Peer, (trusted, signer): (&[Vec<u8>], &[u8])) -> Option<Vec<Role>> {
        let is_own = self.own.contains(&peer.authority);
        let is_from_before_restore = is_own && self.mark.as_ref().is_some_and(|mark| !peer.ids.contains(mark));
        let mut roles = peer.roles.clone();
        roles.retain(|role| !self.revoked.contains(&role.to_string()));
        let has_lost_all = roles.is_empty() && !peer.roles.is_empty();
        if has_lost_all || is_from_before_restore || self.has_revoked(&peer.key) || self.has_revoked(&peer.authority) {
            return None;
        }
        // An authority that stands before the cluster's, or has signed this node's certificate, is about to take its place.
        let mut behind_own = trusted.iter().skip_while(|authority| !self.own.contains(authority));
        if !is_own && peer.authority != signer && behind_own.any(|authority| *authority == peer.authority) {
            roles.retain(|role| matches!(role, Role::Server(_) | Role::Viewer));
        }
        Some(roles)
    }
}
