//! Opens a previous version of a file (MS-SMB2 3.3.5.9.4). The lease table never hears of it, because nobody can change it.

use std::sync::Arc;

use identity::Token;
use lease::OplockLevel;
use storage::Error::{Exists, NotFound, WriteProtected};
use storage::{Handle, Resolve, Stat};
use tenure_boxed::boxed;

use super::authorize::{self, Rights};
use super::{Created, Wanted};
use crate::base::budget::Kept;
use crate::base::{AccessMask, Cost, CreateAction, CreateDisposition, CreateOptions, Result};
use crate::operations::audit::Audited;
use crate::operations::caller::Needs;
use crate::operations::{Caller, Open};
use crate::share::Share;

const READING: AccessMask = AccessMask::FILE_GENERIC_READ.union(AccessMask::FILE_GENERIC_EXECUTE);

impl Share {
    /// Opens a file as it was in the snapshot of this second since 1970.
    #[boxed]
    pub async fn open_version(self: &Arc<Self>, caller: &mut Caller<'_>, wanted: Wanted, seconds: i64) -> Result<Created> {
        let path = wanted.path.clone();
        self.find_version(caller, wanted, seconds).await.inspect_err(|_| caller.audit(self, Audited::OPEN, || path, None))
    }

    async fn find_version(self: &Arc<Self>, caller: &mut Caller<'_>, wanted: Wanted, seconds: i64) -> Result<Created> {
        caller.enter(self)?;
        let _room = caller.charge(Kept::Open(Kept::path_bytes(&wanted.path)))?;
        let mut wanted = wanted.checked(&self.config(), &caller.token)?;
        wanted.path = self.in_volume(wanted.path);
        let (live, token, resolve) = (Arc::clone(self), Arc::clone(&caller.token), caller.service.settings.resolver());
        let options = wanted.options;
        let needs = caller.request.needs;
        let find = move || find(&live, &token, needs, &wanted, seconds, &resolve);
        let ((share, handle, stat, rights), _descriptors) = caller.run_opening(self, Cost::Long, find).await?;
        let mut open =
            Open::new(caller.service.next_look(), &Arc::new(share), Arc::new(handle), rights.granted, options).needing_no_grant();
        open.key.file = open.share.shown_id(caller, &open.handle).await?;
        if open.counts_as_absent(needs.hides_empty_streams, stat.size) {
            return Err(NotFound.into());
        }
        caller.hold(&open);
        caller.client().inspect(|client| open.share.descriptors.assign(client));
        let (open, action, oplock) = (Arc::new(open), CreateAction::Opened, OplockLevel::None);
        Ok(Created { open, action, lease: None, oplock, durable: None, stat, maximal: rights.maximal & READING })
    }
}

fn find(
    live: &Arc<Share>,
    token: &Token,
    needs: Needs,
    wanted: &Wanted,
    seconds: i64,
    resolve: Resolve<'_>,
) -> Result<(Share, Handle, Stat, Rights)> {
    live.check_passing(token, &wanted.path)?;
    if !live.reaches(&wanted.path) {
        return Err(NotFound.into());
    }
    let (share, path) = live.as_of(seconds, &wanted.path, resolve)?;
    let path = if needs.composes_accents { share.volume.respelled(path)? } else { path };
    share.check_passing(token, &path)?;
    let creates = !matches!(wanted.disposition, CreateDisposition::Open | CreateDisposition::Overwrite);
    let mut handle =
        match share.volume.open_existing(&path).and_then(|found| share.reaches(&found.path()).then_some(found).ok_or(NotFound)) {
            Err(NotFound) if creates => return Err(WriteProtected.into()),
            Ok(_) if wanted.disposition == CreateDisposition::Create => return Err(Exists.into()),
            Ok(_) if wanted.overwrites() || wanted.options.contains(CreateOptions::DELETE_ON_CLOSE) => {
                return Err(WriteProtected.into());
            }
            found => found?,
        };
    let stat = handle.stat()?;
    wanted.allowed_on(&stat)?;
    // Windows grants an open for writing, and refuses the write.
    let mut rights = authorize::of_existing(&share, token, wanted, &handle, &stat)?;
    rights.granted &= READING | wanted.desired;
    handle.forget_above();
    Ok((share, handle, stat, rights))
}
