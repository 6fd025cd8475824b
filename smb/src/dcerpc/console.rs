//! The calls of `srvsvc` with which Computer Management shows and closes sessions and open files (MS-SRVS 3.1.4.1 to 3.1.4.6).
//!
//! They answer for the whole cluster, and only to administrators.

use std::collections::VecDeque;

use files::{ClusterOpen, ClusterSession, Console, means_user};
use identity::Token;
use identity::ndr::Field::{Number, Text};
use identity::ndr::{Field, Reader, Writer};
use lease::case;
use rpc::proto::v1 as pb;

use super::{Answer, Fault, win32};

const CONNECTION_ENUM: u16 = 8;
const FILE_ENUM: u16 = 9;
const FILE_GET_INFO: u16 = 10;
const FILE_CLOSE: u16 = 11;
const SESSION_ENUM: u16 = 12;
const SESSION_DEL: u16 = 13;
pub(super) const OPERATIONS: std::ops::RangeInclusive<u16> = CONNECTION_ENUM..=SESSION_DEL;
/// The drive in the made-up paths of the shares.
const DRIVE: &str = "C:\\";
/// SESS_GUEST.
const GUEST: u32 = 1;

/// The client of a pipe, as it is now.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Client<'a> {
    pub(crate) token: &'a Token,
    pub(crate) user: &'a str,
    pub(crate) address: &'a str,
}

type Rows = Vec<Vec<Field>>;
/// The call of a listing, its level, and its filters.
type Asked = (u16, u32, [String; 2]);

/// The rest of a pipe's last listing, and the resume handle that leads to it. So the cluster is asked once, however small the pages are.
#[derive(Debug, Default)]
pub(super) struct Listing(Option<(Asked, u32, VecDeque<Vec<Field>>)>);

impl Listing {
    pub(super) async fn answer(
        &mut self,
        console: &dyn Console,
        client: Client<'_>,
        operation: u16,
        arguments: &mut Reader<'_>,
    ) -> Answer {
        let allowed = if client.token.is_administrator() { Ok(console) } else { Err(win32::ACCESS_DENIED) };
        let by = format!("by {} at {}, over srvsvc", client.user, client.address);
        let answer = async {
            let _server = arguments.optional_text()?;
            let result = |done: Result<(), u32>| Writer::default().u32(done.err().unwrap_or(win32::SUCCESS));
            Some(match operation {
                FILE_GET_INFO => {
                    let (id, level) = (arguments.u32()?, arguments.u32()?);
                    Writer::information(level, async { file_row(&find(allowed?, id).await?, level) }.await)
                }
                FILE_CLOSE => {
                    let id = arguments.u32()?;
                    result(async { allowed?.close(find(allowed?, id).await?.0, by).await.map_err(failed) }.await)
                }
                SESSION_DEL => {
                    let names = [arguments.optional_text()?, arguments.optional_text()?];
                    result(async { end(allowed?, &names, by).await }.await)
                }
                _ => self.page(allowed, operation, arguments).await?,
            })
        };
        answer.await.ok_or(Fault::BadArguments)
    }

    async fn page(&mut self, allowed: Result<&dyn Console, u32>, operation: u16, arguments: &mut Reader<'_>) -> Option<Writer> {
        let filters =
            [arguments.optional_text()?, if operation == CONNECTION_ENUM { String::new() } else { arguments.optional_text()? }];
        let (level, _switch) = (arguments.u32()?, arguments.u32()?);
        if arguments.pointer()? && arguments.counted_header()? {
            arguments.u32()?;
        }
        let (mut room, resumes) = (arguments.u32()? as usize, arguments.pointer()?);
        let (asked, first) = ((operation, level, filters), if resumes { arguments.u32()? } else { 0 });
        let rest = match (allowed, self.0.take().filter(|(of, next, _)| *of == asked && *next == first)) {
            (Err(error), _) => Err(error),
            (Ok(_), Some((.., rest))) => Ok(rest),
            (Ok(console), None) => rows(console, &asked).await.map(|rows| rows.into_iter().skip(first as usize).collect()),
        };
        let (error, mut rest) = (rest.as_ref().err().copied(), rest.unwrap_or_default());
        let fits = |row: &&Vec<Field>| room.checked_sub(bytes(row)).map(|left| room = left).is_some();
        // A page without a row would make a client ask for ever.
        let (total, count) = (rest.len(), rest.iter().take_while(fits).count().max(1).min(rest.len()));
        let (page, next) = (rest.drain(..count).collect::<Rows>(), first.saturating_add(u32::try_from(count).ok()?));
        let out = Writer::default().u32(level).u32(level).pointer().list(&page).count(total);
        let out = if resumes { out.pointer().u32(if rest.is_empty() { 0 } else { next }) } else { out.u32(0) };
        let result = error.unwrap_or(if rest.is_empty() { win32::SUCCESS } else { win32::MORE_DATA });
        self.0 = (resumes && !rest.is_empty()).then_some((asked, next, rest));
        Some(out.u32(result))
    }
}

