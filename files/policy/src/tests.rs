//! The access check, inheritance, and descriptors that nobody should send.

use hex_literal::hex;
use identity::sid::{ANONYMOUS, CREATOR_GROUP, CREATOR_OWNER, EVERYONE, OWNER_RIGHTS, USERS};
use identity::{Sid, Token};
use proptest::prelude::*;
use storage::Kind;
use terms::access::{AccessMask, SecurityInformation};

use crate::file::{allowed, allowed_in, of_new};
use crate::list::{self, CONTAINER_INHERIT, DENIED, Entry, INHERIT_ONLY, INHERITED, NO_PROPAGATE_INHERIT, OBJECT_INHERIT, entries};
use crate::{Descriptor, ShareConfig};

const READ: AccessMask = AccessMask::FILE_GENERIC_READ;
const WRITE: AccessMask = AccessMask::FILE_GENERIC_WRITE;
const EXECUTE: AccessMask = AccessMask::FILE_GENERIC_EXECUTE;
const ALL: AccessMask = AccessMask::FILE_ALL;

fn sid(name: &str) -> Sid {
    Sid::of_name(name)
}

fn user(name: &str, groups: &[&str]) -> Token {
    Token::of_user(sid(name), &groups.iter().map(|group| sid(group)).collect::<Vec<_>>())
}

fn denied(sid: &[u8], mask: AccessMask) -> Entry<'_> {
    Entry { kind: DENIED, ..Entry::allowed(sid, mask, 0) }
}

/// A descriptor with a list.
fn descriptor<'a>(owner: &str, entries: impl IntoIterator<Item = Entry<'a>>) -> Descriptor {
    let list = list::encode(entries).expect("a list");
    Descriptor { control: 4, owner: sid(owner).as_bytes().to_vec(), list, ..Descriptor::default() }
}

fn share(anonymous: bool) -> ShareConfig {
    ShareConfig {
        name: "share".to_owned(),
        path: "/".into(),
        volume: lease::VolumeId::new(1),
        share: lease::ShareId::new(1),
        anonymous,
        ..ShareConfig::default()
    }
}

/// The rights to a file that has stored `own`, below folders that have stored `above`.
fn rights(token: &Token, own: &[u8], above: &[Vec<u8>]) -> AccessMask {
    allowed(&share(false), token, own, Kind::File, above)
}

fn shown(own: &[u8], above: &[Vec<u8>], kind: Kind) -> Descriptor {
    Descriptor::kept(own).completed(&share(false), above, kind).without_dormant_entries()
}

#[test]
fn a_descriptor_is_what_the_specification_says() {
    // Revision 1, self-relative with a list, owner at 20, group at 32, no system list, list at 44.
    let header = hex!("01 00 04 80 14000000 20000000 00000000 2c000000");
    let everyone = hex!("01 01 000000000001 00000000");
    let list = hex!("02 00 1c00 0100 0000 00 00 1400 ff011f00");
    let bytes = [&header[..], &everyone, &everyone, &list, &everyone].concat();
    let (owner, group) = (EVERYONE.to_vec(), EVERYONE.to_vec());
    let same = Descriptor { owner, group, ..descriptor("x", [Entry::allowed(&EVERYONE, ALL, 0)]) };
    assert_eq!(same.to_keep(), bytes);
    assert_eq!(Descriptor::kept(&bytes), same);
    assert_eq!(same.encode(SecurityInformation::empty()), hex!("01 00 00 80 00000000 00000000 00000000 00000000"));
    for cut in 0..bytes.len() {
        assert_eq!(Descriptor::asked(bytes.get(..cut).expect("a part")), None, "{cut}");
    }
}

