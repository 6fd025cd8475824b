//! Enforces a share's `nfs_security` and tells clients of it (RFC 8881, 2.6). Keeps each user's
//! stateids and each Kerberos client's sessions from other senders (RFC 8881, 2.10.8.3).

use std::sync::Arc;

use files::posix::Inode;
use files::{AccessMask, Caller, NfsSecurity};

use super::Compound;
use super::places::Export;
use super::removed_share::Forgotten;
use crate::attributes::ACL;
use crate::client::Client;
use crate::credential::Credential;
use crate::decode::{OnFile, Operation, Place, StateProtection};
use crate::entries::stale;
use crate::gss::{KERBEROS_OIDS, SERVICES};
use crate::namespace::Target;
use crate::onc::{AUTH_SYS, RPCSEC_GSS};
use crate::op::Op;
use crate::state::{OpenKey, Part, StateId, WRITE};
use crate::status::{Result, Status};
use crate::xdr::{Reader, Writer};

/// The operations that only the principal who has registered a client may send.
const NEED_MACHINE_CREDENTIAL: [Op; 6] =
    [Op::BackchannelCtl, Op::BindConnToSession, Op::ExchangeId, Op::CreateSession, Op::DestroySession, Op::DestroyClientId];
/// The operations with which a machine gives up the state of a user, whose ticket may have ended.
const CLEANUP: [Op; 6] = [Op::Close, Op::OpenDowngrade, Op::LockU, Op::DelegReturn, Op::TestStateId, Op::FreeStateId];
/// The operations that reveal nothing of the current file, and so need no level.
const AT_ANY_LEVEL: [Op; 6] = [Op::PutFh, Op::PutPubFh, Op::PutRootFh, Op::RestoreFh, Op::SecInfo, Op::SecInfoNoName];

/// The use that a COMPOUND makes of the handle in a PUTFH.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Purpose {
    /// PUTFH has to leave WRONGSEC to the next operation (RFC 8881, 2.6.3.1.1).
    next_op_checks_level: bool,
    /// The state that the COMPOUND gives up.
    released: Option<StateId>,
    /// The open, delegation or lock that the client regards as released, even if the PUTFH fails.
    pub(super) forgotten: Option<Forgotten>,
}

impl Purpose {
    /// Looks at the operations that follow a PUTFH.
    pub(super) fn of(mut rest: Reader) -> Purpose {
        let next = |rest: &mut Reader| rest.u32().ok().map(|code| Op::of(code, 2));
        let mut op = next(&mut rest);
        let next_op_checks_level =
            op.is_none_or(|op| AT_ANY_LEVEL.contains(&op) || matches!(op, Op::Lookup | Op::LookupP | Op::Open));
        // Linux asks for the attributes before it closes a file.
        if op == Some(Op::GetAttr) && rest.bitmap().is_ok() {
            op = next(&mut rest);
        }
        let cleanup = op.filter(|op| CLEANUP.contains(op)).and_then(|op| Operation::decode(op, &mut rest).ok());
        let cleanup = cleanup.as_ref();
        Purpose { next_op_checks_level, released: cleanup.and_then(released_by), forgotten: cleanup.and_then(Forgotten::by) }
    }
}

fn released_by(operation: &Operation) -> Option<StateId> {
    let Operation::File(
        OnFile::Close(state) | OnFile::ReturnDelegation(state) | OnFile::Downgrade { state, .. } | OnFile::Unlock { state, .. },
    ) = operation
    else {
        return None;
    };
    Some(*state)
}

impl Compound {
    pub(super) fn meets_level(&self, demanded: NfsSecurity) -> bool {
        self.credential.proof().security >= demanded
    }

