//! Rounds that no seed draws: each kind of change of names, with a node that dies or hangs at each of its steps on the storage.

use crate::history::Request;
use crate::plan::{Fault, Plan, Script};
use crate::storage::Call;
use crate::{NODES, SHARES};

const VICTIM: usize = 0;
const RIVAL: usize = 1;
const THIRD: usize = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Change {
    Create,
    Move,
    Replace,
    Delete,
}

/// The rounds, with an SMB client and with an NFS client on the node that dies.
pub(crate) fn plans() -> impl Iterator<Item = Plan> {
    let changes = [
        (Change::Create, Call::Create),
        (Change::Move, Call::Rename),
        (Change::Replace, Call::Rename),
        (Change::Delete, Call::Unlink),
    ];
    let steps = changes.into_iter().flat_map(|(change, call)| {
        // A node notes an id or a new name in an attribute of the file.
        let note = (change != Change::Delete).then_some((Fault::Kill, Call::SetAttribute));
        let faults = [(Fault::Hang, call), (Fault::Kill, call), (Fault::KillAfter, call)].into_iter().chain(note);
        faults.flat_map(move |fault| [false, true].map(|is_nfs| (change, fault, is_nfs)))
    });
    steps.enumerate().map(|(number, (change, fault, is_nfs))| plan(number, change, fault, is_nfs))
}

fn of(node: usize, requests: impl IntoIterator<Item = Request>) -> Script {
    requests.into_iter().map(|request| (node, request)).collect()
}

fn plan(number: usize, change: Change, (fault, call): (Fault, Call), is_nfs: bool) -> Plan {
    let folders = ['a', 'b'].map(|letter| format!("step{number}{letter}"));
    let (old, new) = (format!("{}\\x", folders[0]), format!("{}\\y", folders[1]));
    let file = |path: &String, letter| of(THIRD, [Request::Create(path.clone()), Request::Write(0, letter), Request::Close]);
    let mut before = file(&old, 'A');
    if change == Change::Replace {
        before.extend(file(&new, 'B'));
    }
    // The other nodes cache the listings, which the change has to end.
    let listings = |node| of(node, folders.clone().map(Request::List));
    before.extend((0..NODES).flat_map(listings));
    let (open, struck, wanted) = match change {
        Change::Create => (Request::Close, Request::Create(new.clone()), &new),
        Change::Move if !is_nfs => (Request::Open(old.clone()), Request::Rename(new.clone()), &new),
        Change::Move | Change::Replace => (Request::Open(old.clone()), Request::Replace(new.clone()), &new),
        Change::Delete => (Request::OpenAlone(old.clone()), Request::Delete, &old),
    };
    before.push((VICTIM, open));
    let meanwhile = of(RIVAL, [Request::Open(wanted.clone()), Request::Read]);
    let reads = [of(RIVAL, [Request::Read]), of(THIRD, [Request::Open(wanted.clone()), Request::Read])];
    let after = [listings(RIVAL), listings(THIRD)].into_iter().chain(reads).flatten().collect();
    let (share, nfs, reads_agree) = (SHARES[number / 2 % SHARES.len()], [is_nfs, false, false], change == Change::Replace);
    Plan { share, nfs, folders, before, victim: VICTIM, struck, fault, at: (call, 0), meanwhile, after, reads_agree }
}
