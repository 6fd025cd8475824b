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
const STORED_FLAGS: &str = "userAccountControl";
const COMPUTED_FLAGS: &str = "msDS-User-Account-Control-Computed";
/// ADS_UF_ACCOUNT_DISABLE, ADS_UF_LOCKOUT and ADS_UF_PASSWORD_EXPIRED (MS-ADTS 2.2.16).
const BARRING_FLAGS: u64 = 0x2 | 0x10 | 0x80_0000;
/// In units of 100 ns since 1601. Zero means never.
const EXPIRY: &str = "accountExpires";
const SECONDS_FROM_1601_TO_1970: u64 = 11_644_473_600;

fn is_barred(account: Entry<'_>) -> bool {
    let number = |name| account.text(name).and_then(|text| text.parse::<u64>().ok()).unwrap_or(0);
    let has_expired = number(EXPIRY) != 0 && number(EXPIRY) / 10_000_000 < super::now() + SECONDS_FROM_1601_TO_1970;
    has_expired || (number(STORED_FLAGS) | number(COMPUTED_FLAGS)) & BARRING_FLAGS != 0
}

impl Domain {
    /// Builds a token from the user's present groups. None if the account is disabled, locked or
    /// expired. The error is for operators.
    pub async fn token_from_directory(&self, user: &Named) -> Result<Option<Token>, String> {
        let found = self.at_any_controller(true, |controller| self.read_groups(controller, &user.sid)).await?;
        let Some(groups) = found.ok_or("the node knows no controller")? else { return Ok(None) };
        let member = Member {
            sid: user.sid.clone(),
            domain: user.domain.clone(),
            name: user.name.clone(),
            groups,
            host_ids: Vec::new(),
            is_unknown_to_host: false,
        };
        Ok(Some(self.token(Arc::new(member))))
    }

    /// The primary group comes first, as in a ticket. None if the user cannot log on.
    async fn read_groups(&self, controller: Controller, user: &Sid) -> Result<Option<Vec<Sid>>, String> {
        let attributes = [GROUPS, PRIMARY_GROUP, STORED_FLAGS, COMPUTED_FLAGS, EXPIRY];
        let output = controller.log_on(&self.keytab()).await?.read(&format!("<SID={user}>"), &attributes).await?;
        let entry = Entry(&output);
        if is_barred(entry) {
            return Ok(None);
        }
        let mut groups: Vec<Sid> = entry.values(GROUPS).filter_map(|sid| Sid::decode(&sid)).collect();
        // A controller also lists its own built-in groups, which count on no other machine.
        groups.retain(Sid::is_of_domain);
        if groups.is_empty() {
            return Err(format!("the cluster's account may not read the user's {GROUPS}"));
        }
        let primary = format!("-{}", entry.text(PRIMARY_GROUP).unwrap_or_default());
        groups.sort_by_key(|group| !group.to_string().ends_with(&primary));
        Ok(Some(groups))
    }
}
