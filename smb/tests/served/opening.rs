//! The names, options and statuses of CREATE (MS-FSA 2.1.5.1), and the contexts that depend on the dialect.

use lease::{AppInstanceId, CreateGuid};
use smb::Limits;
use smb_wire::wire::create::CreateDisposition::{Create, Open, OpenIf, Overwrite, OverwriteIf, Supersede};
use smb_wire::wire::create::contexts::{DurableFlags, DurableRequestV2};
use smb_wire::wire::create::{AccessMask, CreateDisposition, CreateOptions, CreateRequest, FileAttributes};
use smb_wire::wire::info::ea::{FullEa, NEED_EA, encode_attributes};
use smb_wire::wire::info::file::Access;
use smb_wire::wire::info::{FileClass, InfoType};
use smb_wire::wire::negotiate::{Dialect, NegotiateRequest};
use smb_wire::wire::{Command, FileId, NtStatus};

use super::peer::{Peer, create, negotiate};
use super::stage::Stage;

const ANY: CreateOptions = CreateOptions::empty();
const FILE: CreateOptions = CreateOptions::NON_DIRECTORY_FILE;
const FOLDER: CreateOptions = CreateOptions::DIRECTORY_FILE;

pub(crate) fn asking(name: &str, disposition: CreateDisposition, options: CreateOptions) -> CreateRequest<'static> {
    CreateRequest { disposition: Some(disposition), ..create(name, options) }
}