/// Samba's tools send lists of revision 3. A node that knows only those that are written down takes a list that it cannot read for one that lets nobody
/// do anything.
#[test]
fn a_list_is_kept_in_a_revision_that_every_node_reads() {
    let (list, system) =
        (hex!("03 00 1c00 0100 0000 00 03 1400 ff011f00 01 01 000000000001 00000000"), hex!("03 00 0800 0000 0000"));
    let bytes = [&hex!("01 00 14 80 00000000 00000000 14000000 1c000000")[..], &system, &list].concat();
    let asked = Descriptor::asked(&bytes).expect("a descriptor");
    assert_eq!(entries(&asked.list).collect::<Vec<_>>(), [Entry::allowed(&EVERYONE, ALL, OBJECT_INHERIT | CONTAINER_INHERIT)]);
    let kept = asked.to_keep();
    for (at, revision) in [(20, 2), (28, 2)] {
        assert_eq!(kept.get(at), Some(&revision), "{kept:x?}");
    }
    for (revision, kept) in [(0, None), (1, None), (2, Some(2)), (4, Some(4)), (5, None)] {
        let bytes = [&bytes[..28], &[revision], &bytes[29..]].concat();
        assert_eq!(Descriptor::asked(&bytes).map(|asked| asked.list[0]), kept, "{revision}");
    }
}

/// The mode that a Linux client makes of a descriptor (`cifsacl`): each entry counts for the one of owner, group and everyone whose SID it has, and for
/// no other. Here all entries allow all use of data.
fn mode(descriptor: &Descriptor) -> u32 {
    let of = |entry: Entry<'_>| match entry.sid {
        sid if sid == descriptor.owner => 0o700,
        sid if sid == descriptor.group => 0o070,
        sid if sid == EVERYONE => 0o007,
        _ => 0,
    };
    entries(&descriptor.list)
        .inspect(|entry| assert!(entry.kind == list::ALLOWED && entry.mask.contains(READ | WRITE | EXECUTE)))
        .map(of)
        .fold(0, |mode, of| mode | of)
}

#[test]
fn a_share_without_lists_shows_an_open_mode() {
    let root = shown(&[], &[], Kind::Directory);
    assert_eq!(mode(&root), 0o777);
    // A client that changes the list sets what it was shown, and with it what is handed down.
    for of_root in [Vec::new(), root.to_keep()] {
        let mut above = vec![of_root];
        for kind in [Kind::Directory, Kind::Directory, Kind::File] {
            let made = of_new(&user("mary", &[]), &above, kind, None).to_keep();
            assert_eq!(mode(&shown(&made, &above, kind)), 0o777);
            above.push(made);
        }
    }
    let older = |kind| of_new(&user("mary", &[]), &[Vec::new()], kind, None).to_keep();
    assert_eq!(mode(&shown(&older(Kind::File), &[root.to_keep(), older(Kind::Directory)], Kind::File)), 0o777);
}

#[test]
fn only_what_is_set_is_taken_over() {
    let mut kept = descriptor("andrew", [Entry::allowed(&EVERYONE, ALL, 0)]);
    let other = hex!("01 00 04 95 14000000 00000000 00000000 20000000 01 01 000000000005 0b000000 02 00 0800 0000 0000");
    let other = Descriptor::asked(&other).expect("a descriptor");
    kept.set(SecurityInformation::DACL, other.clone());
    assert_eq!(kept.owner, sid("andrew").as_bytes());
    assert_eq!((kept.control, &kept.list), (0x1404, &other.list));
    kept.set(SecurityInformation::OWNER, other.clone());
    assert_eq!(kept.owner, other.owner);
    // Nothing is said of a list: from now on it is null.
    kept.set(SecurityInformation::DACL, Descriptor::default());
    assert_eq!((kept.control, kept.list.len()), (4, 0));
}

