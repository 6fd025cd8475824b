//! Lists the open files of all nodes, and ends a user's sessions on all nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use files::{is_at_or_below, means_user};
use futures::future::join_all;
use futures::{StreamExt as _, stream};
use lease::{Access, NlmLocks, OpenId, View, case};
use raft::{Consistency, MemberStatus};
use rpc::proto::v1 as pb;
use tenure_catalog::{Kind, Record, quoted};
use tenure_common::output::{count, some_of};
use tenure_common::status::file_path;
use tokio::time::{Instant, timeout_at};
use tonic::{Code, Status};
use unicode_normalization::UnicodeNormalization as _;

use super::spellings::Spellings;
use crate::catalog::CatalogNode;

const OPENS_PER_PAGE: u32 = 5000;
/// How long a node may take for a page.
const PAGE_WITHIN: Duration = Duration::from_secs(4);
/// The time for each page to look up the host's names behind short names.
const HOST_NAMES_WITHIN: Duration = Duration::from_secs(1);
const CLOSED_AT_ONCE: usize = 16;

/// The start of an NFS client's name in the list of sessions, before its address.
const NFS_CLIENT: &str = "nfs:";

fn is_of_nfs_client(name: &str, open: &pb::OpenFileEntry) -> bool {
    open.is_nfs && name.strip_prefix(NFS_CLIENT) == Some(&open.address)
}

/// The conditions for one page of opens.
pub(super) struct Search {
    wanted: pb::ListOpenFilesRequest,
    /// As the operator has typed it.
    text: String,
    /// The path has to contain each of these. They are as [`comparable`] gives them.
    words: Vec<String>,
    spellings: Spellings,
}

/// A path in one case and one Unicode form, with one kind of separator, and without the characters
/// that Macs send for `:` and the like.
fn comparable(path: &str) -> String {
    case::fold(&files::without_private_characters(path).nfc().collect::<String>()).replace('/', "\\")
}

impl Search {
    fn new(wanted: pb::ListOpenFilesRequest, text: &str, spellings: Spellings) -> Search {
        let in_words = |pb::FindFileRequest { share, path, .. }| format!("{share} {}", files::after_drive(&path).unwrap_or(&path));
        let path = file_path::parse(text).map(in_words);
        let comparable = comparable(path.as_deref().unwrap_or(text));
        let words = comparable.split([' ', '*']).map(|word| word.trim_matches('\\'));
        let words = words.filter(|word| !word.is_empty()).map(str::to_owned).collect();
        Search { wanted, text: text.to_owned(), words, spellings }
    }

    fn finds(&self, open: &pb::OpenFileEntry) -> bool {
        let user = self.wanted.user.trim();
        let is_of_user = means_user(user, &open.user) || is_of_nfs_client(user, open);
        let has_text = |path: &str| {
            let path = comparable(path);
            self.words.iter().all(|word| path.contains(word))
        };
        open.id > self.wanted.after
            && is_of_user
            && self.spellings.any(&open.path, |path| is_at_or_below(&self.wanted.below, path))
            && (self.words.is_empty() || self.spellings.any(&open.path, has_text))
    }

    fn page_size(&self) -> usize {
        (if self.wanted.page_size == 0 { OPENS_PER_PAGE } else { self.wanted.page_size.min(OPENS_PER_PAGE) }) as usize
    }

    /// The wanted opens with the lowest ids. Of two entries for one open, the later one counts.
    fn page(&self, opens: impl Iterator<Item = pb::OpenFileEntry>) -> pb::ListOpenFilesResponse {
        let by_id: BTreeMap<u64, _> = opens.filter(|open| self.finds(open)).map(|open| (open.id, open)).collect();
        let more = by_id.len() > self.page_size();
        pb::ListOpenFilesResponse { opens: by_id.into_values().take(self.page_size()).collect(), more, problems: Vec::new() }
    }
}

/// Reads an IP address, with or without a port.
fn ip_of(address: &str) -> Option<IpAddr> {
    address.parse().map(|socket: SocketAddr| socket.ip()).or_else(|_| address.parse()).ok().map(|ip| ip.to_canonical())
}

