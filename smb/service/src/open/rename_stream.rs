//! Gives a stream another name in its file (MS-FSA 2.1.5.15.12.1).

use lease::Operation;
use smb_files::{Handle, Name};

use super::Open;
use crate::caller::Caller;
use crate::error::Result;
use crate::notify::Event;
use crate::share::Cost;
use crate::terms::AccessMask;

impl Open {
    /// Gives the stream another name in its file. With `replace`, a stream of that name loses it, and its opens go on without one.
    pub async fn rename_stream(&self, caller: &mut Caller<'_>, name: Name, replace: bool) -> Result<()> {
        caller.audit_open(self, "rename", None);
        self.require(AccessMask::DELETE)?;
        let rename = move |handle: &Handle| {
            let old = handle.path();
            handle.rename_stream(&name, replace)?;
            handle.note_names_changed();
            Ok((old, handle.path()))
        };
        // In the directory nothing has another name. The table goes by what the stream is, and need not know what it is called.
        let (old, new) = self.change(caller, (&Operation::SetAttributes, Cost::Long), rename).await?;
        self.share.changes.tell(&Event::stream_renamed(old, new));
        Ok(())
    }
}
