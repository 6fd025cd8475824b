//! Lists a folder (MS-FSA 2.1.5.6.3), and watches it for changes (2.1.5.11).

use std::sync::Arc;

use identity::Token;
use storage::{Entry, Handle, Kind, Listing, Name, Object, Pattern, short_name};
use tenure_boxed::boxed;

use super::Open;
use crate::base::budget::{Charged, Kept, ListingTurn};
use crate::base::notify::Watch;
use crate::base::{AccessMask, CompletionFilter, Cost, Error, Result};
use crate::operations::Caller;
use crate::operations::special::{LinkView, reparse_tag};
use crate::share::Share;

/// What is listed where the client names no pattern.
const EVERYTHING: &str = "*";

/// Which entries of a folder a client wants next.
#[derive(Debug, Clone, Default)]
pub struct ListRequest {
    /// Counts only where the listing begins. Empty for all entries.
    pub pattern: String,
    /// Begins a new listing, as if the folder was opened just now.
    pub reopen: bool,
    /// Begins again. Without a pattern, the one from before stays.
    pub restart: bool,
    /// One entry at most.
    pub single: bool,
}

impl Open {
    /// Fails unless this is a folder that may be listed.
    pub fn check_listing(&self) -> Result<()> {
        self.require_kind(Kind::Directory)?;
        // FILE_LIST_DIRECTORY has the bit of FILE_READ_DATA.
        self.require(AccessMask::READ_DATA)
    }

    /// True if the client has got all entries of its listing.
    pub fn has_listed_all(&self) -> bool {
        self.listing.try_lock().is_ok_and(|kept| kept.as_ref().is_some_and(|(listing, _)| listing.has_ended()))
    }

    /// Fills a page with the next entries. `push` returns false for an entry that does not fit, and the next page begins with that one.
    pub async fn list<P: Send + 'static>(
        &self,
        caller: &mut Caller<'_>,
        request: &ListRequest,
        page: P,
        push: fn(&mut P, Entry) -> bool,
    ) -> Result<P> {
        let takes_any_ending = caller.request.needs.takes_any_ending || self.has_posix_extensions();
        self.list_with(caller, request, page, move |page, _, (mut entry, name)| {
            // Windows drops a dot or a space at the end of a name, and Linux sends another
            // character for it. Neither could open the entry under its own name.
            if name.is_some() && !takes_any_ending && entry.name.ends_with(['.', ' ']) {
                entry.name = short_name(&entry.name).unwrap_or(entry.name);
            }
            Ok(push(page, entry))
        })
        .await
    }

    /// Lists entries. `push` also gets the folder, and the host's name of each entry but `.` and `..`.
    pub(super) async fn list_with<P: Send + 'static>(
        &self,
        caller: &mut Caller<'_>,
        request: &ListRequest,
        mut page: P,
        mut push: impl FnMut(&mut P, &Handle, (Entry, Option<&Name>)) -> Result<bool> + Send + 'static,
    ) -> Result<P> {
        self.check_listing()?;
        caller.enter(&self.share)?;
        let mut kept = caller.wait_for_storage(self.listing.lock()).await;
        let (mut listing, first) = begin(kept.take().map(|(listing, _)| listing), request)?;
        // Any request but one for a single name, or one behind the end, may read a large folder.
        let (cost, single) = (Cost::short_if(listing.has_ended() || !listing.pattern().has_wildcards()), request.single);
        let (share, token) = (Arc::clone(&self.share), Arc::clone(&caller.token));
        let turn = if cost == Cost::Long { caller.listing_turn(&share).await } else { Ok(ListingTurn::default()) };
        let turn = match turn {
            Ok(turn) => turn,
            Err(error) => {
                // The client may go on with this listing through another channel.
                listing.forget();
                *kept = (!first).then_some((listing, None));
                return Err(error);
            }
        };
        let links = caller.request.needs.links;
        listing.show_specials(share.shows_specials(self.has_posix_extensions()));
        let listed = self.run(caller, cost, move |handle| {
            listing.look_ahead(!single);
            let filled = fill(&Viewer { share: &share, token: &token, links }, handle, &mut listing, single, |entry, name| {
                push(&mut page, handle, (entry, name))
            });
            listing.look_ahead(false);
            Ok((listing, page, filled))
        });
        let (mut listing, page, filled) = turn.run(listed).await?;
        let names = Kept::ListedNames(listing.held());
        let room = caller.client().map_or_else(|| Some(Charged::to_nobody()), |client| client.charge_if_room(names));
        if room.is_none() {
            // The next request reads the folder again.
            listing.forget();
        }
        *kept = Some((listing, room));
        match filled? {
            0 if first => Err(Error::NoMatch),
            0 => Err(Error::NoMoreEntries),
            _ => Ok(page),
        }
    }

    /// The watch of this folder. The first call decides what it hears, and how many bytes of changes it keeps, as on Windows.
    #[boxed]
    pub async fn watch(&self, caller: &mut Caller<'_>, tree: bool, filter: CompletionFilter, budget: usize) -> Result<Arc<Watch>> {
        self.check_listing()?;
        if let Some(watch) = self.watch.get() {
            return Ok(Arc::clone(watch));
        }
        let path = self.handle.path();
        let charged = caller.charge(Kept::Watch(Kept::path_bytes(&path)))?;
        let begin = async || self.share.changes.watch((self.key.file, &path), tree, filter, budget, charged).await;
        Ok(Arc::clone(caller.wait_for_storage(self.watch.get_or_init(begin)).await))
    }
}

