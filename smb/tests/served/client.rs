//! What a client asks for that behaves.

use lease::ClientGuid;
use smb_wire::wire::buffer::BufferResponse;
use smb_wire::wire::change_notify::{ChangeAction, decode_changes};
use smb_wire::wire::close::{CloseFlags, CloseRequest};
use smb_wire::wire::create::CreateOptions;
use smb_wire::wire::info::InfoType;
use smb_wire::wire::info::set::Rename;
use smb_wire::wire::ioctl::{Chunk, CopyRequest, CopyResponse, IS_FSCTL, IoctlRequest, IoctlResponse, ResumeKeyResponse, codes};
use smb_wire::wire::negotiate::{Dialect, NegotiateRequest};
use smb_wire::wire::query_info::{QueryInfoFlags, QueryInfoRequest};
use smb_wire::wire::read::{ReadFlags, ReadRequest, ReadResponse};
use smb_wire::wire::set_info::SetInfoRequest;
use smb_wire::wire::write::{WriteFlags, WriteRequest};
use smb_wire::wire::{Command, FileId, Header, NtStatus};

use super::peer::{Peer, create, negotiate};
use super::stage::Stage;

/// Where the output of CHANGE_NOTIFY begins (MS-SMB2 2.2.36).
const OUTPUT_AT: usize = 64 + 8;
/// FileRenameInformation.
pub(crate) const RENAME: u8 = 10;
/// FileDispositionInformation.
const DISPOSITION: u8 = 13;
/// FileLinkInformation.
pub(crate) const LINK: u8 = 11;

impl Peer {
    /// A client with another ClientGuid than all others have, with a session and a tree connect: what one of those is to know may be told to any.
    pub(crate) async fn connected_alone(stage: &Stage) -> Peer {
        let mut peer = Peer::connect_only(stage).await;
        peer.negotiate(&NegotiateRequest { client_guid: ClientGuid::from_u128(6), ..negotiate(Dialect::SMB_3_0_2) }).await;
        peer.enter().await;
        peer
    }

    /// Opens what is there, or makes it.
    pub(crate) async fn opened(&mut self, name: &str) -> FileId {
        self.create(&create(name, CreateOptions::empty())).await.expect("opened").file_id
    }

    /// Closes an open.
    pub(crate) async fn close(&mut self, file_id: FileId) {
        let mut message = self.message(Command::Close);
        CloseRequest { flags: CloseFlags::empty(), file_id }.encode(&mut message);
        assert_eq!(self.exchange(&message).await.expect("an answer").0, NtStatus::SUCCESS);
    }

    /// Writes.
    pub(crate) async fn write_data(&mut self, file_id: FileId, offset: u64, data: &[u8]) -> NtStatus {
        let mut message = self.message(Command::Write);
        WriteRequest { offset, file_id, channel: 0, remaining_bytes: 0, flags: WriteFlags::empty(), data }.encode(&mut message);
        self.exchange(&message).await.expect("an answer").0
    }

    /// Reads the first bytes; none if there are none.
    pub(crate) async fn read_data(&mut self, file_id: FileId) -> Vec<u8> {
        let mut message = self.message(Command::Read);
        let flags = ReadFlags::empty();
        ReadRequest { flags, length: 4096, offset: 0, file_id, minimum_count: 0, channel: 0, remaining_bytes: 0 }
            .encode(&mut message);
        let (status, answer) = self.exchange(&message).await.expect("an answer");
        if status == NtStatus::END_OF_FILE {
            return Vec::new();
        }
        assert_eq!(status, NtStatus::SUCCESS);
        ReadResponse::decode(&answer).expect("a response").data.to_vec()
    }

    /// Sends a control; its status and its output.
    pub(crate) async fn control(&mut self, code: u32, file_id: FileId, input: &[u8], max_output: u32) -> (NtStatus, Vec<u8>) {
        let mut message = self.message(Command::Ioctl);
        IoctlRequest { code, file_id, input, max_input: 0, max_output, flags: IS_FSCTL }.encode(&mut message);
        let (status, answer) = self.exchange(&message).await.expect("an answer");
        let output = IoctlResponse::decode(&answer).map(|response| response.output.to_vec()).unwrap_or_default();
        (status, output)
    }