/// The size of a row in the client's buffer.
fn bytes(row: &[Field]) -> usize {
    row.iter().map(|field| if let Text(text) = field { 4 + 2 * (text.len() + 1) } else { 4 }).sum()
}

#[expect(clippy::needless_pass_by_value, reason = "for map_err")]
fn failed(why: String) -> u32 {
    tracing::warn!(why, "an administrator's request about sessions or open files has failed");
    win32::NO_SYSTEM_RESOURCES
}

fn number(value: u64) -> Field {
    Number(u32::try_from(value).unwrap_or(u32::MAX))
}

/// The client's address without its port.
fn machine(session: &pb::SessionEntry) -> String {
    session
        .address
        .parse::<std::net::SocketAddr>()
        .map_or_else(|_| session.address.clone(), |address| address.ip().to_canonical().to_string())
}

async fn rows(console: &dyn Console, (operation, level, [first, user]): &Asked) -> Result<Rows, u32> {
    match (*operation, *level) {
        (FILE_ENUM, 2 | 3) => {
            let below = first
                .get(..DRIVE.len())
                .filter(|drive| drive.eq_ignore_ascii_case(DRIVE))
                .map_or(&**first, |_| &first[DRIVE.len()..]);
            let wanted = pb::ListOwnOpensRequest { user: user.clone(), below: below.to_owned(), ..Default::default() };
            console.opens(wanted).await.map_err(failed)?.iter().map(|open| file_row(open, *level)).collect()
        }
        (SESSION_ENUM, 0 | 1 | 2 | 10 | 502) => {
            let found = sessions(console, first, user).await?;
            if found.is_empty() && !(first.is_empty() && user.is_empty()) {
                return Err(if first.is_empty() { win32::USER_NOT_FOUND } else { win32::CLIENT_NAME_NOT_FOUND });
            }
            Ok(found.iter().map(|(node, session)| session_row(*node, session, *level)).collect())
        }
        (CONNECTION_ENUM, 0 | 1) if first.is_empty() => Err(win32::INVALID_PARAMETER),
        (CONNECTION_ENUM, 0 | 1) => connections(console, first, *level).await,
        _ => Err(win32::INVALID_LEVEL),
    }
}

/// FILE_INFO of a level (MS-SRVS 2.2.4.6, 2.2.4.7). Its id has the low 32 bits of the table's.
fn file_row((open, locks): &ClusterOpen, level: u32) -> Result<Vec<Field>, u32> {
    // PERM_FILE_READ, PERM_FILE_WRITE and PERM_FILE_CREATE have the bits of reading, writing and appending.
    let all = [
        number(open.id & u64::from(u32::MAX)),
        Number(open.access & 7),
        Number(*locks),
        Text(format!("{DRIVE}{}", open.path)),
        Text(open.user.clone()),
    ];
    match level {
        2 => Ok(all[..1].to_vec()),
        3 => Ok(all.to_vec()),
        _ => Err(win32::INVALID_LEVEL),
    }
}

/// The one open with this id. Of two, the wrong one might be closed.
async fn find(console: &dyn Console, id: u32) -> Result<ClusterOpen, u32> {
    let found = console.opens(pb::ListOwnOpensRequest { short_id: Some(id), ..Default::default() }).await.map_err(failed)?;
    <[ClusterOpen; 1]>::try_from(found).map(|[open]| open).map_err(|_| win32::FILE_ID_NOT_FOUND)
}

/// The sessions of a client and a user. Samba's tools leave out the backslashes before the client.
async fn sessions(console: &dyn Console, client: &str, user: &str) -> Result<Vec<ClusterSession>, u32> {
    let (mut all, name) = (console.sessions().await.map_err(failed)?, client.trim_start_matches('\\').trim_matches(['[', ']']));
    all.retain(|(_, session)| {
        means_user(user, &session.user) && (client.is_empty() || machine(session).eq_ignore_ascii_case(name))
    });
    Ok(all)
}

/// SESSION_INFO of a level (MS-SRVS 2.2.4.11 to 2.2.4.15). The server keeps no idle time, and names the node as the transport.
fn session_row(node: u64, session: &pb::SessionEntry, level: u32) -> Vec<Field> {
    let all = [
        Text(machine(session)),
        Text(session.user.clone()),
        number(session.opens),
        number(session.age_seconds),
        Number(0),
        Number(if session.user == "anonymous" { GUEST } else { 0 }),
        Text(format!("SMB {}", session.dialect)),
        Text(format!("n{node}")),
    ];
    let places: &[usize] = match level {
        0 => &[0],
        1 => &[0, 1, 2, 3, 4, 5],
        2 => &[0, 1, 2, 3, 4, 5, 6],
        10 => &[0, 1, 3, 4],
        _ => &[0, 1, 2, 3, 4, 5, 6, 7],
    };
    places.iter().map(|place| all[*place].clone()).collect()
}

