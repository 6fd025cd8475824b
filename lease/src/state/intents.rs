//! The intents that the table keeps, and the files and folders that they hold.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use smallvec::SmallVec;

use crate::command::Open;
use crate::custody::{Folder, StandingChange};
use crate::id::{FileId, FileKey, RequestId, ServerId, VolumeId};
use crate::intent::{Intent, NameChange};
use crate::promise::Subject;
use crate::snapshot::RecordOf;
use crate::state::{Deadline, Index, Parked, Scope, State, Waiting};
use crate::time::LogTime;

/// New files that a node remembers as reported. The cluster makes fewer in the seconds for which a file counts as new.
const REPORTED_MAX: usize = 1 << 15;

/// An intent that the table has granted. Its number is its place among the breaks of the whole table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Granted {
    pub(crate) intent: Arc<Intent>,
    /// The request. None for the record of an overwrite, and for a deletion that the table has
    /// ordered, which ends with `Deleted`.
    pub(crate) request: Option<RequestId>,
    pub(crate) phase: Phase,
    /// The NFS client has sent the request again in its old slot.
    pub(crate) is_claimed: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// It stands. Until this time, an open that asks for a lease on one of its folders waits for it.
    Young(LogTime),
    /// It stands. Such an open gets no lease, since the storage may hang for long.
    Standing,
    /// No server knows whether the storage has the change. Only some intents
    /// [still hold](Intent::holds_until_decided) their files. The table forgets it at this time.
    InDoubt(LogTime),
    /// The storage has the change, and its client may yet repeat the request. The table forgets it
    /// at this time.
    Done(LogTime),
    /// The client is about to delete the file by a mark, and may yet repeat the request. The table
    /// forgets it at this time.
    Deleting(LogTime),
}

/// The part that a file or folder has in an intent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Role {
    /// The intent is about this file. It stands, is in doubt, or awaits a mark for deletion.
    About,
    /// Opens of this file, and of the entries of this folder, wait.
    Held,
    /// The entries of this folder change, so it gets no lease.
    Changing,
    /// The intent's server makes files in this folder.
    Creating,
    /// The intent's server makes or has made files in a folder of the volume with this key.
    CreatingOnVolume,
    /// No other server gets the promise with this key.
    Unpromised,
    /// A rename on the volume with this key changes the paths of all files below it.
    MovingPaths,
    /// The NFS request with this key has asked for the intent.
    Asked,
    /// The request with this hash has asked for the intent.
    Keyed,
    /// The intent's request came in this slot.
    InSlot,
    /// The intent holds its files until it is decided, on the volume with this key. No folder above
    /// those files is renamed.
    FixingPaths,
    /// An intent makes a special file or a marked entry under the name with this stand-in.
    Making,
}

/// The state of a lost server that was making files.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LostMaker {
    /// Its calls to the storage can still land.
    AwaitsFence,
    /// It changes the storage no more.
    Fenced,
}

/// The figures by which a node's SMB server follows the intents without reading the table.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct IntentCounts {
    /// Intents that have ended with a change of names, or may have.
    pub name_changes: u64,
    /// Intents that are in doubt now.
    pub in_doubt: usize,
    /// A request waits for the end of an intent, so servers must not keep their settlements back.
    pub is_awaited: bool,
}

/// The files that their makers have lately reported. It is no part of the replicated state, and a restart empties it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Reported {
    order: VecDeque<u64>,
    files: BTreeSet<u64>,
}

fn hash_of(file: &FileKey, id: FileId) -> u64 {
    Folder::beside(file, id).key().behind()
}

fn hash_of_volume(file: &FileKey) -> u64 {
    hash_of(file, FileId::default())
}

fn stand_in_for(open: &Open) -> Option<FileId> {
    Some(Intent::id_of_name(open.parent?, &open.name))
}

/// True if a path lies below the folder with another.
pub(crate) fn lies_below(path: &str, folder: &str) -> bool {
    path.strip_prefix(folder).is_some_and(|rest| rest.starts_with('\\'))
}

impl Granted {
    pub(crate) fn stands(&self) -> bool {
        matches!(self.phase, Phase::Young(_) | Phase::Standing)
    }

