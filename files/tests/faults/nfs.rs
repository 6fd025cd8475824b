//! The session of an NFS client. It calls the file service as the operations in `nfs/src/compound` do.

use std::sync::Arc;
use std::time::Duration;

use files::posix::{Inode, OpenRequest};
use files::{AccessMask, Caller, Error, Name, Open, PosixOpen, Result, Service, Share, ShareAccess, WriteAt};
use identity::auth::{ServerNames, Users};
use identity::{Accounts, Token};
use lease::{ClientGuid, ConnectionId, CreateGuid, LastingOpen};

use crate::PATIENCE;
use crate::front::data_of;
use crate::history::{Answer, Request};
use crate::model::FILE_BYTES_MAX;

/// The error for a request about an open that the client does not have.
pub(crate) const NO_OPEN: &str = "the client has no open";
/// No open expires while the test waits for a node.
const LEASE_TIME: Duration = PATIENCE.saturating_mul(2);

enum Held {
    Open(Arc<Open>),
    /// The node has taken the open over, and has not opened its file yet.
    TakenOver(LastingOpen),
}

pub(crate) struct Session {
    caller: Caller<'static>,
    share: Arc<Share>,
    /// The names of the client's opens begin with this number.
    client: u64,
    held: Option<Held>,
}

fn name_of_open(client: u64, number: u64) -> CreateGuid {
    CreateGuid::from_u128(u128::from(client) << 64 | u128::from(number))
}

impl Session {
    /// Starts the client's session, and takes over the open that it has from an earlier one.
    pub(crate) async fn start(
        service: &Arc<Service>,
        share: &Arc<Share>,
        (client, connection): (u64, ConnectionId),
    ) -> Option<Session> {
        let share = share.for_posix(Accounts { names: &ServerNames::new("model"), users: &Users::default(), domain: None })?;
        let (guid, names) = (ClientGuid::from_u128(client.into()), (name_of_open(client, 0), name_of_open(client, u64::MAX)));
        let previous = service.holdings(guid, names, None).await.ok()?.opens.iter().find_map(|open| open.session);
        let session = service.start_session((guid, connection), "nfs:model", previous, None).await.ok()?;
        let mut opens = service.holdings(guid, names, None).await.ok()?.opens;
        opens.sort_by_key(|open| open.id);
        for open in &opens {
            service.take_over(session, open).await.ok()?;
        }
        let held = opens.pop().map(Held::TakenOver);
        // The client has given these up, after a close that has failed.
        for open in opens {
            service.close_unused(session, open.id).await.ok()?;
        }
        let caller = Caller::silent(Arc::clone(service), session, Arc::new(Token::anonymous()), files::Request::of_node());
        Some(Session { caller, share, client, held })
    }

    pub(crate) async fn carry_out(&mut self, request: Request) -> Result<Answer> {
        let (both, all) = (AccessMask::READ_DATA | AccessMask::WRITE_DATA, ShareAccess::READ | ShareAccess::WRITE);
        if request.needs_file() && self.held.is_none() {
            return Ok(Answer::Failed(NO_OPEN.to_owned()));
        } else if !request.needs_file() {
            // The client has missed the answer to an OPEN if it still has one.
            self.close().await.ok();
        }
        match request {
            Request::Create(path) => return self.create(&path, self.request(both, all)).await,
            Request::Open(path) => self.open(&path, self.request(both, all)).await?,
            Request::OpenAlone(path) => self.open(&path, self.request(both, ShareAccess::empty())).await?,
            Request::OpenToRead(path) => self.open(&path, self.request(AccessMask::READ_DATA, all)).await?,
            Request::Write(offset, letter) => {
                // The client asks for UNSTABLE.
                let (at, is_synced) = (WriteAt::Offset(offset as u64), self.share.config().continuously_available);
                self.file().await?.write(&mut self.caller, at, letter.to_string().into(), is_synced).await?;
            }
            Request::SetEnd(end) => self.file().await?.set_end(&mut self.caller, end as u64).await?,
            Request::Read => return self.read(0, 2 * FILE_BYTES_MAX).await,
            Request::ReadByte(offset) => return self.read(offset, 1).await,
            Request::Size => {
                let size = self.inode().await?.attributes(&mut self.caller).await?.stat.size;
                return Ok(Answer::Size(size.try_into().expect("files are small")));
            }
            // This is COMMIT.
            Request::Flush => self.file().await?.sync(&mut self.caller).await?,
            Request::Rename(_) => unreachable!("a rename of NFS always replaces"),
            Request::Replace(path) => {
                let (folder, name) = self.place(&path).await?;
                self.named().await?.rename(&mut self.caller, &folder, name).await?;
            }
            Request::Delete => {
                let removed = async { self.named().await?.remove(&mut self.caller).await }.await;
                removed.and(self.close().await)?;
            }
            Request::Close => self.close().await?,
            Request::List(folder) => return self.list(&folder).await,
        }
        Ok(Answer::Done)
    }