/// CONNECTION_INFO (MS-SRVS 2.2.4.1, 2.2.4.2) of the tree connects to a share, or of those from a client whose name begins with backslashes.
async fn connections(console: &dyn Console, qualifier: &str, level: u32) -> Result<Rows, u32> {
    let (of_client, mut rows) = (qualifier.starts_with('\\'), Rows::new());
    for (_, session) in sessions(console, if of_client { qualifier } else { "" }, "").await? {
        for share in session.shares.iter().filter(|share| of_client || case::same(share, qualifier)) {
            let (id, other) = (number(rows.len() as u64 + 1), Text(if of_client { share.clone() } else { machine(&session) }));
            let all =
                [id, Number(0), number(session.opens), Number(1), number(session.age_seconds), Text(session.user.clone()), other];
            rows.push(all[..if level == 0 { 1 } else { all.len() }].to_vec());
        }
    }
    Ok(rows)
}

async fn end(console: &dyn Console, [client, user]: &[String; 2], by: String) -> Result<(), u32> {
    if client.is_empty() && user.is_empty() {
        return Err(win32::INVALID_PARAMETER);
    }
    match sessions(console, client, user).await? {
        none if none.is_empty() => Err(win32::CLIENT_NAME_NOT_FOUND),
        found => console.end(found, by).await.map_err(failed),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures::FutureExt as _;
    use futures::future::BoxFuture;

    use super::*;

    /// A cluster whose ids are past 32 bits, which no system test reaches. It counts how often it is asked.
    #[derive(Debug, Default)]
    struct Old(AtomicUsize);

    impl Console for Old {
        fn sessions(&self) -> BoxFuture<'_, Result<Vec<ClusterSession>, String>> {
            async { Ok(Vec::new()) }.boxed()
        }

        fn opens(&self, wanted: pb::ListOwnOpensRequest) -> BoxFuture<'_, Result<Vec<ClusterOpen>, String>> {
            self.0.fetch_add(1, Ordering::Relaxed);
            let all = [1, 2, (1 << 32) + 1].map(|id| pb::OpenFile { id, ..Default::default() });
            async move { Ok(all.into_iter().filter(|open| files::is_wanted(&wanted, open)).map(|open| (open, 0)).collect()) }
                .boxed()
        }

        fn close(&self, _: pb::OpenFile, _: String) -> BoxFuture<'_, Result<(), String>> {
            async { Ok(()) }.boxed()
        }

        fn end(&self, _: Vec<ClusterSession>, _: String) -> BoxFuture<'_, Result<(), String>> {
            async { Ok(()) }.boxed()
        }
    }

    /// The last numbers of the results.
    fn call(listing: &mut Listing, cluster: &Old, operation: u16, arguments: &[u32], count: usize) -> Vec<u32> {
        let token = Token::of_user(identity::Sid::of_name("ALICE"), &["S-1-5-32-544".parse().unwrap()]);
        let bytes: Vec<u8> = arguments.iter().flat_map(|number| number.to_le_bytes()).collect();
        let client = Client { token: &token, user: "alice", address: "" };
        let Writer(results) = listing.answer(cluster, client, operation, &mut Reader::new(&bytes)).now_or_never().unwrap().unwrap();
        results[results.len() - 4 * count..].as_chunks().0.iter().map(|bytes| u32::from_le_bytes(*bytes)).collect()
    }

    #[test]
    fn the_pages_of_a_listing_ask_the_cluster_once() {
        let (mut listing, cluster) = (Listing::default(), Old::default());
        // No server and no filters, level 2, an empty container, room for two ids, and the resume handle.
        let mut page = |resume| call(&mut listing, &cluster, FILE_ENUM, &[0, 0, 0, 2, 2, 1, 0, 0, 8, 1, resume], 2);
        assert_eq!([page(0), page(2)], [[2, win32::MORE_DATA], [0, win32::SUCCESS]]);
        assert_eq!(cluster.0.load(Ordering::Relaxed), 1);
    }

    #[test]
    fn an_id_that_two_opens_have_closes_neither() {
        let close = |id| call(&mut Listing::default(), &Old::default(), FILE_CLOSE, &[0, id], 1)[0];
        assert_eq!([1, 2, 3].map(close), [win32::FILE_ID_NOT_FOUND, win32::SUCCESS, win32::FILE_ID_NOT_FOUND]);
    }
}
