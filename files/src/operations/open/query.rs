//! Reads the attributes of an open file (MS-FSA 2.1.5.12).

use storage::{Handle, Stat, StreamInfo};
use tenure_boxed::boxed;

use super::{AppleStream, Open};
use crate::base::{AccessMask, Cost, FullEa, Result};
use crate::operations::Caller;
use crate::share::extended;

/// The attributes of a file, with the lists that were asked for.
#[derive(Debug, Clone)]
pub struct Details {
    /// Sizes, times and attributes.
    pub stat: Stat,
    /// Its streams.
    pub streams: Vec<StreamInfo>,
    /// Its extended attributes.
    pub extended: Vec<FullEa>,
}

impl Open {
    /// Sizes, times and attributes, with all changes through other nodes. It needs no right, since the answer to an open shows the same.
    #[boxed]
    pub async fn stat(&self, caller: &mut Caller<'_>) -> Result<Stat> {
        if let Some(seen) = &self.special {
            return Ok(seen.lock().stat);
        }
        Ok(self.shown_stat(self.run(caller, Cost::Short, Handle::stat).await?))
    }

    /// The same with the `streams` or the `extended` attributes.
    #[boxed]
    pub async fn details(&self, caller: &mut Caller<'_>, streams: bool, extended: bool) -> Result<Details> {
        if extended {
            self.require(AccessMask::READ_EA)?;
        }
        if self.special.is_some() {
            return Ok(Details { stat: self.stat(caller).await?, streams: Vec::new(), extended: Vec::new() });
        }
        let details = self.run(caller, Cost::Short, move |handle| {
            Ok(Details {
                stat: handle.stat()?,
                streams: if streams { handle.streams()? } else { Vec::new() },
                extended: if extended { extended::of(handle)? } else { Vec::new() },
            })
        });
        let (mut details, hides_empty) = (details.await?, caller.request.needs.hides_empty_streams);
        let kind = |stream: &StreamInfo| AppleStream::of(&self.share, hides_empty, stream.name.as_ref()?);
        details.streams.retain(|stream| !kind(stream).is_some_and(|kind| kind.is_absent(hides_empty, stream.size)));
        Ok(Details { stat: self.shown_stat(details.stat), ..details })
    }
}
