//! What an operation takes from other owners, and what it waits for: on its own file, and for a rename on others (MS-FSA 2.1.4.12,
//! 2.1.5.15.12).

use super::Step;
use super::rivals::{Blocker, Blockers};
use super::sharing::demands_of_sharing;
use crate::caching::Caching;
use crate::command::{Access, Disposition, Open, Operation, Share};
use crate::id::{ClientGuid, FileId, FileKey, OpenId};
use crate::limits::OPENS_BELOW_MAX;
use crate::mutation::Mutation;
use crate::outcome::Rejection;
use crate::state::{File, Handle, Hold, HoldId, Keyed, LeaseId, OpenRecord, Own, Reason, State, directory};
use crate::vocabulary::Features;

/// Who does something to a file: whom he spares, and where the file lies for him.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Actor {
    /// The open that it is done through.
    pub(super) open: Option<OpenId>,
    pub(super) own: Own,
    /// The directory of the same volume that the file lies in, by his path.
    pub(super) parent: Option<FileId>,
    /// The directory lease that he does not break.
    pub(super) parent_lease: Option<LeaseId>,
    /// He is one of NFS, whose locks are only advice among each other.
    pub(super) nfs: bool,
    /// The features that the open has asked for, whatever the rule level.
    pub(super) features: Features,
    /// The client, if the request is a compound of Linux or a Mac. Its program expects POSIX.
    pub(super) by_path: Option<ClientGuid>,
}

impl Actor {
    /// Who has an open.
    pub(super) fn through(file: &File, open: &OpenRecord) -> Actor {
        let OpenRecord { id, parent, nfs, .. } = *open;
        let features = file.handle(id).map(Handle::features).unwrap_or_default();
        Actor { open: Some(id), own: file.own_of(open), parent, parent_lease: open.parent_lease(), nfs, features, by_path: None }
    }

    /// Who has none.
    pub(super) fn without_open(parent: Option<FileId>) -> Actor {
        Actor { parent, nfs: true, ..Actor::default() }
    }
}

/// Who takes something from others.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Taker {
    /// The client, if it is one of SMB.
    pub(super) client: Option<ClientGuid>,
    /// It is one of NFS, or a program on a server's host.
    pub(super) nfs: bool,
    /// It waits already. Without that there has to be room in the line for one more, and for one more of this client.
    pub(super) parked: bool,
}

impl Taker {
    /// Who does it through an open.
    pub(super) fn through(open: Option<&OpenRecord>, parked: bool) -> Taker {
        Taker { client: open.map(|open| open.client), nfs: open.is_some_and(|open| open.nfs), parked }
    }

    /// Who has none.
    pub(super) fn without_open(parked: bool) -> Taker {
        Taker { client: None, nfs: true, parked }
    }

    /// Whether a hold is one of the other protocol.
    fn is_foreign_to(self, hold: HoldId) -> bool {
        matches!(hold, HoldId::Delegation(_)) != self.nfs
    }
}

/// What has to be taken from others before an operation can be done.
#[derive(Debug, Default)]
pub(super) struct Demands {
    pub(super) breaks: Vec<(FileKey, HoldId, Reason)>,
    pub(super) waits: bool,
    /// The first other file whose breaks are waited for, beside those of the own file. The next is found when it is tried again.
    pub(super) behind: Option<u64>,
    pub(super) blockers: Vec<Blocker>,
}

/// What came of taking what was demanded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Taken {
    /// Nobody is in the way.
    All,
    /// Breaks that now run have to be waited for, beside those of the own file those of this one.
    Waits(Option<u64>),
}

impl Demands {
    /// Takes from a hold of this file what this reason takes, and waits for it if that is waited for.
    pub(super) fn ask(&mut self, file: &File, hold: &Hold, reason: Reason) {
        self.waits |= hold.delays(reason);
        if hold.can_lose(reason) {
            self.breaks.push((file.key().clone(), hold.id, reason));
        }
    }

    /// Brings what is taken into the order in which it is taken, each once.
    pub(super) fn sort(&mut self) {
        self.breaks.sort_by(|(file, hold, _), (other, held, _)| (file, hold).cmp(&(other, held)));
        self.breaks.dedup();
    }

    /// The same of all holds of a file but one's own, unless the reason takes even that.
    pub(super) fn ask_others(&mut self, file: &File, own: Own, reason: Reason) {
        file.holds()
            .iter()
            .filter(|hold| !own.has(hold.id) || reason.takes_own(hold))
            .for_each(|hold| self.ask(file, hold, reason));
    }

