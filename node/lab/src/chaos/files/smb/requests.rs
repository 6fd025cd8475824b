//! The requests of the SMB client about its open file.

use smb_wire::wire::buffer::BufferResponse;
use smb_wire::wire::close::{CloseFlags, CloseRequest};
use smb_wire::wire::create::CreateOptions;
use smb_wire::wire::flush::FlushRequest;
use smb_wire::wire::info::directory::{DirectoryClass, Listing};
use smb_wire::wire::info::file::Standard;
use smb_wire::wire::info::set::Rename;
use smb_wire::wire::info::{FileClass, InfoType};
use smb_wire::wire::lock::{LockElement, LockFlags, LockRequest};
use smb_wire::wire::query_directory::{QueryDirectoryFlags, QueryDirectoryRequest};
use smb_wire::wire::query_info::{QueryInfoFlags, QueryInfoRequest};
use smb_wire::wire::read::{ReadFlags, ReadRequest, ReadResponse};
use smb_wire::wire::set_info::SetInfoRequest;
use smb_wire::wire::write::{WriteFlags, WriteRequest, WriteResponse};
use smb_wire::wire::{Command, FileId};

use super::super::actor::{Answer, Failed, is_refused};
use super::super::client::LOCKED_BYTES;
use super::connection::Request;
use super::{Facts, File, Opening, Phase, Smb};

/// The most bytes that one credit pays for.
const ANSWER_BYTES_MAX: u32 = 64 * 1024;
/// The parts of a security descriptor (MS-DTYP 2.4.7).
const OWNER: u32 = 1;
const DACL: u32 = 4;

impl Smb {
    fn decoded<T>(&self, value: Option<T>) -> Answer<T> {
        self.actor.decoded(self.file.as_ref().map_or("", |file| &file.path), value)
    }

    /// Closes the file, if one is open.
    pub(in super::super) async fn close(&mut self) -> Answer {
        let Some(file) = &mut self.file else { return Ok(()) };
        if file.phase == Phase::Durable {
            file.phase = Phase::Closing;
        }
        let body = |file_id, message: &mut Vec<u8>| CloseRequest { flags: CloseFlags::empty(), file_id }.encode(message);
        let closed = self.on_file(("CLOSE", Command::Close), &[], &body).await;
        (self.file, self.is_dirty, self.owed) = (None, false, None);
        if matches!(closed, Err(Failed::RefusedRepeat(_))) { Err(Failed::Unclear) } else { closed.map(drop) }
    }

    pub(in super::super) async fn read(&mut self, offset: u64, length: u32) -> Answer<Vec<u8>> {
        let body = |file_id, message: &mut Vec<u8>| {
            let flags = ReadFlags::empty();
            ReadRequest { flags, length, offset, file_id, minimum_count: 0, channel: 0, remaining_bytes: 0 }.encode(message);
        };
        match self.on_file(("READ", Command::Read), &["END_OF_FILE"], &body).await {
            answer if is_refused(&answer, &["END_OF_FILE"]) => Ok(Vec::new()),
            answer => self.decoded(ReadResponse::decode(&answer?).ok().map(|response| response.data.to_vec())),
        }
    }

    pub(in super::super) async fn write(&mut self, offset: u64, data: &[u8]) -> Answer {
        let body = |file_id, message: &mut Vec<u8>| {
            WriteRequest { offset, file_id, channel: 0, remaining_bytes: 0, flags: WriteFlags::empty(), data }.encode(message);
        };
        let message = self.on_file(("WRITE", Command::Write), &[], &body).await?;
        self.decoded(WriteResponse::decode(&message).ok().filter(|response| response.count as usize == data.len()))?;
        // A durable handle flushes only before its close, because the server must report lost
        // writes to that handle anyway.
        if self.is_durable() { Ok(()) } else { self.flush_if_cache_at_risk().await }
    }

    /// Flushes the open file if a fault could lose acknowledged writes. After a failed flush, the
    /// outcome of the writes is unknown.
    pub(in super::super) async fn flush_if_cache_at_risk(&mut self) -> Answer {
        if !self.actor.world.run.cluster.loses_caches || self.actor.world.is_available() {
            return Ok(());
        }
        self.flush().await.map_err(|failed| if failed == Failed::Unanswered { failed } else { Failed::Unclear })
    }

