//! The steps that each request on a share takes: admission, the machine's session, tries while the
//! cluster is busy, the audit log and the metrics.

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use files::posix::{FileType, Inode};
use files::{Audited, Caller, Departure, Needs, NfsSecurity, NoRoom, Progress, Share, ShareSpec, Waiter, waits};
use lease::{FileKey, NfsRequest, RequestKey};
use tokio_util::sync::CancellationToken;

use super::machine::Machine;
use crate::audit::{self, Sender};
use crate::connection::Peer;
use crate::credential::Credential;
use crate::entries::stale;
use crate::handle::FileHandle;
use crate::life::Life;
use crate::status::{Result, Status};

/// How long a request waits for other clients, and for the cluster. libnfs does not try again after
/// JUKEBOX, but gives its program an error.
const WAIT_MAX: Duration = Duration::from_secs(120);
/// That time for a request whose client asks again anyway.
const SHORT_WAIT: Duration = Duration::from_secs(5);
const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// A call, without its arguments.
#[derive(Debug)]
pub(super) struct Incoming {
    pub(super) life: Arc<Life>,
    pub(super) peer: Arc<Peer>,
    pub(super) credential: Arc<Credential>,
    pub(super) xid: u32,
    pub(super) hash: u64,
}

/// A request on a share.
pub(super) trait Task: Sync {
    type Output: Send;

    /// The id of the share.
    fn share(&self) -> Result<u64>;

    /// True if the table remembers the request's change, so that it happens once.
    fn has_key(&self) -> bool {
        false
    }

    /// True if `allow` and `deny` do not apply to this request. Root has to mount the share.
    fn is_for_any_user(&self) -> bool {
        false
    }

    /// True if each client asks again when it is told to.
    fn client_retries_on_delay(&self) -> bool {
        false
    }

    /// The request for the audit log, if it is refused before the file service has named it.
    fn audited(&self, attempt: &Attempt<'_>) -> Audited;

    fn run(&self, attempt: &mut Attempt<'_>, caller: &mut Caller<'_>) -> impl Future<Output = Result<Self::Output>> + Send;
}

/// One try of a request.
pub(super) struct Attempt<'a> {
    pub(super) call: &'a Incoming,
    pub(super) machine: &'a Arc<Machine>,
    pub(super) share: Arc<Share>,
    /// The files that the try has found by their handles.
    found: Vec<Inode>,
}

/// Collects the file service's reports of one try.
#[derive(Debug, Default)]
struct AttemptWaiter {
    audited: Vec<Audited>,
    no_room: Option<NoRoom>,
}

impl Waiter for AttemptWaiter {
    fn note(&mut self, progress: Progress<'_>) {
        if let Progress::Audited(audited) = progress {
            self.audited.push(audited);
        } else if let Progress::NoRoom(cause) = progress {
            self.no_room = Some(cause);
        }
    }
}

impl Incoming {
    /// The name under which the table remembers the request.
    pub(super) fn request(&self) -> NfsRequest {
        NfsRequest::new(lease::nfs3::sender(self.peer.client.ip()), self.hash)
    }