    /// What a lock takes: what a write does. MS-FSA 2.1.5.8 has it so where the lock begins below the allocation size; smb2.lease.lock1 sees it
    /// in an empty file too, and a delegation goes in any case, for its client may have locked something by itself (RFC 8881 10.4.2).
    pub(super) fn ask_for_lock(&mut self, file: &File, own: Own, is_in_the_way: impl Fn(&Hold) -> bool) {
        let others = file.holds().iter().filter(|hold| !own.has(hold.id) || Reason::Overwrite.takes_own(hold));
        others.filter(|hold| is_in_the_way(hold)).for_each(|hold| self.ask(file, hold, Reason::Overwrite));
    }

    /// An open is in the way, and no break can remove it. The request is refused, unless the open
    /// is stranded, because its client may have forgotten it.
    pub(super) fn refuse_for(&mut self, file: &File, open: OpenId, refusal: Rejection) -> Result<(), Rejection> {
        file.stranded(open).ok_or(refusal)?;
        self.blockers.push(Blocker { file: file.key().clone(), open, refusal: Some(refusal) });
        Ok(())
    }

    /// The request marks a file for deletion. A forgotten open would keep that file for good.
    pub(super) fn ask_about_stranded(&mut self, file: &File) {
        self.blockers.extend(file.stranded_opens().map(|open| Blocker { file: file.key().clone(), open, refusal: None }));
    }

    fn wait_behind(&mut self, file: &FileKey) {
        self.waits = true;
        self.behind.get_or_insert(file.behind());
    }

    /// The opens of another stream conflict with a share mode. A client that caches its handle may close it, and any other will not (LS-054, LS-055).
    pub(super) fn close_all(&mut self, stream: &File, conflicts: impl Fn(&OpenRecord) -> bool) -> Result<(), Rejection> {
        for open in stream.opens().iter().filter(|open| conflicts(open)) {
            let hold = open.hold().and_then(|hold| stream.hold(hold)).filter(|hold| hold.delays(Reason::Handle));
            let Some(hold) = hold else {
                self.refuse_for(stream, open.id, Rejection::SharingViolation)?;
                continue;
            };
            self.ask(stream, hold, Reason::Handle);
            self.wait_behind(stream.key());
        }
        Ok(())
    }

    /// Every one of these opens has to go. Who caches its handle may close it when asked; anybody else will not, and nobody is asked in vain
    /// (LS-066, LS-067).
    fn all_have_to_go<'a>(&mut self, opens: impl Iterator<Item = (&'a File, &'a OpenRecord)>) -> Result<(), Rejection> {
        for (file, open) in opens {
            let hold = open.hold().and_then(|hold| file.hold(hold));
            let Some(hold) = hold.filter(|hold| hold.delays(Reason::Name)) else {
                self.refuse_for(file, open.id, Rejection::AccessDenied)?;
                continue;
            };
            self.wait_behind(file.key());
            if hold.can_lose(Reason::Name) {
                self.breaks.push((file.key().clone(), hold.id, Reason::Name));
            }
        }
        Ok(())
    }
}

impl Operation {
    /// Whether it takes anything from other owners of its file.
    pub(super) fn takes_anything(&self) -> bool {
        self.reason().is_some()
    }

    /// What it takes from other owners of its file.
    fn reason(&self) -> Option<Reason> {
        match self {
            Operation::Read { .. } => Some(Reason::Access),
            Operation::Write { .. } | Operation::Resize { .. } => Some(Reason::Overwrite),
            Operation::Rename { .. } | Operation::Link { .. } => Some(Reason::Name),
            Operation::Dispose { delete: true } | Operation::SetSecurity => Some(Reason::Handle),
            // A file that stays after all is in nobody's way (LS-069), and times and attributes are not what a lease on it caches (LS-072).
            Operation::Dispose { delete: false } | Operation::SetAttributes | Operation::Use { .. } => None,
        }
    }
}

