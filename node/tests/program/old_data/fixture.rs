//! Unpacks an archive of `node/tests/fixtures`, and runs today's program on it.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use lease::RULE_LEVEL;
use serde::{Deserialize, Deserializer};
use tenure_lab::local::{free_addresses, quoted};

use crate::common::{Nodes, err, out, run, tenure, until};

/// From this rule level on, a share stores the ids of its files. Before, an id was the file's inode
/// number and time of birth, which no archive keeps.
pub(super) const STORED_IDS_LEVEL: u32 = 4;
/// The recorded certificates last for 3,640 days. No release issues one for over ten years.
const CERTIFICATES_USED_FOR: Duration = Duration::from_secs(3_600 * 24 * 60 * 60);

/// The data and the handles that clients had on the old program.
#[derive(Deserialize)]
pub(super) struct Recorded {
    pub(super) rule_level: u32,
    /// In seconds since 1970.
    certificates_issued: u64,
    pub(super) shares: Vec<String>,
    pub(super) files: Vec<File>,
    pub(super) smb_client: String,
    pub(super) smb_opens: Vec<SmbOpen>,
    /// The id that the old program has given the NFS client.
    #[serde(deserialize_with = "from_hex")]
    pub(super) nfs_client: Vec<u8>,
    pub(super) nfs_handles: Vec<NfsHandle>,
    pub(super) nfs_opens: Vec<NfsOpen>,
}

/// A file or a folder, as an SMB client has seen it.
#[derive(Deserialize)]
pub(super) struct File {
    pub(super) share: String,
    pub(super) path: String,
    /// None for a folder.
    pub(super) data: Option<String>,
    pub(super) attributes: u32,
    pub(super) created: u64,
    #[serde(deserialize_with = "from_hex")]
    pub(super) security: Vec<u8>,
    pub(super) streams: BTreeMap<String, String>,
    pub(super) extended: BTreeMap<String, String>,
    pub(super) id: u64,
}

/// A persistent open in the share `office`, with an RWH lease and a lock.
#[derive(Deserialize)]
pub(super) struct SmbOpen {
    pub(super) path: String,
    pub(super) lease_key: String,
    pub(super) create_guid: String,
    #[serde(deserialize_with = "from_hex")]
    pub(super) file_id: Vec<u8>,
}

/// A file or a folder in the share `projects`, as an NFS client has seen it.
#[derive(Deserialize)]
pub(super) struct NfsHandle {
    pub(super) path: String,
    #[serde(deserialize_with = "from_hex")]
    pub(super) handle: Vec<u8>,
    pub(super) id: u64,
}

/// An open in the share `projects`, with a lock.
#[derive(Deserialize)]
pub(super) struct NfsOpen {
    pub(super) path: String,
    #[serde(deserialize_with = "from_hex")]
    pub(super) handle: Vec<u8>,
    #[serde(deserialize_with = "from_hex")]
    pub(super) state: Vec<u8>,
}

fn from_hex<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    let text = String::deserialize(deserializer)?;
    data_encoding::HEXLOWER_PERMISSIVE.decode(text.as_bytes()).map_err(serde::de::Error::custom)
}

/// An unpacked archive, and the one node that runs on it.
pub(super) struct Fixture {
    pub(super) nodes: Nodes,
    pub(super) recorded: Recorded,
    pub(super) smb_address: String,
    pub(super) nfs_address: String,
}