impl Peer {
    /// Opens and closes. Returns true for a folder.
    async fn try_open(&mut self, request: &CreateRequest<'_>) -> Result<bool, NtStatus> {
        let opened = self.create(request).await?;
        self.close(opened.file_id).await;
        Ok(opened.attributes.contains(FileAttributes::DIRECTORY))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_form_of_a_name_says_what_it_opens() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    let invalid = Err(NtStatus::OBJECT_NAME_INVALID);
    for (name, disposition, options, expected) in [
        (r"d\", Create, FOLDER, Ok(true)),
        (r"d\", Open, ANY, Ok(true)),
        (r"d\", Open, FILE, invalid),
        (r"d\f", Create, ANY, Ok(false)),
        (r"d\f\", Open, ANY, invalid),
        (r"d\f\", OverwriteIf, ANY, invalid),
        (r"d\f\", Open, FOLDER, Err(NtStatus::NOT_A_DIRECTORY)),
        (r"new\", Create, FILE, invalid),
        (r"new\\", OpenIf, ANY, invalid),
        (r"new\", Open, ANY, Err(NtStatus::OBJECT_NAME_NOT_FOUND)),
        (r"new:s\", OpenIf, ANY, invalid),
        ("d::$INDEX_ALLOCATION", Open, ANY, Ok(true)),
        ("d:$i30:$Index_Allocation", OpenIf, FILE, Ok(true)),
        (r"d::$INDEX_ALLOCATION\", Open, FOLDER, Ok(true)),
        ("::$INDEX_ALLOCATION", Open, ANY, Ok(true)),
        ("e::$INDEX_ALLOCATION", Create, ANY, Ok(true)),
        ("g::$INDEX_ALLOCATION", OverwriteIf, ANY, Ok(true)),
        ("g::$INDEX_ALLOCATION", Overwrite, ANY, Err(NtStatus::OBJECT_NAME_COLLISION)),
        ("new::$INDEX_ALLOCATION", Overwrite, FILE, Err(NtStatus::OBJECT_NAME_NOT_FOUND)),
        ("new:other:$INDEX_ALLOCATION", Create, FOLDER, Err(NtStatus::INVALID_PARAMETER)),
        ("new:a:$I30:$INDEX_ALLOCATION", Create, ANY, invalid),
        (r"d\f::$INDEX_ALLOCATION", Open, ANY, Err(NtStatus::NOT_A_DIRECTORY)),
        (r"d\f::$INDEX_ALLOCATION", Create, ANY, Err(NtStatus::OBJECT_NAME_COLLISION)),
        (r"d:$I30\f", Open, ANY, Ok(false)),
        (r"d::$index_allocation\f::$data", Open, ANY, Ok(false)),
        (r"d:$I30:$BITMAP\f:s", Create, ANY, Ok(false)),
        (r"d::$DATA\f", Open, ANY, invalid),
        (r"d:\f", Open, ANY, invalid),
        (r"d\f::$BITMAP", Open, ANY, invalid),
        (r"d\..\new", Create, ANY, Err(NtStatus::INVALID_PARAMETER)),
        (r"d\e\..\f", Open, ANY, Ok(false)),
        ("d", Supersede, ANY, Err(NtStatus::OBJECT_NAME_COLLISION)),
        ("", Overwrite, ANY, Err(NtStatus::ACCESS_DENIED)),
        ("new", Overwrite, FOLDER, Err(NtStatus::INVALID_PARAMETER)),
        ("new", Create, FOLDER | CreateOptions::NO_INTERMEDIATE_BUFFERING, Err(NtStatus::INVALID_PARAMETER)),
    ] {
        assert_eq!(peer.try_open(&asking(name, disposition, options)).await, expected, "{name} {disposition:?} {options:?}");
    }
    assert!(!stage.folder.path().join("new").exists());
    drop(peer);
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rights_options_and_attributes_have_to_fit() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    let with = |desired_access, name, options| CreateRequest { desired_access, ..create(name, options) };
    let deletes = with(AccessMask::READ_DATA, "f", CreateOptions::DELETE_ON_CLOSE);
    assert_eq!(peer.try_open(&deletes).await, Err(NtStatus::INVALID_PARAMETER));
    assert_eq!(peer.try_open(&with(AccessMask::empty(), "bad*", ANY)).await, Err(NtStatus::ACCESS_DENIED));
    let unbuffered = with(AccessMask::WRITE_DATA | AccessMask::APPEND_DATA, "f", CreateOptions::NO_INTERMEDIATE_BUFFERING);
    let file = peer.create(&unbuffered).await.expect("a new file").file_id;
    let granted = peer.query_info(InfoType::File, FileClass::Access.code(), file).await;
    assert_eq!(Access::decode(&granted).expect("rights").access, AccessMask::WRITE_DATA);

    let marked = |attributes, name, options| CreateRequest { attributes, ..create(name, options) };
    assert_eq!(peer.try_open(&marked(FileAttributes::TEMPORARY, "d", FOLDER)).await, Err(NtStatus::INVALID_PARAMETER));
    assert_eq!(peer.try_open(&marked(FileAttributes::HIDDEN, "hidden:s", ANY)).await, Ok(false));
    assert_eq!(peer.try_open(&asking("hidden:s", Overwrite, ANY)).await, Ok(false));
    assert_eq!(peer.try_open(&asking("hidden", Overwrite, ANY)).await, Err(NtStatus::ACCESS_DENIED));
    assert_eq!(peer.try_open(&marked(FileAttributes::READONLY, "fixed", ANY)).await, Ok(false));
    assert_eq!(peer.try_open(&with(AccessMask::WRITE_DATA, "fixed:s", ANY)).await, Err(NtStatus::ACCESS_DENIED));
    assert_eq!(peer.try_open(&marked(FileAttributes::READONLY, "d", FOLDER)).await, Ok(true));
    for _new_and_existing in 0..2 {
        assert_eq!(peer.try_open(&with(AccessMask::WRITE_DATA, "d:s", ANY)).await, Ok(false));
    }

    let (needed, _) = encode_attributes(&[FullEa { flags: NEED_EA, name: b"A".into(), value: b"1".into() }], usize::MAX);
    let mut request = create("needs", ANY);
    request.contexts.extended_attributes = Some(&needed);
    assert_eq!(peer.try_open(&request).await, Ok(false));
    assert_eq!(peer.try_open(&create("needs", CreateOptions::NO_EA_KNOWLEDGE)).await, Err(NtStatus::ACCESS_DENIED));
    assert_eq!(peer.try_open(&create("f", CreateOptions::NO_EA_KNOWLEDGE)).await, Ok(false));
    drop(peer);
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_overwrite_needs_the_rights_to_attributes() {
    // Self-relative, with one entry that gives anonymous clients FILE_GENERIC_READ and FILE_WRITE_DATA.
    let list = hex_literal::hex!(
        "01000480 00000000 00000000 00000000 14000000  02001c00 01000000  00001400 8b001200 01010000 00000005 07000000"
    );
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    let mut request = create("f", ANY);
    request.contexts.security_descriptor = Some(&list);
    assert_eq!(peer.try_open(&request).await, Ok(false));
    for (disposition, expected) in [(Open, Ok(false)), (Overwrite, Err(NtStatus::ACCESS_DENIED))] {
        let request = CreateRequest { desired_access: AccessMask::WRITE_DATA, ..asking("f", disposition, ANY) };
        assert_eq!(peer.try_open(&request).await, expected);
    }
    drop(peer);
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_smb_3_takes_over_the_opens_of_an_application() {
    let stage = Stage::set(Limits::default()).await;
    for (number, dialect, expected) in [
        (10, Dialect::SMB_2_0_2, NtStatus::SUCCESS),
        (20, Dialect::SMB_2_1, NtStatus::SUCCESS),
        (30, Dialect::SMB_3_0, NtStatus::FILE_CLOSED),
    ] {
        let mut request = create(&format!("f{number}"), ANY);
        request.contexts.app_instance_id = Some(AppInstanceId::from_u128(number));
        let mut opens = Vec::new();
        for guid in [number, number + 1] {
            let mut peer = Peer::connect_only(&stage).await;
            peer.negotiate(&NegotiateRequest { client_guid: lease::ClientGuid::from_u128(guid), ..negotiate(dialect) }).await;
            peer.enter().await;
            opens.push((peer.create(&request).await.expect("opened").file_id, peer));
        }
        let (first, peer) = &mut opens[0];
        assert_eq!(peer.write_data(*first, 0, b"1").await, expected, "{dialect:?}");
    }
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn durable_contexts_of_two_versions_do_not_mix_in_smb_2() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connect_with(&stage, Dialect::SMB_2_1).await;
    peer.enter().await;
    let mut request = create("f", ANY);
    request.contexts.durable_v2 =
        Some(DurableRequestV2 { timeout: 0, flags: DurableFlags::empty(), create_guid: CreateGuid::from_u128(1) });
    assert_eq!(peer.try_open(&request).await, Ok(false));
    request.contexts.durable_reconnect = Some(FileId::default());
    assert_eq!(peer.try_open(&request).await, Err(NtStatus::INVALID_PARAMETER));
    drop(peer);
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_has_sessions_in_one_dialect() {
    let stage = Stage::set(Limits::default()).await;
    let first = Peer::connected(&stage).await;
    for (dialect, expected) in [
        (Dialect::SMB_2_1, NtStatus::USER_SESSION_DELETED),
        (Dialect::SMB_2_0_2, NtStatus::SUCCESS),
        (Dialect::SMB_3_0_2, NtStatus::SUCCESS),
    ] {
        let mut peer = Peer::connect_with(&stage, dialect).await;
        assert_eq!(peer.ask(Command::SessionSetup).await.0, NtStatus::MORE_PROCESSING_REQUIRED);
        assert_eq!(peer.ask(Command::SessionSetup).await.0, expected, "{dialect:?}");
    }
    drop(first);
    stage.strike().await;
}