impl Step<'_> {
    /// Takes from others what is demanded for something on this file, and asks again whenever a holder was found unreachable and lost its
    /// opens: it is not in the way any more, and may have left the file to be deleted.
    pub(super) fn take(
        &mut self,
        file: &FileKey,
        taker: Taker,
        demands: impl Fn(&State) -> Result<Demands, Rejection>,
    ) -> Result<Taken, Rejection> {
        loop {
            let Demands { breaks, mut waits, mut behind, blockers } = demands(self.state)?;
            let to_ask = match self.judge_blockers(blockers)? {
                Blockers::Closed => continue,
                Blockers::Clear => Vec::new(),
                Blockers::ToAsk(blockers) => blockers,
            };
            if let Some(first) = to_ask.first() {
                waits = true;
                behind = behind.or(Some(first.file.behind()));
            }
            let waits = waits && !Mutation::WaitsForNobody.is_on();
            if waits
                && !taker.parked
                && let Some(line) = self.state.line_of(file, behind)
            {
                self.state.room_in_line(line, taker.client)?;
            }
            for (file, hold, reason) in &breaks {
                // A file that clients share would otherwise be delegated and recalled by turns.
                if taker.is_foreign_to(*hold) || self.state.file(file).is_some_and(|record| record.is_lasting_delegation(*hold)) {
                    self.state.dispute(file);
                }
                self.break_hold(file, *hold, *reason);
            }
            for blocker in &to_ask {
                self.ask_about(&blocker.file, blocker.open);
            }
            if let Some(client) = taker.client {
                for file in breaks.iter().map(|(file, ..)| file).chain(to_ask.iter().map(|blocker| &blocker.file)) {
                    self.hurry_own_opens(file, client);
                }
            }
            // Gone with its opens, or without a word: nobody waits for it any more.
            let gone = |id: HoldId| self.state.hold(id).is_none_or(|(_, hold)| waits && hold.current() == Caching::None);
            if !breaks.iter().any(|(_, hold, _)| gone(*hold)) {
                return Ok(if waits { Taken::Waits(behind) } else { Taken::All });
            }
        }
    }
}

impl State {
    /// What an operation demands, or that it can not be done whatever the others do.
    pub(super) fn demands_of(&self, file: &FileKey, actor: &Actor, operation: &Operation) -> Result<Demands, Rejection> {
        let mut demands = Demands::default();
        let record = self.file(file);
        let Some(reason) = operation.reason() else {
            // The holder of a delegation never asks for the file's attributes.
            if let Some(record) = record.filter(|record| *operation == Operation::SetAttributes && record.tally().delegations() > 0)
            {
                let delegations = record.others(actor.own).filter(|hold| record.is_lasting_delegation(hold.id));
                delegations.for_each(|hold| demands.ask(record, hold, Reason::Handle));
                demands.behind = (demands.waits && actor.open.is_none()).then(|| file.behind());
            }
            return Ok(demands);
        };
        if let Some(record) = record {
            demands.ask_others(record, actor.own, reason);
            if matches!(operation, Operation::Rename { .. } | Operation::Dispose { .. }) {
                for hold in self.posix_holds(record).filter(|hold| !actor.own.has(hold.id) && !hold.delays(reason)) {
                    demands.ask(record, hold, Reason::Overwrite);
                }
            }
            if *operation == (Operation::Dispose { delete: true }) && actor.open.is_some() {
                demands.ask_about_stranded(record);
            }
            // Who has no open may be parked on another file than this one.
            demands.behind = (demands.waits && actor.open.is_none()).then(|| file.behind());
        }
        match operation {
            Operation::Rename { name: _, parent, replaces } => {
                self.demand_entry(&mut demands, file, actor, *parent)?;
                self.demand_target(&mut demands, file, actor, *replaces)?;
                if record.is_none_or(File::directory) {
                    let below = self.opens_below(file, OPENS_BELOW_MAX).ok_or(Rejection::AccessDenied)?;
                    self.demand_below(&mut demands, file, actor, below)?;
                }
            }
            Operation::Link { parent } => self.demand_entry(&mut demands, file, actor, *parent)?,
            Operation::Read { .. }
            | Operation::Write { .. }
            | Operation::Resize { .. }
            | Operation::Dispose { .. }
            | Operation::SetSecurity
            | Operation::SetAttributes
            | Operation::Use { .. } => (),
        }
        demands.sort();
        Ok(demands)
    }

    /// These opens lie below a directory that is renamed, and have to go.
    pub(super) fn demand_below(
        &self,
        demands: &mut Demands,
        directory: &FileKey,
        actor: &Actor,
        below: Vec<(&File, &OpenRecord)>,
    ) -> Result<(), Rejection> {
        let spared = self.posix_renamer(directory, actor);
        let others = below.into_iter().filter(|(_, below)| Some(below.client) != spared && Some(below.id) != actor.open);
        demands.all_have_to_go(others.filter(|(of, below)| self.blocks_rename(of, below, actor)))
    }

    /// To put a name into a directory is to open it for that, sharing it to read and write: in the way are those who may delete it and those
    /// who do not share writing (MS-FSA 2.1.5.15.12, 2.1.5.1.2.2).
    fn demand_entry(&self, demands: &mut Demands, file: &FileKey, actor: &Actor, parent: Option<FileId>) -> Result<(), Rejection> {
        let Some(parent) = parent.or(actor.parent) else { return Ok(()) };
        let Some(entered) = self.file(&directory(file, parent)) else { return Ok(()) };
        let (access, share) = (Access(Access::WRITE_DATA), Share(Share::READ | Share::WRITE));
        let conflicting = demands_of_sharing(entered, Own::hold(actor.parent_lease.map(HoldId::Lease)), access, share)?;
        if conflicting.waits {
            demands.wait_behind(entered.key());
        }
        demands.breaks.extend(conflicting.breaks);
        demands.blockers.extend(conflicting.blockers);
        Ok(())
    }

