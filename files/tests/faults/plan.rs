//! Turns a seed into one round: some requests, a request that meets a fault, and conflicting requests on the other nodes.

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use crate::history::Request;
use crate::model::{FILE_BYTES_MAX, NAMES};
use crate::storage::Call;
use crate::{NODES, SHARES, Share};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fault {
    /// The call hangs.
    Hang,
    /// The call fails.
    Fail,
    /// The disk is full from the call on.
    Full,
    /// The node dies instead of making the call.
    Kill,
    /// The node dies when the storage has carried out the call.
    KillAfter,
    /// The node is stopped right after the call, until the other nodes have gone on without it.
    Pause,
    /// An answered write turns out to have failed, and the next close or sync says so.
    Late,
    /// The same on a full disk.
    LateAndFull,
}

impl Fault {
    pub(crate) const ALL: [Fault; 8] =
        [Fault::Hang, Fault::Fail, Fault::Full, Fault::Kill, Fault::KillAfter, Fault::Pause, Fault::Late, Fault::LateAndFull];
}

/// An event that the rounds of `cargo test` have to reach at least once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Sight {
    Fault(Fault),
    /// The COMMIT of an NFS client has reported a late error.
    FailedCommit,
    /// Its CLOSE has.
    FailedClose,
    /// An NFS client has used its open after the death of its node.
    TakeOver,
}

impl Sight {
    pub(crate) fn all() -> impl Iterator<Item = Sight> {
        Fault::ALL.map(Sight::Fault).into_iter().chain([Sight::FailedCommit, Sight::FailedClose, Sight::TakeOver])
    }

    /// True if the round is made for this.
    pub(crate) fn may_come_in(self, plan: &Plan) -> bool {
        let (is_nfs, is_late) = (plan.nfs[plan.victim], matches!(plan.fault, Fault::Late | Fault::LateAndFull));
        match self {
            Sight::Fault(fault) => plan.fault == fault,
            Sight::FailedCommit => is_nfs && is_late && plan.at.0 == Call::Sync,
            Sight::FailedClose => is_nfs && is_late && plan.at.0 == Call::Close,
            Sight::TakeOver => is_nfs && plan.fault == Fault::Kill && plan.struck.needs_file(),
        }
    }
}

/// Requests, each with the node whose client sends it.
pub(crate) type Script = Vec<(usize, Request)>;

pub(crate) struct Plan {
    pub(crate) share: Share,
    /// True for each node whose client uses NFS.
    pub(crate) nfs: [bool; NODES],
    pub(crate) folders: [String; 2],
    pub(crate) before: Script,
    pub(crate) victim: usize,
    /// The request of the victim's client that meets the fault.
    pub(crate) struck: Request,
    pub(crate) fault: Fault,
    /// The fault comes at a call of this kind, after so many others of it.
    pub(crate) at: (Call, u32),
    /// The other nodes carry these out while the fault lasts.
    pub(crate) meanwhile: Script,
    pub(crate) after: Script,
    /// If the struck request succeeds, the last two reads of `after` have to be of the same file.
    pub(crate) reads_agree: bool,
}

struct Planner {
    random: Xoshiro256PlusPlus,
    folders: [String; 2],
    victim: usize,
    with_nfs: bool,
    /// Each write has its own letter, so that a read shows which write it sees.
    letters: std::ops::RangeInclusive<char>,
}

impl Plan {
    /// A seed has two rounds with the same story: one with SMB clients only, and one `with_nfs` clients on one or two nodes.
    pub(crate) fn of(seed: u64, with_nfs: bool) -> Plan {
        let mark = if with_nfs { "n" } else { "" };
        let mut random = Xoshiro256PlusPlus::seed_from_u64(seed);
        let (folders, victim) = (['a', 'b'].map(|letter| format!("{seed}{mark}{letter}")), random.random_range(0..NODES));
        let mut planner = Planner { random, folders, victim, with_nfs, letters: 'A'..='Z' };
        let mut plan = match seed % 7 {
            0 | 1 => planner.shared_file(),
            2 => planner.late_error(),
            3 => planner.names(),
            4 => planner.cached_file(),
            5 => planner.own_cache(),
            _ => planner.move_to_wanted_name(),
        };
        if with_nfs {
            planner.add_nfs(&mut plan);
        }
        plan
    }
}

