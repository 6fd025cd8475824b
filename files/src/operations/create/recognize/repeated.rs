//! Lets a creation happen once, although its client repeats it by its path (docs/intents.md).
//!
//! The log has the mark of the new entry before the storage has the entry. A repeat gets that mark
//! from the table, and opens the entry that carries it.

use std::sync::Arc;

use lease::{NameChange, Settlement};
use storage::Error::Exists;
use tenure_boxed::boxed;
use xxhash_rust::xxh3::xxh3_128_with_seed;

use crate::base::{AccessMask, Cost, CreateAction, Result};
use crate::operations::Caller;
use crate::operations::create::{Created, Wanted};
use crate::operations::once::refuse_repeat;
use crate::operations::special::SpecialFile;
use crate::share::Share;
use crate::table::Maker;

/// Which try of its request a CREATE is.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Attempt {
    /// The log does not know the request, because a repeat would do no harm or has no key.
    Unkeyed,
    /// The log gets the mark of the new entry.
    First,
    /// An earlier try has made the entry, and this one opens it.
    Repeat,
}

impl Attempt {
    /// Gives the `maker` the mark for a new entry, or the mark of the entry that an earlier try has
    /// made.
    pub(super) async fn begin(caller: &mut Caller<'_>, wanted: &Wanted, maker: &Maker) -> Result<Attempt> {
        let Some(key) = caller.key_for_any_change().await? else { return Ok(Attempt::Unkeyed) };
        if let Some(first) = caller.take_earlier_try(key).await?
            && let NameChange::MakeMarked(mark) = first.change
        {
            maker.mark_of_earlier_try.get_or_init(|| mark);
            return Ok(Attempt::Repeat);
        }
        let of_request = xxh3_128_with_seed(&key.hash.to_le_bytes(), caller.session.get()).to_le_bytes();
        maker.mark.get_or_init(|| wanted.posix.and_then(|posix| posix.verifier).unwrap_or(of_request));
        Ok(Attempt::First)
    }

    /// Tells the table the outcome of a first try, and gives a repeat the answer of the first.
    pub(crate) fn end(self, maker: &Maker, opened: Result<Created>) -> Result<Created> {
        match self {
            Attempt::Unkeyed => opened,
            Attempt::Repeat => Ok(Created { action: CreateAction::Created, ..opened? }),
            Attempt::First => {
                maker.settle(match &opened {
                    Ok(created) if created.action == CreateAction::Created => Settlement::Done,
                    Ok(_) => Settlement::NotDone,
                    Err(error) if *error == Exists.into() => Settlement::NotDone,
                    // The request may have made the entry, and failed to take it back.
                    Err(_) => Settlement::Unknown,
                });
                opened
            }
        }
    }
}

impl Share {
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