impl Fixture {
    /// Configures the node with the archive's data, certificates and users, but does not start it.
    pub(super) fn unpack(archive: &Path) -> Fixture {
        let mut nodes = Nodes::configured(1);
        let mut tar = Command::new("tar");
        tar.args(["--xattrs", "--xattrs-include=user.*", "--no-same-owner", "-xpf"]).arg(archive);
        let unpacked = tar.current_dir(nodes.folder.path()).output().expect("GNU tar is installed");
        assert!(unpacked.status.success(), "{}", err(&unpacked));

        let recorded = fs::read(nodes.folder.path().join("recorded.json")).expect("the archive has it");
        let recorded = serde_json::from_slice(&recorded).expect("the recorder has written it");
        let addresses = free_addresses(3).expect("free ports");
        "nas".clone_into(&mut nodes.cluster);
        nodes.addresses.insert(1, addresses[0].to_string());
        let mut fixture = Fixture { nodes, recorded, smb_address: addresses[1].to_string(), nfs_address: addresses[2].to_string() };
        fixture.configure(Some(&fixture.path("tls")));
        if fixture.recorded.rule_level < STORED_IDS_LEVEL {
            fixture.link_streams_to_new_inodes();
        }
        let issued = UNIX_EPOCH + Duration::from_secs(fixture.recorded.certificates_issued);
        if !(issued..issued + CERTIFICATES_USED_FOR).contains(&SystemTime::now()) {
            fixture.issue_certificate("node/n1", "tls");
            fixture.issue_certificate("admin", "tls/operator");
        }
        fixture
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.nodes.folder.path().join(name)
    }

    /// Replaces a certificate with one that today's program signs with the old authority's key.
    pub(super) fn issue_certificate(&self, role: &str, folder: &str) {
        let [authority, folder] = ["authority", folder].map(|name| self.path(name).display().to_string());
        let issued = run(&["cert", "issue", "--authority", &authority, "--out", &folder, role]);
        assert!(issued.status.success(), "{}", err(&issued));
    }

    /// Writes the node's configuration, with this folder of certificates or without TLS.
    pub(super) fn configure(&mut self, tls: Option<&Path>) {
        self.nodes.operator = tls.map(|tls| tls.join("operator"));
        let members = self.nodes.members();
        let tls = tls.map(|tls| format!("tls = {}", quoted(tls.display()))).unwrap_or_default();
        let [shares, office, users] = ["shares", "shares/office", "users"].map(|name| quoted(self.path(name).display()));
        let Fixture { smb_address, nfs_address, .. } = &self;
        let rest = format!(
            r#"{members}{tls}
            share_roots = [{shares}]
            segment = "4MiB"

            [smb]
            listen = "{smb_address}"
            users = {users}

            [nfs]
            listen = "{nfs_address}"
            privileged_port = false
            lease_time = "5m"

            [[share]]
            id = 1
            name = "office"
            path = {office}
            continuously_available = true
            "#
        );
        self.nodes.configure(1, &rest);
    }

    /// Starts the node, and waits until it follows today's rules.
    pub(super) fn start(&mut self) {
        let mut serve = self.nodes.serve(1, tenure());
        // The catalog's shares lie below `/proc/self/cwd`, so that their paths hold in any folder.
        serve.current_dir(self.nodes.folder.path());
        (*self.nodes).start(1, serve).expect("the node starts");
        until("today's rules", || {
            assert_eq!(self.nodes.next_ended(), None, "the node has ended");
            let checked = self.nodes.operate(&["upgrade", "check"]);
            out(&checked).contains(&format!("level {RULE_LEVEL};")).then_some(())
        });
    }

    /// Makes the share look as if the old program had written it here. That program has named each
    /// folder of streams after the inode number and the time of birth of their file.
    fn link_streams_to_new_inodes(&self) {
        let streams = self.path("shares/office/.tenure/streams");
        let entries = fs::read_dir(&streams).expect("the share has streams");
        let old_names: Vec<String> = entries.map(|entry| entry.expect("an entry").file_name().display().to_string()).collect();
        for file in self.recorded.files.iter().filter(|file| !file.streams.is_empty()) {
            // That program has shown clients the inode number as the file's id.
            let old_inode = format!("{:016x}", file.id.swap_bytes());
            let old_name = old_names.iter().find(|name| name.starts_with(&old_inode)).expect("the file has streams");
            let new = self.path("shares/office").join(&file.path).metadata().expect("the file is unpacked");
            let born = new.created().expect("the file system has times of birth");
            let born = born.duration_since(UNIX_EPOCH).expect("it is after 1970").as_nanos();
            let born = u64::try_from(born).expect("it is before 2554");
            let new_name = format!("{:016x}{:016x}", new.ino().swap_bytes(), born.swap_bytes());
            fs::rename(streams.join(old_name), streams.join(new_name)).expect("the folder is renamed");
        }
    }
}
