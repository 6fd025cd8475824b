//! Compares a file's former permissions with today's, so that a restore gives no right unnoticed.
//!
//! The members of groups are unknown here. So a right counts as new if any account that the
//! permissions name would gain it, even if its users have that right through another group.

use identity::unix::NOBODY;
use identity::{Sid, Token};
use storage::{AclTag, UnixRights};
use terms::access::AccessMask;

use crate::descriptor::Descriptor;
use crate::list::{self, ALLOWED, INHERIT_ONLY};
use crate::model::bits::{EXECUTE, READ, SETGID, SETUID, WRITE};

const RIGHTS: [AccessMask; 5] =
    [AccessMask::READ_DATA, AccessMask::WRITE_DATA, AccessMask::APPEND_DATA, AccessMask::DELETE, AccessMask::WRITE_DAC];

/// True if an ACL gives somebody a right that today's does not. With `spares_owner`, the rights
/// of the former owner do not count.
pub fn acl_gives_more(former: &Descriptor, today: &Descriptor, spares_owner: bool) -> bool {
    let gains = |sid: &[u8], is_denied_today: bool| {
        let Some(sid) = Sid::decode(sid) else { return false };
        let token = Token::of_user(sid, &[]);
        RIGHTS.into_iter().any(|right| {
            let is_unbarred = is_denied_today && today.denies(&token, right) && !former.denies(&token, right);
            is_unbarred || former.grants(&token).contains(right) && !today.grants(&token).contains(right)
        })
    };
    let counts = |entry: &list::Entry<'_>| entry.flags & INHERIT_ONLY == 0 && !(spares_owner && entry.sid == former.owner);
    gains(&identity::sid::EVERYONE, false)
        || list::entries(&former.list).filter(counts).any(|entry| gains(entry.sid, false))
        || list::entries(&today.list).filter(counts).any(|entry| gains(entry.sid, entry.kind != ALLOWED))
}

/// Like [`acl_gives_more`], for owners, modes and POSIX ACLs.
pub fn unix_rights_give_more(former: &UnixRights, today: &UnixRights, spares_owner: bool) -> bool {
    if runs_as_other(former, today.mode) || !former.default.0.is_empty() && former.default != today.default {
        return true;
    }
    accounts_in([former, today]).any(|(uid, gid)| {
        let gains = |bit| former.permits(uid, gid.as_slice(), bit) && !today.permits(uid, gid.as_slice(), bit);
        !(spares_owner && uid == former.uid) && (gains(READ) || gains(WRITE) || former.is_folder() && gains(EXECUTE))
    })
}

/// True for a program with a setuid or setgid bit that today's mode lacks.
pub fn runs_as_other(former: &UnixRights, todays_mode: u32) -> bool {
    !former.is_folder() && former.mode & !todays_mode & (SETUID | SETGID) != 0
}

/// True if somebody can pass today's folder who could not pass the former one.
pub fn lets_more_pass(today: &UnixRights, former: &UnixRights) -> bool {
    // An owner can change the mode.
    let passes = |rights: &UnixRights, uid, gid: Option<u32>| uid == rights.uid || rights.permits(uid, gid.as_slice(), EXECUTE);
    accounts_in([former, today]).any(|(uid, gid)| uid != 0 && passes(today, uid, gid) && !passes(former, uid, gid))
}

/// A uid and perhaps a group for each user and group that the rights name, and for all others.
fn accounts_in(all: [&UnixRights; 2]) -> impl Iterator<Item = (u32, Option<u32>)> {
    let account = |rights: &UnixRights, tag| match tag {
        AclTag::Owner => (rights.uid, None),
        AclTag::User(uid) => (uid, None),
        AclTag::OwningGroup => (NOBODY, Some(rights.gid)),
        AclTag::Group(gid) => (NOBODY, Some(gid)),
        AclTag::Mask | AclTag::Other => (NOBODY, None),
    };
    all.into_iter().flat_map(move |rights| rights.entries().map(move |(tag, _)| account(rights, tag)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::descriptor::DACL_PRESENT;
    use crate::list::Entry;

    #[test]
    fn an_acl_gives_more_by_a_further_account_or_without_a_denial() {
        let [ann, team, zoe] = ["ann", "team", "zoe"].map(Sid::of_name);
        let acl = |entries: &[Entry<'_>]| Descriptor {
            control: DACL_PRESENT,
            owner: ann.as_bytes().to_vec(),
            list: list::encode_or_deny_all(entries.iter().copied()),
            ..Descriptor::default()
        };
        let [for_ann, for_team, for_zoe] = [&ann, &team, &zoe].map(|sid| Entry::allowed(sid.as_bytes(), AccessMask::FILE_ALL, 0));
        let not_zoe = Entry::denied(zoe.as_bytes(), AccessMask::READ_DATA, 0);
        assert!(!acl_gives_more(&acl(&[for_team]), &acl(&[for_zoe, for_team]), false));
        assert!(acl_gives_more(&acl(&[for_zoe, for_team]), &acl(&[for_team]), true));
        assert!(acl_gives_more(&acl(&[for_team]), &acl(&[not_zoe, for_team]), true));
        assert!(!acl_gives_more(&acl(&[not_zoe, for_team]), &acl(&[not_zoe, for_team]), false));
        assert!(acl_gives_more(&acl(&[for_ann, for_team]), &acl(&[for_team]), false));
        assert!(!acl_gives_more(&acl(&[for_ann, for_team]), &acl(&[for_team]), true));
    }

    #[test]
    fn a_mode_gives_more_by_a_bit_or_by_another_group() {
        let rights = |uid, gid, mode| UnixRights { uid, gid, mode, ..UnixRights::default() };
        assert!(!unix_rights_give_more(&rights(1, 5, 0o640), &rights(1, 5, 0o664), false));
        assert!(unix_rights_give_more(&rights(1, 5, 0o644), &rights(1, 5, 0o640), true));
        assert!(unix_rights_give_more(&rights(1, 5, 0o640), &rights(1, 6, 0o640), true));
        assert!(unix_rights_give_more(&rights(1, 5, 0o660), &rights(2, 5, 0o660), false));
        assert!(!unix_rights_give_more(&rights(1, 5, 0o660), &rights(2, 5, 0o660), true));
    }
}
