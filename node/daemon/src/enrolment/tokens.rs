//! The cluster's own authority in the catalog, its tokens, and the certificates that they yield.

use std::sync::Arc;
use std::time::Duration;

use identity::domain::now;
use lease::Catalog;
use raft::Consistency;
use raft::types::NodeId;
use rcgen::SubjectPublicKeyInfo;
use rpc::EventKind;
use rpc::proto::v1 as pb;
use rpc::tls::Role;
use tenure_catalog::authority::{Authority, der, id_of, pem_blocks};
use tenure_catalog::certificates::{Authorities, TOKEN_MAKERS, revoked_name};
use tenure_catalog::{Draft, Kind, Record};
use tenure_common::credentials::token::{self, Admission, FOUNDING_FILE, Founding, JoinRequest, JoinResponse, NodeUser, Token};
use tonic::{Code, Status};

use crate::catalog::CatalogNode;

const NO_SUCH_TOKEN: &str =
    "the token is unknown, used or older than an hour: tenure token on a node of the cluster makes a new one";

/// The user that a newcomer is to have. A cluster of an older version has no such setting, and its
/// nodes may have got their privileges by hand. The newcomer then becomes like this node.
fn node_user(server: &Record) -> NodeUser {
    let stored = NodeUser::of(server);
    if stored.uid.is_some() || !stored.privileges.is_empty() {
        return stored;
    }
    if files::may_chown() {
        return NodeUser { uid: None, privileges: vec![NodeUser::UNIX.to_owned()] };
    }
    NodeUser { uid: Some(rustix::process::geteuid().as_raw()).filter(|uid| *uid != 0), privileges: Vec::new() }
}

impl CatalogNode {
    /// The authority in the catalog. None unless it is the one that this node trusts.
    pub(crate) fn authorities(&self, catalog: &Catalog) -> Option<Authorities> {
        let authorities = Authorities::of(catalog).filter(|authorities| authorities.current.cluster == self.config.cluster)?;
        let file = std::fs::read_to_string(self.config.tls.as_ref()?.join("ca.crt")).ok()?;
        let trusted: Vec<Vec<u8>> = pem_blocks(&file).map(der).collect();
        let is_trusted = authorities.trusted().any(|(certificate, state)| state != "next" && trusted.contains(&der(certificate)));
        is_trusted.then_some(authorities)
    }

    /// Moves the authority and the first token of `tenure init` into the catalog, unless that is done.
    pub(crate) async fn found(&self) -> Result<(), Status> {
        let Some(path) = self.config.tls.as_ref().map(|tls| tls.join(FOUNDING_FILE)) else { return Ok(()) };
        let unusable = |why: &dyn std::fmt::Display| Status::failed_precondition(format!("cannot use {}: {why}", path.display()));
        let is_gone = |error: &std::io::Error| error.kind() == std::io::ErrorKind::NotFound;
        let bytes = match std::fs::read(&path) {
            Err(error) if is_gone(&error) => return Ok(()),
            bytes => bytes.map_err(|error| unusable(&error))?,
        };
        // The parser's message could quote the key.
        let Founding { authority, lifetime_seconds, token: (hash, until), node_user } =
            &serde_json::from_slice(&bytes).map_err(|_| unusable(&"it is damaged"))?;
        let prepare = |mut draft: Draft| async move {
            if draft.get(Kind::Authority, "").is_none() {
                draft.put(Authorities::new(authority.clone(), Duration::from_secs(*lifetime_seconds)).into_record());
                draft.put(token::record(hash, *until));
                if node_user.uid.is_some() || !node_user.privileges.is_empty() {
                    let mut server = draft.single(Kind::Server);
                    node_user.write_to(&mut server);
                    draft.put(server);
                }
            }
            Ok((draft, ()))
        };
        self.transact(rand::random(), prepare).await?;
        std::fs::remove_file(&path).or_else(|error| if is_gone(&error) { Ok(()) } else { Err(unusable(&error)) })
    }

    /// Carries out `CreateToken`.
    pub(crate) async fn create_token(&self) -> Result<pb::CreateTokenResponse, Status> {
        self.found().await?;
        let makers = |key: &[u8]| vec![revoked_name(&id_of(key)), Role::Node(self.config.node).to_string()];
        let makers = &rpc::caller().operator_key.as_deref().map(makers).unwrap_or_default();
        let prepare = |mut draft: Draft| async move {
            let authorities = self.authorities(draft.base()).ok_or_else(|| {
                Status::failed_precondition(
                    "tenure init has not made this cluster, so it has no authority that could sign a certificate: add a node with tenure cert issue \
                     and tenure member add",
                )
            })?;
            if authorities.previous.is_some() {
                return Err(Status::failed_precondition(
                    "the cluster is replacing its authority: tenure cert list shows what that waits for",
                ));
            }
            for old in draft.all(Kind::Token).iter().filter(|old| old.parsed("until") < Some(now())) {
                draft.delete(Kind::Token, &old.name);
            }
            let token = Token::new(&authorities.current, self.config.advertise.clone());
            let mut record = token::record(&token::hash(&token.secret), now() + token::LASTS.as_secs());
            record.set_list(TOKEN_MAKERS, makers.clone());
            draft.put(record);
            draft.check(&[])?;
            Ok((draft, token.text()))
        };
        let (_, token) = self.transact(rand::random(), prepare).await?;
        Ok(pb::CreateTokenResponse { token: token.unwrap_or_default() })
    }

