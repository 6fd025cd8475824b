//! The lent folders that a request has to wait for.

use super::intents::lies_below;
use crate::command::{Disposition, ForeignAccess, Open, Operation};
use crate::custody::Folder;
use crate::id::{ClientGuid, FileId, FileKey, LeaseKey, RequestId, VolumeId};
use crate::intent::{Intent, NameChange};
use crate::levels::{FIRM_CUSTODY_SINCE, PROMISES_BESIDE_CUSTODY_SINCE};
use crate::mutation::Mutation;
use crate::state::{Custody, File, FirmStage, Keyed, Parked, State, Waiting};

/// The folders that have to be back before the table decides a request.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Needs<'a> {
    volume: VolumeId,
    /// The request does not name its file's folder, so it may be any.
    all: bool,
    /// Needed from other servers only: a server puts its own requests behind its early answers.
    parents: [Option<FileId>; 2],
    /// The request needs this folder from its own server too.
    pub(crate) itself: Option<FileId>,
    /// The request renames the folder with this path, which an open anywhere below would forbid.
    renamed: Option<&'a str>,
    /// The request opens a file that it has made. Other clients wait for the maker of a new file,
    /// so no early open is in its way.
    is_for_new_file: bool,
    /// The files whose leases the request would break.
    pub(crate) used: [Option<FileId>; 2],
    /// The request's own lease, which it does not break.
    pub(crate) lease: Option<(ClientGuid, LeaseKey)>,
    /// The SMB client that asks. It does not wait for its own reclaims.
    pub(crate) client: Option<ClientGuid>,
}

impl<'a> Needs<'a> {
    fn of_file(file: &FileKey, parent: Option<FileId>) -> Needs<'a> {
        Needs {
            volume: file.volume,
            all: parent.is_none(),
            parents: [parent, None],
            used: [Some(file.file), None],
            ..Needs::default()
        }
    }

    pub(crate) fn of_open(open: &Open) -> Needs<'a> {
        let guards = open.guards_folder() && !Mutation::LeasesLentFolder.is_on();
        let is_for_new_file = open.created && open.file.stream.is_none();
        let only_looks = open.access.is_stat() && open.disposition == Disposition::Keep;
        let breaks_no_lease = is_for_new_file || only_looks || open.directory || open.file.stream.is_some();
        let used = [Some(open.file.file).filter(|_| !breaks_no_lease), None];
        Needs { itself: guards.then_some(open.file.file), is_for_new_file, used, ..Needs::of_file(&open.file, open.parent) }
    }

    /// No server answers early about a file that is open in the table, so only new names count.
    pub(crate) fn of_operation(file: &FileKey, operation: &Operation) -> Needs<'a> {
        let none = Needs { volume: file.volume, ..Needs::default() };
        if Mutation::RenamesIntoLentFolder.is_on() {
            none
        } else if let Operation::Rename { parent, replaces, .. } = operation {
            let all = parent.is_none() && replaces.is_some();
            Needs { all, parents: [*parent, None], itself: Some(file.file), used: [*replaces, None], ..none }
        } else if let Operation::Link { parent } = operation {
            Needs { parents: [*parent, None], ..none }
        } else {
            none
        }
    }

    /// A change of attributes needs its folder only under the rules by which a custodian caches them.
    pub(crate) fn of_access(ForeignAccess { file, parent, operation }: &ForeignAccess, rule_level: u32) -> Needs<'a> {
        let (needs, only_sets_attributes) = (Needs::of_operation(file, operation), *operation == Operation::SetAttributes);
        if only_sets_attributes && rule_level < PROMISES_BESIDE_CUSTODY_SINCE {
            return needs;
        }
        let used = [needs.used[0], Some(file.file).filter(|_| !only_sets_attributes)];
        Needs { all: parent.is_none(), parents: [needs.parents[0], *parent], used, ..needs }
    }

    pub(crate) fn of_intent(intent: &'a Intent, rule_level: u32) -> Needs<'a> {
        let mut needs = if intent.through.is_some() {
            Needs::of_operation(&intent.file, &intent.operation())
        } else {
            Needs::of_access(&intent.access(), rule_level)
        };
        if rule_level < FIRM_CUSTODY_SINCE {
            return needs;
        }
        if matches!(intent.change, NameChange::Link(_)) {
            // The table would not notice a use of the file under its name in another folder.
            (needs.parents[1], needs.used) =
                (Some(intent.folder), [intent.replaced().map(|file| file.file), Some(intent.file.file)]);
        }
        if intent.is_folder && intent.new_name().is_some() {
            needs.renamed = Some(&intent.path);
        } else if intent.asked_by.is_some() {
            // An SMB client of the same server may have removed the name first. The table learns
            // that only when the folder returns, and needs it to judge a repeat of the NFS request.
            needs.itself = Some(intent.folder);
        }
        needs
    }

    pub(crate) fn asked_by(self, client: Option<ClientGuid>) -> Needs<'a> {
        Needs { client, ..self }
    }

    fn has(self, Folder { volume, id }: Folder) -> bool {
        let may_be_any = self.all || self.renamed.is_some();
        volume == self.volume && (may_be_any || self.itself == Some(id) || self.parents.contains(&Some(id)))
    }
}

