//! The owner of an account that a join takes over.
//!
//! An owner can reset the account's password, or allow another computer to pose as any user towards
//! it. So Windows reuses only an account of the joining user or of an administrator (KB5020276).

use identity::Sid;
use identity::domain::controller::Entry;
use identity::domain::{Account, SidType};
use identity::sid::{self, ADMINISTRATORS};

use super::{Administrator, JoinPlan};

/// The relative ids of Domain Admins and Enterprise Admins.
const ADMINISTRATOR_GROUPS: [u32; 2] = [512, 519];
/// An account from the machine account quota belongs to Domain Admins, but its creator keeps
/// rights.
const CREATOR: &str = "mS-DS-CreatorSID";
const DESCRIPTOR: &str = "nTSecurityDescriptor";
const GROUPS: &str = "tokenGroups";

/// An owner who is neither the joining user nor an administrator of the domain.
#[derive(Debug)]
pub struct ForeignOwner {
    /// As `EXAMPLE\helpdesk`, or a SID.
    pub name: String,
    /// The joining user is an administrator, and so needs no account that another has prepared.
    pub joiner_is_admin: bool,
}

/// The owner in a self-relative security descriptor (MS-DTYP 2.4.6).
fn owner_in(descriptor: &[u8]) -> Option<Sid> {
    let owner = descriptor.get(u32::from_le_bytes(*descriptor.get(4..)?.first_chunk()?) as usize..)?;
    Sid::decode(owner.get(..sid::length(owner)?)?)
}

fn is_admin_group(account: &Account, group: &Sid) -> bool {
    group.as_bytes() == ADMINISTRATORS || ADMINISTRATOR_GROUPS.iter().any(|id| account.sid.with(*id).as_ref() == Some(group))
}

impl Administrator {
    /// None for a new account, and for one whose owner can be trusted.
    pub async fn foreign_owner(&self, plan: &JoinPlan) -> Result<Option<ForeignOwner>, String> {
        if !plan.exists {
            return Ok(None);
        }
        // The root DSE has the SIDs of the user who asks.
        let (found, joiner) = (self.controller.read(&plan.place, &[DESCRIPTOR, CREATOR]).await?, self.groups_of("").await?);
        let joiner_is_admin = joiner.iter().any(|group| is_admin_group(&plan.account, group));
        let Some(owner) = Entry(&found).value(DESCRIPTOR).and_then(|descriptor| owner_in(&descriptor)) else {
            return Ok(Some(ForeignOwner { name: format!("an owner whom {} may not see", self.principal()), joiner_is_admin }));
        };
        let creator = Entry(&found).value(CREATOR).and_then(|creator| Sid::decode(&creator));
        for owner in std::iter::once(owner).chain(creator).filter(|sid| !is_admin_group(&plan.account, sid)) {
            if let Some(name) = self.name_if_foreign(&plan.account, &owner, &joiner).await? {
                return Ok(Some(ForeignOwner { name, joiner_is_admin }));
            }
        }
        Ok(None)
    }

    /// `joiner` has the SIDs of the joining user and of that user's groups.
    async fn name_if_foreign(&self, account: &Account, owner: &Sid, joiner: &[Sid]) -> Result<Option<String>, String> {
        let found = self.find_entries(&format!("(objectSid={owner})"), &["sAMAccountName", "sAMAccountType"]).await?;
        let entry = Entry::all(&found).next().unwrap_or(Entry(""));
        let is_joiner = joiner.contains(owner) && entry.kind().is_none_or(|kind| kind == SidType::User) && owner.is_of_domain();
        let groups = match entry.text("dn") {
            Some(place) => self.groups_of(&place).await?,
            None => Vec::new(),
        };
        let name = entry.text("sAMAccountName").map_or_else(|| owner.to_string(), |name| format!("{}\\{name}", account.domain));
        Ok((!is_joiner && !groups.iter().any(|group| is_admin_group(account, group))).then_some(name))
    }

    async fn groups_of(&self, place: &str) -> Result<Vec<Sid>, String> {
        Ok(Entry(&self.controller.read(place, &[GROUPS]).await?).values(GROUPS).filter_map(|sid| Sid::decode(&sid)).collect())
    }
}