    pub(super) fn sender(&self) -> Sender<'_> {
        Sender { shares: &self.life.shares, user: &self.credential, address: self.peer.client, home: None }
    }

    /// Fails unless a share serves this client with NFS 3 now.
    fn check_share(&self, share: &ShareSpec) -> Result<()> {
        let is_admitted = self.life.admits(share, self.peer.client) && share.nfs_security == NfsSecurity::Sys;
        if is_admitted && share.nfs3 {
            return Ok(());
        }
        if is_admitted {
            self.life.warn_of_nfs3(self.peer.client.ip(), Some(share));
        }
        self.sender().log_refused_connect(share, Status::ACCESS);
        Err(Status::ACCESS)
    }

    /// The machine of a request on a share. A refused sender gets none, and so costs no memory.
    pub(super) fn machine_for(&self, task: &impl Task) -> Result<Arc<Machine>> {
        let share = self.life.shares.with_id(task.share()?).ok_or(Status::STALE)?;
        self.check_share(&share.config())?;
        self.life.machine_at(self.peer.client.ip(), self.peer.server)
    }

    /// Carries a request out. DELAY means that the client has to try later.
    pub(super) async fn serve<T: Task>(&self, task: &T) -> Result<T::Output> {
        let begun = Instant::now();
        let cancel = self.peer.hurry.child_token();
        let limit = async {
            tokio::time::sleep(SHORT_WAIT).await;
            while !task.client_retries_on_delay() && self.peer.is_open() && begun.elapsed() < WAIT_MAX {
                tokio::time::sleep(SHORT_WAIT).await;
            }
            cancel.cancel();
            std::future::pending().await
        };
        let mut machine = None;
        let (done, waits) = {
            let tries = pin!(self.try_until(task, &cancel, &mut machine));
            tokio::select! {
                biased;
                done = waits::measured(tries) => done,
                done = limit => done,
            }
        };
        let status = done.as_ref().err().copied().unwrap_or(Status::OK);
        if let Some(machine) = machine
            && let Some(slot) = self.life.shares.with_id(task.share()?)
        {
            slot.traffic().count(Some(begun.elapsed()), status.fault());
            let client = files::ClientOfShare { share: slot.traffic(), user: "", address: self.peer.origin.address };
            machine.traffic.count(client, begun.elapsed(), waits);
        }
        done
    }

    async fn try_until<T: Task>(&self, task: &T, cancel: &CancellationToken, last: &mut Option<Arc<Machine>>) -> Result<T::Output> {
        let mut pause = PAUSE_MIN;
        loop {
            let machine = last.insert(self.machine_for(task)?);
            match self.try_once(task, machine, cancel).await {
                // An operator has ended the session. The next try starts another.
                Err(Status::BADSESSION) => self.life.detach_machine(machine).await,
                // BAD_STATEID says that the table has ended a transient open.
                Err(Status::DELAY | Status::BAD_STATEID) => {}
                done => return done,
            }
            cancel.run_until_cancelled(tokio::time::sleep(pause)).await.ok_or(Status::DELAY)?;
            pause = PAUSE_MAX.min(pause * 2);
        }
    }

    async fn try_once<T: Task>(&self, task: &T, machine: &Arc<Machine>, cancel: &CancellationToken) -> Result<T::Output> {
        // A request that has waited must not start a session at a node that its client has left.
        Status::DELAY.when(self.peer.hurry.is_cancelled() && machine.session().is_none())?;
        let id = task.share()?;
        let served = self.life.shares.with_id(id).ok_or(Status::STALE)?.served_now().ok_or(Status::DELAY)?;
        let share = self.life.view_for(&served, &self.credential).ok_or(Status::ACCESS)?;
        let token = self.credential.token_on(&share, self.peer.client.ip()).await?;
        let session = self.life.session_of(machine).await?;
        machine.shares.lock().insert(id);
        if task.has_key() {
            // The hash covers the XID, so an equal request in the table can only be an earlier try.
            self.life.service.claim_request(self.hash).await?;
        }
        let request = self.request();
        let key = RequestKey { client: request.client.guid(), hash: request.hash, slot: request.hash, session: Some(session) };
        let request = files::Request {
            traffic: Some(Arc::clone(&machine.traffic)),
            needs: Needs { reuses_lookups: true, ..Needs::default() },
            of_nfs: task.has_key().then_some(request),
            key: task.has_key().then_some(key),
            departure: Some(Departure { of_address: self.peer.hurry.clone(), of_client: machine.has_left.clone() }),
            ..files::Request::new(self.peer.origin.clone(), cancel.clone())
        };
        let mut waiter = AttemptWaiter::default();
        let is_admitted = task.is_for_any_user() || share.config().lists_admit(&token);
        let mut attempt = Attempt { call: self, machine, share, found: Vec::new() };
        let caller = &mut Caller { service: Arc::clone(&self.life.service), session, token, request, waiter: &mut waiter };
        let done = if is_admitted { task.run(&mut attempt, caller).await } else { Err(Status::ACCESS) };
        let done = done.map_err(|status| match status {
            _ if self.life.is_of_fence(&attempt.share, status) => Status::DELAY,
            Status::SHARE_DENIED => Status::ACCESS,
            status => status.with_cause(waiter.no_room),
        });
        let status = done.as_ref().err().copied().unwrap_or(Status::OK);
        if status != Status::DELAY {
            self.sender().log_request(&attempt.share.config(), waiter.audited, status, || task.audited(&attempt));
        }
        done
    }
}

impl Attempt<'_> {
    pub(super) fn key_of(&self, handle: FileHandle) -> Result<FileKey> {
        Status::XDEV.when(handle.share() != Some(self.share.config().share.get()))?;
        Ok(FileKey { volume: self.share.config().volume, file: handle.file().ok_or(Status::BADHANDLE)?, stream: None })
    }

    pub(super) async fn inode(&mut self, caller: &mut Caller<'_>, handle: FileHandle) -> Result<Inode> {
        let key = self.key_of(handle)?;
        // An open spares the search.
        let inode = match (handle, self.machine.opens.inode_in(&self.share, &key)) {
            (FileHandle::Version { id, .. }, _) => self.share.version_inode(caller, id).await.map_err(stale)?,
            (_, Some(inode)) => inode,
            (_, None) => self.share.inode(caller, key.file).await.map_err(stale)?,
        };
        if self.share.config().audits() {
            self.found.push(inode.clone());
        }
        Ok(inode)
    }

    pub(super) async fn folder(&mut self, caller: &mut Caller<'_>, handle: FileHandle) -> Result<Inode> {
        let inode = self.inode(caller, handle).await?;
        Status::NOTDIR.when(inode.file_type() != FileType::Folder)?;
        Ok(inode)
    }

    /// The path of a file or of its entry, for the audit log.
    pub(super) fn path_of(&self, handle: FileHandle, name: Option<&[u8]>) -> String {
        audit::path_of(self.found.iter().find(|inode| FileHandle::of(inode) == handle), handle.file(), name)
    }
}