impl Planner {
    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.random.random_range(0..choices.len())].clone()
    }

    /// Has one or two clients use NFS, mostly the victim's. A late error always strikes an NFS client.
    fn add_nfs(&mut self, plan: &mut Plan) {
        let is_victim = self.pick(&[true, true, false]) || matches!(plan.fault, Fault::Late | Fault::LateAndFull);
        plan.nfs[self.rival()] = self.pick(&[true, false]) || !is_victim;
        plan.nfs[self.victim] = is_victim;
        let scripts = plan.before.iter_mut().chain(&mut plan.meanwhile).chain(&mut plan.after);
        for (node, request) in scripts.map(|(node, request)| (*node, request)).chain([(self.victim, &mut plan.struck)]) {
            // A rename of NFS always replaces.
            if let (Request::Rename(path), true) = (&*request, plan.nfs[node]) {
                *request = Request::Replace(path.clone());
            }
        }
    }

    fn any_node(&mut self) -> usize {
        self.random.random_range(0..NODES)
    }

    fn rival(&mut self) -> usize {
        (self.victim + self.random.random_range(1..NODES)) % NODES
    }

    fn path_in(&mut self, folder: usize) -> String {
        let name = self.pick(&NAMES);
        format!("{}\\{name}", self.folders[folder])
    }

    fn path(&mut self) -> String {
        let folder = self.pick(&[0, 1]);
        self.path_in(folder)
    }

    /// The file system takes names that differ in case for two, so only the nodes' locks keep them from both being made.
    fn in_any_case(&mut self, path: &str) -> String {
        let (folder, name) = path.split_at(path.len() - 1);
        // An NFS client finds only the exact name, and the model knows no case.
        let other = if self.with_nfs { path.to_owned() } else { format!("{folder}{}", name.to_uppercase()) };
        self.pick(&[path.to_owned(), path.to_owned(), other])
    }

    fn write(&mut self) -> Request {
        Request::Write(self.random.random_range(0..FILE_BYTES_MAX), self.letters.next().expect("a round has few writes"))
    }

    fn use_of_file(&mut self) -> Request {
        match self.random.random_range(0..10) {
            0..4 => self.write(),
            4..7 => Request::Read,
            7 => Request::Size,
            8 => Request::Flush,
            _ => Request::SetEnd(self.random.random_range(0..FILE_BYTES_MAX)),
        }
    }

    fn uses_of_file(&mut self, count: usize, node: fn(&mut Planner) -> usize) -> Script {
        (0..count).map(|_| (node(self), self.use_of_file())).collect()
    }

    fn new_file(&mut self, node: usize, path: &str) -> Script {
        vec![(node, Request::Create(self.in_any_case(path))), (node, self.write()), (node, Request::Close)]
    }

    /// Requests of one client that make, change, remove or look up this name.
    fn use_of_name(&mut self, node: usize, path: &str) -> Script {
        let (other, open) = (self.path(), Request::Open(path.to_owned()));
        let requests = match self.random.random_range(0..8) {
            0 | 1 => return self.new_file(node, path),
            2 => vec![Request::Open(other), Request::Rename(self.in_any_case(path))],
            3 => vec![open, Request::Rename(other)],
            4 => vec![Request::Open(other), Request::Replace(path.to_owned())],
            5 => vec![Request::OpenAlone(path.to_owned()), Request::Delete],
            6 => vec![Request::List(path[..path.len() - 2].to_owned())],
            _ => vec![open, Request::Read],
        };
        requests.into_iter().chain([Request::Close]).map(|request| (node, request)).collect()
    }

    /// Has every client open a new file, and fill its mount's caches.
    fn open_everywhere(&mut self, path: &str) -> Script {
        let maker = self.any_node();
        let mut script = vec![(maker, Request::Create(path.to_owned())), (maker, self.write())];
        script.extend((0..NODES).filter(|node| *node != maker).map(|node| (node, Request::Open(path.to_owned()))));
        script.extend((0..NODES).map(|node| (node, Request::Read)));
        script
    }

    /// All clients have one file open, and read and write it.
    fn shared_file(&mut self) -> Plan {
        let path = self.path();
        let before = [self.open_everywhere(&path), self.uses_of_file(3, Planner::any_node)].concat();
        let choices = [self.write(), self.use_of_file()];
        let (struck, fault) = (self.pick(&choices), self.fault());
        let mut after = self.uses_of_file(3, Planner::any_node);
        after.extend((0..NODES).map(|node| (node, Request::Read)));
        Plan { before, meanwhile: self.uses_of_file(4, Planner::rival), after, ..self.plan(struck, fault) }
    }

    /// The victim gets the promise for a file of which its mount has an old copy. Then another client changes the file.
    fn cached_file(&mut self) -> Plan {
        let (path, victim, maker, rival) = (self.path(), self.victim, self.rival(), self.rival());
        let reading = || [Request::OpenToRead(path.clone()), Request::Read, Request::Size].map(|request| (victim, request));
        let mut before = vec![(maker, Request::Create(path.clone())), (maker, self.write())];
        before.extend(reading());
        before.extend([(maker, self.write()), (maker, Request::Close)]);
        before.extend(reading());
        let choices = [self.write(), Request::SetEnd(self.random.random_range(0..FILE_BYTES_MAX))];
        let meanwhile =
            [Request::Open(path.clone()), self.write(), self.pick(&choices), Request::Close].map(|request| (rival, request));
        let after = [Request::Read, Request::Size].map(|request| (victim, request)).into();
        let (struck, fault) = (self.pick(&[Request::Read, Request::OpenToRead(path.clone())]), self.fault());
        Plan { before, meanwhile: meanwhile.into(), after, ..self.plan(struck, fault) }
    }

    /// The victim alone makes a file, reads it byte by byte and changes it, so that it has to keep its own caches right.
    fn own_cache(&mut self) -> Plan {
        let (path, victim, rival) = (self.path(), self.victim, self.rival());
        let bytes = || (0..FILE_BYTES_MAX).map(|offset| (victim, Request::ReadByte(offset)));
        let mut before = vec![(victim, Request::List(path[..path.len() - 2].to_owned()))];
        before.extend(self.new_file(victim, &path));
        before.extend([Request::Open(path.clone()), Request::SetEnd(FILE_BYTES_MAX)].map(|request| (victim, request)));
        before.extend(bytes());
        let (struck, fault) = (self.write(), self.fault());
        let meanwhile = [Request::OpenToRead(path), Request::Read].map(|request| (rival, request)).into();
        let after = bytes().chain([(victim, self.write())]).chain(bytes()).chain([(rival, Request::Read)]).collect();
        Plan { before, meanwhile, after, ..self.plan(struck, fault) }
    }

    /// The storage reports an error for a write that the victim has answered.
    fn late_error(&mut self) -> Plan {
        let (path, victim) = (self.path(), self.victim);
        let before = [self.open_everywhere(&path), vec![(victim, self.write())]].concat();
        let choices = [self.write(), Request::Read, Request::Size, Request::Flush, Request::Close];
        let (struck, fault) = (self.pick(&choices), self.pick(&[Fault::Late, Fault::LateAndFull]));
        let after = [Request::Flush, Request::Flush, Request::Close].map(|request| (victim, request)).into();
        // The close of a file is no sync, so it would not meet that error.
        let at = (if struck == Request::Close { Call::Close } else { self.pick(&[Call::Close, Call::Sync, Call::Sync]) }, 0);
        Plan { before, at, meanwhile: self.uses_of_file(2, Planner::rival), after, ..self.plan(struck, fault) }
    }

    /// Clients make, rename and delete files under few names, which all mounts have cached.
    fn names(&mut self) -> Plan {
        let (old, new, maker) = (self.path(), self.path(), self.any_node());
        let mut before = self.new_file(maker, &old);
        before.extend((0..NODES).flat_map(|node| [&new, &old].map(|path| (node, Request::Open(path.clone())))));
        before.extend((0..NODES).map(|node| (node, Request::Close)));
        let (open, struck) = self.pick(&[
            (Request::Open(old.clone()), Request::Rename(new.clone())),
            (Request::Open(old.clone()), Request::Replace(new.clone())),
            (Request::OpenAlone(old.clone()), Request::Delete),
            (Request::Close, Request::Create(new.clone())),
            (Request::Close, Request::Open(old.clone())),
        ]);
        before.push((self.victim, open));
        let mut uses = |node: fn(&mut Planner) -> usize| {
            let nodes = [node(self), node(self)];
            [self.use_of_name(nodes[0], &new), self.use_of_name(nodes[1], &old)].concat()
        };
        let (meanwhile, after, fault) = (uses(Planner::rival), uses(Planner::any_node), self.fault());
        Plan { before, meanwhile, after, ..self.plan(struck, fault) }
    }

    /// The victim moves a file to the other folder, while another client makes a file under the new name.
    fn move_to_wanted_name(&mut self) -> Plan {
        let (from, maker, rival) = (self.pick(&[0, 1]), self.any_node(), self.rival());
        let (old, new) = (self.path_in(from), self.path_in(1 - from));
        let mut before = self.new_file(maker, &old);
        // The first node that sees a folder stores its id. The listing does that, so that the rename sets no other attribute than its note.
        before.extend([Request::List(self.folders[1 - from].clone()), Request::Open(old)].map(|request| (self.victim, request)));
        let choices = [self.fault(), Fault::Pause];
        let fault = self.pick(&choices);
        let mut plan = Plan { before, meanwhile: self.new_file(rival, &new), ..self.plan(Request::Rename(new), fault) };
        // The node notes the new name on the file last of all, when it holds both locks and has found the name free.
        plan.at = self.pick(&[plan.at, (Call::SetAttribute, 0)]);
        if fault == Fault::Pause {
            // The custody of a folder can end before its node's incarnation does, and before that node's locks.
            plan.share = self.pick(&[plan.share, SHARES[0], SHARES[0]]);
        }
        plan
    }

    /// A kill or a pause takes seconds, so these are rare.
    fn fault(&mut self) -> Fault {
        match self.random.random_range(0..12) {
            0..3 => Fault::Hang,
            3..7 => Fault::Fail,
            7..9 => Fault::Full,
            9..11 => Fault::Kill,
            _ => Fault::Pause,
        }
    }

    fn plan(&mut self, struck: Request, fault: Fault) -> Plan {
        // No node can notice a pause between its last look at a lock and the change
        // (docs/inside-failover.md). The kernel looks up names there.
        let is_fair = |(call, _): &(Call, u32)| fault != Fault::Pause || *call != Call::LookUp;
        let (call, count) = self.pick(&calls_of(&struck).into_iter().filter(is_fair).collect::<Vec<_>>());
        let (at, share) = ((call, self.random.random_range(0..count)), self.pick(&SHARES));
        let (nfs, before, meanwhile, after, reads_agree) = Default::default();
        let (folders, victim) = (self.folders.clone(), self.victim);
        Plan { share, nfs, folders, before, victim, struck, fault, at, meanwhile, after, reads_agree }
    }
}