/// The listing to go on with, and whether this is its first request.
fn begin(kept: Option<Listing>, request: &ListRequest) -> Result<(Listing, bool)> {
    let asked = (!request.pattern.is_empty()).then_some(request.pattern.as_str());
    match kept.filter(|_| !request.reopen) {
        Some(listing) if request.restart => {
            Ok((Listing::new(asked.map_or_else(|| Ok(listing.pattern().clone()), Pattern::parse)?), false))
        }
        Some(listing) => Ok((listing, false)),
        None => Ok((Listing::new(Pattern::parse(asked.unwrap_or(EVERYTHING))?), true)),
    }
}

/// The client that lists a folder.
struct Viewer<'a> {
    share: &'a Arc<Share>,
    token: &'a Token,
    links: LinkView,
}

impl Viewer<'_> {
    /// The entry as the client sees it. None if it is hidden from that client, or has gone.
    fn view_of(&self, folder: &Handle, entry: Entry, name: Option<&Name>) -> Result<Option<Entry>> {
        let Viewer { share, token, links } = *self;
        let Some(name) = name.filter(|_| reparse_tag(&entry.stat).is_some()) else {
            return Ok(super::hidden::is_listed(share, token, folder, &entry.name)?.then_some(entry));
        };
        // With Unix permissions every user can read a link.
        let is_unreadable = share.config().hide_unreadable
            && !share.volume.is_unix()
            && !policy::file::allowed(&share.config(), token, &[], Kind::File, &folder.with_above_now()?)
                .contains(AccessMask::READ_DATA);
        match folder.entry(name) {
            _ if is_unreadable || share.vetoes(&name.host_text()) => Ok(None),
            Ok(Object::Special(special)) => {
                Ok(share.listed_stat_of_special(token, &special, links)?.map(|stat| Entry { stat, ..entry }))
            }
            // Another client has just put a file in the link's place.
            Ok(Object::File(file)) => self.view_of(folder, Entry { id: file.id(), stat: file.stat()?, ..entry }, None),
            Err(storage::Error::NotFound) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }
}

/// Returns the number of entries that `push` has taken.
fn fill(
    viewer: &Viewer<'_>,
    folder: &Handle,
    listing: &mut Listing,
    single: bool,
    mut push: impl FnMut(Entry, Option<&Name>) -> Result<bool>,
) -> Result<usize> {
    let mut count = 0;
    while let Some(entry) = listing.next_entry(folder)? {
        let Some(mut entry) = viewer.view_of(folder, entry, listing.last_name())? else { continue };
        if let Some(version) = &viewer.share.view.version {
            let above = folder.path().parent().filter(|_| entry.name == "..").unwrap_or_else(|| folder.path());
            entry.id = match listing.last_name() {
                Some(name) => version.id_of_entry(folder, name, entry.stat.links)?,
                None => version.id_of(&above),
            };
        }
        if !push(entry, listing.last_name())? {
            listing.unread();
            return if count == 0 { Err(Error::PageTooSmall) } else { Ok(count) };
        }
        count += 1;
        if single {
            break;
        }
    }
    Ok(count)
}
