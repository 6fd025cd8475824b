//! Requests that Windows sends and Samba's clients do not.

use hex_literal::hex;
use smb::Limits;
use smb_wire::wire::create::{AccessMask, CreateContexts, CreateOptions, CreateRequest, FileAttributes};
use smb_wire::wire::info::InfoType;
use smb_wire::wire::ioctl::codes;
use smb_wire::wire::read::{ReadFlags, ReadRequest, ReadResponse};
use smb_wire::wire::tree_connect::{TreeConnectFlags, TreeConnectRequest};
use smb_wire::wire::write::{WriteFlags, WriteRequest};
use smb_wire::wire::{Command, FileId, Header, NtStatus, text};

use super::peer::{Peer, create};
use super::stage::Stage;

/// A descriptor with nothing but the integrity label "low".
const LOW: [u8; 48] =
    hex!("01001080 00000000 00000000 14000000 00000000  02001c00 01000000  11001400 01000000 01010000 00000010 00100000");
/// LABEL_SECURITY_INFORMATION.
const LABEL: u8 = 0x10;
/// A bind of DCE/RPC without presentation contexts.
const BIND: [u8; 28] = hex!("05000b03 10000000 1c000000 01000000 b810b810 00000000 00000000");

impl Peer {
    async fn connect_to_pipes(&mut self) {
        let mut message = self.message(Command::TreeConnect);
        TreeConnectRequest { flags: TreeConnectFlags::empty(), path: r"\\server\IPC$".to_owned() }.encode(&mut message);
        assert_eq!(self.exchange(&message).await.expect("an answer").0, NtStatus::SUCCESS);
    }

    async fn start_read(&mut self, file_id: FileId) {
        let (mut message, flags) = (self.message(Command::Read), ReadFlags::empty());
        ReadRequest { flags, length: 1024, offset: 0, file_id, minimum_count: 0, channel: 0, remaining_bytes: 0 }
            .encode(&mut message);
        assert_eq!(self.exchange(&message).await.expect("an answer").0, NtStatus::PENDING);
    }

    /// Sends a request that ends the pending READ. Returns the answer to that READ, whichever answer comes first.
    async fn end_read_with(&mut self, message: &[u8]) -> (NtStatus, Vec<u8>) {
        self.send(message).await;
        let answers = [self.receive().await, self.receive().await].map(|answer| answer.expect("an answer"));
        let header = |answer: &[u8]| Header::decode(answer).expect("a header");
        let read = answers.into_iter().find(|answer| header(answer).command == Command::Read).expect("the READ has ended");
        (header(&read).status, read)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn create_takes_the_attributes_of_windows_10() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    for bit in [0x8000, 0x2_0000, 0x8_0000, 0x10_0000, 0x40_0000] {
        for (name, options) in [("file", CreateOptions::empty()), ("folder", CreateOptions::DIRECTORY_FILE)] {
            let request = CreateRequest { attributes: FileAttributes::from_bits_retain(bit), ..create(name, options) };
            assert_eq!(peer.create(&request).await.map(|made| made.attributes.bits() & bit), Ok(0), "{name} {bit:#x}");
        }
    }
    drop(peer);
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_label_needs_no_privilege_and_is_read_back() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    let contexts = CreateContexts { security_descriptor: Some(&LOW), ..CreateContexts::default() };
    let request = CreateRequest { desired_access: AccessMask::FILE_ALL, contexts, ..create("file", CreateOptions::empty()) };
    let file = peer.create(&request).await.expect("a new file").file_id;
    assert_eq!(peer.query_info(InfoType::Security, LABEL, file).await, LOW);
    let mut medium = LOW;
    medium[45] = 0x20;
    assert_eq!(peer.set_info(InfoType::Security, LABEL, file, &medium).await, NtStatus::SUCCESS);
    assert_eq!(peer.query_info(InfoType::Security, LABEL, file).await, medium);
    drop(peer);
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_read_of_an_empty_pipe_waits() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    peer.connect_to_pipes().await;
    let file_id = peer.opened("lsarpc").await;
    peer.start_read(file_id).await;
    assert_eq!(peer.cancel().await, NtStatus::CANCELLED);

    peer.start_read(file_id).await;
    let mut write = peer.message(Command::Write);
    WriteRequest { offset: 0, file_id, channel: 0, remaining_bytes: 0, flags: WriteFlags::empty(), data: &BIND }.encode(&mut write);
    let (_, answer) = peer.end_read_with(&write).await;
    assert_eq!(ReadResponse::decode(&answer).expect("a response").data[2], 12, "the answer to the bind");

    for command in [Command::TreeDisconnect, Command::Logoff] {
        peer.connect_to_pipes().await;
        let file_id = peer.opened("srvsvc").await;
        peer.start_read(file_id).await;
        let request = peer.request(command);
        assert_eq!(peer.end_read_with(&request).await.0, NtStatus::PIPE_BROKEN, "{command:?}");
    }
    drop(peer);
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pipe_wait_finds_the_pipes_that_exist() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    peer.connect_to_pipes().await;
    for (name, expected) in [("SrvSvc", NtStatus::SUCCESS), ("winreg", NtStatus::OBJECT_NAME_NOT_FOUND)] {
        let input = [&hex!("00000000 00000000 0c000000 0000")[..], &text::encode(name)].concat();
        assert_eq!(peer.control(codes::PIPE_WAIT, FileId::RELATED, &input, 0).await.0, expected);
    }
    drop(peer);
    stage.strike().await;
}