    pub(super) fn is_done(&self) -> bool {
        matches!(self.phase, Phase::Done(_))
    }

    /// The change that this intent stands for. None if the intent does not stand, because its
    /// server's report then cannot end it.
    pub(super) fn as_standing_change(&self) -> Option<StandingChange<'_>> {
        self.stands().then(|| self.request.map_or(StandingChange::Deletion(&self.intent.file), StandingChange::Intent))
    }

    /// True if the table keeps it only for a client that repeats its request. That client's server finds out whether an entry was made.
    pub(crate) fn is_only_kept(&self) -> bool {
        matches!(self.phase, Phase::Done(_) | Phase::Deleting(_)) || !self.stands() && self.intent.change == NameChange::Make
    }

    /// True if a server has to look at the storage for it.
    pub(crate) fn is_doubted(&self) -> bool {
        !self.stands() && !self.is_only_kept()
    }

    /// True if the intent is in doubt, and keeps other clients from its files.
    pub(super) fn holds_in_doubt(&self) -> bool {
        self.is_doubted() && self.intent.holds_until_decided()
    }

    fn deadline(&self) -> Option<LogTime> {
        match self.phase {
            Phase::Young(until) | Phase::InDoubt(until) | Phase::Done(until) | Phase::Deleting(until) => Some(until),
            Phase::Standing => None,
        }
    }

    fn roles(&self) -> SmallVec<[(u64, Role); 12]> {
        let Intent { file, change, .. } = &*self.intent;
        let mut roles: SmallVec<_> = self.intent.asked_by.map(|request| (request.key(), Role::Asked)).into_iter().collect();
        if let Some(key) = self.intent.key {
            roles.extend([(key.hash, Role::Keyed), (key.slot, Role::InSlot)]);
        }
        if matches!(self.phase, Phase::Deleting(_)) {
            roles.push((file.behind(), Role::About));
        }
        if *change == NameChange::Make || self.is_only_kept() {
            return roles;
        }
        roles.push((file.behind(), Role::About));
        roles.extend((*change == NameChange::Create).then(|| (hash_of_volume(file), Role::CreatingOnVolume)));
        if !self.stands() && !self.holds_in_doubt() {
            return roles;
        }
        if *change == NameChange::Create {
            roles.push((file.behind(), Role::Creating));
            return roles;
        }
        if self.intent.only_holds() {
            let role = if matches!(change, NameChange::Alter(_)) { Role::Held } else { Role::Making };
            roles.extend([(file.behind(), role), (hash_of_volume(file), Role::FixingPaths)]);
            return roles;
        }
        roles.extend(self.intent.folders().map(|id| (hash_of(file, id), Role::Changing)));
        if self.request.is_some() {
            let files = [Some(file.clone()), self.intent.replaced()].into_iter().flatten();
            roles.extend(files.flat_map(|file| [Role::Held, Role::Unpromised].map(|role| (file.behind(), role))));
            let names = self.intent.folders().chain([file.file]).map(|id| Subject::names(Folder::beside(file, id)));
            roles.extend(names.map(|subject| (subject.file_key().behind(), Role::Unpromised)));
            roles.extend(self.intent.holds_until_decided().then(|| (hash_of_volume(file), Role::FixingPaths)));
            roles.extend(self.intent.special.is_some().then(|| (file.behind(), Role::Making)));
            let moves_paths = self.intent.is_folder && matches!(change, NameChange::Rename(_));
            roles.extend(moves_paths.then(|| (hash_of_volume(file), Role::MovingPaths)));
        }
        roles
    }

    /// True if the intent changes the file of this open, or the path by which it was found.
    fn moves(&self, open: &Open) -> bool {
        let Intent { file, path, change, key, .. } = &*self.intent;
        if self.intent.only_holds() {
            // The request itself may need an open before it ends its intent.
            let is_own = open.created || key.is_some_and(|key| key.session == Some(open.session));
            return !is_own && (open.file.file == file.file || stand_in_for(open) == Some(file.file));
        }
        let held = [Some(file.file), self.intent.new_name().and_then(|name| name.replaces)];
        let is_held = |id: Option<FileId>| id.is_some() && held.contains(&id);
        let is_below = matches!(change, NameChange::Rename(_)) && lies_below(&open.name, path);
        self.request.is_some() && (is_held(Some(open.file.file)) || is_held(open.parent) || is_below)
    }
}

