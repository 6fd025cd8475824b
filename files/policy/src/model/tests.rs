//! No translation gives a user other than the owner a right that its input does not give.

use identity::sid::{AUTHENTICATED_USERS, CREATOR_GROUP, CREATOR_OWNER, EVERYONE};
use identity::unix::UnixId;
use identity::{Sid, Token};
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use storage::{Acl, AclTag, Kind, UnixRights};
use terms::access::AccessMask;

use super::bits::{CONTROL, denial_of, granted_by};
use super::*;
use crate::descriptor::{DACL_PRESENT, Descriptor};
use crate::list::{self, Entry, INHERITABLE};
use crate::unix::Mapped;

const OWNER: u32 = 1;
const GROUP: u32 = 10;
const RIGHTS: [(u32, AccessMask); 3] =
    [(READ, AccessMask::READ_DATA), (WRITE, AccessMask::WRITE_DATA), (EXECUTE, AccessMask::EXECUTE)];

pub(crate) fn ids() -> impl Iterator<Item = UnixId> {
    [OWNER, 2, 3].map(UnixId::User).into_iter().chain([GROUP, 11, 12].map(UnixId::Group))
}

fn sid(id: UnixId) -> Vec<u8> {
    id.sid().as_bytes().to_vec()
}

fn without_gid() -> Sid {
    Sid::of_name("a group without a gid")
}

pub(crate) fn descriptor<'a>(entries: impl IntoIterator<Item = Entry<'a>>) -> Descriptor {
    let (owner, group, list) = (sid(UnixId::User(OWNER)), sid(UnixId::Group(GROUP)), list::encode(entries).unwrap());
    Descriptor { control: DACL_PRESENT, owner, group, list, ..Descriptor::default() }
}

fn kinds() -> impl Strategy<Value = Kind> {
    select(vec![Kind::File, Kind::Directory])
}

/// Any user but the owner.
fn users() -> impl Strategy<Value = Token> {
    let groups: Vec<Sid> = ids().filter(|id| !id.is_user()).map(UnixId::sid).chain([without_gid()]).collect();
    (2..5_u32, subsequence(groups, 0..=4)).prop_map(|(uid, groups)| Token::of_user(UnixId::User(uid).sid(), &groups))
}

fn acls() -> impl Strategy<Value = Descriptor> {
    let known = [EVERYONE, AUTHENTICATED_USERS, CREATOR_OWNER, CREATOR_GROUP].map(Vec::from);
    let sids: Vec<Vec<u8>> = ids().map(sid).chain(known).chain([without_gid().as_bytes().to_vec()]).collect();
    let masks =
        prop_oneof![Just(u32::MAX), any::<u32>()].prop_map(|bits| AccessMask::from_bits_retain(bits) & AccessMask::FILE_ALL);
    vec((proptest::bool::weighted(0.3), select(sids), masks, prop_oneof![Just(INHERITABLE), 0..16_u8]), 0..8).prop_map(|all| {
        descriptor(
            all.iter().map(|(denies, sid, mask, flags)| Entry { kind: u8::from(*denies), ..Entry::allowed(sid, *mask, *flags) }),
        )
    })
}

fn posix_acls() -> impl Strategy<Value = Acl> {
    let named = btree_map(select(vec![AclTag::User(2), AclTag::Group(11), AclTag::Group(12)]), 0..8_u32, 0..3);
    (0..0o1000_u32, named, 0..8_u32).prop_map(|(mode, mut all, mask)| {
        all.extend((!all.is_empty()).then_some((AclTag::Mask, mask)));
        all.extend(Acl::of_mode(mode).0);
        Acl(all.into_iter().collect())
    })
}

fn on_host(access: Acl) -> UnixRights {
    UnixRights { uid: OWNER, gid: GROUP, mode: mode_below(&access, 0o777), access, ..UnixRights::default() }
}

fn permits(rights: &UnixRights, user: &Token, bit: u32) -> bool {
    rights.permits(user.uid().unwrap(), user.gids(), bit)
}

