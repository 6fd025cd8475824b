//! Translates between a file's DACL and the ACL that an NFS client reads and sets (RFC 8881, 6.2.1). Both have the same rights.

use identity::Sid;
use identity::sid::{ANONYMOUS, AUTHENTICATED_USERS, CREATOR_GROUP, CREATOR_OWNER, EVERYONE, NETWORK};
use identity::unix::UnixId;
use policy::descriptor::DACL_PRESENT;
use policy::list::{ALLOWED, DENIED, DENIED_CALLBACK, Entry, INHERIT_ONLY, INHERITABLE, INHERITED, NO_PROPAGATE_INHERIT, entries};
use policy::{Descriptor, list};
use storage::Kind;

use crate::base::{AccessMask, Error, FileError, Result};
use crate::share::security::ids::Ids;

/// The flags that have the same bits in both protocols.
const COMMON_FLAGS: u8 = INHERITABLE | NO_PROPAGATE_INHERIT | INHERIT_ONLY;
/// ACE4_IDENTIFIER_GROUP and ACE4_INHERITED_ACE.
const NFS_GROUP: u32 = 0x40;
const NFS_INHERITED: u32 = 0x80;
const OWNER: &str = "OWNER@";
const GROUP: &str = "GROUP@";
const SPECIAL: [(&str, &[u8]); 4] =
    [("EVERYONE@", &EVERYONE), ("AUTHENTICATED@", &AUTHENTICATED_USERS), ("NETWORK@", &NETWORK), ("ANONYMOUS@", &ANONYMOUS)];

/// An entry of an NFS ACL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ace {
    /// False if it denies the rights.
    pub allows: bool,
    /// An aceflag4.
    pub flags: u32,
    /// An acemask4.
    pub mask: u32,
    /// A special name such as `OWNER@`, a uid or gid, or else a SID. A client may also set the name of an account.
    pub who: String,
}

/// The DACL for NFS. An entry that allows on a condition is left out, because it grants nothing
/// here.
pub(crate) fn nfs_acl(descriptor: &Descriptor, ids: &Ids, kind: Kind) -> Vec<Ace> {
    let mut rights = AccessMask::FILE_ALL;
    rights.set(AccessMask::EXECUTE, kind == Kind::Directory || !descriptor.mode_limits_x());
    let has_effect = |entry: &Entry<'_>| entry.flags & (INHERITABLE | INHERIT_ONLY) != INHERIT_ONLY && !entry.carries_unix_number();
    let all = descriptor.list.is_empty().then(|| Entry::allowed(&EVERYONE, AccessMask::FILE_ALL, 0));
    let shown = entries(&descriptor.list).chain(all).filter(|entry| [ALLOWED, DENIED, DENIED_CALLBACK].contains(&entry.kind));
    let ace = |entry: Entry<'_>| {
        let (who, is_group) = principal(descriptor, &entry, ids);
        let inherited = if entry.flags & INHERITED == 0 { 0 } else { NFS_INHERITED };
        let flags = u32::from(entry.flags & COMMON_FLAGS) | inherited | if is_group { NFS_GROUP } else { 0 };
        Ace { allows: entry.kind == ALLOWED, flags, mask: (entry.mask.mapped() & rights).bits(), who }
    };
    shown.filter(has_effect).map(ace).collect()
}

/// The name of an entry's SID, and true if it is a group's. An inheritable `OWNER@` means the owner of each new file.
fn principal(descriptor: &Descriptor, entry: &Entry<'_>, ids: &Ids) -> (String, bool) {
    let is_of = |own: &[u8], creator: &[u8]| match entry.flags & INHERITABLE {
        0 => entry.sid == own,
        _ => entry.sid == creator && entry.flags & INHERIT_ONLY != 0,
    };
    if is_of(&descriptor.owner, &CREATOR_OWNER) {
        return (OWNER.to_owned(), false);
    } else if is_of(&descriptor.group, &CREATOR_GROUP) {
        return (GROUP.to_owned(), true);
    } else if let Some((name, _)) = SPECIAL.iter().find(|(_, sid)| *sid == entry.sid) {
        return ((*name).to_owned(), false);
    }
    let sid = Sid::decode(entry.sid);
    // A number has to lead back to the same SID, or a client that sets what it was shown would name another account.
    let id = ids.known(sid.clone()).into_values().flatten().next().or_else(|| UnixId::of(entry.sid));
    match id.filter(|id| [ids.sid(*id), id.sid()].iter().any(|own| own.as_bytes() == entry.sid)) {
        Some(id) => (id.number().to_string(), !id.is_user()),
        None => (sid.map(|sid| sid.to_string()).unwrap_or_default(), false),
    }
}

/// The descriptor with the DACL that an NFS client sets. Fails with [`Error::InvalidOwner`] for a
/// name that nobody has.
pub(crate) async fn with_nfs_acl(descriptor: &Descriptor, acl: &[Ace], ids: &Ids) -> Result<Descriptor> {
    let mut all: Vec<(&Ace, Vec<u8>, u8)> = Vec::new();
    for ace in acl {
        let inherited = if ace.flags & NFS_INHERITED == 0 { 0 } else { INHERITED };
        let flags = ace.flags.to_le_bytes()[0] & COMMON_FLAGS | inherited;
        let (own, creator) = match &*ace.who {
            OWNER => (&descriptor.owner, CREATOR_OWNER),
            GROUP => (&descriptor.group, CREATOR_GROUP),
            _ => {
                all.push((ace, sid_of(ace, ids).await.ok_or(Error::InvalidOwner)?, flags));
                continue;
            }
        };
        all.extend((flags & INHERIT_ONLY == 0).then(|| (ace, own.clone(), inherited)));
        all.extend((flags & INHERITABLE != 0).then(|| (ace, creator.to_vec(), flags | INHERIT_ONLY)));
    }
    let list = list::encode(all.iter().map(|(ace, sid, flags)| Entry {
        kind: if ace.allows { ALLOWED } else { DENIED },
        ..Entry::allowed(sid, AccessMask::from_bits_retain(ace.mask) & AccessMask::FILE_ALL, *flags)
    }));
    Ok(Descriptor {
        control: descriptor.control | DACL_PRESENT,
        list: list.ok_or(FileError::DescriptorTooLarge)?,
        ..descriptor.clone()
    })
}

async fn sid_of(ace: &Ace, ids: &Ids) -> Option<Vec<u8>> {
    if let Some((_, sid)) = SPECIAL.iter().find(|(name, _)| *name == ace.who) {
        return Some(sid.to_vec());
    }
    let sid = match (ace.who.parse::<u32>(), ace.who.parse::<Sid>()) {
        (Ok(number), _) => ids.sid(if ace.flags & NFS_GROUP == 0 { UnixId::User(number) } else { UnixId::Group(number) }),
        (_, Ok(sid)) => sid,
        (Err(_), Err(_)) => match ids.sid_named(&ace.who).await {
            // A user and a group of the host can have one name, and the lookup finds the user.
            Some(sid) if ace.flags & NFS_GROUP != 0 && UnixId::of(sid.as_bytes()).is_some_and(UnixId::is_user) => {
                let name = ace.who.split('@').next()?.to_owned();
                let gid = super::host::ask_host(move || identity::unix::gid_on_host(&name)).await.ok()??;
                ids.sid(UnixId::Group(gid))
            }
            Some(sid) => sid,
            // A client with full names in its name service appends its own domain of NFSv4 to them.
            None => ids.sid_named(ace.who.rsplit_once('@').filter(|(full, _)| full.contains(['@', '\\']))?.0).await?,
        },
    };
    Some(sid.as_bytes().to_vec())
}