/// The example that Microsoft explains access checks by: <https://learn.microsoft.com/windows/win32/secauthz/how-dacls-control-access-to-an-object>.
#[test]
fn the_first_entry_that_speaks_of_a_right_counts() {
    let (andrew, group) = (sid("andrew"), sid("group a"));
    let list = [
        denied(andrew.as_bytes(), READ | WRITE | EXECUTE),
        Entry::allowed(group.as_bytes(), WRITE, 0),
        Entry::allowed(&EVERYONE, READ | EXECUTE, 0),
    ];
    let file = descriptor("somebody", list);
    assert_eq!(file.allows(&user("andrew", &["group a"])), AccessMask::empty());
    assert_eq!(file.allows(&user("jane", &["group a"])), READ | WRITE | EXECUTE);
    assert_eq!(file.allows(&user("mary", &[])), READ | EXECUTE);
    // Who is allowed before he is denied stays allowed.
    let file = descriptor("somebody", [list[2], list[0]]);
    assert_eq!(file.allows(&user("andrew", &[])), READ | EXECUTE);
}

#[test]
fn a_null_list_allows_everything_and_an_empty_one_nothing() {
    let null = Descriptor { list: Vec::new(), ..descriptor("andrew", []) };
    assert_eq!(null.allows(&user("mary", &[])), ALL);
    let empty = descriptor("andrew", []);
    assert_eq!(empty.allows(&user("mary", &[])), AccessMask::empty());
    assert_eq!(empty.allows(&user("andrew", &[])), AccessMask::READ_CONTROL | AccessMask::WRITE_DAC);
    let administrator = Token::of_user(sid("root"), &["S-1-5-32-544".parse().expect("a SID")]);
    assert_eq!(empty.allows(&administrator), AccessMask::WRITE_OWNER);
}

#[test]
fn an_entry_for_owners_takes_the_place_of_what_they_may_anyhow() {
    let file = descriptor("andrew", [Entry::allowed(&OWNER_RIGHTS, READ, 0)]);
    assert_eq!(file.allows(&user("andrew", &[])), READ);
    assert_eq!(file.allows(&user("mary", &[])), AccessMask::empty());
    let handed = descriptor("andrew", [Entry::allowed(&OWNER_RIGHTS, READ, INHERIT_ONLY | OBJECT_INHERIT)]);
    assert_eq!(handed.allows(&user("andrew", &[])), AccessMask::READ_CONTROL | AccessMask::WRITE_DAC);
}

/// What files and directories get from an entry with these flags (MS-DTYP 2.5.3.4.3): the flags of each entry.
#[test]
fn entries_are_handed_down_as_their_flags_say() {
    const OI: u8 = OBJECT_INHERIT;
    const CI: u8 = CONTAINER_INHERIT;
    const NP: u8 = NO_PROPAGATE_INHERIT;
    const IO: u8 = INHERIT_ONLY;
    let cases: [(u8, &[u8], &[u8]); 9] = [
        (0, &[], &[]),
        (OI, &[0], &[OI | IO]),
        (CI, &[], &[CI]),
        (OI | CI, &[0], &[OI | CI]),
        (OI | CI | IO, &[0], &[OI | CI]),
        (OI | NP, &[0], &[]),
        (CI | NP, &[], &[0]),
        (OI | CI | NP | IO, &[0], &[0]),
        (IO, &[], &[]),
    ];
    for (above, file, directory) in cases {
        let folder = descriptor("andrew", [Entry::allowed(&EVERYONE, READ, above)]);
        for (kind, expected) in [(Kind::File, file), (Kind::Directory, directory)] {
            let child = folder.handed_down(kind, &ANONYMOUS, &USERS);
            let flags: Vec<u8> = child.iter().flat_map(|child| entries(&child.list)).map(|entry| entry.flags).collect();
            assert_eq!(flags, expected, "{above:#x} {kind:?}");
        }
    }
}

#[test]
fn creators_take_the_place_of_their_names() {
    let flags = OBJECT_INHERIT | CONTAINER_INHERIT;
    let list = [Entry::allowed(&CREATOR_OWNER, AccessMask::GENERIC_READ, flags), Entry::allowed(&CREATOR_GROUP, READ, flags)];
    let folder = Descriptor { control: 0x0404, ..descriptor("andrew", list) };
    let (mary, group) = (sid("mary"), sid("group a"));
    let file = folder.handed_down(Kind::File, mary.as_bytes(), group.as_bytes()).expect("something");
    let (own, groups) = (Entry::allowed(mary.as_bytes(), READ, INHERITED), Entry::allowed(group.as_bytes(), READ, INHERITED));
    assert_eq!(entries(&file.list).collect::<Vec<_>>(), [own, groups]);
    let directory = folder.handed_down(Kind::Directory, mary.as_bytes(), group.as_bytes()).expect("something");
    let on = list.map(|entry| Entry { flags: flags | INHERIT_ONLY | INHERITED, ..entry });
    assert_eq!(entries(&directory.list).collect::<Vec<_>>(), [own, on[0], groups, on[1]]);
}