fn translated(acl: &Descriptor, kind: Kind) -> (Acl, Acl) {
    let mapped: Mapped = ids().map(|id| (id.sid(), vec![id])).collect();
    HostFile { kind, uid: OWNER, gid: GROUP, mapped: &mapped }.acls(acl)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1024))]

    #[test]
    fn the_host_gives_no_more_than_the_acl(acl in acls(), kind in kinds(), user in users()) {
        let host = on_host(translated(&acl, kind).0);
        for (bit, right) in RIGHTS {
            prop_assert!(!permits(&host, &user, bit) || acl.grants(&user).contains(right), "{bit} in {host:?}");
        }
    }

    #[test]
    fn a_client_gets_each_right_of_the_acl_from_the_host_or_its_marker(acl in acls(), kind in kinds(), user in users()) {
        let host = on_host(translated(&acl, kind).0);
        // The node knows neither the members of a group without a gid, nor the groups of a bare
        // uid.
        let is_known = !user.is(without_gid().as_bytes()) && host.access.get(AclTag::User(user.uid().unwrap())).is_none();
        for (bit, right) in RIGHTS.into_iter().filter(|(_, right)| is_known && acl.grants(&user).contains(*right)) {
            prop_assert!(permits(&host, &user, bit & !withheld_bits(&host)), "{right:?} in {host:?}");
        }
    }

    #[test]
    fn a_default_acl_gives_no_more_than_a_descendant_inherits(acl in acls(), depth in 0..3, kind in kinds(), user in users()) {
        let default = translated(&acl, Kind::Directory).1;
        let mut path = (0..depth).map(|_| Kind::Directory).chain([kind]);
        let inherited = path.try_fold(acl.clone(), |above, kind| above.handed_down(kind, &acl.owner, &acl.group));
        for (bit, right) in RIGHTS.into_iter().filter(|(bit, _)| !default.0.is_empty() && (*bit, kind) != (EXECUTE, Kind::File)) {
            let has_right = inherited.as_ref().is_some_and(|own| own.grants(&user).contains(right));
            prop_assert!(!permits(&on_host(default.clone()), &user, bit) || has_right, "{bit} in {default:?}");
        }
    }

    #[test]
    fn the_acl_of_a_host_file_gives_no_more_than_the_host(access in posix_acls(), user in users()) {
        let host = on_host(access);
        let shown = acl_of_host(&host, Rendering::Exact, UnixId::sid).grants(&user);
        prop_assert!(!shown.intersects(CONTROL));
        for (bit, _) in RIGHTS {
            prop_assert!(!shown.intersects(denial_of(bit)) || permits(&host, &user, bit), "{bit} in {shown:?}");
        }
    }

    #[test]
    fn a_new_file_gives_no_more_than_its_mode_and_its_folder(acl in acls(), mode in 0..0o1000_u32, kind in kinds(), user in users()) {
        let after = acl.clone().within_mode(mode, kind).unwrap().grants(&user);
        let bits = mode >> 3 | if user.gids().contains(&GROUP) { 0 } else { mode };
        prop_assert!(acl.grants(&user).contains(after) && !after.intersects(denial_of(!bits)), "{after:?}");
    }

    #[test]
    fn a_chmod_leaves_only_the_rights_of_its_mode(acl in acls(), mode in 0..0o1000_u32, kind in kinds(), user in users()) {
        let bits = mode >> 3 | if user.gids().contains(&GROUP) { 0 } else { mode };
        let after = acl.clone().chmod(mode, kind).unwrap().grants(&user);
        prop_assert!(!after.intersects(denial_of(!bits)), "{after:?}");
        let named = descriptor(list::entries(&acl.list).filter(|entry| !acl.is_replaced_by_chmod(entry))).grants(&user);
        prop_assert!(!after.difference(named).intersects(CONTROL), "{after:?}");
    }

    #[test]
    fn the_shown_mode_covers_all_rights_to_data(acl in acls(), user in users()) {
        let mode = acl.mode(Kind::File);
        for (bit, right) in RIGHTS {
            prop_assert!(!acl.grants(&user).contains(right) || (mode >> 3 | mode) & bit != 0, "{bit} in {mode:o}");
        }
    }

    #[test]
    fn a_host_users_file_gives_no_more_than_the_host_and_its_folder(access in posix_acls(), acl in acls(), user in users()) {
        let host = on_host(access);
        let after = Descriptor::of_host_user(&host).within_acl(&acl, Kind::File).grants(&user);
        prop_assert!(acl.grants(&user).contains(after) && !after.intersects(CONTROL), "{after:?}");
        for (bit, _) in RIGHTS {
            prop_assert!(!after.intersects(denial_of(bit)) || permits(&host, &user, bit), "{bit} in {after:?}");
        }
    }
}

