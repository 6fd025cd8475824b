//! A member keeps the files of its two certificates as the catalog wants them, and reports their state there. Each step can be repeated after a crash.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use lease::Catalog;
use rcgen::{KeyPair, PublicKeyData as _};
use rpc::Tls;
use rpc::tls::{Peer, Role};
use tenure_catalog::authority::{self, CertificateFile, der, id_of, pem_blocks};
use tenure_catalog::certificates::{Authorities, Restrictions};
use tenure_catalog::{Draft, Kind, Record};
use tenure_common::config::OPERATOR_FOLDER;
use tenure_common::credentials;

use crate::catalog::CatalogNode;

/// One folder of certificates, as it is.
struct Folder {
    path: PathBuf,
    holder: Role,
    trusted: String,
    /// None if the folder has no usable certificate.
    own: Option<Peer>,
}

/// The catalog's requirements for this node's certificate files.
struct Wanted {
    authorities: Authorities,
    restrictions: Restrictions,
}

/// The certificates that the node has last read in each folder.
#[derive(Default)]
pub(crate) struct Loaded(BTreeMap<PathBuf, Tls>);

impl Loaded {
    fn read(&mut self, path: PathBuf, holder: Role) -> Folder {
        let trusted = std::fs::read_to_string(path.join("ca.crt")).unwrap_or_default();
        let tls = self.0.remove(&path).filter(Tls::is_current).or_else(|| Tls::load(&path).ok());
        let own = tls.as_ref().map(Tls::own);
        self.0.extend(tls.map(|tls| (path.clone(), tls)));
        Folder { path, holder, trusted, own }
    }
}

impl Wanted {
    /// The text of ca.crt. A new authority comes first, so that a node which restarts with an older catalog accepts every role from it.
    fn trusted(&self, now: &str) -> String {
        let known: Vec<Vec<u8>> = pem_blocks(now).map(der).collect();
        let missing = self.authorities.trusted().map(|(certificate, _)| certificate).filter(|new| !known.contains(&der(new)));
        missing.chain(pem_blocks(now).filter(|old| !self.restrictions.has_revoked(&der(old)))).collect()
    }

    fn is_of_previous(&self, own: &Peer) -> bool {
        self.authorities.previous.as_deref().is_some_and(|previous| der(previous) == own.authority)
    }

    /// The node renews a certificate after a third of its lifetime. It leaves a certificate of another authority to the operator.
    fn is_due(&self, own: &Peer) -> bool {
        let is_old = own.expires <= SystemTime::now() + self.authorities.lifetime * 2 / 3;
        self.is_of_previous(own) || is_old && own.authority == der(&self.authorities.current.certificate)
    }

    /// Only the operator's key can be replaced, since a node needs its own to get here.
    fn needs_key(&self, folder: &Folder) -> bool {
        let is_void = |own: &Peer| self.restrictions.has_revoked(&own.key) || self.restrictions.has_revoked(&own.authority);
        folder.holder == Role::Admin && folder.own.as_ref().is_none_or(is_void)
    }

    fn is_met_by(&self, folder: &Folder) -> bool {
        self.trusted(&folder.trusted) == folder.trusted
            && !self.needs_key(folder)
            && !folder.own.as_ref().is_some_and(|own| self.is_due(own))
    }

    /// The machine's record, with the state of its folders.
    fn report(&self, mut record: Record, [node, operator]: &[Folder; 2]) -> Record {
        let seconds = |own: &Peer| own.expires.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        if let Some(own) = &node.own {
            record = record.with("node_key", id_of(&own.key)).with("node_expires", seconds(own));
        }
        if let Some(own) = &operator.own {
            record = with_operator_key(record, &own.key).with("operator_expires", seconds(own));
        }
        if [node, operator].iter().all(|folder| self.trusted(&folder.trusted) == folder.trusted) {
            record = record.with("trusts", self.authorities.newest_id());
        }
        if [node, operator].iter().all(|folder| folder.own.as_ref().is_some_and(|own| !self.is_of_previous(own))) {
            record = record.with("follows", self.authorities.current.id());
        }
        record
    }
}

/// Earlier keys stay in the record, because a copy of them may exist.
fn with_operator_key(mut record: Record, key: &[u8]) -> Record {
    let id = id_of(key);
    let earlier = record.list("operator_keys").iter().filter(|known| **known != id).cloned();
    record.set_list("operator_keys", earlier.chain([id.clone()]).collect());
    record
}

