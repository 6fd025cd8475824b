//! The leader looks up accounts of trusted domains for all nodes, since that takes the Netlogon
//! channel.

use std::sync::Arc;

use identity::domain::TRANSLATED_MAX;
use rpc::proto::v1 as pb;
use tenure_catalog::account;
use tenure_domain::Failure;
use tonic::Status;

use super::{CatalogNode, WORK_WITHIN, not_joined, not_leading, status_of, wanted};

const NAME_BYTES_MAX: usize = 1024;

impl CatalogNode {
    /// Has the leader look up names and SIDs. Each gets one entry.
    pub(super) async fn ask_for_accounts(self: &Arc<Self>, accounts: Vec<String>) -> Result<Vec<pb::TranslatedAccount>, Status> {
        let (accounts, others) = (&accounts, &self.others.clone().within(WORK_WITHIN));
        self.at_leader(|address| async move {
            let Some(address) = address else { return self.translate_accounts(accounts.clone()).await };
            let asked = others.translate_accounts(&address, pb::TranslateAccountsRequest { accounts: accounts.clone() });
            self.unless_deposed(async { Ok(asked.await.map_err(status_of)?.accounts) }).await
        })
        .await
    }

    /// Carries out `TranslateAccounts`.
    pub(super) async fn translate_accounts(self: &Arc<Self>, accounts: Vec<String>) -> Result<Vec<pb::TranslatedAccount>, Status> {
        if accounts.len() > TRANSLATED_MAX || accounts.iter().any(|name| name.len() > NAME_BYTES_MAX) {
            return Err(Status::invalid_argument(format!("accounts: at most {TRANSLATED_MAX}, of {NAME_BYTES_MAX} bytes each")));
        } else if !self.leads() {
            return Err(not_leading());
        }
        let (node, catalog) = (Arc::clone(self), self.applied());
        // The work goes on if the caller leaves, because logons may wait for the channel it opens.
        rpc::for_caller(Box::pin(async move {
            let own = account(&catalog).ok_or_else(not_joined)?;
            let found = node.member.netlogon.translate(&own, &wanted(&catalog, &own), &accounts).await;
            found.map_err(|(Failure::Unreachable(why) | Failure::Refused(why))| {
                Status::failed_precondition(format!("that domain, or the cluster's own controller, gives no answer ({why})"))
            })
        }))
        .await
    }
}