#[test]
fn a_later_chmod_gives_named_users_their_rights_back() {
    let colleague = Token::of_user(UnixId::User(2).sid(), &[]);
    let member = Token::of_user(UnixId::User(3).sid(), &[UnixId::Group(GROUP).sid()]);
    let mut file =
        descriptor([Entry::allowed(&sid(UnixId::User(2)), granted_by(6, Kind::File), 0)]).chmod(0o660, Kind::File).unwrap();
    assert_eq!(file.grants(&member), AccessMask::empty(), "the group's bits were the colleague's");
    for (mode, bits) in [(0o600, 0), (0o640, 4), (0o600, 0), (0o660, 6)] {
        file = Descriptor::kept(&file.chmod(mode, Kind::File).unwrap().to_keep());
        assert_eq!(file.mode(Kind::File), mode);
        assert_eq!(bits::bits_within(file.grants(&colleague), Kind::File), bits, "{mode:o}");
        let shown = file.clone().without_dormant_entries();
        let of_colleague = list::entries(&shown.list).filter(|entry| colleague.user().as_bytes() == entry.sid);
        assert_eq!(of_colleague.count(), usize::from(bits != 0), "{mode:o}");
    }
}

#[test]
fn each_mode_comes_back_and_survives_a_chown() {
    for (mode, kind) in (0..0o1000).flat_map(|mode| [(mode, Kind::File), (mode, Kind::Directory)]) {
        for before in
            [descriptor([Entry::allowed(&AUTHENTICATED_USERS, AccessMask::FILE_ALL, 0)]), Descriptor::default().with_owners()]
        {
            let set = Descriptor::kept(&before.chmod(mode, kind).unwrap().to_keep());
            let given = set.clone().chown(sid(UnixId::User(2)), sid(UnixId::Group(11))).unwrap();
            assert_eq!([set.mode(kind), given.mode(kind)], [mode; 2], "{mode:o}");
            let former_owner = Token::of_user(UnixId::User(OWNER).sid(), &[]);
            assert_eq!(given.grants(&former_owner), granted_by(mode & 7, kind));
        }
    }
}

#[test]
fn a_right_that_is_less_than_writing_gives_the_host_no_w() {
    for (kind, right) in [
        (Kind::File, AccessMask::APPEND_DATA),
        (Kind::File, AccessMask::WRITE_EA | AccessMask::DELETE_CHILD),
        (Kind::Directory, AccessMask::WRITE_DATA | AccessMask::APPEND_DATA),
        (Kind::Directory, AccessMask::DELETE_CHILD),
    ] {
        let acl = descriptor([Entry::allowed(&EVERYONE, AccessMask::READ_DATA | right, 0)]);
        assert_eq!(on_host(translated(&acl, kind).0).mode & 0o077, 0o044, "{right:?}");
    }
}

#[test]
fn an_exported_file_in_a_closed_folder_stays_private() {
    let open = descriptor([Entry::allowed(&EVERYONE, AccessMask::FILE_ALL, 0)]);
    let closed = open.clone().chmod(0o750, Kind::Directory).unwrap();
    assert_eq!(open.behind(&closed).unwrap().mode(Kind::File), 0o770);
}
