//! The workload `metadata`: clients set the ACLs of a file and of a folder, a creation time and a size, while others look.

use smb_wire::wire::create::{AccessMask, CreateOptions};

use super::super::actor::{Actor, Answer, Expected, Failed, RETRY_AFTER, is_refused, outcome};
use super::super::client::{Client, Protocol};
use super::super::event::What;
use super::super::pace::{LONG, Poke, Steps};
use super::super::smb::{Facts, Opening, Smb};
use super::{Probe, Work, surely};

const FACTS: &str = "meta/facts";
const TIME: &str = "meta/facts/time";
const SIZE: &str = "meta/facts/size";
/// A FILETIME, and its ticks in a second. A creation time is so many seconds later as its version says.
const YEAR_2001: u64 = 126_227_808_000_000_000;
const SECOND: u64 = 10_000_000;
/// The SID of the entry that tells an ACL's version, without its last number: S-1-5-21-9-9-9.
const MARK: [u8; 24] = [1, 5, 0, 0, 0, 0, 0, 5, 21, 0, 0, 0, 9, 0, 0, 0, 9, 0, 0, 0, 9, 0, 0, 0];
const EVERYONE: [u8; 12] = [1, 1, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0];
const SHUT_OUT: Expected = &["ACCESS_DENIED", "ACCESS"];

/// The ACL of `path` decides if strangers may read `opened`.
#[derive(Clone, Copy)]
struct Guard {
    path: &'static str,
    opened: &'static str,
}

/// The creation time of one file, and the size of another.
#[derive(Clone)]
struct TimeAndSize;

enum Attribute {
    /// `open` says that the last ACL has let everyone read.
    Acl {
        path: &'static str,
        owner: Vec<u8>,
        open: bool,
    },
    Time,
    Size,
}

pub(super) async fn add(work: &mut Work) -> Answer {
    let guards = [Guard { path: "meta/file", opened: "meta/file" }, Guard { path: "meta/guarded", opened: "meta/guarded/below" }];
    work.make_folders(&["meta", "meta/guarded", FACTS]).await?;
    for path in [guards[0].opened, guards[1].opened, TIME, SIZE] {
        work.make_file(path, 1).await?;
    }
    let owner = surely!(async {
        work.setup.open(TIME, with_access(AccessMask::READ_CONTROL)).await?;
        let owner = work.setup.owner().await?;
        work.setup.close().await.map(|()| owner)
    })?;
    for (node, guard) in guards.into_iter().enumerate() {
        let stranger = |node| {
            let mut client = Client::watcher(&work.world, Protocol::Smb, "stranger", node, SHUT_OUT);
            client.actor().is_stranger = true;
            client
        };
        let mut watchers: Vec<Client> = (0..work.world.nodes()).map(stranger).collect();
        watchers.push(Client::watcher(&work.world, Protocol::Smb, "acl-reader", node + 1, &[]));
        watchers.push(work.client(Protocol::Nfs, "stranger", 2, SHUT_OUT));
        let poke = work.observe("a watcher of an ACL", watchers, &guard);
        add_setter(work, Attribute::Acl { path: guard.path, owner: owner.clone(), open: false }, node, poke).await?;
    }
    let watchers = work.all_watchers("stat", &[]);
    let poke = work.observe("a watcher of a time and a size", watchers, &TimeAndSize);
    add_setter(work, Attribute::Time, 2, poke.clone()).await?;
    add_setter(work, Attribute::Size, 0, poke).await
}

/// Opens a file or a folder with only these rights.
fn with_access(access: AccessMask) -> Opening {
    Opening { access, options: CreateOptions::empty(), ..Opening::READ }
}

/// What the history calls an attribute of a path, apart from its data.
fn key(path: &str) -> String {
    format!("{path}.#attribute")
}

async fn add_setter(work: &mut Work, mut attribute: Attribute, node: usize, poke: Poke) -> Answer {
    let mut smb = Smb::new(Actor::new(&work.world, "smb-setter", node, &[]));
    surely!(attribute.set(&mut smb))?;
    work.spawn("a client that sets an attribute", |steps| attribute.repeat(steps, smb, poke));
    Ok(())
}

impl Attribute {
    async fn repeat(mut self, mut steps: Steps, mut smb: Smb, poke: Poke) {
        while steps.next(LONG).await {
            steps.ended(&self.set(&mut smb).await);
            poke.send();
        }
    }