    pub(in super::super) async fn flush(&mut self) -> Answer {
        self.on_file(("FLUSH", Command::Flush), &[], &|file_id, message| FlushRequest { file_id }.encode(message)).await.map(drop)
    }

    async fn query(&mut self, info_type: InfoType, class: u8, additional: u32) -> Answer<Vec<u8>> {
        let body = |file_id, message: &mut Vec<u8>| {
            let (info_type, flags) = (info_type.code(), QueryInfoFlags::empty());
            QueryInfoRequest { info_type, class, output_length: 4096, additional, flags, file_id, input: &[] }.encode(message);
        };
        let message = self.on_file(("QUERY_INFO", Command::QueryInfo), &[], &body).await?;
        self.decoded(BufferResponse::decode(&message).ok().map(|response| response.data.to_vec()))
    }

    pub(in super::super) async fn size(&mut self) -> Answer<u64> {
        let standard = self.query(InfoType::File, FileClass::Standard.code(), 0).await?;
        Ok(self.decoded(Standard::decode(&standard).ok())?.end_of_file)
    }

    /// A security descriptor that has the file's ACL.
    pub(in super::super) async fn acl(&mut self) -> Answer<Vec<u8>> {
        self.query(InfoType::Security, 0, DACL).await
    }

    /// The SID of the file's owner.
    pub(in super::super) async fn owner(&mut self) -> Answer<Vec<u8>> {
        let descriptor = self.query(InfoType::Security, 0, OWNER).await?;
        let sid = || {
            let sid = descriptor.get(u32::from_le_bytes(*descriptor.get(4..)?.first_chunk()?) as usize..)?;
            Some(sid.get(..8 + 4 * usize::from(*sid.get(1)?))?.to_vec())
        };
        self.decoded(sid())
    }

    pub(in super::super) async fn set_acl(&mut self, data: &[u8]) -> Answer {
        let body = |file_id, message: &mut Vec<u8>| {
            SetInfoRequest { info_type: InfoType::Security.code(), class: 0, additional: DACL, file_id, data }.encode(message);
        };
        self.on_file(("set ACL", Command::SetInfo), &[], &body).await.map(drop)
    }

    pub(in super::super) async fn set_size(&mut self, size: u64) -> Answer {
        self.set("set size", FileClass::EndOfFile, &size.to_le_bytes()).await
    }

    pub(in super::super) async fn set_creation_time(&mut self, time: u64) -> Answer {
        // Zeros leave the other times and the attributes as they are.
        self.set("set time", FileClass::Basic, &[&time.to_le_bytes()[..], &[0; 32]].concat()).await
    }

    /// Takes or releases the exclusive lock.
    pub(in super::super) async fn set_lock(&mut self, locked: bool) -> Answer {
        self.change_lock(if locked { LockFlags::EXCLUSIVE | LockFlags::FAIL_IMMEDIATELY } else { LockFlags::UNLOCK }).await
    }

    pub(in super::super) async fn wait_for_lock(&mut self) -> Answer {
        self.change_lock(LockFlags::EXCLUSIVE).await
    }

    /// The lock sequence lets the server recognise a replay (MS-SMB2 3.3.5.14).
    async fn change_lock(&mut self, flags: LockFlags) -> Answer {
        let file = self.file.as_mut().ok_or(Failed::Unanswered)?;
        file.lock_requests += 1;
        let (sequence_number, sequence_index) = (file.lock_requests % 16, u32::from(file.phase == Phase::Durable));
        let locked = flags != LockFlags::UNLOCK;
        let request = if locked { "LOCK" } else { "unlock" };
        let body = |file_id, message: &mut Vec<u8>| {
            let locks = vec![LockElement { offset: 0, length: LOCKED_BYTES, flags }];
            LockRequest { sequence_number, sequence_index, file_id, locks }.encode(message);
        };
        self.on_file((request, Command::Lock), &[], &body).await?;
        self.file.iter_mut().for_each(|file| file.locked = locked);
        Ok(())
    }