    /// Fails unless the share's present keys and the state's owner allow the sender an operation.
    pub(super) fn check_sender(&mut self, op: Op, operation: &Operation) -> Result<()> {
        let Some(export) = self.current.as_ref().and_then(|current| current.export.as_ref()) else { return Ok(()) };
        let is_allowed = if export.is_for_cleanup {
            op == Op::GetAttr || CLEANUP.contains(&op)
        } else {
            self.meets_level(export.share.config().nfs_security)
        };
        Status::WRONGSEC.when(!is_allowed && !AT_ANY_LEVEL.contains(&op))?;
        Status::ACCESS.when(op != Op::SecInfo && !export.admits(op))?;
        if export.is_for_cleanup {
            // Linux repeats its CLOSE without the GETATTR after this refusal.
            let Operation::Place(Place::GetAttributes(wanted)) = operation else { return Ok(()) };
            let meets_level = self.meets_level(export.share.config().nfs_security);
            return Status::ACCESS.when(wanted & ACL != 0 || !meets_level && !self.has_state_on_file()?);
        }
        let Some(state) = released_by(operation) else { return Ok(()) };
        let (state, sender) = (self.meant(state, false)?, self.credential.proof().user);
        let Some(opener) = self.opener_of(state)?.and_then(|opener| opener.proof().user) else { return Ok(()) };
        // A client without SP4_MACH_CRED may have one open for all its users.
        Status::WRONG_CRED.when(sender != Some(opener) && (sender.is_none() || self.client()?.id.has_machine_credential()))
    }

    /// True if the client has an open or a delegation of the current file.
    fn has_state_on_file(&mut self) -> Result<bool> {
        let (client, file) = (self.client()?, self.key()?);
        let states = client.states.lock();
        Ok(states.of_file(&file).next().is_some() || states.delegations.of_file(&file).is_some())
    }

    /// PUTFH for a file of a share. The handle is the current one already.
    pub(super) async fn enter_share(&mut self, share: u64) -> Result<()> {
        let export = self.export(share, Arc::clone(&self.credential)).await?;
        let (config, client) = (export.share.config(), self.client()?);
        self.current()?.export = Some(export);
        let is_of_machine = client.id.has_machine_credential() && self.may_manage(&client);
        let Some(state) = self.purpose.released.filter(|_| is_of_machine) else {
            return if self.purpose.next_op_checks_level { Ok(()) } else { self.check_level(&config) };
        };
        // The share may refuse the machine's own account, so the machine acts as the state's user.
        let user = self.opener_of(state)?.filter(|opener| opener.user().is_some());
        let export = self.export(share, user.unwrap_or_else(|| Arc::clone(&self.credential))).await?;
        self.current().map(|current| current.export = Some(Export { is_for_cleanup: true, ..export }))
    }

    /// Fails with WRONGSEC below the share's level, and audits that.
    pub(super) fn check_level(&self, share: &files::ShareSpec) -> Result<()> {
        Status::WRONGSEC
            .when(!self.meets_level(share.nfs_security))
            .inspect_err(|status| self.sender().log_refused_connect(share, *status))
    }

    /// The sender of the OPEN behind a stateid of the current file. None after a failover, and for
    /// a wrong stateid, which its operation refuses.
    fn opener_of(&mut self, id: StateId) -> Result<Option<Arc<Credential>>> {
        let (client, file) = (self.client()?, self.key()?);
        let (mut states, id) = (client.states.lock(), StateId { number: 0, ..id });
        if id.is_of_delegation() {
            return Ok(states.delegations.check(id, Some(&file)).ok().and_then(|held| held.part.opener.clone()));
        }
        Ok(states.check(id, &file).ok().and_then(|key| states.opens.get(&key)?.parts.first()?.opener.clone()))
    }

    /// True if the sender's own OPEN has got this access. All AUTH_SYS senders count as one.
    pub(super) fn has_opened(&self, client: &Client, inode: &Inode, key: &OpenKey, access: u32) -> bool {
        let (sender, share) = (self.credential.proof().user, inode.share.config().share.get());
        let opener = |part: &Part| part.opener.as_ref().and_then(|opener| opener.proof().user);
        let is_own = |part: &Part| opener(part) == sender && part.access & access != 0 && part.share == share;
        let lacks_kerberos = |part: &Part| sender.is_none() && opener(part).is_none();
        client
            .states
            .lock()
            .opens
            .get(key)
            .is_some_and(|state| state.parts.iter().any(is_own) || state.parts.iter().all(lacks_kerberos))
    }