    /// Copies from one open to another on the server.
    pub(crate) async fn copy(&mut self, from: FileId, to: FileId, chunks: Vec<Chunk>) -> (NtStatus, Option<CopyResponse>) {
        let (status, key) = self.control(codes::SRV_REQUEST_RESUME_KEY, from, &[], ResumeKeyResponse::LENGTH).await;
        assert_eq!((status, key.len()), (NtStatus::SUCCESS, 32));
        let mut input = Vec::new();
        CopyRequest { source: ResumeKeyResponse::decode(&key).expect("a key").key, chunks }.encode(&mut input);
        let (status, output) = self.control(codes::SRV_COPYCHUNK, to, &input, CopyResponse::LENGTH).await;
        (status, CopyResponse::decode(&output).ok())
    }

    /// Gives a file or a stream another name.
    pub(crate) async fn rename(&mut self, file_id: FileId, name: &str, replace: bool) -> NtStatus {
        self.set_name(RENAME, file_id, name, replace).await
    }

    /// Marks a file for deletion.
    pub(crate) async fn dispose(&mut self, file_id: FileId) -> NtStatus {
        self.set_info(InfoType::File, DISPOSITION, file_id, &[1]).await
    }

    /// Sets information of a class; of a security descriptor the class says which parts.
    pub(crate) async fn set_info(&mut self, info_type: InfoType, class: u8, file_id: FileId, data: &[u8]) -> NtStatus {
        let mut message = self.message(Command::SetInfo);
        let (class, additional) = if info_type == InfoType::Security { (0, class.into()) } else { (class, 0) };
        SetInfoRequest { info_type: info_type.code(), class, additional, file_id, data }.encode(&mut message);
        self.exchange(&message).await.expect("an answer").0
    }

    /// What is known of a class; of a security descriptor the class says which parts.
    pub(crate) async fn query_info(&mut self, info_type: InfoType, class: u8, file_id: FileId) -> Vec<u8> {
        let mut message = self.message(Command::QueryInfo);
        let (class, additional) = if info_type == InfoType::Security { (0, class.into()) } else { (class, 0) };
        let (info_type, output_length) = (info_type.code(), 4096);
        QueryInfoRequest { info_type, class, output_length, input: &[], additional, flags: QueryInfoFlags::empty(), file_id }
            .encode(&mut message);
        let (status, answer) = self.exchange(&message).await.expect("an answer");
        assert_eq!(status, NtStatus::SUCCESS);
        BufferResponse::decode(&answer).expect("a response").data.to_vec()
    }

    /// Gives a file another name or one more.
    pub(crate) async fn set_name(&mut self, class: u8, file_id: FileId, name: &str, replace_if_exists: bool) -> NtStatus {
        let message = self.name_message(class, file_id, name, replace_if_exists);
        self.exchange(&message).await.expect("an answer").0
    }

    /// The request for that.
    pub(crate) fn name_message(&mut self, class: u8, file_id: FileId, name: &str, replace_if_exists: bool) -> Vec<u8> {
        let mut data = Vec::new();
        Rename { replace_if_exists, root_directory: 0, name: name.to_owned() }.encode(&mut data);
        let mut message = self.message(Command::SetInfo);
        SetInfoRequest { info_type: 1, class, additional: 0, file_id, data: &data }.encode(&mut message);
        message
    }

    /// Asks, and hears what else it is told before the answer.
    pub(crate) async fn told_before(&mut self, command: Command) -> Vec<Command> {
        let message = self.request(command);
        self.send(&message).await;
        let mut told = Vec::new();
        loop {
            let answer = self.receive().await.expect("an answer");
            match Header::decode(&answer).expect("a header").command {
                other if other == command => return told,
                other => told.push(other),
            }
        }
    }

    /// What came of the CHANGE_NOTIFY that waits.
    pub(crate) async fn changes(&mut self) -> Vec<(ChangeAction, String)> {
        let answer = self.receive().await.expect("an answer");
        assert_eq!(Header::decode(&answer).expect("a header").status, NtStatus::SUCCESS);
        let changes = decode_changes(answer.get(OUTPUT_AT..).expect("a body")).expect("changes");
        changes.into_iter().map(|change| (change.action, change.name)).collect()
    }
}
