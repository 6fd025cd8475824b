//! Lets a creation happen once, although its client repeats it by its path (docs/repeats.md).
//!
//! The log has the mark of the new entry before the storage has the entry. A repeat gets that mark
//! from the table, and opens the entry that carries it.

use std::sync::Arc;

use lease::{NameChange, Settlement};
use storage::Error::Exists;
use tenure_boxed::boxed;
use xxhash_rust::xxh3::xxh3_128_with_seed;

use crate::caller::Caller;
use crate::create::{Created, Wanted};
use crate::error::Result;
use crate::once::refuse_repeat;
use crate::service::Maker;
use crate::share::{Cost, Share};
use crate::special::SpecialFile;
use crate::terms::{AccessMask, CreateAction, CreateDisposition};

impl Wanted {
    /// True if the log has to know of the new entry, provided that the request has a key.
    pub(in crate::create) fn is_recorded_creation(&self) -> bool {
        self.disposition == CreateDisposition::Create || self.is_of_nfs() && self.disposition == CreateDisposition::OpenIf
    }
}

impl Share {
    /// Makes the entry of a request with a key, or opens the one that an earlier try has made.
    pub(in crate::create) async fn create_once(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        wanted: &Arc<Wanted>,
        maker: &Arc<Maker>,
    ) -> Result<Created> {
        let Some(key) = caller.key_for_any_change().await? else { return self.find_and_open(caller, wanted, maker).await };
        if let Some(first) = caller.take_earlier_try(key).await?
            && let NameChange::MakeMarked(mark) = first.change
        {
            maker.mark_of_earlier_try.get_or_init(|| mark);
            let opened = self.find_and_open(caller, wanted, maker).await?;
            return Ok(Created { action: CreateAction::Created, ..opened });
        }
        let of_request = xxh3_128_with_seed(&key.hash.to_le_bytes(), caller.session.get()).to_le_bytes();
        maker.mark.get_or_init(|| wanted.posix.and_then(|posix| posix.verifier).unwrap_or(of_request));
        let created = self.find_and_open(caller, wanted, maker).await;
        maker.settle(match &created {
            Ok(created) if created.action == CreateAction::Created => Settlement::Done,
            Ok(_) => Settlement::NotDone,
            Err(error) if *error == Exists.into() => Settlement::NotDone,
            // The request may have made the entry, and failed to take it back.
            Err(_) => Settlement::Unknown,
        });
        created
    }

    /// Opens the special file that an earlier try of this request has made.
    #[boxed]
    pub async fn open_special_as_repeat(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        wanted: Wanted,
        file: SpecialFile,
    ) -> Result<Created> {
        let wanted = wanted.checked(&self.config(), &caller.token)?;
        let path = self.spelled(caller, wanted.path.clone()).await?;
        let share = Arc::clone(self);
        let token = Arc::clone(&caller.token);
        let case = wanted.case();
        let asked = file.clone();
        let find = move || {
            // The user must still be allowed to make the file, because its creator gets all rights.
            share.plan_special(&token, &path, file)?;
            share.special_at(&path, case)
        };
        let special = caller.run(self, Cost::Long, find).await?.ok_or_else(|| refuse_repeat(self, &wanted.path))?;
        if SpecialFile::of(&special) != asked {
            return Err(Exists.into());
        }
        let opened = self.grant_special(caller, &wanted, special, AccessMask::FILE_ALL).await?;
        Ok(Created { action: CreateAction::Created, ..opened })
    }
}