/// The one connected user whom a name means. A full name wins over names in domains.
fn meant_user<'a>(name: &'a str, connected: &BTreeSet<&'a str>) -> Result<&'a str, Status> {
    match connected.iter().find(|user| case::same(user, name)) {
        Some(user) => Ok(user),
        None if connected.len() <= 1 => Ok(connected.first().unwrap_or(&name)),
        None => {
            let users = some_of(connected.iter().map(|user| quoted(user)));
            Err(Status::invalid_argument(format!("{} can mean {users}: write the domain too. Nothing was changed", quoted(name))))
        }
    }
}

impl CatalogNode {
    pub(super) fn search(&self, wanted: pb::ListOpenFilesRequest, text: &str) -> Search {
        let catalog = self.applied();
        Search::new(wanted, text, Spellings::of(Record::all(&catalog, Kind::Share)))
    }

    /// One page of the opens of this node's clients.
    pub(super) async fn own_open_files(&self, search: &Search) -> Result<pb::ListOpenFilesResponse, Status> {
        let Some((front, clients)) = self.front().zip(self.clients()) else { return Ok(pb::ListOpenFilesResponse::default()) };
        let deadline = Instant::now() + HOST_NAMES_WITHIN;
        // A node may have a million opens, and the runtime's other tasks must not wait for them.
        let (of_smb, mut of_nfs) = tokio::task::block_in_place(|| {
            let of_smb = clients.smb.open_files(search.wanted.after).filter(|open| search.finds(open));
            (of_smb.take(search.page_size() + 1).collect::<Vec<_>>(), clients.nfs.open_files(search.wanted.after))
        });
        // The table applies no entry during a read, so each read is short.
        for opens in of_nfs.chunks_mut(OPENS_PER_PAGE as usize) {
            let files: Vec<_> = opens.iter().map(|open| open.unnamed.clone()).collect();
            let names = move |state: &lease::State| files.iter().map(|file| state.name_of(file.as_ref()?).cloned()).collect();
            let names: Vec<Option<Arc<str>>> =
                self.coordinator.read(Consistency::Stale, names).await.map_err(|why| rpc::status::unavailable(&why))?;
            for (open, name) in opens.iter_mut().zip(names) {
                let Some((file, name)) = open.unnamed.take().zip(name) else { continue };
                let real = timeout_at(deadline, front.shares.path_for_operators(file, &name)).await;
                open.entry.path.push_str(real.as_deref().unwrap_or(&name));
            }
        }
        let opens = of_smb.into_iter().chain(of_nfs.into_iter().map(|open| open.entry));
        Ok(search.page(opens.map(|open| pb::OpenFileEntry { node: self.config.node.get(), ..open })))
    }

    /// A sentence on a member that has not answered. None if the member serves no clients.
    async fn missing_clients_warning(&self, member: &MemberStatus, members: &[MemberStatus], why: &str) -> Option<String> {
        let may_serve = self.may_serve(member.node, members.iter().map(|member| member.node).collect(), true).await;
        may_serve.then(|| format!("sessions or open files of {} may be left out: {why}", member.node))
    }

    /// Rewrites the text of a search if it is a whole path that names a share. Any other text
    /// stays, because it may be a part of a path.
    async fn as_listed(&self, text: &str) -> Result<String, Status> {
        if file_path::parse(text).is_ok_and(|parsed| !file_path::is_relative(&parsed)) {
            match self.place_of(text, "").await {
                Ok(place) if place.is_named => return Ok(file_path::listed(&place)),
                Err(status) if !matches!(status.code(), Code::NotFound | Code::InvalidArgument) => return Err(status),
                Ok(_) | Err(_) => {}
            }
        }
        Ok(text.to_owned())
    }

    /// One page of the opens of a member's clients.
    async fn open_files_at(&self, member: &MemberStatus, search: &Search) -> Result<pb::ListOpenFilesResponse, Status> {
        if member.node == self.config.node {
            return self.own_open_files(search).await;
        }
        let request =
            pb::SearchOpenFilesRequest { page: Some(search.wanted.clone()), text: search.text.clone(), is_forwarded: true };
        let answer = self.others.clone().within(PAGE_WITHIN).search_open_files(&member.member.address, request).await;
        Ok(answer.map_err(super::status_of)?.page.unwrap_or_default())
    }

