//! Compares the access check with the answers of the kernel.

use std::fs::File;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use rustix::fs::{Access, AtFlags, Gid, Mode, Uid, accessat, fchmod, fchown};
use rustix::thread::{set_thread_groups, set_thread_res_gid, set_thread_res_uid};

use super::*;
use crate::AclTag;
use crate::mount::folder::path_of;

const IDS: std::ops::Range<u32> = 61_000..61_004;

fn random_acl(random: &mut StdRng) -> Acl {
    let named = IDS.map(AclTag::User).chain(IDS.map(AclTag::Group)).filter(|_| random.random_bool(0.25));
    let mut tags: Vec<AclTag> = named.chain([AclTag::Owner, AclTag::OwningGroup, AclTag::Mask, AclTag::Other]).collect();
    tags.sort();
    Acl(tags.into_iter().map(|tag| (tag, random.random_range(0..8))).collect())
}

/// For each combination of bits, whether the kernel gives it to this user. Linux keeps ids for each thread.
fn answers_of_kernel(file: &File, uid: u32, groups: &[u32]) -> Vec<bool> {
    let ask = || {
        let (uid, gids) = (Uid::from_raw(uid), groups.iter().copied().map(Gid::from_raw).collect::<Vec<_>>());
        set_thread_groups(&gids).and_then(|()| set_thread_res_gid(gids[0], gids[0], gids[0])).unwrap();
        set_thread_res_uid(uid, uid, uid).unwrap();
        (1..8)
            .map(|bits| accessat(rustix::fs::CWD, path_of(file), Access::from_bits_retain(bits), AtFlags::empty()).is_ok())
            .collect()
    };
    std::thread::scope(|scope| scope.spawn(ask).join().unwrap())
}

#[test]
fn the_check_agrees_with_the_kernel() {
    if !rustix::process::geteuid().is_root() {
        return eprintln!("SKIPPED, since only root can act as other users");
    }
    let (folder, mut allowed) = (tempfile::tempdir().unwrap(), 0);
    for seed in 0..2000 {
        let random = &mut StdRng::seed_from_u64(seed);
        let file = File::create(folder.path().join(seed.to_string())).unwrap();
        fchown(&file, Some(Uid::from_raw(random.random_range(IDS))), Some(Gid::from_raw(random.random_range(IDS)))).unwrap();
        if random.random_bool(0.7) {
            xattr::set(&file, ACCESS_ACL, &random_acl(random).encode()).unwrap();
        }
        if random.random_bool(0.5) {
            fchmod(&file, Mode::from_raw_mode(random.random_range(0..0o10000))).unwrap();
        }
        let rights = UnixRights::of_host(&file, &identity::facts(&file).unwrap(), &xattr::Names::of(&file).unwrap()).unwrap();
        assert_eq!(UnixRights::decode(&rights.encode()), rights);
        let (uid, groups) = (random.random_range(IDS), [random.random_range(IDS), random.random_range(IDS)]);
        let ours: Vec<bool> = (1..8).map(|bits| rights.permits(uid, &groups, bits)).collect();
        assert_eq!(ours, answers_of_kernel(&file, uid, &groups), "seed {seed}: {uid} in {groups:?} on {rights:?}");
        allowed += ours.iter().filter(|allowed| **allowed).count();
    }
    assert!(allowed > 1000, "only {allowed} questions were answered with yes");
}
