//! The service of `certificate.proto`, the leader's part in it, and the node's judgement of the certificates that others show.

use std::sync::Arc;

use lease::Catalog;
use raft::types::NodeId;
use rpc::EventKind;
use rpc::proto::v1 as pb;
use rpc::proto::v1::certificate_service_server::CertificateService;
use rpc::tls::Role;
use tenure_catalog::authority::{Authority, der, id_of};
use tenure_catalog::certificates::{Authorities, Restrictions, revoked_name};
use tenure_catalog::{Draft, Kind, Record, from_hex, hex, quoted};
use tenure_common::credentials;
use tonic::{Request, Response, Status};

use crate::catalog::CatalogNode;
use crate::catalog::service::{Answer, Service};

impl CatalogNode {
    /// Judges the certificates of all connections by the applied catalog from now on.
    pub(crate) fn restrict(&self) {
        let Some(tls) = &self.options.tls else { return };
        let mut restricted = self.restricted.lock();
        let catalog = self.applied();
        if [Kind::Authority, Kind::Revoked].iter().any(|kind| catalog.may_differ(&restricted, *kind as u8)) {
            let (restrictions, own) = (Restrictions::of(&catalog, &self.config.cluster), tls.clone());
            tls.set_policy(Arc::new(move |peer| restrictions.roles(peer, (&own.authorities(), &own.own().authority))));
        }
        *restricted = catalog;
    }

    /// Runs until the process ends. Unlike the SMB server's settings, this waits for no leader and no share.
    pub(crate) async fn follow_restrictions(self: Arc<Self>) {
        let mut applied = self.applied.clone();
        while applied.changed().await.is_ok() {
            self.restrict();
        }
    }

    async fn member_ids(&self) -> Result<Vec<NodeId>, Status> {
        Ok(self.members().await?.into_iter().map(|member| member.node).collect())
    }

    /// The leader revokes the certificates of removed machines, and takes the next step of a rotation once all members are ready for it.
    pub(crate) async fn lead_certificates(&self) -> Result<(), Status> {
        let prepare = |mut draft: Draft| async move {
            let Some(authorities) = Authorities::of(draft.base()).filter(|own| own.current.cluster == self.config.cluster) else {
                return Ok((draft, Vec::new()));
            };
            let (members, mut done) = (self.member_ids().await?, Vec::new());
            let machines = draft.all(Kind::Machine).into_iter().filter_map(|machine| machine.name.parse::<NodeId>().ok());
            for node in machines.filter(|node| !members.contains(node)) {
                draft.retire(&self.config.cluster, node);
                done.push(format!("the cluster has revoked the certificates of {node}, which is no member any more"));
            }
            let goes_on = authorities.previous.is_some() || authorities.next.is_some() && authorities.proceeds;
            if goes_on && authorities.waiting_for(draft.base(), members.into_iter()).is_empty() {
                let step = if authorities.previous.is_some() {
                    "has revoked its old authority"
                } else {
                    "signs with its new authority now"
                };
                done.push(format!("the cluster {step}"));
                draft.rotate(authorities);
            }
            Ok((draft, done))
        };
        // Mostly there is nothing to do, which the applied catalog shows without a request to other nodes.
        let drafted: Result<_, Status> = prepare(Draft::new(self.applied())).await;
        if drafted?.1.is_empty() {
            return Ok(());
        }
        for what in self.transact(rand::random(), prepare).await?.1.into_iter().flatten() {
            tracing::info!(target: "audit", "{what}");
            self.options.events.tell(EventKind::Operator, what);
        }
        Ok(())
    }

    async fn list_certificates(&self) -> Result<pb::ListCertificatesResponse, Status> {
        let catalog = self.newest().await?;
        let (authorities, members) = (self.authorities(&catalog), self.member_ids().await?);
        let waiting_for = authorities.as_ref().map(|own| own.waiting_for(&catalog, members.into_iter())).unwrap_or_default();
        let of_authority = |(certificate, state): (&str, &str)| pb::CertificateEntry {
            id: id_of(&der(certificate)),
            holder: "authority".to_owned(),
            state: state.to_owned(),
            ..Default::default()
        };
        let mut others = if authorities.is_some() { of_machines(&catalog) } else { Vec::new() };
        others.extend(Record::all(&catalog, Kind::Revoked).map(|record| pb::CertificateEntry {
            id: record.name.strip_prefix(&revoked_name("")).unwrap_or_default().to_owned(),
            holder: record.text("holder").unwrap_or_default().to_owned(),
            machine: record.parsed("machine").map_or(0, NodeId::get),
            state: "revoked".to_owned(),
            expires: 0,
        }));
        others.sort_by(|one, other| (&other.state, one.machine, &other.holder).cmp(&(&one.state, other.machine, &one.holder)));
        Ok(pb::ListCertificatesResponse {
            certificates: authorities.iter().flat_map(Authorities::trusted).map(of_authority).chain(others).collect(),
            waiting_for: waiting_for.into_iter().map(NodeId::get).collect(),
        })
    }

    fn require_tls(&self) -> Result<(), Status> {
        if self.options.tls.is_none() {
            return Err(Status::failed_precondition("the cluster talks plain text, and has no certificates"));
        }
        Ok(())
    }

