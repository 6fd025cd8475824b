//! Gives Linux' programs an error if their listing cannot go on (docs/stranded.md).
//!
//! Linux takes any refusal of a further page for the end of the folder. It never reconnects a
//! folder, and its request does not say which entries it has. So no node can continue a listing
//! that has lost its connection. But getdents(2) fails with EIO at a name that has a slash.

use super::{Answer, malformed};
use crate::request::Context;
use crate::server_identity::is_listed_whole;
use crate::wire::buffer::BufferResponse;
use crate::wire::create::FileAttributes;
use crate::wire::header::HEADER_LENGTH;
use crate::wire::info::directory::{DirectoryClass, DirectoryEntry, Listing};
use crate::wire::posix::{PosixAttributes, PosixType};
use crate::wire::query_directory::QueryDirectoryRequest;
use crate::wire::{Command, HeaderFlags, NtStatus};

const ILLEGAL_NAME: &str = "/the listing was cut short";
/// IO_REPARSE_TAG_SYMLINK. Linux makes no inode for a link that it finds in a listing.
const SYMLINK_TAG: u32 = 0xA000_000C;
/// Linux understands these statuses. After the last two it logs on again, and repeats its request.
const UNDERSTOOD: [NtStatus; 3] = [NtStatus::NO_MORE_FILES, NtStatus::NETWORK_SESSION_EXPIRED, NtStatus::USER_SESSION_DELETED];

/// Replaces a refusal that Linux would take for the end of a folder. Any other refusal stays.
pub(crate) fn instead_of(refusal: NtStatus, context: &Context, message: &[u8], out: &mut Vec<u8>) -> Answer {
    // Linux asks for the first page together with its CREATE, and reports an error of that.
    let is_further_page = context.header.command == Command::QueryDirectory && !context.header.flags.contains(HeaderFlags::RELATED);
    if !is_further_page || !context.is_linux() || UNDERSTOOD.contains(&refusal) {
        return Err(refusal);
    }
    let request = QueryDirectoryRequest::decode(message).map_err(malformed)?;
    if !request.flags.is_empty() {
        return Err(refusal);
    }
    if is_listed_whole(request.file_id) {
        return Err(NtStatus::NO_MORE_FILES);
    }
    let page = illegal_page(&request).ok_or(refusal)?;
    tracing::info!(client = context.connection.peer, %refusal, "a listing of Linux cannot go on; its program gets EIO");
    out.truncate(HEADER_LENGTH);
    BufferResponse { data: &page }.encode(out);
    Ok(NtStatus::SUCCESS)
}

/// None if the request is not one that Linux sends.
fn illegal_page(request: &QueryDirectoryRequest) -> Option<Vec<u8>> {
    let entry = DirectoryEntry {
        name: ILLEGAL_NAME.to_owned(),
        attributes: FileAttributes::REPARSE_POINT,
        reparse_tag: SYMLINK_TAG,
        // After an id of 0, Linux would stop using the server's ids on the whole mount.
        file_id: [0xFF; 16],
        ..DirectoryEntry::default()
    };
    let budget = request.output_length as usize;
    if request.class == crate::wire::posix::CLASS {
        let (owner, group) = (super::posix::NULL_SID.to_vec(), super::posix::NULL_SID.to_vec());
        let link = PosixAttributes { links: 1, reparse_tag: SYMLINK_TAG, file_type: PosixType::Symlink, mode: 0, owner, group };
        return Some(link.entry(&entry)).filter(|page| page.len() <= budget);
    }
    let mut page = Listing::new(DirectoryClass::from_code(request.class)?, budget);
    page.push(&entry).then(|| page.finish())
}
