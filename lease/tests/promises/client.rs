//! The one client of a server, with the steps that the file service takes for it, and the checks of what it sees.

use std::collections::VecDeque;
use std::sync::Arc;

use lease::{
    Access, Command, FileId, FileKey, Folder, Open, OpenId, Operation, Outcome, Rejection, Sequence, SessionId, Share, Subject,
};

use crate::world::{WORK, World};

const FILES: u64 = 3;
const FOLDERS: u64 = 2;
/// How long after its last contact a server writes without asking, in milliseconds.
const FREE_FOR: u64 = 450;
/// How long the effects of a fault can last: the life of a server, and its last requests.
const AFTERMATH: u64 = 6000;

#[derive(Default)]
pub(crate) struct Client {
    steps: VecDeque<Step>,
    waits_for: Option<(Sequence, u64)>,
    rests_until: u64,
    file: FileKey,
    open: Option<OpenId>,
    /// When it last had each file open or was opening it, as far as it has been told.
    used: [u64; 3],
    /// Its changes that have no answer yet.
    changed: Vec<(Subject, u64)>,
}

enum Step {
    Open(Box<Open>),
    Ask(Operation),
    Change(Subject),
    Write,
    /// The client gets the answer to its changes.
    Answer,
    Close {
        plain: bool,
    },
}

impl Client {
    pub(crate) fn is_idle(&self) -> bool {
        self.steps.is_empty() && self.waits_for.is_none()
    }

    fn file_number(&self) -> usize {
        (0..FILES).position(|number| file(number) == self.file).expect("it is one of the files")
    }
}

fn file(number: u64) -> FileKey {
    FileKey { file: FileId::from_u128(u128::from(number) + 1), ..FileKey::default() }
}

fn folder(number: u64) -> Folder {
    Folder::from(file(FILES + number))
}

impl World {
    pub(crate) fn act(&mut self, number: usize) {
        let (now, client) = (self.now, &mut self.servers[number].client);
        if !client.is_idle() {
            client.used[client.file_number()] = now;
        }
        if client.waits_for.is_some() || now < client.rests_until {
            return;
        }
        client.rests_until = now + self.dice.below(2 * self.habits.1);
        match client.steps.pop_front() {
            Some(step) => self.take_step(number, step),
            None if now < WORK => self.choose(number),
            None => {}
        }
    }

    fn choose(&mut self, number: usize) {
        let (file, from, to) = (file(self.dice.below(FILES)), folder(self.dice.below(FOLDERS)), folder(self.dice.below(FOLDERS)));
        let open = |access, share, created| {
            let (name, access, share) = (Arc::from("f"), Access(access), Share(share));
            Step::Open(Box::new(Open {
                file: file.clone(),
                name,
                parent: Some(from.id),
                access,
                share,
                created,
                ..Open::default()
            }))
        };
        let rename = || Step::Ask(Operation::Rename { name: Arc::from("g"), parent: Some(to.id), replaces: None });
        let (names, new_names) = (Step::Change(Subject::names(from)), Step::Change(Subject::names(to)));
        let steps = match (self.dice.percent(self.habits.0), self.dice.below(4)) {
            (true, 0) => vec![open(Access::WRITE_DATA, 7, false), Step::Write, Step::Write, Step::Close { plain: false }],
            (true, 1) => vec![names, open(Access::READ_DATA, 7, true), Step::Answer, Step::Close { plain: true }],
            (true, 2) => vec![
                open(Access::DELETE, 7, false),
                rename(),
                names,
                new_names,
                rename(),
                // For the table the file has left its folder with the first question.
                Step::Ask(Operation::Link { parent: Some(from.id) }),
                Step::Answer,
                Step::Close { plain: true },
            ],
            (true, _) => vec![open(Access::READ_DATA, 0, false), Step::Close { plain: true }],
            (false, 0) => vec![open(Access::READ_DATA, 7, false), Step::Close { plain: true }],
            (false, _) => {
                return [Subject::file(&file), Subject::names(from)].into_iter().for_each(|subject| self.look(number, subject));
            }
        };
        let client = &mut self.servers[number].client;
        (client.steps, client.file) = (steps.into(), file);
    }