    /// Carries out `ListOpenFiles`, and with a `text` `SearchOpenFiles`.
    pub(crate) async fn open_files(
        &self,
        mut wanted: pb::ListOpenFilesRequest,
        text: &str,
    ) -> Result<pb::ListOpenFilesResponse, Status> {
        if !wanted.below.trim().is_empty() {
            // A share's name means all its homes. Only a drive's path may need the user's own.
            let place = match self.place_of(&wanted.below, "").await {
                Err(status) if status.code() == Code::NotFound => self.place_of(&wanted.below, &wanted.user).await?,
                found => found?,
            };
            wanted.below = file_path::listed(&place);
        }
        let members = self.members().await?;
        let search = self.search(wanted, &self.as_listed(text).await?);
        let asked = members.iter().map(|member| self.open_files_at(member, &search));
        let (mut live, mut more, mut problems) = (Vec::new(), false, Vec::new());
        for (member, answer) in members.iter().zip(join_all(asked).await) {
            match answer {
                Ok(own) => {
                    more |= own.more;
                    live.extend(own.opens);
                }
                Err(status) => problems.extend(self.missing_clients_warning(member, &members, status.message()).await),
            }
        }
        let kept = self.kept_files().await?.into_iter();
        let kept =
            kept.map(|pb::OpenFile { id, user, path, access }| pb::OpenFileEntry { id, user, path, access, ..Default::default() });
        let all = search.page(kept.chain(self.nlm_locks().await?).chain(live));
        Ok(pb::ListOpenFilesResponse { opens: all.opens, more: more || all.more, problems })
    }

    /// An entry for the locks of each process of an NFS 3 client on each file. No node has those
    /// files open.
    async fn nlm_locks(&self) -> Result<Vec<pb::OpenFileEntry>, Status> {
        let all = self
            .coordinator
            .look(Consistency::Linearizable, View::nlm_locks)
            .await
            .map_err(|why| rpc::status::unavailable(&why))?;
        let entry = |NlmLocks { id, host, file, path, exclusive }| {
            let share = self.front()?.shares.of_volume(file.volume)?.config();
            let address = lease::nfs3::address_of(host)?;
            Some(pb::OpenFileEntry {
                id: id.as_open().get(),
                user: format!("{NFS_CLIENT}{address}"),
                path: format!("{}\\{path}", share.name),
                access: if exclusive { Access::WRITE_DATA } else { Access::READ_DATA },
                address,
                node: 0,
                is_nfs: true,
            })
        };
        Ok(all.into_iter().filter_map(entry).collect())
    }

    /// The opens under a name that belong to no SMB session, and so outlast the end of all
    /// sessions.
    async fn opens_outside_sessions(&self, name: &str, problems: &mut BTreeSet<String>) -> Result<Vec<pb::OpenFileEntry>, Status> {
        let (mut wanted, mut opens) = (pb::ListOpenFilesRequest { user: name.to_owned(), ..Default::default() }, Vec::new());
        loop {
            let page = self.open_files(wanted.clone(), "").await?;
            wanted.after = page.opens.last().map_or(u64::MAX, |last| last.id);
            problems.extend(page.problems);
            opens.extend(page.opens.into_iter().filter(|open| open.is_nfs || open.node == 0));
            if !page.more {
                return Ok(opens);
            }
        }
    }