/// The calls that a request makes, and about how many of each kind. A round whose call never comes has no fault.
fn calls_of(request: &Request) -> Vec<(Call, u32)> {
    let finding = [(Call::LookUp, 4), (Call::Stat, 8), (Call::Open, 6), (Call::GetAttribute, 12)];
    let changing = |call| [&finding[..], &[(Call::List, 2), (Call::SetAttribute, 2), (call, 1), (call, 1)]].concat();
    match request {
        Request::Write(..) => vec![(Call::Write, 1), (Call::Close, 1), (Call::Close, 1), (Call::Stat, 2), (Call::GetAttribute, 1)],
        Request::SetEnd(_) => vec![(Call::Stat, 2), (Call::Truncate, 1)],
        Request::Read | Request::ReadByte(_) => vec![(Call::Punch, 1), (Call::Stat, 1), (Call::Read, 1)],
        Request::Size => vec![(Call::Punch, 1), (Call::Stat, 1)],
        Request::Flush => vec![(Call::Sync, 1)],
        Request::Close => vec![(Call::Close, 1)],
        Request::Create(_) => changing(Call::Create),
        Request::Rename(_) | Request::Replace(_) => changing(Call::Rename),
        Request::Delete => changing(Call::Unlink),
        Request::Open(_) | Request::OpenAlone(_) | Request::OpenToRead(_) | Request::List(_) => finding.into(),
    }
}