impl Index {
    pub(crate) fn add_intent(&mut self, number: u64, granted: &Granted) {
        self.intent_bytes += granted.intent.bytes();
        self.intents.extend(granted.roles().into_iter().map(|(hash, role)| (hash, role, number)));
        self.deadlines.extend(granted.deadline().map(|at| (at, Deadline::Intent(number))));
        if let Some(request) = granted.request {
            self.intents_asked.insert(request, number);
            *self.intents_per_server.entry(request.server).or_default() += 1;
        }
        self.doubts.extend(granted.is_doubted().then_some(number));
    }

    fn remove_intent(&mut self, number: u64, granted: &Granted) {
        self.intent_bytes -= granted.intent.bytes();
        for (hash, role) in granted.roles() {
            self.intents.remove(&(hash, role, number));
        }
        if let Some(at) = granted.deadline() {
            self.deadlines.remove(&(at, Deadline::Intent(number)));
        }
        if let Some(request) = granted.request {
            self.intents_asked.remove(&request);
            self.intents_per_server.entry(request.server).and_modify(|count| *count -= 1);
            if self.intents_per_server.get(&request.server) == Some(&0) {
                self.intents_per_server.remove(&request.server);
            }
        }
        self.doubts.remove(&number);
    }
}

impl State {
    /// The intents that stand, each with its server's request.
    pub fn intents(&self) -> impl Iterator<Item = (RequestId, &Arc<Intent>)> {
        self.intents.values().filter(|granted| granted.stands()).filter_map(|granted| Some((granted.request?, &granted.intent)))
    }

    /// The intents that are in doubt, oldest first, each with its number for [`Resolve`](crate::IntentCommand::Resolve).
    ///
    /// An intent in quarantine is not among them, since its change can still land.
    pub fn doubts(&self) -> impl Iterator<Item = (u64, &Arc<Intent>)> {
        let all = self.index.doubts.iter().filter_map(|number| Some((*number, &self.intents.get(number)?.intent)));
        all.filter(|(_, intent)| !self.is_quarantined(|| Scope::of_intent(intent)))
    }

    /// See [`IntentCounts`].
    pub fn intent_counts(&self) -> IntentCounts {
        let is_awaited = !self.index.parked_for_intent.is_empty();
        IntentCounts { name_changes: self.meta.name_changes, in_doubt: self.index.doubts.len(), is_awaited }
    }

    /// The paths at which the storage may have an open file: the one that the table knows, and those of renames that are not settled.
    pub fn paths_of(&self, file: &FileKey) -> Vec<Arc<str>> {
        let Some(known) = self.name_of(file) else { return Vec::new() };
        // No file has a colon in its name.
        let stream = file.stream.as_ref().and(known.find(':')).map_or("", |at| &known[at..]);
        let about = self.intents_with(hash_of(file, file.file), Role::About);
        let renamed = about.filter(|(_, granted)| matches!(granted.intent.change, NameChange::Rename(_)));
        let paths = renamed.filter_map(|(_, granted)| Some(format!("{}{stream}", granted.intent.new_name()?.path).into()));
        std::iter::once(Arc::clone(known)).chain(paths).collect()
    }

    /// True if the table has heard of a new file from its maker. The answer may be no for a file that was made before this node's start.
    #[doc(hidden)]
    pub fn has_heard_of(&self, file: &FileKey) -> bool {
        self.reported.files.contains(&hash_of(file, file.file)) || self.file(file).is_some()
    }

    /// True while a server makes files in this folder.
    #[doc(hidden)]
    pub fn is_created_in(&self, folder: Folder) -> bool {
        self.has_role(&folder.key(), Role::Creating)
    }

