//! Who may do what with a file, as a client sees it.

use smb_wire::wire::FileId;
use smb_wire::wire::NtStatus;
use smb_wire::wire::create::{AccessMask, CreateContexts, CreateDisposition, CreateOptions, CreateRequest};
use smb_wire::wire::info::InfoType;

use super::client::{LINK, RENAME};
use super::peer::{Peer, create};
use super::stage::Stage;

/// Self-relative, with a list that has no entry.
const NOBODY: [u8; 28] = [1, 0, 4, 0x80, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 20, 0, 0, 0, 2, 0, 8, 0, 0, 0, 0, 0];

/// Self-relative, with a list that lets who has not said who he is read and delete, and is handed down to all that is below.
const READS: [u8; 48] = [
    1, 0, 4, 0x80, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 20, 0, 0, 0, // The list is at 20.
    2, 0, 28, 0, 1, 0, 0, 0, // One entry.
    0, 3, 20, 0, 0xA9, 0, 0x13, 0, // Allowed, OI and CI: FILE_GENERIC_READ, FILE_GENERIC_EXECUTE, DELETE.
    1, 1, 0, 0, 0, 0, 0, 5, 7, 0, 0, 0, // S-1-5-7.
];

/// The same for who reads and writes.
const WRITES: [u8; 48] = {
    let mut writes = READS;
    // FILE_GENERIC_READ, FILE_GENERIC_WRITE.
    (writes[32], writes[33], writes[34]) = (0x9F, 0x01, 0x12);
    writes
};