    async fn revoke(&self, request: pb::RevokeCertificateRequest) -> Result<pb::RevokeCertificateResponse, Status> {
        let id = &from_hex::<16>(&request.id).map(|bytes| hex(&bytes));
        let roles: &Vec<Role> =
            &request.roles.iter().map(|role| role.parse()).collect::<Result<_, _>>().map_err(Status::invalid_argument)?;
        let node = Some(NodeId::new(request.node)).filter(|_| request.node != 0);
        if id.is_some() == node.is_some() {
            return Err(Status::invalid_argument("id, node: name either a node or the 32 hexadecimal digits of a key's id"));
        }
        self.require_tls()?;
        let prepare = |mut draft: Draft| async move {
            let known = of_machines(draft.base()).into_iter().find(|entry| Some(&entry.id) == id.as_ref());
            let named =
                roles.iter().copied().chain(known.iter().filter_map(|entry| entry.holder.parse().ok())).chain(node.map(Role::Node));
            let (named, members) = (named.collect::<Vec<Role>>(), self.member_ids().await?);
            if let Some(member) = members.iter().find(|member| named.contains(&Role::Node(**member))) {
                return Err(Status::failed_precondition(format!(
                    "{member} is a member: tenure member remove {member} revokes its certificates"
                )));
            }
            if let Some(id) = id {
                let own = self.options.tls.iter().flat_map(rpc::Tls::authorities);
                if own.map(|authority| id_of(&authority)).any(|own| own == *id) {
                    return Err(Status::failed_precondition(
                        "that is an authority which the nodes trust: tenure cert rotate replaces the cluster's",
                    ));
                }
                let holder = named.first().map_or_else(|| "unknown".to_owned(), ToString::to_string);
                draft.revoke(id, &holder, known.map(|entry| NodeId::new(entry.machine)));
            }
            node.inspect(|node| draft.retire(&self.config.cluster, *node));
            draft.check(&[])?;
            Ok((draft, ()))
        };
        let (catalog, _) = self.transact(rand::random(), prepare).await?;
        let (_, lagging) = self.await_members(pb::AwaitCatalogRequest { version: catalog.version(), shares: Vec::new() }).await;
        Ok(pb::RevokeCertificateResponse { lagging })
    }

    async fn rotate(&self, request: &pb::RotateAuthorityRequest) -> Result<pb::RotateAuthorityResponse, Status> {
        self.require_tls()?;
        self.found().await?;
        let prepare = |mut draft: Draft| async move {
            let mut authorities = self.authorities(draft.base()).ok_or_else(|| {
                Status::failed_precondition(
                    "the cluster has no authority of its own: replace the files of its certificates yourself",
                )
            })?;
            if authorities.previous.is_none() && authorities.current.id() == request.replaces {
                let Authority { cluster, restore_id, .. } = &authorities.current;
                let new = credentials::new_authority(cluster).map_err(|failure| Status::internal(failure.to_string()))?;
                authorities.next.get_or_insert(Authority { restore_id: *restore_id, ..new });
                authorities.proceeds = !request.only_prepare;
                draft.put(authorities.into_record());
            }
            Ok((draft, ()))
        };
        self.transact(rand::random(), prepare).await.map(|_| pb::RotateAuthorityResponse {})
    }
}

/// The keys that the members have reported, and that are not revoked.
fn of_machines(catalog: &Catalog) -> Vec<pb::CertificateEntry> {
    let mut entries = Vec::new();
    for machine in Record::all(catalog, Kind::Machine) {
        let Ok(node) = machine.name.parse::<NodeId>() else { continue };
        for (keys, expires, holder) in
            [("node_key", "node_expires", Role::Node(node)), ("operator_keys", "operator_expires", Role::Admin)]
        {
            let valid = machine.list(keys).iter().filter(|id| Record::find(catalog, Kind::Revoked, &revoked_name(id)).is_none());
            entries.extend(valid.map(|id| pb::CertificateEntry {
                id: id.clone(),
                holder: holder.to_string(),
                machine: node.get(),
                state: "valid".to_owned(),
                expires: machine.parsed(expires).filter(|_| machine.list(keys).last() == Some(id)).unwrap_or_default(),
            }));
        }
    }
    entries
}

#[tonic::async_trait]
impl CertificateService for Service {
    async fn list_certificates(&self, _: Request<pb::ListCertificatesRequest>) -> Answer<pb::ListCertificatesResponse> {
        self.0.list_certificates().await.map(Response::new)
    }

    async fn revoke_certificate(&self, request: Request<pb::RevokeCertificateRequest>) -> Answer<pb::RevokeCertificateResponse> {
        let request = request.into_inner();
        let what = match request.node {
            0 => format!("revoke the key {}", quoted(&request.id)),
            node => format!("revoke the certificates of {}", NodeId::new(node)),
        };
        self.0.audited((what, request.reason.clone()), |node| async move { node.revoke(request).await }).await
    }

    async fn rotate_authority(&self, request: Request<pb::RotateAuthorityRequest>) -> Answer<pb::RotateAuthorityResponse> {
        let request = request.into_inner();
        let what = if request.only_prepare { "prepare a new authority" } else { "replace the authority" };
        self.0.audited((what.to_owned(), request.reason.clone()), |node| async move { node.rotate(&request).await }).await
    }
}