    /// Reads a subject, from the cache if the server may.
    fn look(&mut self, number: usize, subject: Subject) {
        let (clock, stored) = (self.clock(), self.storage.get(&subject).copied().unwrap_or_default());
        if self.servers[number].promises.begin_asking(subject, clock) {
            self.ask(number, &subject.request());
        }
        let server = &mut self.servers[number];
        let Some(term) = server.promises.term(subject, clock) else { return };
        if let Some((_, version)) = server.cache.get(&subject).filter(|(cached, _)| *cached == term) {
            assert!(*version >= stored.answered, "at {} ms, {:?} answers from a cache that lacks a change", self.now, server.life);
            self.mark("answers from a cache");
        } else {
            server.cache.insert(subject, (term, stored.version));
        }
    }

    fn take_step(&mut self, number: usize, step: Step) {
        let (clock, server) = (self.clock(), &mut self.servers[number]);
        let (session, open) = (server.session.unwrap_or(SessionId::new(0)), server.client.open.unwrap_or_default());
        let subject = Subject::file(&server.client.file);
        let command = match step {
            Step::Open(open) => Command::Open(Open { session, ..*open }),
            Step::Ask(operation) => Command::Operate { session, open, operation },
            Step::Write if server.free == Some(open) && self.now < server.heard + FREE_FOR => {
                self.mark("free writes");
                return [Step::Change(subject), Step::Answer].into_iter().for_each(|step| self.take_step(number, step));
            }
            Step::Write => {
                let ask = || Step::Ask(Operation::Write { range: None });
                return [Step::Answer, ask(), Step::Change(subject), ask()]
                    .into_iter()
                    .for_each(|step| server.client.steps.push_front(step));
            }
            Step::Change(subject) => {
                let stored = self.storage.entry(subject).or_default();
                stored.version += 1;
                server.cache.remove(&subject);
                return server.client.changed.push((subject, stored.version));
            }
            Step::Answer => {
                let is_rename = server.client.changed.len() == 2;
                for (subject, version) in std::mem::take(&mut server.client.changed) {
                    self.storage.entry(subject).and_modify(|stored| stored.answered = stored.answered.max(version));
                }
                if is_rename {
                    self.mark("renames");
                }
                return;
            }
            Step::Close { plain } if plain && server.promises.covers(subject, clock) => {
                self.mark("closes deferred");
                let sequence = self.ask(number, &Command::Close { session, open });
                return self.servers[number].promises.defer(sequence);
            }
            Step::Close { .. } => Command::Close { session, open },
        };
        self.servers[number].client.waits_for = Some((self.ask(number, &command), self.now));
    }

    pub(crate) fn client_hears(&mut self, number: usize, sequence: Sequence, outcome: &Result<Outcome, Rejection>) {
        let server = &mut self.servers[number];
        let Some((_, asked)) = server.client.waits_for.take_if(|(awaited, _)| *awaited == sequence) else { return };
        match outcome {
            Ok(Outcome::Opened { open, .. }) => server.client.open = Some(*open),
            Ok(_) => {}
            Err(Rejection::SharingViolation) => {
                // A create that is refused has no answer, so nobody has to see its name.
                (server.client.steps, server.client.changed) = Default::default();
                let (file, has_overtaken) = (server.client.file_number(), server.promises.has_overtaken(sequence));
                let is_used =
                    self.servers.iter().enumerate().any(|(other, server)| other != number && server.client.used[file] >= asked);
                let is_troubled = self.troubled_until > 0 && asked < self.troubled_until + AFTERMATH;
                assert!(
                    is_used || has_overtaken || is_troubled,
                    "at {} ms, an open is refused although the file is closed",
                    self.now
                );
                self.mark("opens refused");
            }
            Err(other) => panic!("no request of this client can be refused with {other}"),
        }
    }
}
