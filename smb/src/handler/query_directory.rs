//! QUERY_DIRECTORY (MS-SMB2 3.3.5.18, MS-FSA 2.1.5.6.3).

use files::{Entry, ListRequest, Name, Open, short_name};

use super::{Answer, malformed, posix, transfer};
use crate::ntstatus::status;
use crate::request::Context;
use crate::wire::apple::AppleCapabilities;
use crate::wire::buffer::BufferResponse;
use crate::wire::create::FileAttributes;
use crate::wire::info::directory::{self, DirectoryClass, DirectoryEntry};
use crate::wire::query_directory::{QueryDirectoryFlags, QueryDirectoryRequest};
use crate::wire::{FileTime, NtStatus};

pub(super) async fn answer(context: &mut Context, message: &[u8], out: &mut Vec<u8>) -> Answer {
    let request = QueryDirectoryRequest::decode(message).map_err(malformed)?;
    let open = context.open(request.file_id)?;
    let answered = list(context, &open, request, out).await?;
    if context.is_linux() && open.has_listed_all() {
        context.mark_as_listed_whole();
    }
    Ok(answered)
}

async fn list(context: &mut Context, open: &Open, request: QueryDirectoryRequest, out: &mut Vec<u8>) -> Answer {
    transfer::check(context, request.output_length)?;
    let class = DirectoryClass::from_code(request.class);
    if class.is_none() && !(request.class == crate::wire::posix::CLASS && context.posix) {
        return Err(NtStatus::INVALID_INFO_CLASS);
    }
    open.check_listing().map_err(status)?;
    // A listing may begin the deletion of a tree, so it ends the right to delete behind a link. A
    // pattern without wildcards is only a lookup, and does not count.
    if Name::file(&request.pattern).is_err() {
        context.tree()?.saving.clear();
    }
    let budget = request.output_length as usize;
    if class.is_some_and(|class| budget < class.fixed_length()) {
        return Err(NtStatus::INFO_LENGTH_MISMATCH);
    }
    // A client cannot name a place in the directory: its FileIndex is ignored, as on NTFS.
    let request = ListRequest {
        reopen: request.flags.contains(QueryDirectoryFlags::REOPEN),
        restart: request.flags.contains(QueryDirectoryFlags::RESTART_SCANS),
        single: request.flags.contains(QueryDirectoryFlags::RETURN_SINGLE_ENTRY),
        pattern: request.pattern,
    };
    let Some(class) = class else {
        let page = Box::pin(posix::list(&mut context.caller()?, open, &request, budget)).await.map_err(status)?;
        BufferResponse { data: &page }.encode(out);
        return Ok(NtStatus::SUCCESS);
    };
    let page = directory::Listing::new(class, budget);
    let listings = AppleCapabilities::DIRECTORY_ATTRIBUTES | AppleCapabilities::DIRECTORY_ATTRIBUTES_V2;
    let apple = context.session()?.apple.lock().filter(|capabilities| capabilities.intersects(listings));
    let caller = &mut context.caller()?;
    let page = match apple {
        Some(capabilities) => {
            let push = |(page, capabilities): &mut (directory::Listing, _), entry, finder: &_| {
                page.push_for_mac(&of_entry(entry), finder, *capabilities)
            };
            Box::pin(open.list_with_finder_info(caller, request, (page, capabilities), push)).await.map(|(page, _)| page)
        }
        None => open.list(caller, &request, page, |page, entry| page.push(&of_entry(entry))).await,
    };
    let page = page.map_err(status)?;
    BufferResponse { data: &page.finish() }.encode(out);
    Ok(NtStatus::SUCCESS)
}

pub(super) fn of_entry(entry: Entry) -> DirectoryEntry {
    let Entry { name, id, stat } = entry;
    DirectoryEntry {
        file_index: 0,
        creation_time: FileTime::from_system(stat.created),
        last_access_time: FileTime::from_system(stat.accessed),
        last_write_time: FileTime::from_system(stat.written),
        change_time: FileTime::from_system(stat.changed),
        end_of_file: stat.size,
        allocation_size: stat.allocated,
        attributes: FileAttributes::from_bits_retain(stat.attributes.bits()),
        ea_size: files::ea_bytes(&stat),
        reparse_tag: files::reparse_tag(&stat).unwrap_or_default(),
        file_id: files::id_for_clients(id),
        short_name: short_name(&name).unwrap_or_default(),
        name,
    }
}
