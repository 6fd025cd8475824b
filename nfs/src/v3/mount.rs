//! The MOUNT program (RFC 1813, 5). It turns a path into a handle, and lists the exports.

use std::sync::Arc;

use files::posix::FileType;
use files::{Audited, Caller, ShareSpec};

use super::Undecodable;
use super::attributes::encoded_handle;
use super::serving::{Attempt, Incoming, Task};
use crate::entries::{self, name_of};
use crate::handle::FileHandle;
use crate::namespace::{self, Path};
use crate::onc::AUTH_SYS;
use crate::status::{Result, Status};
use crate::xdr::{Reader, Writer};

const PATH_BYTES_MAX: usize = 1024;

#[derive(Debug)]
pub(crate) enum Query {
    Mount(Path),
    /// DUMP. The nodes keep no list of mounts, because clients that crash never leave it.
    Mounts,
    /// UMNT and UMNTALL.
    Unmount,
    Exports,
}

/// A folder that a client wants to mount.
struct Wanted<'a> {
    share: Arc<ShareSpec>,
    /// The names below the share's top.
    below: &'a [Vec<u8>],
}

impl Query {
    pub(super) fn decode(procedure: u32, from: &mut Reader) -> std::result::Result<Query, Undecodable> {
        Ok(match procedure {
            1 => Query::Mount(namespace::path_of(&from.bytes(PATH_BYTES_MAX)?)),
            2 => Query::Mounts,
            3 | 4 => Query::Unmount,
            5 => Query::Exports,
            _ => return Err(Undecodable::Procedure),
        })
    }

    /// The results. None if the client has to ask again, for which MOUNT has no status.
    pub(super) async fn answer(&self, call: &Incoming) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        match self {
            Query::Mount(path) => match mount(call, path).await {
                Ok(handle) => out.u32(0).bytes(&handle).count(1).u32(AUTH_SYS),
                Err(Status::DELAY) => return None,
                Err(status @ (Status::NOENT | Status::ACCESS | Status::NOTDIR | Status::NAMETOOLONG)) => out.u32(status.0),
                Err(Status::BADNAME) => out.u32(Status::INVAL.0),
                Err(_) => out.u32(Status::IO.0),
            },
            Query::Mounts => out.flag(false),
            Query::Unmount => &mut out,
            Query::Exports => list_exports(call, &mut out),
        };
        Some(out)
    }
}

async fn mount(call: &Incoming, path: &Path) -> Result<Vec<u8>> {
    let client = call.peer.client;
    if let Some(why) = call.life.refusal_of(client) {
        tracing::info!(%client, "refusing an NFS client: {why}");
    }
    let view = call.life.view_of(client);
    // The innermost share comes first.
    let shares = (0..=path.len())
        .rev()
        .filter_map(|length| Some(Wanted { share: view.any_share_at(&path[..length])?, below: &path[length..] }));
    let mut shares: Vec<Wanted<'_>> = shares.collect();
    let exported = shares.iter().position(|wanted| wanted.share.exports_to(client.ip()));
    if shares.is_empty() {
        // A stranger must not learn which paths exist.
        return Err(if call.life.exports_any_to(client) { Status::NOENT } else { Status::ACCESS });
    }
    let handle = call.serve(&shares.swap_remove(exported.unwrap_or(0))).await?;
    call.life.end_warning_of(client.ip());
    encoded_handle(handle)
}

impl Task for Wanted<'_> {
    type Output = FileHandle;

    fn share(&self) -> Result<u64> {
        Ok(self.share.share.get())
    }

    fn is_for_any_user(&self) -> bool {
        self.below.is_empty()
    }

    fn audited(&self, _: &Attempt<'_>) -> Audited {
        Audited { action: "connect", path: String::from_utf8_lossy(&self.below.join(&b'\\')).into_owned(), to: None }
    }

    async fn run(&self, attempt: &mut Attempt<'_>, caller: &mut Caller<'_>) -> Result<FileHandle> {
        let mut folder = attempt.share.top_inode(caller).await?;
        for name in self.below {
            folder = entries::look_up(caller, &folder, &name_of(name)?).await?;
            Status::NOTDIR.when(folder.file_type() != FileType::Folder)?;
        }
        Ok(FileHandle::of(&folder))
    }
}

/// Appends the shares that the client can mount with NFS 3, each with its networks.
fn list_exports<'a>(call: &Incoming, out: &'a mut Vec<u8>) -> &'a mut Vec<u8> {
    let shares = call.life.shares.iter().map(|slot| slot.config());
    for share in shares.filter(|share| share.nfs3 && share.browseable && share.exports_to(call.peer.client.ip())) {
        let by_name = [format!("/{}", share.name)];
        for path in if share.nfs_paths.is_empty() { &by_name[..] } else { &share.nfs_paths } {
            out.flag(true).bytes(path.as_bytes());
            for network in &share.nfs {
                out.flag(true).bytes(network.to_string().as_bytes());
            }
            out.flag(false);
        }
    }
    out.flag(false)
}
