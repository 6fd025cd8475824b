//! All that an earlier release has stored opens whole.
//!
//! Each archive in `node/tests/fixtures` is what one release has left after `kill -9`.
//! `cluster-tests/system/record_fixture.py` has recorded it, and says what is in it.

mod fixture;
mod nfs_client;
mod smb_client;

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, thread};

use lease::{Caching, ClientGuid};
use serde_json::{Value, json};
use smb_wire::wire::{FileId, NtStatus};

use self::fixture::{File, Fixture, STORED_IDS_LEVEL};
use self::nfs_client::{NO_OPEN, NfsClient};
use self::smb_client::SmbClient;
use crate::common::{err, run, until};

/// From this rule level on, a fixture has a catalog, an NFS client, and the authority of
/// `tenure init`.
const CATALOG_LEVEL: u32 = 11;
/// The files' ids that clients see have changed once, after the release with this rule level.
const LAST_LEVEL_WITH_OTHER_IDS: u32 = 6;
/// A cluster that began at this rule level or a later one has a ServerGuid of its own.
const OWN_GUID_LEVEL: u32 = 7;

const PASSWORD: &str = "secret";
const CAROL_UID: u32 = 1003;
/// Classes of information (MS-FSCC 2.4).
const INTERNAL_INFORMATION: u8 = 6;
const FULL_EA_INFORMATION: u8 = 15;

#[test]
fn a_killed_node_starts_from_its_checkpoint_and_its_log() {
    for_each_fixture(1, |fixture| {
        start_at_new_address(fixture);
        assert_whole(fixture);

        // The old authority still signs certificates that the node accepts.
        fixture.issue_certificate("admin", "tls/operator");
        assert_eq!(answer(fixture, &["status"])["leader"], "n1");
    });
}

/// A node reads its snapshot only if that is newer than its checkpoint.
#[test]
fn a_killed_node_starts_from_its_snapshot_and_its_log() {
    for_each_fixture(1, |fixture| {
        fs::remove_dir_all(fixture.path("n1/checkpoint")).expect("the archive has a checkpoint");
        start_at_new_address(fixture);
        assert_whole(fixture);
    });
}

#[test]
fn a_saved_table_begins_a_new_cluster() {
    // A restore waits about ten seconds for the old cluster, so several run side by side.
    for_each_fixture(3, |fixture| {
        fs::remove_dir_all(fixture.path("n1")).expect("the archive has a data folder");
        let table = fixture.path("saved.table").display().to_string();
        let config = fixture.nodes.config(1).display().to_string();
        let authority = fs::read_to_string(fixture.path("tls/ca.crt")).expect("the archive has certificates");

        let restored = if fixture.recorded.rule_level >= CATALOG_LEVEL {
            // The command has to find the authority in the table.
            fs::remove_dir_all(fixture.path("tls")).expect("the archive has certificates");
            run(&["restore", &table, "--config", &config])
        } else {
            // The new cluster needs another name, for which the old certificates do not hold.
            fixture.nodes.cluster = "nas-2".to_owned();
            fixture.configure(None);
            run(&["snapshot", "restore", &table, "--config", &config])
        };
        assert!(restored.status.success(), "{}", err(&restored));
        assert_eq!(fs::read_to_string(fixture.path("tls/ca.crt")).expect("the authority's certificate"), authority);

        // The table was saved after the first open of each client.
        fixture.recorded.smb_opens.truncate(1);
        fixture.recorded.nfs_opens.truncate(1);
        fixture.start();
        assert_whole(fixture);
    });
}

/// Each check runs on a thread with its archive's name, so that a panic says which has failed.
fn for_each_fixture(at_once: usize, check: impl Fn(&mut Fixture) + Sync) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures");
    let archives: Vec<_> = fs::read_dir(folder).expect("the fixtures exist").map(|entry| entry.expect("an entry")).collect();
    assert!(archives.len() >= 6, "the data of a release has to open for good, so its fixture stays");
    for batch in archives.chunks(at_once) {
        thread::scope(|scope| {
            for archive in batch {
                let thread = thread::Builder::new().name(archive.file_name().display().to_string());
                thread.spawn_scoped(scope, || check(&mut Fixture::unpack(&archive.path()))).expect("a thread starts");
            }
        });
    }
}

/// The log has the address of the recording, but each test needs one of its own.
fn start_at_new_address(fixture: &mut Fixture) {
    fixture.start();
    let address = &fixture.nodes.addresses[&1];
    answer(fixture, &["member", "set-address", "n1", address]);
}

