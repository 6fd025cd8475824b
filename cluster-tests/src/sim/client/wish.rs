//! What a model client wants next.

use lease::{
    Access, ByteRange, Caching, Command, CreateGuid, Disposition, DurableRequest, FileId, FileKey, LeaseKey, LeaseRequest,
    LeaseRequestV2, Lock, Open, OpenId, Operation, RangeLock, Reconnect, SessionId, Share, Unlock, VolumeId,
};

use super::{About, Client, Here, Link};

/// FILE_READ_DATA (MS-SMB2 2.2.13.1.1).
const READ: u32 = 0x1;
/// FILE_READ_DATA and FILE_WRITE_DATA.
const READ_WRITE: u32 = 0x3;
/// FILE_READ_ATTRIBUTES: a stat open.
const ATTRIBUTES: u32 = 0x80;
/// Opens that a client has at most.
const OPENS_MAX: usize = 4;

/// The same few bytes, so that locks meet.
const RANGE: ByteRange = ByteRange::new(0, 10);

/// The file with this number.
pub(in crate::sim) fn file(number: u64) -> FileKey {
    FileKey { volume: VolumeId::new(1), file: FileId::from_u128(u128::from(number) + 1), stream: None }
}

impl Client {
    /// Does something. `false` if it has enough of this connection.
    pub(super) fn wish(&mut self, link: &Link, session: SessionId) -> bool {
        if let Some((open, here)) = self.kept.pop() {
            self.reconnect(link, session, open, here);
            return true;
        }
        if let Some((open, left)) = self.busy.take().filter(|(open, left)| *left > 0 && self.opens.contains_key(open)) {
            self.busy = Some((open, left - 1));
            let operation = self.dice.pick(&[Operation::Write { range: None }, Operation::Read { range: None }]);
            self.operate(link, session, open, operation);
            return true;
        }
        let opens: Vec<OpenId> = self.opens.keys().copied().collect();
        let Some(open) = self.dice.any(&opens).filter(|_| opens.len() >= OPENS_MAX || self.dice.chance(0.6)) else {
            self.open(link, session);
            return true;
        };
        match self.dice.between(0, 99) {
            0..=34 => self.close(link, session, open),
            35..=54 => {
                // As somebody does who edits a file, and asks for nothing else meanwhile.
                self.busy = Some((open, self.dice.between(10, 60))).filter(|_| self.dice.chance(0.2));
                self.operate(link, session, open, Operation::Write { range: None });
            }
            55..=69 => self.operate(link, session, open, Operation::Read { range: None }),
            70..=79 => self.lock(link, session, open),
            80..=86 => {
                let command = Command::Unlock(Unlock { session, open, ranges: vec![RANGE], sequence: None });
                self.ask_and_wait(link, About::Other, command);
            }
            // A client with several connections may hear on another one what it was granted before.
            87..=91 if self.world.options.guids == self.world.options.clients => self.release(link, open),
            87..=96 => self.open(link, session),
            _ => return false,
        }
        true
    }

    /// Closes what is open, one after the other.
    pub(super) fn finish(&mut self, link: &Link, session: SessionId) {
        if let Some((open, here)) = self.kept.pop() {
            self.reconnect(link, session, open, here);
        } else if let Some(open) = self.opens.keys().next().copied() {
            self.close(link, session, open);
        }
    }

    fn open(&mut self, link: &Link, session: SessionId) {
        let number = self.dice.between(0, self.world.options.files - 1);
        let access = self.dice.pick(&[READ, READ, READ_WRITE, READ_WRITE, READ_WRITE, ATTRIBUTES]);
        let share = self.dice.pick(&[7, 7, 7, 7, 1]);
        // A key is bound to one file; each client has two for each.
        let key = LeaseKey::from_u128(u128::from(number * 10 + self.dice.between(1, 2)));
        let key = Some(key).filter(|_| self.dice.chance(0.9));
        let state = self.dice.pick(&[Caching::R, Caching::RH, Caching::RW, Caching::RWH, Caching::RWH, Caching::RWH]);
        let epoch = key.map(|key| self.world.tell(|judge| judge.epochs.known(self.guid, key))).unwrap_or_default();
        let lease = key.map(|key| LeaseRequest { key, state, v2: Some(LeaseRequestV2 { epoch, parent: None }) });
        let create_guid =
            self.dice.chance(0.4).then(|| CreateGuid::from_u128(u128::from(self.number) << 64 | u128::from(self.tags)));
        let create_guid = create_guid.filter(|_| key.is_some());
        let timeout = std::time::Duration::ZERO;
        let durable = create_guid.map(|create_guid| DurableRequest::V2 { create_guid, timeout, persistent: false });
        let command = Command::Open(Open {
            session,
            file: file(number),
            name: format!("file{number}").into(),
            access: Access(access),
            share: Share(share),
            disposition: self.dice.pick(&[Disposition::Keep, Disposition::Keep, Disposition::Keep, Disposition::Overwrite]),
            lease,
            durable,
            ..Open::default()
        });
        let here = Here { file: file(number), key, data: access != ATTRIBUTES, create_guid };
        self.ask_and_wait(link, About::Open { here }, command);
    }

    fn reconnect(&mut self, link: &Link, session: SessionId, open: OpenId, here: Here) {
        let v2 = Some(LeaseRequestV2 { epoch: lease::Epoch::default(), parent: None });
        let lease = here.key.map(|key| LeaseRequest { key, state: Caching::RWH, v2 });
        let command = Command::Reconnect(Reconnect {
            session,
            open: Some(open),
            file: Some(here.file.clone()),
            create_guid: here.create_guid,
            persistent: false,
            lease,
        });
        self.ask_and_wait(link, About::Reconnect { here }, command);
    }

    fn close(&mut self, link: &Link, session: SessionId, open: OpenId) {
        self.opens.remove(&open);
        self.world.tell(|judge| judge.beliefs.closed(open));
        self.ask_and_wait(link, About::Close, Command::Close { session, open });
    }

    fn operate(&mut self, link: &Link, session: SessionId, open: OpenId, operation: Operation) {
        self.ask_and_wait(link, About::Data(open), Command::Operate { session, open, operation });
    }

    fn lock(&mut self, link: &Link, session: SessionId, open: OpenId) {
        let locks = vec![RangeLock { range: RANGE, exclusive: self.dice.chance(0.6) }];
        let lock =
            Lock { session, open, locks, wait: self.dice.chance(0.5), sequence: None, allocation: 4096, linux_process: None };
        self.ask_and_wait(link, About::Data(open), Command::Lock(lock));
    }

    fn release(&mut self, link: &Link, open: OpenId) {
        let Some(key) = self.opens.get(&open).and_then(|here| here.key) else { return };
        self.world.tell(|judge| judge.beliefs.gave_up((self.guid, key), None, Caching::None));
        self.ask_and_wait(link, About::Release, Command::Release { client: self.guid, key });
    }
}