    /// Answers a machine that wants to join.
    pub(crate) async fn receive(self: Arc<Self>, request: Vec<u8>) -> Vec<u8> {
        let response = match serde_json::from_slice(&request) {
            Err(_) => JoinResponse::Refused("the request cannot be read: run the cluster's version of tenure".to_owned()),
            Ok(request) => match self.admit(&request).await {
                Ok(admission) => {
                    let what = format!("a machine at {} has used a token, and is {}", request.address, NodeId::new(admission.node));
                    tracing::info!(target: "audit", "{what}");
                    self.options.events.tell(EventKind::Operator, what);
                    JoinResponse::Admitted(admission)
                }
                Err(status) if matches!(status.code(), Code::Unavailable | Code::DeadlineExceeded) => {
                    JoinResponse::Unavailable(status.message().to_owned())
                }
                Err(status) => {
                    tracing::warn!(target: "audit", reason = status.message(), "refused a machine that wants to join");
                    JoinResponse::Refused(status.message().to_owned())
                }
            },
        };
        serde_json::to_vec(&response).expect("it can be written as JSON")
    }

    /// Uses the token up, and notes the newcomer. A repeat with the same key gets the same node id, since the first answer may have been lost.
    async fn admit(&self, request: &JoinRequest) -> Result<Admission, Status> {
        self.found().await?;
        let (hash, holder) = (&token::hash(&request.secret), &token::hash(&[&request.key, request.address.as_bytes()].concat()));
        // The node that has made a token has applied it, so a stranger costs the cluster nothing.
        Record::find(&self.applied(), Kind::Token, hash).ok_or_else(|| Status::permission_denied(NO_SUCH_TOKEN))?;
        let key =
            &SubjectPublicKeyInfo::from_der(&request.key).ok().filter(|_| tenure_common::config::is_address(&request.address));
        let key = key.as_ref().ok_or_else(|| Status::invalid_argument("the request has no usable key or address"))?;
        let prepare = |mut draft: Draft| async move {
            let is_valid =
                |token: &Record| token.parsed("until") >= Some(now()) && token.text("holder").is_none_or(|known| known == holder);
            let (token, authorities) = draft
                .get(Kind::Token, hash)
                .filter(is_valid)
                .zip(self.authorities(draft.base()))
                .ok_or_else(|| Status::permission_denied(NO_SUCH_TOKEN))?;
            if draft.has_revoked_maker_of(&token) {
                return Err(Status::permission_denied(
                    "a revoked key or a removed machine has made the token: tenure token on a node of the cluster makes a new one",
                ));
            }
            let node = match token.parsed("node") {
                Some(node) => node,
                None => self.note_newcomer(&mut draft, &request.address, &token).await?,
            };
            draft.put(token.with("holder", holder).with("node", node));
            let certificate = authorities
                .current
                .sign(key, &[Role::Node(NodeId::new(node))], authorities.lifetime)
                .map_err(|error| Status::internal(error.to_string()))?;
            let members = self.members().await?.into_iter().map(|member| member.member.address).collect();
            let authority = authorities.trusted().map(|(certificate, _)| certificate).collect();
            let Authority { cluster, restore_id, .. } = authorities.current;
            let node_user = node_user(&draft.single(Kind::Server));
            Ok((draft, Admission { cluster, node, authority, certificate, members, restore_id, node_user }))
        };
        let (_, admission) = self.transact(rand::random(), prepare).await?;
        admission.ok_or_else(|| Status::unavailable("ask again"))
    }

    /// Picks a node id that was never used, and notes where the leader finds that node.
    async fn note_newcomer(&self, draft: &mut Draft, address: &str, token: &Record) -> Result<u64, Status> {
        let members = self.members().await?;
        if let Some(node) = members.iter().find(|member| member.member.address == address).map(|member| member.node) {
            return Err(Status::failed_precondition(format!(
                "{node} is a member at {address}. If this machine replaces it, run tenure member remove {node} first; the token still works"
            )));
        }
        for earlier in draft.all(Kind::Newcomer).iter().filter(|earlier| earlier.text("address") == Some(address)) {
            draft.delete(Kind::Newcomer, &earlier.name);
        }
        let cluster = draft.single(Kind::Cluster);
        let first = members.iter().map(|member| member.node.get() + 1).chain(cluster.parsed("next_node")).max().unwrap_or(1);
        // The node's SMB server gets its number, and the table remembers the servers of removed nodes.
        let unused = move |state: &lease::State| (first..u64::MAX).find(|id| state.servers().all(|server| server.id.get() != *id));
        let node =
            self.coordinator.read(Consistency::Stale, unused).await.map_err(|why| rpc::status::unavailable(&why))?.unwrap_or(first);
        draft.put(cluster.with("next_node", node + 1));
        let mut newcomer = Record::new(Kind::Newcomer, NodeId::new(node).to_string()).with("address", address).with("since", now());
        newcomer.set_list(TOKEN_MAKERS, token.list(TOKEN_MAKERS).to_vec());
        draft.put(newcomer);
        Ok(node)
    }
}