    /// Who overwrites a file deletes its streams with its data (MS-FSA 2.1.5.1.2): nobody may have one of them open who does not share that.
    pub(super) fn check_streams(&self, open: &Open) -> Result<(), Rejection> {
        if open.disposition == Disposition::Keep || open.file.stream.is_some() {
            return Ok(());
        }
        let mut streams = self.index().streams_of(open.file.clone()).skip(1);
        let kept = |stream: &File| stream.opens().iter().any(|other| other.share.0 & Share::DELETE == 0);
        if streams.any(|stream| self.file(&stream).is_some_and(kept)) { Err(Rejection::SharingViolation) } else { Ok(()) }
    }

    /// A file that goes because another takes its name must not be open, nor any stream of it
    /// (LS-066, LS-073). Linux and Macs may replace one that only other clients have open, if
    /// those share deletion.
    pub(super) fn demand_target(
        &self,
        demands: &mut Demands,
        file: &FileKey,
        actor: &Actor,
        replaces: Option<FileId>,
    ) -> Result<(), Rejection> {
        let Some(target) = replaces.filter(|target| *target != file.file) else { return Ok(()) };
        let streams: Vec<FileKey> = self.index().streams_of(directory(file, target)).collect();
        let streams = streams.iter().filter_map(|stream| self.file(stream));
        let opens = streams.flat_map(|target| target.opens().iter().map(move |open| (target, open)));
        let gives_way = |target: &File, open: &OpenRecord| {
            // Linux would answer later opens of the path with its own handle of the old file.
            let is_of_other_client = actor.by_path.is_some_and(|client| client != open.client);
            is_of_other_client && target.key().stream.is_none() && open.share.0 & Share::DELETE != 0 && !open.delete_on_close
        };
        // A client does not look a name up again while it may cache reads.
        let staying = opens.clone().filter(|(target, open)| self.follows_posix(target, open.id) || gives_way(target, open));
        for (target, hold) in staying.filter_map(|(target, open)| Some((target, target.hold(open.hold()?)?))) {
            // The client first closes the handles that it only caches.
            let reason = if hold.delays(Reason::Name) { Reason::Name } else { Reason::Overwrite };
            demands.ask(target, hold, reason);
            if hold.delays(reason) {
                demands.wait_behind(target.key());
            }
        }
        let blocks = |target, open| self.blocks_rename(target, open, actor) && !gives_way(target, open);
        // The holder of a delegation does not look the name up again.
        demands.all_have_to_go(opens.filter(|(target, open)| blocks(target, open) || target.delegated_by(open).is_some()))
    }

    /// The client whose own opens below a directory do not block its rename.
    pub(super) fn posix_renamer(&self, directory: &FileKey, actor: &Actor) -> Option<ClientGuid> {
        let (file, id) = self.file(directory).zip(actor.open)?;
        file.handle(id)?.features().at_level(self.rule_level()).posix_rename.then_some(file.open(id)?.client)
    }

    /// True if an open of the replaced file, or one below the renamed directory, blocks a rename.
    /// Among POSIX clients none does.
    fn blocks_rename(&self, file: &File, open: &OpenRecord, actor: &Actor) -> bool {
        let is_revoked = open.hold().is_some_and(|hold| file.is_lasting_delegation(hold)) && file.delegated_by(open).is_none();
        let is_among_posix = self.acts_as_posix(actor) && (self.lasts(file, open) || self.follows_posix(file, open.id));
        !is_revoked && !is_among_posix
    }

    /// The leases and oplocks of a file's POSIX opens. They end when the file loses its name,
    /// because Linux does not look a name up again while it may cache reads.
    fn posix_holds<'a>(&'a self, file: &'a File) -> impl Iterator<Item = &'a Hold> {
        file.opens().iter().filter(|open| self.follows_posix(file, open.id)).filter_map(|open| file.hold(open.hold()?))
    }

    /// True for an SMB open with the POSIX extensions.
    pub(super) fn follows_posix(&self, file: &File, open: OpenId) -> bool {
        file.handle(open).is_some_and(|handle| handle.features().at_level(self.rule_level()).posix)
    }

    /// True for a request through such an open, or of an NFS client.
    pub(super) fn acts_as_posix(&self, actor: &Actor) -> bool {
        actor.nfs || actor.features.at_level(self.rule_level()).posix
    }
}