/// A file has what its folders hand down, from before and from after it was made, until it is told something itself.
#[test]
fn a_list_on_a_folder_holds_for_what_has_none() {
    let (andrew, mary, nobody) = (user("andrew", &[]), user("mary", &[]), Token::anonymous());
    let open = vec![Vec::new(); 3];
    assert_eq!(rights(&mary, &[], &open), ALL);
    assert_eq!(rights(&nobody, &[], &open), AccessMask::empty());
    assert_eq!(allowed_in(&share(true), &nobody, &[]), ALL - AccessMask::WRITE_DAC - AccessMask::WRITE_OWNER);

    let only = descriptor("andrew", [Entry::allowed(sid("andrew").as_bytes(), ALL, OBJECT_INHERIT | CONTAINER_INHERIT)]);
    let closed = [Vec::new(), only.to_keep(), Vec::new()];
    assert_eq!(rights(&mary, &[], &closed), AccessMask::empty());
    assert_eq!(rights(&andrew, &[], &closed), ALL);

    let new = of_new(&mary, &closed, Kind::File, None).to_keep();
    let own = AccessMask::READ_CONTROL | AccessMask::WRITE_DAC;
    assert_eq!(rights(&mary, &new, &closed), own);
    // The file keeps what it has inherited when its folder loses the list.
    assert_eq!(shown(&new, &open, Kind::File).allows(&mary), own);
}

#[test]
fn a_folder_gives_deletion_and_attributes_of_what_is_in_it() {
    let closed = descriptor("andrew", []).to_keep();
    assert_eq!(rights(&user("mary", &[]), &closed, &[Vec::new()]), AccessMask::DELETE | AccessMask::READ_ATTRIBUTES);
    assert_eq!(rights(&user("mary", &[]), &closed, std::slice::from_ref(&closed)), AccessMask::empty());
}

/// The access check as it is written down (MS-DTYP 2.5.3.2): right by right from what is wanted, which is granted altogether or not at all.
fn check(file: &Descriptor, token: &Token, wanted: AccessMask) -> bool {
    let mut remaining = wanted;
    let owns = token.is(&file.owner);
    let speaks_of_owners = entries(&file.list).any(|entry| entry.sid == OWNER_RIGHTS && entry.flags & INHERIT_ONLY == 0);
    if owns && !speaks_of_owners {
        remaining.remove(AccessMask::READ_CONTROL | AccessMask::WRITE_DAC);
    }
    for entry in entries(&file.list).filter(|entry| entry.flags & INHERIT_ONLY == 0) {
        if !(token.is(entry.sid) || owns && entry.sid == OWNER_RIGHTS) {
            continue;
        }
        if entry.kind == DENIED && remaining.intersects(entry.mask) {
            return false;
        }
        if entry.kind == 0 {
            remaining.remove(entry.mask);
        }
    }
    remaining.is_empty()
}