/// A CREATE that asks for its most.
fn wanted(name: &str, access: AccessMask, descriptor: Option<&'static [u8]>) -> CreateRequest<'static> {
    let disposition = if descriptor.is_some() { CreateDisposition::Create } else { CreateDisposition::Open };
    let contexts = CreateContexts { security_descriptor: descriptor, maximal_access: Some(None), ..CreateContexts::default() };
    let usual = create(name, CreateOptions::empty());
    CreateRequest { desired_access: access, disposition: Some(disposition), contexts, ..usual }
}

/// What a CREATE came to: its open, and what the client may do at most.
async fn open(peer: &mut Peer, request: &CreateRequest<'_>) -> Result<(FileId, AccessMask), NtStatus> {
    let response = peer.create(request).await?;
    Ok((response.file_id, response.contexts.maximal_access.expect("it was asked for").access))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_list_holds_for_who_opens_the_file() {
    let stage = Stage::set(smb::Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    // Who makes a file gets what he wants of it; what others and he himself get afterwards is what its list says.
    let of_owner = AccessMask::READ_CONTROL | AccessMask::WRITE_DAC;
    let of_folder = AccessMask::DELETE | AccessMask::READ_ATTRIBUTES;
    let (file, maximal) = open(&mut peer, &wanted("f", AccessMask::FILE_ALL, Some(&NOBODY))).await.expect("a new file");
    assert_eq!(maximal, of_owner | of_folder);
    for denied in [AccessMask::READ_DATA, AccessMask::GENERIC_WRITE, AccessMask::MAXIMUM_ALLOWED | AccessMask::WRITE_OWNER] {
        assert_eq!(open(&mut peer, &wanted("f", denied, None)).await, Err(NtStatus::ACCESS_DENIED), "{denied:?}");
    }
    let (_, maximal) = open(&mut peer, &wanted("f", AccessMask::MAXIMUM_ALLOWED, None)).await.expect("an open");
    assert_eq!(maximal, of_owner | of_folder);
    assert_eq!(
        open(&mut peer, &wanted("g", AccessMask::FILE_ALL, Some(&NOBODY[..27]))).await,
        Err(NtStatus::INVALID_SECURITY_DESCR)
    );
    let system = wanted("f", AccessMask::ACCESS_SYSTEM_SECURITY, None);
    assert_eq!(open(&mut peer, &system).await, Err(NtStatus::PRIVILEGE_NOT_HELD));
    peer.close(file).await;
    drop(peer);
    stage.empty().await;
    stage.strike().await;
}

/// A stream has no list of its own: who changes what is said of it changes that of its file.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_stream_gives_no_right_that_its_file_does_not() {
    let stage = Stage::set(smb::Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    for (file, list) in [("nobody", &NOBODY[..]), ("writes", &WRITES[..])] {
        open(&mut peer, &wanted(file, AccessMask::READ_DATA, Some(list))).await.expect("a new file");
    }
    let stream = |name, access| CreateRequest { disposition: Some(CreateDisposition::Create), ..wanted(name, access, None) };
    assert_eq!(open(&mut peer, &stream("nobody:s", AccessMask::READ_CONTROL)).await, Err(NtStatus::ACCESS_DENIED), "it is data");
    let owns = AccessMask::WRITE_DATA | AccessMask::WRITE_OWNER;
    assert_eq!(open(&mut peer, &stream("writes:s", owns)).await, Err(NtStatus::ACCESS_DENIED));
    let (_, maximal) = open(&mut peer, &stream("writes:s", AccessMask::WRITE_DATA)).await.expect("a new stream");
    assert!(!maximal.contains(AccessMask::WRITE_OWNER), "{maximal:?}");
    drop(peer);
    stage.strike().await;
}

/// smbcacls does this with `--add`: it sets the list that it was told, with one entry more, together with the owner and the group.
#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_changes_a_list_may_send_the_owner_back() {
    const PARTS: u8 = 7;
    let stage = Stage::set(smb::Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    // A folder of the host has the administrators as its owner.
    std::fs::create_dir(stage.folder.path().join("team")).expect("a folder");
    let request = CreateRequest { options: CreateOptions::DIRECTORY_FILE, ..wanted("team", AccessMask::FILE_ALL, None) };
    let (folder, _) = open(&mut peer, &request).await.expect("an open");
    let mut descriptor = peer.query_info(InfoType::Security, PARTS, folder).await;
    assert_eq!(peer.set_info(InfoType::Security, PARTS, folder, &descriptor).await, NtStatus::SUCCESS);
    assert_eq!(peer.query_info(InfoType::Security, PARTS, folder).await, descriptor);
    // Somebody else: the last subauthority of the owner, which is the first part behind the header.
    let owner = 20;
    assert_eq!(descriptor[4..8], [owner, 0, 0, 0]);
    descriptor[usize::from(owner) + 12] ^= 1;
    assert_eq!(peer.set_info(InfoType::Security, PARTS, folder, &descriptor).await, NtStatus::INVALID_OWNER);
    drop(peer);
    stage.strike().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_takes_along_what_its_folder_says_of_it() {
    let stage = Stage::set(smb::Limits::default()).await;
    let mut peer = Peer::connected(&stage).await;
    let options = CreateOptions::DIRECTORY_FILE;
    let folder = CreateRequest { options, ..wanted("hr", AccessMask::READ_DATA, Some(&READS)) };
    open(&mut peer, &folder).await.expect("a new folder");
    let reads = AccessMask::READ_DATA | AccessMask::DELETE;
    for (name, class) in [("linked", LINK), ("moved", RENAME)] {
        // Put there by a program of the host: it has no list of its own.
        std::fs::write(stage.folder.path().join("hr").join(name), b"secret").expect("a file");
        let inside = format!("hr\\{name}");
        assert_eq!(open(&mut peer, &wanted(&inside, AccessMask::WRITE_DATA, None)).await, Err(NtStatus::ACCESS_DENIED), "{name}");
        let (file, _) = open(&mut peer, &wanted(&inside, reads, None)).await.expect("an open");
        assert_eq!(peer.set_name(class, file, name, false).await, NtStatus::SUCCESS, "{name}");
        peer.close(file).await;
        assert_eq!(open(&mut peer, &wanted(name, AccessMask::WRITE_DATA, None)).await, Err(NtStatus::ACCESS_DENIED), "{name}");
        open(&mut peer, &wanted(name, AccessMask::READ_DATA, None)).await.expect("it may be read as before");
    }
    drop(peer);
    stage.strike().await;
}
