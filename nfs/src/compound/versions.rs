//! Operations in a `.snapshot`. Nothing changes there, so no open or lock can be in another's way.
//!
//! The server therefore keeps no state for previous versions, and a failover loses none. Their
//! stateids give no right: each READ checks its sender.

use files::{AccessMask, Caller};

use super::Compound;
use super::opens::modes;
use super::places::Current;
use crate::attributes::SIZE;
use crate::decode::{self, OnFile, OnRange, OnXattr};
use crate::entries::{name_of, regular, stale};
use crate::handle::FileHandle;
use crate::op::Op;
use crate::state::{Other, StateId, WRITE};
use crate::status::{Result, Status};

/// The first byte of the stateids of previous versions.
const OF_VERSION: u8 = 3;

impl StateId {
    /// Each stateid is new, because the server does not know the sequence numbers of old ones.
    fn of_version() -> StateId {
        let mut other: Other = rand::random();
        other[0] = OF_VERSION;
        StateId { number: 1, other }
    }

    pub(super) fn is_of_version(self) -> bool {
        self.other[0] == OF_VERSION
    }
}

fn is_version(file: Option<&Current>) -> bool {
    file.is_some_and(|file| matches!(file.handle, FileHandle::Version { .. }))
}

impl Compound {
    /// True if the current file is a `.snapshot`, or lies below one.
    pub(super) fn is_at_version(&self) -> bool {
        is_version(self.current.as_ref())
    }

    /// True if [`on_version`](Self::on_version) has to carry an operation out.
    pub(super) fn concerns_version(&self, op: Op) -> bool {
        self.is_at_version() || matches!(op, Op::Link | Op::Rename) && is_version(self.saved.as_ref())
    }

    pub(super) async fn on_version(&mut self, caller: &mut Caller<'_>, operation: OnFile) -> Result<()> {
        match operation {
            OnFile::ReadLink => self.read_link(caller).await,
            OnFile::Read { state, offset, count } => Box::pin(self.read(caller, state, offset, count)).await,
            OnFile::Range(seek @ OnRange::Seek { .. }) => Box::pin(self.on_range(caller, seek)).await,
            OnFile::Xattr(read @ (OnXattr::Get(_) | OnXattr::List { .. })) => Box::pin(self.on_xattr(caller, read)).await,
            OnFile::Open(open) => Box::pin(self.open_version(caller, &open)).await,
            OnFile::Close(state) => self.version_state(state).and_then(|_| self.tell_state(StateId::INVALID)),
            OnFile::TestLock { .. } => self.regular(caller).await.map(drop),
            OnFile::Lock { range, .. } if range.exclusive => Err(Status::OPENMODE),
            OnFile::Lock { state, new_owner: Some(_), .. } => {
                self.version_state(state).and_then(|_| self.tell_state(StateId::of_version()))
            }
            OnFile::Lock { state, .. } | OnFile::Unlock { state, .. } | OnFile::Downgrade { state, .. } => {
                let state = self.version_state(state)?;
                self.tell_state(StateId { number: state.number.wrapping_add(1).max(1), ..state })
            }
            OnFile::ReturnDelegation(_) => Err(Status::BAD_STATEID),
            // The audit log needs the inode for the path.
            OnFile::Create { .. }
            | OnFile::Link(_)
            | OnFile::Remove(_)
            | OnFile::Rename(..)
            | OnFile::SetAttributes(..)
            | OnFile::Write { .. }
            | OnFile::Commit { .. }
            | OnFile::Range(_)
            | OnFile::Xattr(_) => self.inode(caller).await.and(Err(Status::ROFS)),
        }
    }

    fn version_state(&mut self, id: StateId) -> Result<StateId> {
        Some(self.meant(id, true)?).filter(|id| id.is_of_version()).ok_or(Status::BAD_STATEID)
    }

    /// Also serves a reclaim, which needs no more than a new stateid.
    async fn open_version(&mut self, caller: &mut Caller<'_>, asked: &decode::Open) -> Result<()> {
        let (access, _) = modes(asked.access, asked.deny)?;
        let found = match &asked.name {
            Some(name) => self.folder(caller).await?.look_for(caller, &name_of(name)?).await?,
            None => Some(self.inode(caller).await?),
        };
        let creates = |how: &decode::Creation| found.is_none() || how.guarded || how.attributes.mask & SIZE != 0;
        Status::ROFS.when(asked.create.as_ref().is_some_and(creates))?;
        let file = regular(found.ok_or(Status::NOENT)?)?;
        Status::ROFS.when(access & WRITE != 0)?;
        file.require(caller, AccessMask::READ_DATA | AccessMask::EXECUTE).await.map_err(stale)?;
        self.enter(file)?;
        self.tell_state(StateId::of_version())?;
        self.tell_opened(asked, (false, 0))
    }
}