    /// The servers that make files in this folder, each with the end of its registration.
    #[doc(hidden)]
    pub fn makers_in(&self, folder: Folder) -> Vec<(ServerId, LogTime)> {
        let servers = self.intents_with(folder.key().behind(), Role::Creating).filter_map(|(_, granted)| granted.request);
        servers.filter_map(|request| Some((request.server, self.server(request.server)?.until?))).collect()
    }

    /// None unless a lost server was making files in this folder, and no node has looked at the
    /// folder since.
    #[doc(hidden)]
    pub fn lost_maker_in(&self, folder: Folder) -> Option<LostMaker> {
        let key = folder.key();
        let is_lost_maker = |(_, granted): &(u64, &Granted)| granted.is_doubted() && granted.intent.change == NameChange::Create;
        let (_, granted) = self.intents_about(&key).find(is_lost_maker)?;
        Some(if self.is_quarantined(|| Scope::of_intent(&granted.intent)) { LostMaker::AwaitsFence } else { LostMaker::Fenced })
    }

    /// The intents to make files in the folder that this intent renames, or below it.
    pub(crate) fn announcements_moved_by(&self, rename: &Intent) -> Vec<(u64, Granted)> {
        let on_volume = self.intents_with(hash_of_volume(&rename.file), Role::CreatingOnVolume);
        let moved =
            on_volume.filter(|(_, granted)| granted.intent.path == rename.path || lies_below(&granted.intent.path, &rename.path));
        moved.map(|(number, granted)| (number, granted.clone())).collect()
    }

    /// True if a folder's rename has changed the path of this intent since a server has read it, or
    /// may be changing it.
    #[doc(hidden)]
    pub fn may_have_moved(&self, number: u64, known: &Intent) -> bool {
        self.renames_folder_on(known.file.volume) || self.intent(number).is_some_and(|granted| granted.intent.path != known.path)
    }

    /// Notes that the maker of a file has reported it.
    pub(crate) fn note_reported(&mut self, file: &FileKey, folder: Option<FileId>) {
        if folder.is_some_and(|id| self.is_created_in(Folder::beside(file, id))) {
            self.note_reported_hash(hash_of(file, file.file));
        }
    }

    pub(crate) fn note_reported_hash(&mut self, hash: u64) {
        if self.reported.files.insert(hash) {
            self.reported.order.push_back(hash);
            if self.reported.order.len() > REPORTED_MAX {
                self.reported.order.pop_front().inspect(|oldest| _ = self.reported.files.remove(oldest));
            }
        }
    }

    pub(crate) fn intent_count(&self) -> usize {
        self.intents.len()
    }

    pub(crate) fn intent(&self, number: u64) -> Option<&Granted> {
        self.intents.get(&number)
    }

    pub(crate) fn intent_records(&self) -> impl Iterator<Item = (u64, &Granted)> {
        self.intents.iter().map(|(number, granted)| (*number, granted))
    }

    pub(crate) fn intents_with(&self, hash: u64, role: Role) -> impl Iterator<Item = (u64, &Granted)> {
        let numbers = self.index.intents.range((hash, role, 0)..=(hash, role, u64::MAX));
        numbers.filter_map(|(.., number)| Some((*number, self.intents.get(number)?)))
    }

