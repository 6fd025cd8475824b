//! Answers the create context `AAPL`, with which a Mac asks what the server can do.

use files::Share;

use crate::request::Context;
use crate::wire::apple::{AppleCapabilities, ServerQuery};

/// Finder chooses the server's icon by this name, and has a plain one for a name that it does not know.
const MODEL: &str = "TenureFS";

/// Turns Apple's extensions on for the session.
pub(super) fn answer(context: &Context, share: &Share, query: ServerQuery) -> Option<Vec<u8>> {
    let (config, listings) = (share.config(), AppleCapabilities::DIRECTORY_ATTRIBUTES | AppleCapabilities::DIRECTORY_ATTRIBUTES_V2);
    let mut capabilities = query.capabilities & listings | AppleCapabilities::COPY_FILE | AppleCapabilities::UNIX;
    capabilities
        .set(AppleCapabilities::NFS_ENTRIES, config.mac_modes && query.capabilities.contains(AppleCapabilities::NFS_ENTRIES));
    *context.session().ok()?.apple.lock() = Some(capabilities);
    Some(query.answer(capabilities, config.time_machine, MODEL))
}