impl State {
    /// An NFS lock names no folder. It needs none if an NFS client has the file open, because no
    /// server answers early about that file then.
    pub(crate) fn needs_of_nfs_lock(&self, file: &FileKey) -> Needs<'static> {
        let is_open = || self.file(file).is_some_and(|file| file.opens().iter().any(|open| open.nfs));
        if self.rule_level() >= FIRM_CUSTODY_SINCE && is_open() { Needs::default() } else { Needs::of_file(file, None) }
    }

    fn needs_of_parked<'a>(&self, line: &FileKey, parked: &'a Parked) -> Needs<'a> {
        match &parked.waiting {
            Waiting::Open(open) => Needs::of_open(open),
            Waiting::Operation { operation, .. } => Needs::of_operation(line, operation),
            Waiting::Access(access) => Needs::of_access(access, self.rule_level()),
            // The lock may have been parked before its file had an open.
            Waiting::NfsLock(lock) => Needs::of_file(&lock.file, None),
            Waiting::Intent(intent) => Needs::of_intent(intent, self.rule_level()),
            Waiting::Lock(_) => Needs::default(),
        }
    }

    /// The records of custody that a request concerns. The flag is false if the server that has the
    /// folder need not return it for a request of its own.
    pub(crate) fn custodies_for(&self, needs: Needs<'_>) -> impl Iterator<Item = (Folder, &Custody, bool)> {
        let named = [(needs.parents[0], false), (needs.parents[1], false), (needs.itself, true)];
        let named = named.into_iter().filter_map(move |(id, from_any_server)| {
            let folder = Folder { volume: needs.volume, id: id? };
            Some((folder, self.custody_record(folder)?, from_any_server))
        });
        let is_renamed = move |custody: &Custody| {
            custody.firm.as_ref().zip(needs.renamed).is_some_and(|(firm, path)| lies_below(&firm.path, path))
        };
        let others = self.custodies_on(needs.volume).take_while(move |_| needs.all || needs.renamed.is_some());
        let others = others.filter(move |(_, custody)| needs.all || is_renamed(custody));
        named.chain(others.map(|(folder, custody)| (folder, custody, true)))
    }

    /// The lent folders among those that a request needs.
    pub(crate) fn lent_among(&self, needs: Needs<'_>, asking: RequestId) -> impl Iterator<Item = (Folder, &Custody)> {
        self.custodies_for(needs).filter_map(move |(folder, custody, from_any_server)| {
            let lets_pass = custody.is_in(FirmStage::Ended) || needs.is_for_new_file && custody.is_in(FirmStage::Overdue);
            (!lets_pass && (from_any_server || !custody.is_of(asking))).then_some((folder, custody))
        })
    }

    /// True if a request could end an orphan whose client may be about to reclaim it.
    pub(crate) fn awaits_reclaims(&self, needs: Needs<'_>) -> bool {
        // The recall of all folders names file 0, and uses no file.
        let uses_file = needs.used.into_iter().flatten().any(|file| file != FileId::default());
        if needs.is_for_new_file || !uses_file && needs.renamed.is_none() {
            return false;
        }
        let mut firms = self.custodies_for(needs).filter_map(|(_, custody, _)| custody.firm.as_ref());
        firms.any(|firm| firm.awaits_reclaims && firm.is_rival(needs.client))
    }

    /// True while a parked request waits for a recalled folder, or for the reclaims in a folder.
    pub(crate) fn awaits_folder(&self, line: &File, parked: &Parked) -> bool {
        if self.lent.is_empty() {
            return false;
        }
        let needs = self.needs_of_parked(line.key(), parked).asked_by(parked.client);
        self.lent_among(needs, parked.request).any(|(_, custody)| custody.until.is_some()) || self.awaits_reclaims(needs)
    }

    /// The files on which a request is parked that may need this folder.
    pub(crate) fn lines_needing(&self, folder: Folder) -> impl Iterator<Item = &FileKey> {
        let needs = move |request: &RequestId, line: &FileKey| {
            let parked = self.file(line).map_or(&[][..], File::parked);
            // Each line is looked at once, with its first request.
            parked.first().is_some_and(|first| first.request == *request)
                && parked.iter().any(|parked| self.needs_of_parked(line, parked).has(folder))
        };
        self.index.parked.iter().filter(move |(request, line)| needs(request, line)).map(|(_, line)| line)
    }
}
