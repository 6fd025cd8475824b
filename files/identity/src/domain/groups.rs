//! Reads a user's groups from the directory, for an operator who asks about that user's rights.
//! A logon never needs this, because a ticket or a controller's verdict has the groups.

use std::sync::Arc;

use super::controller::{Controller, Entry};
use super::{Domain, Named};
use crate::auth::kerberos::Member;
use crate::{Sid, Token};

/// All groups of a user, with the nested ones (MS-ADTS 3.1.1.4.5.19).
const GROUPS: &str = "tokenGroups";
/// The RID of the user's primary group.
const PRIMARY_GROUP: &str = "primaryGroupID";

impl Domain {
    /// The token that this user would get at a logon now. The error is for operators.
    #[doc(hidden)]
    pub async fn token_from_directory(&self, user: &Named) -> Result<Token, String> {
        let found = self.at_any_controller(true, |controller| self.read_groups(controller, &user.sid)).await?;
        let member = Member {
            sid: user.sid.clone(),
            domain: user.domain.clone(),
            name: user.name.clone(),
            groups: found.ok_or("the node knows no controller")?,
            host_ids: Vec::new(),
            is_unknown_to_host: false,
        };
        Ok(self.token(Arc::new(member)))
    }

    /// The primary group comes first, as in a ticket.
    async fn read_groups(&self, controller: Controller, user: &Sid) -> Result<Vec<Sid>, String> {
        let output = controller.log_on(&self.keytab()).await?.read(&format!("<SID={user}>"), &[GROUPS, PRIMARY_GROUP]).await?;
        let entry = Entry(&output);
        let mut groups: Vec<Sid> = entry.values(GROUPS).filter_map(|sid| Sid::decode(&sid)).collect();
        // A controller also lists its own built-in groups, which count on no other machine.
        groups.retain(Sid::is_of_domain);
        if groups.is_empty() {
            return Err(format!("the cluster's account may not read the user's {GROUPS}"));
        }
        let primary = format!("-{}", entry.text(PRIMARY_GROUP).unwrap_or_default());
        groups.sort_by_key(|group| !group.to_string().ends_with(&primary));
        Ok(groups)
    }
}