    /// The intents about a file, in any phase.
    pub(crate) fn intents_about<'a>(&'a self, file: &'a FileKey) -> impl Iterator<Item = (u64, &'a Granted)> {
        self.intents_with(file.behind(), Role::About).filter(move |(_, granted)| granted.intent.file == *file)
    }

    /// True if a file or folder, whichever of its streams the key names, has this part in an intent.
    pub(crate) fn has_role(&self, file: &FileKey, role: Role) -> bool {
        !self.intents.is_empty() && self.intents_with(hash_of(file, file.file), role).next().is_some()
    }

    /// True while a server renames any folder of the volume.
    pub(super) fn renames_folder_on(&self, volume: VolumeId) -> bool {
        self.has_role(&FileKey { volume, ..FileKey::default() }, Role::MovingPaths)
    }

    /// True if another server changes the subject of a promise right now.
    pub(crate) fn is_intended_by_other(&self, subject: Subject, asking: ServerId) -> bool {
        let mut intents = self.intents_with(subject.file_key().behind(), Role::Unpromised);
        intents.any(|(_, granted)| granted.request.is_some_and(|request| request.server != asking))
    }

    /// The number of an intent that an open has to wait for. Only at its first attempt does it wait in order to get a lease on a folder,
    /// so that a busy folder cannot starve it.
    pub(crate) fn intent_before_open(&self, open: &Open, parked: bool) -> Option<u64> {
        if self.intents.is_empty() {
            return None;
        }
        let file = &open.file;
        let held = [Some(file.file), open.parent].into_iter().flatten().map(|id| (hash_of(file, id), Role::Held));
        let near = held.chain([(hash_of_volume(file), Role::MovingPaths)]).flat_map(|(hash, role)| self.intents_with(hash, role));
        let making = stand_in_for(open).into_iter().flat_map(|id| self.intents_with(hash_of(file, id), Role::Making));
        let mut near = near.chain(making.filter(|(_, granted)| granted.intent.only_holds()));
        let leases_folder = !parked && open.directory && open.lease_context().is_some();
        let is_young = |(_, granted): &(u64, &Granted)| leases_folder && matches!(granted.phase, Phase::Young(_));
        let found = near.find(|(_, granted)| granted.moves(open));
        found.or_else(|| self.intents_with(file.behind(), Role::Changing).filter(is_young).last()).map(|(number, _)| number)
    }

    /// The number of an intent that holds a file or a folder of this one.
    pub(crate) fn intent_before(&self, intent: &Intent) -> Option<u64> {
        let replaced = intent.new_name().and_then(|name| name.replaces);
        let mut ids = [intent.file.file, intent.folder].into_iter().chain(replaced).chain(intent.folders());
        let holder = ids.find_map(|id| self.intents_with(hash_of(&intent.file, id), Role::Held).next());
        let holder = holder.or_else(|| self.intent_making_name_of(intent));
        holder.or_else(|| self.undecided_intent_below(intent)).map(|(number, _)| number)
    }

    /// An undecided intent that makes an entry under one of this intent's names.
    pub(crate) fn intent_making_name_of(&self, intent: &Intent) -> Option<(u64, &Granted)> {
        intent.ids_of_names().find_map(|id| self.intents_with(hash_of(&intent.file, id), Role::Making).next())
    }

    /// An undecided change below the folder that this intent renames. If its server is lost,
    /// another one looks for the outcome at the change's paths, so those have to stay valid.
    fn undecided_intent_below(&self, intent: &Intent) -> Option<(u64, &Granted)> {
        if !intent.is_folder || !matches!(intent.change, NameChange::Rename(_)) {
            return None;
        }
        self.intents_with(hash_of_volume(&intent.file), Role::FixingPaths).find(|(_, granted)| {
            let new_path = granted.intent.new_name().map(|name| &name.path);
            new_path.into_iter().chain([&granted.intent.path]).any(|path| lies_below(path, &intent.path))
        })
    }

    /// True while the intent that a request is parked for holds its files.
    pub(crate) fn awaits_intent(&self, number: u64, parked: &Parked) -> bool {
        self.intent(number).is_some_and(|granted| match (granted.phase, &parked.waiting) {
            _ if !granted.stands() && !granted.holds_in_doubt() => false,
            (Phase::Standing | Phase::InDoubt(_), Waiting::Open(open)) => granted.moves(open),
            _ => true,
        })
    }

    /// Keeps, changes or forgets an intent. Returns the one before.
    pub(crate) fn set_intent(&mut self, number: u64, granted: Option<Granted>) -> Option<Granted> {
        let intents = Arc::make_mut(&mut self.intents);
        let before = intents.remove(&number);
        if let Some(before) = &before {
            self.digest.subtract(&RecordOf::Intent(number, before));
            self.index.remove_intent(number, before);
        }
        if let Some(granted) = granted {
            self.digest.add(&RecordOf::Intent(number, &granted));
            self.index.add_intent(number, &granted);
            intents.insert(number, granted);
        }
        self.touched.note_meta();
        before
    }
}