/// The opens come first, because the table keeps them for only five minutes without their clients.
fn assert_whole(fixture: &Fixture) {
    let level = fixture.recorded.rule_level;
    assert_table(fixture);
    if level >= STORED_IDS_LEVEL {
        assert_smb_handles(fixture);
    }
    if level >= CATALOG_LEVEL {
        assert_nfs_handles(fixture);
        assert_catalog(fixture);
    }
    for share in &fixture.recorded.shares {
        assert_share(fixture, share);
    }
    // A node goes on without a checkpoint or a snapshot that it cannot read, and only logs that.
    for line in fixture.nodes.log(1).lines() {
        let is_fault = line.contains("ERROR raft") || line.contains("WARN raft");
        let is_of_table = line.contains("checkpoint") || line.contains("snapshot");
        assert!(!(is_fault && is_of_table), "{line}");
    }
}

/// Repeats an operator's command until it succeeds, because a busy node can miss its time limit.
fn answer(fixture: &Fixture, command: &[&str]) -> Value {
    let output = until(&format!("the success of {command:?}"), || {
        let output = fixture.nodes.operate(&[command, &["-o", "json"]].concat());
        output.status.success().then_some(output)
    });
    serde_json::from_slice(&output.stdout).expect("the command prints JSON")
}

/// These fields of each row that `tenure KIND list` prints, in the order of their text.
fn listed(fixture: &Fixture, kind: &str, key: &str, fields: &[&str]) -> Vec<Value> {
    let report = answer(fixture, &[kind, "list"]);
    let rows = report[key].as_array().unwrap_or_else(|| panic!("{report}"));
    sorted(rows.iter().map(|row| fields.iter().map(|field| row[field].clone()).collect()).collect())
}

fn sorted(mut rows: Vec<Value>) -> Vec<Value> {
    rows.sort_by_key(Value::to_string);
    rows
}

fn assert_table(fixture: &Fixture) {
    let recorded = &fixture.recorded;
    assert!(!recorded.smb_opens.is_empty(), "the recording has left no open");

    let mut opens = Vec::new();
    let mut leases = Vec::new();
    let mut locks = Vec::new();
    for open in &recorded.smb_opens {
        opens.push(json!(["office", open.path, "alice", ["read", "write", "delete"]]));
        leases.push(json!([open.path, recorded.smb_client, open.lease_key, "RWH", 1]));
        locks.push(json!([open.path, 0, 8, "exclusive"]));
    }
    for open in &recorded.nfs_opens {
        opens.push(json!(["projects", open.path, "nfs:127.0.0.1", ["write"]]));
        locks.push(json!([open.path, 0, 8, "exclusive"]));
    }
    assert_eq!(listed(fixture, "lease", "leases", &["name", "client", "key", "state", "opens"]), sorted(leases));
    assert_eq!(listed(fixture, "lock", "locks", &["name", "offset", "length", "kind"]), sorted(locks));
    assert_eq!(listed(fixture, "file", "opens", &["share", "path", "user", "access"]), sorted(opens));
}

/// Waits until the node serves the share to this user.
fn log_on(fixture: &Fixture, user: &str, share: &str) -> SmbClient {
    let guid = ClientGuid::from_u128(1);
    until(&format!("{user} to get into {share}"), || SmbClient::connect(&fixture.smb_address, guid, user, PASSWORD, share).ok())
}

/// The old client takes its handles and leases back, and reads the bytes that it has locked.
fn assert_smb_handles(fixture: &Fixture) {
    let guid = fixture.recorded.smb_client.parse().expect("a GUID");
    let mut client =
        until("the old client's logon", || SmbClient::connect(&fixture.smb_address, guid, "alice", PASSWORD, "office").ok());
    for open in &fixture.recorded.smb_opens {
        let (persistent, volatile) = open.file_id.split_at(8);
        let [persistent, volatile] = [persistent, volatile].map(|half| u64::from_le_bytes(half.try_into().expect("8 bytes")));
        let create_guid = open.create_guid.parse().expect("a GUID");
        let key = open.lease_key.parse().expect("a key");

        let reconnected = until("the end of the failover", || {
            match client.reconnect(&open.path, FileId { persistent, volatile }, create_guid, key) {
                Err(NtStatus::FILE_NOT_AVAILABLE) => None,
                outcome => Some(outcome),
            }
        });
        let opened = reconnected.unwrap_or_else(|status| panic!("the reconnect of {} gets {status}", open.path));
        assert_eq!(opened.file_id.persistent, persistent);
        assert_eq!(opened.contexts.lease.map(|lease| lease.state), Some(Caching::RWH.bits()));
        assert_eq!(client.read(opened.file_id), format!("The data of {}", open.path));
    }
}