    /// An open of NFS never denies deleting.
    fn request(&self, access: AccessMask, shared: ShareAccess) -> OpenRequest {
        let lasting = Some((name_of_open(self.client, rand::random()), LEASE_TIME));
        OpenRequest { access, share_access: shared | ShareAccess::DELETE, posix: PosixOpen { lasting, ..PosixOpen::default() } }
    }

    /// Looks a folder up, and finds it again by its id, as a later request with its handle would.
    async fn folder(&mut self, name: &str) -> Result<Inode> {
        let top = self.share.top_inode(&mut self.caller).await?;
        let id = top.lookup(&mut self.caller, Name::exact(name.as_bytes())?).await?.id();
        self.share.inode(&mut self.caller, id).await
    }

    async fn place(&mut self, path: &str) -> Result<(Inode, Name)> {
        let (folder, name) = path.split_once('\\').expect("each file lies in a folder");
        Ok((self.folder(folder).await?, Name::exact(name.as_bytes())?))
    }

    async fn create(&mut self, path: &str, request: OpenRequest) -> Result<Answer> {
        let (folder, name) = self.place(path).await?;
        if folder.look_for(&mut self.caller, &name).await?.is_some() {
            return Ok(Answer::Exists);
        }
        self.held = Some(Held::Open(folder.create(&mut self.caller, &name, true, request).await?.open));
        Ok(Answer::Done)
    }

    async fn open(&mut self, path: &str, request: OpenRequest) -> Result<()> {
        let (folder, name) = self.place(path).await?;
        let inode = folder.lookup(&mut self.caller, name).await?;
        self.held = Some(Held::Open(inode.open(&mut self.caller, request).await?));
        Ok(())
    }

    /// The client's open. The node finds the file of one that it has taken over by its id.
    async fn file(&mut self) -> Result<Arc<Open>> {
        let open = match self.held.as_ref().expect("the client has a file open") {
            Held::Open(open) => Arc::clone(open),
            Held::TakenOver(open) => {
                let inode = self.share.inode(&mut self.caller, open.file.file).await?;
                inode.resume(open.id, AccessMask::from_bits_retain(open.access.0))?
            }
        };
        self.held = Some(Held::Open(Arc::clone(&open)));
        Ok(open)
    }

    async fn inode(&mut self) -> Result<Inode> {
        self.file().await?.inode_in(&self.share).ok_or(Error::Unavailable)
    }

    /// The open file under the name that it has now. RENAME and REMOVE do not go through an open.
    async fn named(&mut self) -> Result<Inode> {
        let id = self.inode().await?.id();
        self.share.inode(&mut self.caller, id).await
    }

    async fn read(&mut self, offset: usize, count: usize) -> Result<Answer> {
        Ok(data_of(&self.file().await?.read(&mut self.caller, offset as u64, count, Vec::new).await?.0))
    }

    async fn close(&mut self) -> Result<()> {
        match self.held.take() {
            Some(Held::Open(open)) => open.close(&mut self.caller).await,
            Some(Held::TakenOver(open)) => self.caller.service.close_unused(self.caller.session, open.id).await,
            None => Ok(()),
        }
    }

    async fn list(&mut self, folder: &str) -> Result<Answer> {
        let folder = self.folder(folder).await?;
        let names = folder.names(&mut self.caller).await?;
        let found = folder.list(&mut self.caller, names.clone(), true).await?;
        Ok(Answer::Names(names.iter().zip(found).filter_map(|(name, found)| found.map(|_| name.as_str().to_owned())).collect()))
    }
}