    async fn set(&mut self, request: &'static str, class: FileClass, data: &[u8]) -> Answer {
        let body = |file_id, message: &mut Vec<u8>| {
            SetInfoRequest { info_type: InfoType::File.code(), class: class.code(), additional: 0, file_id, data }.encode(message);
        };
        self.on_file((request, Command::SetInfo), &[], &body).await.map(drop)
    }

    fn new_name(&self, to: &str, replace_if_exists: bool) -> Vec<u8> {
        let mut data = Vec::new();
        Rename { replace_if_exists, root_directory: 0, name: self.actor.world.smb_name(to) }.encode(&mut data);
        data
    }

    pub(in super::super) async fn rename(&mut self, to: &str, replace_if_exists: bool) -> Answer {
        let data = self.new_name(to, replace_if_exists);
        self.file.iter_mut().for_each(|file| file.is_renaming = true);
        let renamed = self.set("rename", FileClass::Rename, &data).await;
        self.file.iter_mut().for_each(|file| file.is_renaming = false);
        renamed?;
        self.file.iter_mut().for_each(|file| to.clone_into(&mut file.path));
        Ok(())
    }

    /// Renames a file, or deletes it without a new name, in one compound as Linux does.
    /// The open shares deletion, so no other client may change that name.
    pub(in super::super) async fn change_name_at_once(&mut self, from: &str, to: Option<&str>) -> Answer {
        self.close().await.ok();
        self.connect().await;
        let options = if to.is_some() { CreateOptions::empty() } else { CreateOptions::DELETE_ON_CLOSE };
        let opening = Opening { sharing: Opening::READ.sharing, options, ..Opening::DELETE };
        let create = File::new(from, opening, self.actor.now()).request(&self.actor.world);
        let (data, file_id) = (self.new_name(to.unwrap_or_default(), true), FileId::RELATED);
        let (info_type, class) = (InfoType::File.code(), FileClass::Rename.code());
        let open = |message: &mut Vec<u8>| create.encode(message);
        let rename =
            |message: &mut Vec<u8>| SetInfoRequest { info_type, class, additional: 0, file_id, data: &data }.encode(message);
        let close = |message: &mut Vec<u8>| CloseRequest { flags: CloseFlags::empty(), file_id }.encode(message);
        let mut requests: Vec<Request<'_>> = vec![(Command::Create, &open), (Command::Close, &close)];
        if to.is_some() {
            requests.insert(1, (Command::SetInfo, &rename));
        }
        let changed = self.exchange((if to.is_some() { "rename" } else { "delete" }, from), false, &[], &requests).await;
        if changed == Err(Failed::Unanswered) {
            // Only the end of the connection is sure to end the open.
            self.hang_up();
        }
        changed.map(drop)
    }

    pub(in super::super) async fn mark_for_deletion(&mut self) -> Answer {
        self.set("delete", FileClass::Disposition, &[1]).await
    }

    /// Lists the open folder from its beginning.
    pub(in super::super) async fn entries(&mut self) -> Answer<Vec<(String, Facts)>> {
        let (mut names, mut flags) = (Vec::new(), QueryDirectoryFlags::RESTART_SCANS);
        loop {
            let body = |file_id, message: &mut Vec<u8>| {
                let (class, pattern) = (FileClass::Directory.code(), "*".to_owned());
                QueryDirectoryRequest { class, flags, file_index: 0, file_id, pattern, output_length: ANSWER_BYTES_MAX }
                    .encode(message);
            };
            let message = match self.on_file(("QUERY_DIRECTORY", Command::QueryDirectory), &["NO_MORE_FILES"], &body).await {
                Err(Failed::Refused(status)) if status == "NO_MORE_FILES" => return Ok(names),
                answer => answer?,
            };
            let entries =
                BufferResponse::decode(&message).and_then(|response| Listing::decode(DirectoryClass::Directory, response.data));
            let entries = self.decoded(entries.ok())?.into_iter().filter(|entry| !matches!(entry.name.as_str(), "." | ".."));
            names.extend(entries.map(|entry| (entry.name, Facts { created: entry.creation_time.0, size: entry.end_of_file })));
            flags = QueryDirectoryFlags::empty();
        }
    }
}