impl CatalogNode {
    fn wanted(&self, catalog: &Catalog) -> Option<Wanted> {
        Some(Wanted { authorities: self.authorities(catalog)?, restrictions: Restrictions::of(catalog, &self.config.cluster) })
    }

    fn machine(&self, catalog: &Catalog) -> Record {
        let name = self.config.node.to_string();
        Record::find(catalog, Kind::Machine, &name).unwrap_or_else(|| Record::new(Kind::Machine, name))
    }

    pub(crate) async fn keep_certificates(&self, tls: &Tls, top: &Path, loaded: &mut Loaded) -> Result<(), String> {
        let node = Role::Node(self.config.node);
        let mut read = || [loaded.read(top.to_owned(), node), loaded.read(top.join(OPERATOR_FOLDER), Role::Admin)];
        let applied = self.applied();
        let Some(wanted) = self.wanted(&applied) else { return Ok(()) };
        let (folders, reported) = (read(), self.machine(&applied));
        if folders.iter().all(|folder| wanted.is_met_by(folder)) && wanted.report(reported.clone(), &folders) == reported {
            return Ok(());
        }
        // A removed node gets no further entries, so it fails here.
        let catalog = self.newest().await.map_err(|status| status.message().to_owned())?;
        let Some(wanted) = self.wanted(&catalog) else { return Ok(()) };
        self.require_membership().await.map_err(|status| status.message().to_owned())?;
        for folder in read().iter().filter(|folder| !wanted.is_met_by(folder)) {
            let files = self.files_for(&wanted, folder).await?;
            tokio::task::block_in_place(|| credentials::write(&folder.path, &files)).map_err(|failure| failure.to_string())?;
            if files.iter().any(|(name, ..)| *name == "tls.crt") {
                tracing::info!(holder = %folder.holder, "the node has renewed a certificate");
            }
        }
        tls.reload(node).map_err(|error| error.to_string())?;
        let folders = read();
        self.change_machine(|record| wanted.report(record, &folders)).await?;
        // The end of the authority also ends its certificates, and no renewal helps against that.
        if tls.expires() < tls.own().expires {
            return Err("the cluster's authority ends before them: run tenure cert rotate".to_owned());
        }
        Ok(())
    }

    /// The files to write, in order. A key stays where it can, so that a crash never leaves a certificate beside another key.
    async fn files_for(&self, wanted: &Wanted, folder: &Folder) -> Result<Vec<CertificateFile>, String> {
        let (trusted, Authorities { current, lifetime, .. }) = (wanted.trusted(&folder.trusted), &wanted.authorities);
        let sign = |key: &KeyPair| current.sign(key, &[folder.holder], *lifetime).map_err(|error| error.to_string());
        if wanted.needs_key(folder) {
            let key = KeyPair::generate().map_err(|error| error.to_string())?;
            // The catalog has the key before anybody can use it, so that the removal of this node revokes it.
            self.change_machine(|record| with_operator_key(record, &key.subject_public_key_info())).await?;
            return Ok(authority::files(trusted, &key, sign(&key)?).into());
        }
        let mut files = Vec::from_iter((trusted != folder.trusted).then_some(("ca.crt", trusted, 0o644)));
        if folder.own.as_ref().is_some_and(|own| wanted.is_due(own)) {
            let key = std::fs::read_to_string(folder.path.join("tls.key")).map_err(|error| error.to_string())?;
            files.push(("tls.crt", sign(&KeyPair::from_pem(&key).map_err(|error| error.to_string())?)?, 0o644));
        }
        Ok(files)
    }

    async fn require_membership(&self) -> Result<(), tonic::Status> {
        let is_member = self.members().await?.iter().any(|member| member.node == self.config.node);
        if is_member { Ok(()) } else { Err(tonic::Status::failed_precondition("the node is no member of the cluster")) }
    }

    async fn change_machine(&self, change: impl Fn(Record) -> Record) -> Result<(), String> {
        let change = &change;
        let prepare = |mut draft: Draft| async move {
            self.require_membership().await?;
            draft.put(change(self.machine(draft.base())));
            Ok((draft, ()))
        };
        self.transact(rand::random(), prepare).await.map(drop).map_err(|status| status.message().to_owned())
    }
}