    async fn set(&mut self, smb: &mut Smb) -> Answer {
        let (path, access) = match self {
            Attribute::Acl { path, .. } => (*path, AccessMask::READ_CONTROL | AccessMask::WRITE_DAC),
            Attribute::Time => (TIME, AccessMask::READ_ATTRIBUTES | AccessMask::WRITE_ATTRIBUTES),
            Attribute::Size => (SIZE, Opening::WRITE.access),
        };
        smb.open(path, with_access(access)).await?;
        let (version, begun) = (smb.actor.unique(), smb.actor.now());
        let set = match self {
            Attribute::Acl { owner, open, .. } => {
                *open = !*open;
                let set = smb.set_acl(&descriptor(owner, *open, version)).await;
                smb.actor.note(begun, &key(path), What::Permitted { open: *open, outcome: outcome(&set) });
                set
            }
            Attribute::Time => smb.set_creation_time(YEAR_2001 + version * SECOND).await,
            Attribute::Size => smb.set_size(version).await,
        };
        smb.actor.note(begun, &key(path), What::Wrote { version, outcome: outcome(&set) });
        smb.close().await.ok();
        set
    }
}

/// A security descriptor (MS-DTYP 2.4.6). The owner may do everything, everyone may read if it is `open`, and a last entry has the version.
fn descriptor(owner: &[u8], open: bool, version: u64) -> Vec<u8> {
    let short = |number: usize| u16::try_from(number).expect("an ACL is short").to_le_bytes();
    // Each entry allows its rights, and files and folders inherit it.
    let entry = |mask: u32, sid: &[u8]| [&[0, 3], &short(8 + sid.len())[..], &mask.to_le_bytes(), sid].concat();
    let mut entries = vec![entry(0x001f_01ff, owner)];
    entries.extend(open.then(|| entry(0x0012_00a9, &EVERYONE)));
    entries.push(entry(0x80, &[&MARK, &version.to_le_bytes()[..4]].concat()));
    // The descriptor is self-relative, and has only a protected DACL, which begins at byte 20.
    let head = [&[1, 0, 0x04, 0x90][..], &[0; 12], &20_u32.to_le_bytes()].concat();
    let body = entries.concat();
    [&head[..], &[2, 0], &short(8 + body.len()), &short(entries.len()), &[0, 0], &body].concat()
}

fn version_of(descriptor: &[u8]) -> Option<u64> {
    let at = descriptor.windows(MARK.len()).position(|bytes| bytes == MARK)?;
    Some(u32::from_le_bytes(*descriptor[at + MARK.len()..].first_chunk()?).into())
}

impl Probe for Guard {
    async fn look(&self, client: &mut Client, _: bool) -> Answer {
        let begun = client.actor().now();
        let what = if let Some(smb) = client.as_smb().filter(|smb| !smb.actor.is_stranger) {
            smb.open(self.path, with_access(AccessMask::READ_CONTROL)).await?;
            smb.acl().await.map(|descriptor| What::Queried { version: version_of(&descriptor) })
        } else {
            let opened = client.open(self.opened, Opening::READ).await;
            if is_refused(&opened, SHUT_OUT) {
                Ok(What::Admitted { open: false })
            } else {
                opened.map(|()| What::Admitted { open: true })
            }
        };
        let noted = what.map(|what| client.actor().note(begun, &key(self.path), what));
        client.close().await;
        noted
    }
}

impl Probe for TimeAndSize {
    async fn look(&self, client: &mut Client, _: bool) -> Answer {
        let begun = client.actor().now();
        let noted = Box::pin(facts(client)).await.map(|found| {
            for (path, Facts { created, size }) in found {
                let version = if path == SIZE { Some(size) } else { created.checked_sub(YEAR_2001).map(|ticks| ticks / SECOND) };
                client.actor().note(begun, &key(&path), What::Queried { version });
            }
        });
        client.close().await;
        noted
    }
}

/// SMB learns the attributes from a listing or an open, and NFS asks for the size.
async fn facts(client: &mut Client) -> Answer<Vec<(String, Facts)>> {
    let Some(smb) = client.as_smb() else {
        client.open(SIZE, Opening::READ).await?;
        return Ok(vec![(SIZE.to_owned(), Facts { created: 0, size: client.size().await? })]);
    };
    if smb.actor.one_in(3) {
        smb.open(FACTS, Opening::FOLDER).await?;
        return Ok(smb.entries().await?.into_iter().map(|(name, facts)| (format!("{FACTS}/{name}"), facts)).collect());
    }
    let path = if smb.actor.one_in(2) { TIME } else { SIZE };
    let opening = if smb.actor.one_in(2) { Opening::LOOK } else { Opening::READ };
    smb.open(path, opening).await?;
    Ok(vec![(path.to_owned(), smb.facts())])
}