proptest! {
    #[test]
    fn all_that_is_allowed_is_what_the_specification_grants(
        list in proptest::collection::vec((0_u8..3, any::<u8>(), any::<u32>(), 0_usize..5), 0..8),
        owner in 0_usize..3,
        wanted in any::<u32>(),
    ) {
        let names = ["andrew", "mary", "group a"];
        let sids = names.map(sid);
        let sids = [sids[0].as_bytes(), sids[1].as_bytes(), sids[2].as_bytes(), &EVERYONE[..], &OWNER_RIGHTS[..]];
        let entry = |&(kind, flags, mask, of): &(u8, u8, u32, usize)| {
            Entry { kind, ..Entry::allowed(sids[of], AccessMask::from_bits_retain(mask) & ALL, flags) }
        };
        let file = descriptor(names[owner], list.iter().map(entry));
        let token = user("andrew", &["group a"]);
        let allowed = file.allows(&token);
        let wanted = AccessMask::from_bits_retain(wanted) & ALL;
        prop_assert!(check(&file, &token, allowed));
        prop_assert_eq!(check(&file, &token, wanted), allowed.contains(wanted));
    }

    #[test]
    fn no_bytes_are_too_odd(mut bytes in proptest::collection::vec(any::<u8>(), 0..120), at in 0_usize..120, byte in any::<u8>()) {
        let list = [Entry::allowed(&EVERYONE, ALL, 3), Entry::allowed(&CREATOR_OWNER, READ, 3)];
        let mut bad = descriptor("andrew", list).to_keep();
        if let Some(place) = bad.get_mut(at) {
            *place = byte;
        }
        // Random bytes seldom begin as a descriptor does.
        bytes.splice(..bytes.len().min(4), [1, 0, 4, 0x80]);
        for bytes in [bytes, bad] {
            let kept = Descriptor::kept(&bytes);
            let whole = Descriptor::asked(&bytes);
            if let Some(asked) = &whole {
                prop_assert_eq!(&Descriptor::kept(&asked.to_keep()), asked);
            } else {
                // What nobody can read lets nobody in.
                prop_assert_eq!(kept.allows(&user("mary", &[])), AccessMask::empty());
            }
            for kind in [Kind::File, Kind::Directory] {
                of_new(&user("mary", &[]), &[bytes.clone(), bytes.clone()], kind, whole.as_ref());
                allowed_in(&share(false), &user("mary", &[]), &[bytes.clone(), Vec::new()]);
            }
        }
    }
}

#[test]
fn a_folder_may_lie_as_deep_as_a_path_is_long() {
    // Less than a thread of the server has.
    let thread = std::thread::Builder::new().stack_size(128 << 10);
    let top = descriptor("x", [Entry::allowed(&EVERYONE, READ, OBJECT_INHERIT | CONTAINER_INHERIT)]).to_keep();
    let folders: Vec<Vec<u8>> = [top].into_iter().chain(vec![Vec::new(); 2047]).collect();
    let new = thread.spawn(move || of_new(&user("a", &[]), &folders, Kind::File, None)).expect("a thread");
    let list = new.join().expect("no panic").list;
    assert_eq!(entries(&list).map(|entry| entry.mask).collect::<Vec<_>>(), [READ]);
}

#[test]
fn labels_and_audit_entries_are_set_and_read_apart() {
    let [label, audit] = [list::LABEL, 2].map(|kind| Entry { kind, ..Entry::allowed(&EVERYONE, READ, 0) });
    let with = |system: &[Entry<'_>]| Descriptor {
        control: 0x10,
        system: list::encode(system.to_vec()).unwrap(),
        ..Descriptor::default()
    };
    let kinds = |file: &Descriptor, asked| {
        let read = Descriptor::kept(&Descriptor::kept(&file.to_keep()).encode(asked));
        entries(&read.system).map(|entry| entry.kind).collect::<Vec<_>>()
    };
    let (labels, audits, mut file) = (SecurityInformation::LABEL, SecurityInformation::SACL, Descriptor::default());
    file.set(labels, with(&[audit, label]));
    assert_eq!(kinds(&file, labels | audits), [label.kind], "WRITE_OWNER is no right to set audit entries");
    file.set(audits, with(&[audit]));
    assert_eq!((kinds(&file, labels), kinds(&file, audits)), (vec![label.kind], vec![audit.kind]));
    file.set(labels, Descriptor::default());
    assert_eq!(kinds(&file, labels | audits), [audit.kind]);
    assert!(with(&[label, audit]).logs() && !with(&[label]).logs());
}
