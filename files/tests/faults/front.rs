//! The smallest front end: it takes a model client's requests as lines of JSON, and calls the file service.

use std::sync::Arc;

use files::{
    AccessMask, Caller, CreateDisposition, Entry, Error, FileError, ListRequest, Open, Result, Service, Share, ShareAccess, Shares,
    SmbPath, Wanted, WriteAt,
};
use identity::Token;
use lease::ClientGuid;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio_util::sync::CancellationToken;

use crate::history::{Answer, Greeting, Request};
use crate::model::FILE_BYTES_MAX;
use crate::nfs;

/// The session of an SMB client.
struct Session {
    caller: Caller<'static>,
    share: Arc<Share>,
    open: Option<Arc<Open>>,
}

/// Serves one client until it leaves or the incarnation has `ended`. The client's first line is a [`Greeting`].
pub(crate) async fn serve(shares: Arc<Shares>, service: Arc<Service>, client: UnixStream, ended: CancellationToken) -> Option<()> {
    let (requests, answers) = client.into_split();
    let mut requests = BufReader::new(requests).lines();
    let Greeting { share, nfs_id } = serde_json::from_str(&requests.next_line().await.ok()??).ok()?;
    let (share, connection) = (shares.named(&share)?.served().await?, service.next_connection());
    let mut line = Line { requests, answers, share: Arc::clone(&share), ended };
    let mut answer = Answer::Done;
    if let Some(client) = nfs_id {
        let mut session = nfs::Session::start(&service, &share, (client, connection)).await;
        while let Some(session) = &mut session
            && let Some(request) = line.next(&answer).await
        {
            answer = session.carry_out(request).await.unwrap_or_else(answer_of);
        }
    } else {
        let session = service.start_session((ClientGuid::from_u128(rand::random()), connection), "model", None, None).await.ok()?;
        let caller = Caller::silent(Arc::clone(&service), session, Arc::new(Token::anonymous()), files::Request::of_node());
        let mut session = Session { caller, share, open: None };
        while let Some(request) = line.next(&answer).await {
            answer = session.carry_out(request).await.unwrap_or_else(answer_of);
        }
    }
    service.disconnect(connection).await;
    Some(())
}

/// The connection to a client.
struct Line {
    requests: Lines<BufReader<OwnedReadHalf>>,
    answers: OwnedWriteHalf,
    share: Arc<Share>,
    ended: CancellationToken,
}

impl Line {
    /// Sends an answer, and waits for the next request. None if the session is over.
    async fn next(&mut self, answer: &Answer) -> Option<Request> {
        self.answers.write_all(format!("{}\n", serde_json::to_string(answer).ok()?).as_bytes()).await.ok()?;
        let line = self.ended.run_until_cancelled(self.requests.next_line()).await?.ok()??;
        serde_json::from_str(&line).ok().filter(|_| !self.share.is_withdrawn())
    }
}

pub(crate) fn data_of(bytes: &[u8]) -> Answer {
    Answer::Data(String::from_utf8_lossy(bytes).replace('\0', "."))
}

fn answer_of(error: Error) -> Answer {
    if error == FileError::NotFound.into() {
        Answer::NotFound
    } else if error == FileError::Exists.into() {
        Answer::Exists
    } else {
        Answer::Failed(error.to_string())
    }
}

impl Session {
    async fn carry_out(&mut self, request: Request) -> Result<Answer> {
        let (open, all) = (self.open.clone(), ShareAccess::READ | ShareAccess::WRITE | ShareAccess::DELETE);
        let (open, caller) = (|| open.expect("the client has a file open"), &mut self.caller);
        match request {
            Request::Create(path) => self.open = Some(self.open(&path, CreateDisposition::Create, all).await?),
            Request::Open(path) => self.open = Some(self.open(&path, CreateDisposition::Open, all).await?),
            Request::OpenAlone(path) => self.open = Some(self.open(&path, CreateDisposition::Open, ShareAccess::empty()).await?),
            Request::OpenToRead(path) => {
                let wanted = Wanted::new(SmbPath::parse(&path)?, AccessMask::FILE_GENERIC_READ, CreateDisposition::Open);
                self.open = Some(self.share.open(caller, wanted).await?.open);
            }
            Request::Write(offset, letter) => {
                open().write(caller, WriteAt::Offset(offset as u64), letter.to_string().into(), false).await?;
            }
            Request::SetEnd(end) => open().set_end(caller, end as u64).await?,
            Request::Read => return Ok(data_of(&open().read(caller, 0, 2 * FILE_BYTES_MAX, Vec::new).await?.0)),
            Request::ReadByte(offset) => return Ok(data_of(&open().read(caller, offset as u64, 1, Vec::new).await?.0)),
            Request::Size => return Ok(Answer::Size(open().stat(caller).await?.size.try_into().expect("files are small"))),
            Request::Flush => open().flush(caller).await?,
            Request::Rename(path) => open().rename(caller, SmbPath::parse(&path)?, false).await?,
            Request::Replace(path) => open().rename(caller, SmbPath::parse(&path)?, true).await?,
            Request::Delete => {
                let marked = open().set_disposition(caller, true, false).await;
                marked.and(self.close().await)?;
            }
            Request::Close => {
                drop(open());
                self.close().await?;
            }
            Request::List(folder) => return self.list(&folder, all).await,
        }
        Ok(Answer::Done)
    }

    async fn open(&mut self, path: &str, disposition: CreateDisposition, share_access: ShareAccess) -> Result<Arc<Open>> {
        let desired = AccessMask::FILE_GENERIC_READ | AccessMask::FILE_GENERIC_WRITE | AccessMask::DELETE;
        let wanted = Wanted { share_access, ..Wanted::new(SmbPath::parse(path)?, desired, disposition) };
        Ok(self.share.open(&mut self.caller, wanted).await?.open)
    }

    async fn close(&mut self) -> Result<()> {
        self.open.take().expect("the client has a file open").close(&mut self.caller).await
    }

    async fn list(&mut self, folder: &str, share_access: ShareAccess) -> Result<Answer> {
        let open = self.open(folder, CreateDisposition::Open, share_access).await?;
        let push = |names: &mut Vec<String>, entry: Entry| {
            names.extend(Some(entry.name).filter(|name| name != "." && name != ".."));
            true
        };
        let names = open.list(&mut self.caller, &ListRequest::default(), Vec::new(), push).await;
        open.close(&mut self.caller).await?;
        Ok(Answer::Names(names?))
    }
}
