//! The owner of an account that a join takes over.
//!
//! An owner can reset the account's password, or allow another computer to pose as any user towards
//! it. So Windows reuses only an account of the joining user or of an administrator (KB5020276).

use identity::Sid;
use identity::domain::SidType;
use identity::domain::controller::Entry;
use identity::sid::{self, ADMINISTRATORS};

use super::{Administrator, JoinPlan};

/// The relative ids of Domain Admins and Enterprise Admins.
const ADMINISTRATOR_GROUPS: [u32; 2] = [512, 519];
/// An account from the machine account quota belongs to Domain Admins, but its creator keeps rights.
const CREATOR: &str = "mS-DS-CreatorSID";
const DESCRIPTOR: &str = "nTSecurityDescriptor";
const GROUPS: &str = "tokenGroups";

/// An owner who is neither the joining user nor an administrator of the domain.
#[derive(Debug)]
pub struct ForeignOwner {
    /// As `EXAMPLE\helpdesk`, or a SID.
    pub name: String,
    /// The joining user is an administrator, and so needs no account that another has prepared.
    pub is_avoidable: bool,
}

/// The owner in a self-relative security descriptor (MS-DTYP 2.4.6).
fn owner_in(descriptor: &[u8]) -> Option<Sid> {
    let owner = descriptor.get(u32::from_le_bytes(*descriptor.get(4..)?.first_chunk()?) as usize..)?;
    Sid::decode(owner.get(..sid::length(owner)?)?)
}

fn is_administrators(group: &Sid) -> bool {
    group.as_bytes() == ADMINISTRATORS
        || group.is_of_domain() && group.split().is_some_and(|(_, id)| ADMINISTRATOR_GROUPS.contains(&id))
}

impl Administrator {
    /// None for a new account, and for one whose owner can be trusted.
    pub async fn foreign_owner(&self, plan: &JoinPlan) -> Result<Option<ForeignOwner>, String> {
        if !plan.exists {
            return Ok(None);
        }
        let account = self.controller.read(&plan.place, &[DESCRIPTOR, CREATOR]).await?;
        let Some(owner) = Entry(&account).value(DESCRIPTOR).and_then(|descriptor| owner_in(&descriptor)) else {
            return Ok(Some(ForeignOwner { name: format!("an owner whom {} may not see", self.principal()), is_avoidable: false }));
        };
        let creator = Entry(&account).value(CREATOR).and_then(|creator| Sid::decode(&creator));
        let Some(owner) = [Some(owner), creator].into_iter().flatten().find(|sid| !is_administrators(sid)) else { return Ok(None) };
        // The root DSE has the SIDs of the user who asks.
        let joining = self.groups_of("").await?;
        let found = self.find_entries(&format!("(objectSid={owner})"), &["sAMAccountName", "sAMAccountType"]).await?;
        let entry = Entry::all(&found).next().unwrap_or(Entry(""));
        let is_joining_user =
            joining.contains(&owner) && entry.kind().is_none_or(|kind| kind == SidType::User) && owner.is_of_domain();
        let groups = match entry.text("dn") {
            Some(place) => self.groups_of(&place).await?,
            None => Vec::new(),
        };
        if is_joining_user || groups.iter().any(is_administrators) {
            return Ok(None);
        }
        let name =
            entry.text("sAMAccountName").map_or_else(|| owner.to_string(), |name| format!("{}\\{name}", plan.account.domain));
        Ok(Some(ForeignOwner { name, is_avoidable: joining.iter().any(is_administrators) }))
    }

    async fn groups_of(&self, place: &str) -> Result<Vec<Sid>, String> {
        Ok(Entry(&self.controller.read(place, &[GROUPS]).await?).values(GROUPS).filter_map(|sid| Sid::decode(&sid)).collect())
    }
}