/// The old client uses its file handles and its opens.
fn assert_nfs_handles(fixture: &Fixture) {
    let recorded = &fixture.recorded;
    let mut client = until("an NFS session", || NfsClient::connect(&fixture.nfs_address, &recorded.nfs_client, CAROL_UID));

    // The node has to find this file by the old program's records alone. That works for only one
    // file, because the node's first new record makes it drop those that are over 30 days old.
    let nested = recorded.nfs_handles.iter().find(|file| file.path == "plans/Büro.txt").expect("the client has seen it");
    assert_eq!(client.read(&nested.handle, NO_OPEN), "The data of plans/Büro.txt");

    for file in &recorded.nfs_handles {
        assert_eq!(client.look_up(&format!("projects/{}", file.path)), file.handle, "{}", file.path);
        assert_eq!(client.file_id(&file.handle), file.id, "{}", file.path);
    }
    assert!(!recorded.nfs_opens.is_empty(), "the recording has left no open");
    for open in &recorded.nfs_opens {
        assert_eq!(client.look_up(&format!("projects/{}", open.path)), open.handle, "{}", open.path);
        let state = open.state.as_slice().try_into().expect("a stateid has 16 bytes");
        assert_eq!(client.read(&open.handle, state), format!("The data of {}", open.path));
    }
}

fn assert_catalog(fixture: &Fixture) {
    let catalog = answer(fixture, &["export"]);
    let carol_sid = "S-1-5-21-4246547680-3627248680-2117181966-2704147781";
    assert_eq!(catalog["user"], json!([{"name": "carol", "sid": carol_sid, "uid": CAROL_UID, "gid": 1003, "groups": ["staff"]}]));
    assert_eq!(catalog["group"], json!([{"name": "staff", "sid": "S-1-5-21-1-2-3-2001", "gid": 2001}]));
    let projects = &catalog["share"][0];
    assert_eq!(projects["name"], "projects");
    assert_eq!(projects["id"], 1001);
    assert_eq!(projects["path"], "/proc/self/cwd/shares/projects");
    assert_eq!(projects["comment"], "Our work");
    assert_eq!(projects["nfs"], json!(["127.0.0.0/8"]));

    // Only her group gives carol the right to read this file.
    let mut carol = log_on(fixture, "carol", "projects");
    let report = carol.open("report.txt").expect("the ACL admits the group staff");
    assert_eq!(carol.read(report.file_id), "The data of report.txt");
}

fn assert_share(fixture: &Fixture, share: &str) {
    let files: Vec<&File> = fixture.recorded.files.iter().filter(|file| file.share == share).collect();
    assert!(files.len() >= 4, "the recording has stored too little in {share}");

    // The ACLs name alice by the SID that the old program has derived from her name.
    let mut alice = log_on(fixture, "alice", share);
    let mut bob = log_on(fixture, "bob", share);
    // Windows drops a server whose GUID changes, so the oldest clusters keep their common one.
    assert_eq!(alice.server_guid == *b"tenure smb front", fixture.recorded.rule_level < OWN_GUID_LEVEL);
    for file in files {
        let name = format!("{share}/{}", file.path);
        assert_eq!(bob.open(&file.path).err(), Some(NtStatus::ACCESS_DENIED), "{name}");

        let opened = alice.open(&file.path).unwrap_or_else(|status| panic!("{name} gets {status}"));
        assert_eq!(opened.attributes.bits(), file.attributes, "{name}");
        assert_eq!(opened.creation_time.0, file.created, "{name}");
        assert_eq!(alice.security_descriptor(opened.file_id), file.security, "{name}");
        assert_eq!(extended_attributes(&mut alice, opened.file_id), file.extended, "{name}");
        if let Some(data) = &file.data {
            assert_eq!(&alice.read(opened.file_id), data, "{name}");
        }
        if fixture.recorded.rule_level > LAST_LEVEL_WITH_OTHER_IDS {
            assert_eq!(alice.information(opened.file_id, INTERNAL_INFORMATION), Ok(file.id.to_le_bytes().to_vec()), "{name}");
        }
        alice.close(opened.file_id);

        for (stream, data) in &file.streams {
            let opened = alice.open(&format!("{}:{stream}", file.path));
            let opened = opened.unwrap_or_else(|status| panic!("{name}:{stream} gets {status}"));
            assert_eq!(&alice.read(opened.file_id), data, "{name}:{stream}");
            alice.close(opened.file_id);
        }
    }
}

/// Decodes a list of `FILE_FULL_EA_INFORMATION` (MS-FSCC 2.4.15).
fn extended_attributes(client: &mut SmbClient, file_id: FileId) -> BTreeMap<String, String> {
    let list = match client.information(file_id, FULL_EA_INFORMATION) {
        Err(NtStatus::NO_EAS_ON_FILE) => return BTreeMap::new(),
        list => list.expect("the extended attributes can be read"),
    };
    let mut attributes = BTreeMap::new();
    let mut entry = list.as_slice();
    loop {
        let next = u32::from_le_bytes([entry[0], entry[1], entry[2], entry[3]]);
        let name_length = usize::from(entry[5]);
        let value_length = usize::from(u16::from_le_bytes([entry[6], entry[7]]));
        let name = String::from_utf8_lossy(&entry[8..][..name_length]);
        // A zero byte ends the name.
        let value = String::from_utf8_lossy(&entry[8 + name_length + 1..][..value_length]);
        attributes.insert(name.into_owned(), value.into_owned());
        if next == 0 {
            return attributes;
        }
        entry = &entry[next as usize..];
    }
}
