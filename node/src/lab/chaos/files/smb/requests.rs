//! The requests of the SMB client about its open file.

use smb::wire::Command;
use smb::wire::buffer::BufferResponse;
use smb::wire::close::{CloseFlags, CloseRequest};
use smb::wire::info::directory::{DirectoryClass, Listing};
use smb::wire::info::file::Standard;
use smb::wire::info::set::Rename;
use smb::wire::info::{FileClass, InfoType};
use smb::wire::lock::{LockElement, LockFlags, LockRequest};
use smb::wire::query_directory::{QueryDirectoryFlags, QueryDirectoryRequest};
use smb::wire::query_info::{QueryInfoFlags, QueryInfoRequest};
use smb::wire::read::{ReadFlags, ReadRequest, ReadResponse};
use smb::wire::set_info::SetInfoRequest;
use smb::wire::write::{WriteFlags, WriteRequest, WriteResponse};

use super::super::actor::{Answer, Failed};
use super::super::client::LOCKED_BYTES;
use super::{Phase, Smb};

/// The most bytes that one credit pays for.
const ANSWER_BYTES_MAX: u32 = 64 * 1024;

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
        (self.file, self.is_dirty) = (None, false);
        closed.map(drop)
    }

    pub(in super::super) async fn read(&mut self, offset: u64, length: u32) -> Answer<Vec<u8>> {
        let body = |file_id, message: &mut Vec<u8>| {
            let flags = ReadFlags::empty();
            ReadRequest { flags, length, offset, file_id, minimum_count: 0, channel: 0, remaining_bytes: 0 }.encode(message);
        };
        match self.on_file(("READ", Command::Read), &["END_OF_FILE"], &body).await {
            Err(Failed::Refused(status)) if status == "END_OF_FILE" => Ok(Vec::new()),
            answer => self.decoded(ReadResponse::decode(&answer?).ok().map(|response| response.data.to_vec())),
        }
    }

    pub(in super::super) async fn write(&mut self, offset: u64, data: &[u8]) -> Answer {
        let body = |file_id, message: &mut Vec<u8>| {
            WriteRequest { offset, file_id, channel: 0, remaining_bytes: 0, flags: WriteFlags::empty(), data }.encode(message);
        };
        let message = self.on_file(("WRITE", Command::Write), &[], &body).await?;
        let count = self.decoded(WriteResponse::decode(&message).ok())?.count;
        if count as usize == data.len() { Ok(()) } else { Err(Failed::Unclear) }
    }

    pub(in super::super) async fn size(&mut self) -> Answer<u64> {
        let body = |file_id, message: &mut Vec<u8>| {
            let (info_type, class, flags) = (InfoType::File.code(), FileClass::Standard.code(), QueryInfoFlags::empty());
            QueryInfoRequest { info_type, class, output_length: 64, additional: 0, flags, file_id, input: &[] }.encode(message);
        };
        let message = self.on_file(("QUERY_INFO", Command::QueryInfo), &[], &body).await?;
        let standard = BufferResponse::decode(&message).and_then(|response| Standard::decode(response.data));
        Ok(self.decoded(standard.ok())?.end_of_file)
    }

    /// Takes or releases the exclusive lock. The lock sequence lets the server recognise a replay (MS-SMB2 3.3.5.14).
    pub(in super::super) async fn set_lock(&mut self, locked: bool) -> Answer {
        let file = self.file.as_mut().ok_or(Failed::Unanswered)?;
        file.lock_requests += 1;
        let (sequence_number, sequence_index) = (file.lock_requests % 16, u32::from(file.phase == Phase::Durable));
        let (request, flags) =
            if locked { ("LOCK", LockFlags::EXCLUSIVE | LockFlags::FAIL_IMMEDIATELY) } else { ("unlock", LockFlags::UNLOCK) };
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

    pub(in super::super) async fn rename(&mut self, to: &str, replace_if_exists: bool) -> Answer {
        let mut data = Vec::new();
        Rename { replace_if_exists, root_directory: 0, name: to.replace('/', "\\") }.encode(&mut data);
        self.set("rename", FileClass::Rename, &data).await?;
        self.file.iter_mut().for_each(|file| to.clone_into(&mut file.path));
        Ok(())
    }

    pub(in super::super) async fn mark_for_deletion(&mut self) -> Answer {
        self.set("delete", FileClass::Disposition, &[1]).await
    }

    /// Lists the open folder from its beginning.
    pub(in super::super) async fn entries(&mut self) -> Answer<Vec<String>> {
        let (mut names, mut flags) = (Vec::new(), QueryDirectoryFlags::RESTART_SCANS);
        loop {
            let body = |file_id, message: &mut Vec<u8>| {
                let (class, pattern) = (FileClass::Names.code(), "*".to_owned());
                QueryDirectoryRequest { class, flags, file_index: 0, file_id, pattern, output_length: ANSWER_BYTES_MAX }
                    .encode(message);
            };
            let message = match self.on_file(("QUERY_DIRECTORY", Command::QueryDirectory), &["NO_MORE_FILES"], &body).await {
                Err(Failed::Refused(status)) if status == "NO_MORE_FILES" => return Ok(names),
                answer => answer?,
            };
            let entries =
                BufferResponse::decode(&message).and_then(|response| Listing::decode(DirectoryClass::Names, response.data));
            names.extend(self.decoded(entries.ok())?.into_iter().map(|entry| entry.name));
            flags = QueryDirectoryFlags::empty();
        }
    }
}
