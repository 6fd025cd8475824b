//! Looks up accounts for an operator's commands.

use identity::{Accounts, Sid};
use tenure_boxed::boxed;

use super::Shares;
use crate::share::security::Ids;

impl Shares {
    /// The gid of a group of the catalog or the domain. None if it has none.
    #[boxed]
    pub async fn gid_of_group(&self, accounts: Accounts<'_>, group: Sid) -> Result<Option<u32>, String> {
        let ids = Ids::new(accounts);
        let mut mapped = ids.known([group.clone()]);
        ids.complete(&mut mapped).await?;
        let own = mapped.get(&group).and_then(|ids| ids.first());
        Ok(own.filter(|id| !id.is_user()).map(|id| id.number()))
    }
}
