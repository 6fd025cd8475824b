//! Lends a folder firmly, and decides which opens its server may answer early (rule level 22).

use std::num::NonZeroU64;
use std::sync::Arc;

use super::Step;
use super::open::parent_key;
use crate::caching::Caching;
use crate::command::Open;
use crate::custody::{Borrower, EarlyCommand, EarlyGrant, EarlyNames, Folder, SEALED_ID_BITS, Sealer};
use crate::id::{ClientGuid, RequestId, ServerId};
use crate::levels::{FIRM_CUSTODY_SINCE, STRANDED_OPENS_SINCE};
use crate::limits::{CLIENTS_PER_CUSTODY_MAX, DURABLE_TIMEOUT_MAX};
use crate::mutation::Mutation;
use crate::outcome::{Outcome, Rejection};
use crate::state::{Answer, Firm, HoldId, State, folder_of};

impl State {
    /// The request after which a server could answer this open early. None if the server needs no
    /// such request, or if the log has to decide the open anyway.
    #[doc(hidden)]
    pub fn borrow_request_for(&self, open: &Open, borrower: &Borrower<'_>) -> Option<EarlyCommand> {
        let folder = Folder::beside(&open.file, open.parent?);
        let server = borrower.server;
        let grant = self.firm_grant(self.grant_for_only_open(open)?)?;
        let request = self.borrow_request(folder, &open.name, open.may_change(), borrower);
        if !self.has_to_name_client(&grant, server) {
            return request;
        }
        let can_name = match self.custody(folder) {
            Some(custody) => {
                let has_room = |firm: &Firm| firm.clients.len() < CLIENTS_PER_CUSTODY_MAX;
                custody.server == server && custody.until.is_none() && custody.firm.as_ref().is_some_and(has_room)
            }
            None => request.is_some(),
        };
        can_name.then(|| EarlyCommand::BorrowForClient {
            folder,
            path: folder_of(&open.name).into(),
            for_changes: open.may_change(),
            client: grant.client,
            may_reclaim: true,
            may_repeat: false,
        })
    }

    /// True if the open could become an orphan, and its folder's custody does not name its client.
    pub(super) fn has_to_name_client(&self, grant: &EarlyGrant, server: ServerId) -> bool {
        let firm = self.custody(grant.folder).and_then(|custody| custody.firm.as_ref());
        let is_named = firm.is_some_and(|firm| firm.clients.contains(&grant.client));
        grant.sealer.is_some() && self.strands_opens(server) && !is_named
    }

    /// Adapts a grant to firm custody. None if the open could break a lease on its folder, or if it
    /// is durable and its client could not reclaim it.
    pub(super) fn firm_grant(&self, grant: EarlyGrant) -> Option<EarlyGrant> {
        let EarlyGrant { folder, open, client, .. } = &grant;
        let spared = parent_key(open).map(|key| HoldId::lease(*client, key));
        if open.may_change() && !self.is_unleased_except(*folder, spared) && !Mutation::IgnoresFolderLeases.is_on() {
            return None;
        }
        let sealer = match grant.durable {
            // Only an open under RWH may become an orphan. Another client's open ends any orphan,
            // but ends a recorded open only if that caches writes.
            Some(_) if grant.lease.is_none_or(|lease| lease.state != Caching::RWH) || open.delete_on_close => return None,
            // Linux reconnects such an open only at its next use. If this server died before it has
            // recorded the open, no node could break the lease until then.
            Some(durable) if !durable.v2 && self.keeps_for_linux(open.options) && !Mutation::AnswersLazyClientEarly.is_on() => {
                return None;
            }
            Some(durable) if durable.timeout > DURABLE_TIMEOUT_MAX || self.meta().opens >> SEALED_ID_BITS != 0 => return None,
            Some(_) => Some(self.sealer_of(open, *client)?),
            None => None,
        };
        Some(EarlyGrant { is_firm: true, sealer, ..grant })
    }

    pub(super) fn sealer_of(&self, open: &Open, client: ClientGuid) -> Option<Sealer> {
        Some(Sealer::new(open, client, &self.user(open.session)?, self.seed().map_or(0, NonZeroU64::get)))
    }
}

impl Step<'_> {
    pub(super) fn carry_out_early(&mut self, request: RequestId, command: &EarlyCommand) -> Answer {
        if self.state.rule_level() < FIRM_CUSTODY_SINCE {
            return Err(Rejection::InvalidParameter);
        }
        match command {
            EarlyCommand::Borrow { folder, path, for_changes } => self.lend_firmly(request, *folder, path, *for_changes),
            EarlyCommand::BorrowForClient { .. } if self.state.rule_level() < STRANDED_OPENS_SINCE => {
                Err(Rejection::InvalidParameter)
            }
            EarlyCommand::BorrowForClient { folder, path, for_changes, client, may_reclaim, may_repeat } => {
                let lent = self.lend_firmly(request, *folder, path, *for_changes)?;
                self.state.edit_firm(*folder, |firm| {
                    if *may_reclaim {
                        name_client(&mut firm.clients, *client);
                    }
                    if *may_repeat {
                        name_client(&mut firm.repeat_guard.clients, *client);
                    }
                });
                Ok(lent)
            }
            EarlyCommand::Reclaim { id, seal, open } => self.reclaim(request, *id, *seal, open),
            EarlyCommand::Report(EarlyNames { made, lost }) => {
                for hash in made {
                    self.state.note_reported_hash(*hash);
                }
                for hash in lost {
                    self.state.note_lost_hash(*hash);
                }
                Ok(Outcome::Noted)
            }
        }
    }

    fn lend_firmly(&mut self, request: RequestId, folder: Folder, path: &Arc<str>, for_changes: bool) -> Answer {
        self.state.check_names(path, &folder.key())?;
        if self.state.custody(folder).is_some_and(|custody| custody.is_of(request) && custody.until.is_none()) {
            self.state.edit_firm(folder, |firm| firm.for_changes |= for_changes);
            Ok(Outcome::Noted)
        } else if self.state.would_lend_firmly(folder, &Borrower::new(request.server)) {
            Ok(self.lend_folder(request, folder, Some(Firm::new(Arc::clone(path), for_changes))))
        } else {
            Err(Rejection::FileNotAvailable)
        }
    }
}

fn name_client(named: &mut Vec<ClientGuid>, client: ClientGuid) {
    if !named.contains(&client) && named.len() < CLIENTS_PER_CUSTODY_MAX {
        named.push(client);
    }
}