    /// Carries out `EndUserSessions`.
    pub(super) async fn end_user(&self, name: &str, address: &str) -> Result<pb::EndUserSessionsResponse, Status> {
        let from = ip_of(address);
        if name.is_empty() {
            return Err(Status::invalid_argument("name the user, as tenure session list shows the name"));
        } else if from.is_none() && !address.is_empty() {
            return Err(Status::invalid_argument(format!("{} is no IP address, such as 10.0.0.7", quoted(address))));
        }
        let (members, mut sessions, mut problems) = (self.members().await?, Vec::new(), BTreeSet::new());
        for (member, answer) in members.iter().zip(join_all(members.iter().map(|member| self.sessions_of(member.clone()))).await) {
            match answer {
                Ok(own) => sessions.extend(own.into_iter().filter(|(_, session)| means_user(name, &session.user))),
                Err(error) => problems.extend(self.missing_clients_warning(member, &members, &error.to_string()).await),
            }
        }
        let opens = self.opens_outside_sessions(name, &mut problems).await?;
        let in_browsers: Vec<String> = self.browser_users().into_iter().filter(|user| means_user(name, user)).collect();
        let connected = sessions.iter().map(|(_, session)| &session.user).chain(opens.iter().map(|open| &open.user));
        let connected = connected.chain(&in_browsers).map(String::as_str).collect();
        // A local user who is not connected must not be taken for a namesake in a domain.
        let is_local = self.front().is_some_and(|front| front.users.identity(name).is_some());
        let user = if is_local || name.starts_with(NFS_CLIENT) { name } else { meant_user(name, &connected)? }.to_owned();
        let is_meant = |own: &str, address: &str| case::same(own, &user) && from.is_none_or(|from| ip_of(address) == Some(from));
        sessions.retain(|(_, session)| is_meant(&session.user, &session.address));
        self.end_sessions(&sessions).await?;
        let browser_logons = in_browsers.iter().filter(|own| is_meant(own, "")).count() as u64;
        if browser_logons > 0 {
            self.end_browser_logons(&user).await?;
        }
        let disconnected = opens.iter().filter(|open| open.node == 0 && case::same(&open.user, &user)).count() as u64;
        if from.is_some() && disconnected > 0 {
            let opens = count(disconnected, "disconnected open");
            problems.insert(format!(
                "the user still has {opens}, whose client address is unknown: run tenure session end with only --user"
            ));
        }
        let ids: Vec<OpenId> = opens
            .iter()
            .filter(|open| is_meant(if is_of_nfs_client(name, open) { name } else { &open.user }, &open.address))
            .map(|open| OpenId::new(open.id))
            .collect();
        let (mut closing, mut opens_without_session) =
            (stream::iter(ids).map(|id| self.close(id)).buffer_unordered(CLOSED_AT_ONCE), 0);
        while let Some(closed) = closing.next().await {
            match closed {
                Ok(_) => opens_without_session += 1,
                // The client has closed the file meanwhile.
                Err(status) if status.code() == Code::NotFound => {}
                Err(status) => return Err(status),
            }
        }
        // One warning for each silent node is enough. The text before the colon names the node.
        let mut problems = Vec::from_iter(problems);
        problems.dedup_by(|one, other| one.split(':').next() == other.split(':').next());
        Ok(pb::EndUserSessionsResponse { user, sessions: sessions.len() as u64, opens_without_session, browser_logons, problems })
    }
}

#[cfg(test)]
mod tests {
    use super::{Search, Spellings, meant_user, pb};

    #[test]
    fn a_search_takes_a_name_as_people_have_it() {
        let open = pb::OpenFileEntry { id: 1, path: "plans\\Mu\u{308}ller\\Budget 2026.xlsx".to_owned(), ..Default::default() };
        let finds = |text| Search::new(pb::ListOpenFilesRequest::default(), text, Spellings::default()).finds(&open);
        for text in
            ["", "MÜLLER/bud", "*.xlsx", "2026 budget", r#""\\nas\plans\Müller\Budget 2026.xlsx""#, "smb://nas/plans/M%C3%BCller"]
        {
            assert!(finds(text), "{text}");
        }
        assert!(!finds("budget 2027"));
    }

    #[test]
    fn a_name_without_its_domain_has_to_mean_one_user() {
        assert_eq!(meant_user("Alice", &[r"A\alice"].into()).ok(), Some(r"A\alice"));
        assert_eq!(meant_user("Alice", &[r"A\alice", "alice"].into()).ok(), Some("alice"));
        assert!(meant_user("alice", &[r"A\alice", r"B\alice"].into()).is_err());
    }
}