    /// Fails unless the sender has made an open, or has the right to the access now.
    /// The table does not keep the user of an open, so only the right counts after a failover.
    pub(super) async fn check_opener_or_rights(
        &self,
        caller: &mut Caller<'_>,
        inode: &Inode,
        key: &OpenKey,
        access: u32,
    ) -> Result<()> {
        let client = self.client()?;
        if self.keeps_standing(&client, key) && self.has_opened(&client, inode, key, access) {
            return Ok(());
        }
        let rights = if access == WRITE { AccessMask::WRITE_DATA } else { AccessMask::READ_DATA | AccessMask::EXECUTE };
        // A program may write a file that it has made read-only. The owner could undo that anyway.
        inode.require(caller, rights | AccessMask::WRITE_DAC).await.map_err(stale)
    }

    /// False if the sender has made these opens under another identity. The sender counts as the
    /// user of opens that another node has made.
    fn keeps_standing(&self, client: &Client, key: &OpenKey) -> bool {
        let Some(export) = self.current.as_ref().and_then(|current| current.export.as_ref()) else { return true };
        let sender = export.user();
        let mut states = client.states.lock();
        let mut parts = states.opens.get_mut(key).into_iter().flat_map(|state| &mut state.parts);
        parts.all(|part| {
            let user = part.user.get_or_insert_with(|| sender.clone());
            user.credential != sender.credential || user.standing == sender.standing
        })
    }

    /// True if the sender may bind and end the sessions of a client.
    pub(super) fn may_manage(&self, client: &Client) -> bool {
        [0, self.credential.proof().namespace()].contains(&client.id.namespace)
    }

    /// True if a request may bring a new connection into a client's session. The id of a session
    /// travels in the clear, so the id alone proves nothing about a Kerberos client.
    pub(super) fn may_join(&self, client: &Client) -> bool {
        self.may_manage(client) || !client.id.has_machine_credential() && client.address() == self.peer.client.ip()
    }

    /// Appends the state_protect4_r of EXCHANGE_ID.
    pub(super) fn tell_protection(&mut self, asked: Option<StateProtection>) {
        let bits = |ops: &[Op]| ops.iter().map(|op| 1_u128 << op.code()).sum::<u128>();
        match asked {
            // Linux gives SP4_MACH_CRED up if the server enforces more than Linux has asked for.
            Some(asked) => {
                self.out.u32(1).bitmap(asked.enforced & bits(&NEED_MACHINE_CREDENTIAL)).bitmap(asked.allowed & bits(&CLEANUP))
            }
            None => self.out.u32(0),
        };
    }

    /// SECINFO and SECINFO_NO_NAME, which use up the current handle.
    pub(super) async fn tell_flavors(&mut self, caller: &mut Caller<'_>, operation: &Place) -> Result<()> {
        let current = self.current()?.clone();
        // All files of a share have one level, so a refused sender gets an answer without a lookup.
        let may_look = current.export.is_none_or(|export| {
            !export.is_for_cleanup && export.admits(Op::SecInfo) && self.meets_level(export.share.config().nfs_security)
        });
        let mut named = None;
        if let Place::SecurityInfo(name) = operation {
            if current.handle.is_above_shares() {
                if let Target::Share(share) = self.target_in(current.handle, name)? {
                    named = Some(share);
                }
            } else if may_look {
                let folder = self.folder(caller).await?;
                named = self.life.view_of(self.peer.client).share_over(&folder, name);
                if named.is_none() {
                    self.lookup(caller, name).await?;
                }
            }
        } else if may_look && matches!(operation, Place::SecurityInfoNoName { parent: true }) {
            self.lookup_parent(caller).await?;
        }
        let share = named.or(self.current.take().and_then(|current| current.export).map(|export| export.share.config()));
        let (least, has_kerberos) =
            (share.map_or(NfsSecurity::Sys, |share| share.nfs_security), self.life.kerberos_domain().is_some());
        // A client takes the first flavor that it can use, so the share's own level comes first.
        let services = SERVICES.iter().filter(|(_, security)| has_kerberos && *security >= least);
        self.out.count(services.clone().count() * KERBEROS_OIDS.len() + usize::from(least == NfsSecurity::Sys));
        if least == NfsSecurity::Sys {
            self.out.u32(AUTH_SYS);
        }
        for oid in KERBEROS_OIDS {
            for (service, _) in services.clone() {
                self.out.u32(RPCSEC_GSS).bytes(oid).u32(0).u32(*service);
            }
        }
        Ok(())
    }
}
