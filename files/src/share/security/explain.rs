//! Tells an operator whether a user can read, write and delete a file over SMB, and why.
//!
//! Each verdict comes from the checks that a client's open passes. This module only names the key,
//! the mode or the ACL entry behind the verdict.

mod permissions;

use std::net::IpAddr;
use std::sync::Arc;

use identity::domain::{Query, look_up};
use identity::{Accounts, Sid, Token};
use lease::{FileId, FileKey};
use policy::ShareSpec;
use rpc::proto::v1 as pb;
use storage::{Attributes, Error, Handle, Kind, Named, SmbPath};
use tenure_boxed::boxed;

use crate::base::{AccessMask, Cost};
use crate::share::{Connecting, NotConnected, Share, top};

/// The accounts that one reason names.
const NAMED_MAX: usize = 12;
const TOP_CANNOT_BE_DELETED: &str = "Nobody can delete the top folder of a share";

/// A user's access to a file, judged by the share's keys and the file's permissions.
#[derive(Debug)]
pub struct Explanation {
    /// For reading, writing and deleting, in that order.
    pub verdicts: Vec<pb::AccessVerdict>,
    /// The file and its folder, if the file exists and the user can reach it.
    pub file: Option<(FileKey, FileId)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    Read,
    Write,
    Delete,
}

impl Action {
    const ALL: [Action; 3] = [Action::Read, Action::Write, Action::Delete];

    fn name(self) -> &'static str {
        match self {
            Action::Read => "read",
            Action::Write => "write",
            Action::Delete => "delete",
        }
    }

    /// On a folder, the first two are the rights to list it and to add a file.
    fn right(self) -> AccessMask {
        match self {
            Action::Read => AccessMask::READ_DATA,
            Action::Write => AccessMask::WRITE_DATA,
            Action::Delete => AccessMask::DELETE,
        }
    }

    /// The rights that most programs request for this action.
    fn usual_rights(self, kind: Kind) -> AccessMask {
        match (self, kind) {
            (Action::Read, _) => AccessMask::FILE_GENERIC_READ,
            (Action::Write, Kind::File) => AccessMask::FILE_GENERIC_WRITE,
            (Action::Write, Kind::Directory) | (Action::Delete, _) => self.right(),
        }
    }
}

/// The key, mode or ACL entry that allows or refuses one action.
#[derive(Debug, Clone)]
struct Reason {
    /// A value of `AccessVerdict.cause`.
    cause: &'static str,
    /// The sentence, without the account names and the full stop.
    text: String,
    /// The names of these accounts end the sentence. Their lookup may need a controller, so it
    /// comes after the work on the file system.
    accounts: Vec<Sid>,
    /// The action is allowed, but a right that programs usually add is refused. `text` says why.
    is_partial: bool,
}

impl Reason {
    fn new(cause: &'static str, text: impl Into<String>) -> Reason {
        Reason { cause, text: text.into(), accounts: Vec::new(), is_partial: false }
    }

    fn naming(self, accounts: impl IntoIterator<Item = Sid>) -> Reason {
        Reason { accounts: accounts.into_iter().collect(), ..self }
    }

    async fn sentence(&self, accounts: Accounts<'_>) -> String {
        if self.accounts.is_empty() {
            return format!("{}.", self.text);
        }
        let shown = &self.accounts[..self.accounts.len().min(NAMED_MAX)];
        let queries: Vec<Query> = shown.iter().cloned().map(Query::Sid).collect();
        let mut names = Vec::new();
        for (sid, found) in shown.iter().zip(look_up(accounts, &queries, false).await) {
            names.push(match found {
                Some(found) if found.domain.is_empty() || found.domain == accounts.names.netbios() => found.name,
                Some(found) => format!("{}\\{}", found.domain, found.name),
                None => sid.to_string(),
            });
        }
        if self.accounts.len() > NAMED_MAX {
            names.push(format!("and {} more", self.accounts.len() - NAMED_MAX));
        }
        format!("{} {}.", self.text, names.join(", "))
    }
}

/// The reason why an action is allowed, or the one why it is refused.
type Verdict = Result<Reason, Reason>;

/// The verdict for each of [`Action::ALL`], and the file.
struct Judged {
    verdicts: Vec<Verdict>,
    file: Option<(FileKey, FileId)>,
}

impl Judged {
    fn refusing_all(reason: Reason) -> Judged {
        Judged { verdicts: vec![Err(reason); Action::ALL.len()], file: None }
    }

    fn of_home_to_be_made(path: &str) -> Judged {
        if !path.is_empty() {
            return Judged::refusing_all(Reason::new("path", "The user has never connected, and so has no folder yet"));
        }
        let made = Reason::new("key", "The user gets a folder at the first connect, by the key make_folders or size");
        Judged { verdicts: vec![Ok(made.clone()), Ok(made), Err(Reason::new("path", TOP_CANNOT_BE_DELETED))], file: None }
    }
}

impl Share {
    /// Explains a user's access to a path in this share. It changes nothing, and breaks no lease.
    /// Without an `address`, the key `hosts` is left out.
    #[boxed]
    pub async fn explain_access(
        self: Arc<Self>,
        client: Connecting<'_>,
        address: Option<IpAddr>,
        path: &str,
    ) -> storage::Result<Explanation> {
        let Judged { verdicts: judged, file } = self.judge(client, address, path).await?;
        let mut verdicts = Vec::new();
        for (action, verdict) in Action::ALL.into_iter().zip(&judged) {
            let (Ok(reason) | Err(reason)) = verdict;
            verdicts.push(pb::AccessVerdict {
                action: action.name().to_owned(),
                verdict: match verdict {
                    Ok(reason) if reason.is_partial => "partly",
                    Ok(_) => "yes",
                    Err(_) => "no",
                }
                .to_owned(),
                cause: reason.cause.to_owned(),
                reason: reason.sentence(client.accounts).await,
            });
        }
        Ok(Explanation { verdicts, file })
    }

    async fn judge(self: Arc<Self>, client: Connecting<'_>, address: Option<IpAddr>, path: &str) -> storage::Result<Judged> {
        let config = self.config();
        if let Some(reason) = connect_refusal(&config, client.token, address) {
            return Ok(Judged::refusing_all(reason));
        }
        let share = match Arc::clone(&self).connect(None, client).await {
            Ok(share) => share,
            Err(NotConnected::NoIdentity(why)) => {
                return Ok(Judged::refusing_all(Reason::new("account", format!("The user cannot connect, because {why}"))));
            }
            Err(NotConnected::NoFolder(why)) => {
                if self.would_make_home(client).await {
                    return Ok(Judged::of_home_to_be_made(path));
                }
                return Ok(Judged::refusing_all(Reason::new("path", format!("The share has no folder for the user: {why}"))));
            }
        };
        let token = client.token.clone();
        let top = share.top().to_string();
        let typed = if top.is_empty() || path.is_empty() { format!("{top}{path}") } else { format!("{top}\\{path}") };
        let connected = Arc::clone(&share);
        let judge = move || match connected.volume.typed_path(&typed) {
            Ok(path) => connected.judge_path(&token, &path),
            Err(_) => Ok(Judged::refusing_all(Reason::new("path", "No file can have such a name"))),
        };
        share.run(Cost::Long, judge).await
    }

    /// True if the user's folder is missing, and the user's first connect would make it.
    async fn would_make_home(&self, client: Connecting<'_>) -> bool {
        let config = self.config();
        let Some(home) = top(&config.top, Some(client.user)) else { return false };
        let makes_folders = config.make_folders || config.size.is_some();
        if !makes_folders || self.is_read_only_for(client.token) {
            return false;
        }
        let volume = self.volume.clone();
        let opened = self.run(Cost::Long, move || volume.open_existing(&SmbPath::default().below(&home)).map(drop)).await;
        matches!(opened, Err(Error::NotFound | Error::PathNotFound))
    }

    /// Judges a path of the volume. This function blocks.
    fn judge_path(&self, token: &Token, path: &SmbPath) -> storage::Result<Judged> {
        let vetoed = || Judged::refusing_all(Reason::new("key", "The share's key veto hides a name in this path"));
        if !self.reaches(path) {
            return Ok(vetoed());
        }
        if let Some(reason) = self.traverse_refusal(token, path, &self.volume.descriptors_toward(path)?)? {
            return Ok(Judged::refusing_all(reason));
        }
        let handle = match self.volume.open_existing(path) {
            Ok(handle) => handle,
            Err(error) => return Ok(Judged::refusing_all(Reason::new("path", open_failure_text(error)?))),
        };
        // A short name or a link can stand for another path.
        if !self.reaches(&handle.path()) {
            return Ok(vetoed());
        }
        if let Some(reason) = self.traverse_refusal(token, &handle.path(), handle.above())? {
            return Ok(Judged::refusing_all(reason));
        }
        let verdicts = Action::ALL.into_iter().map(|action| self.judge_action(token, &handle, action));
        Ok(Judged { verdicts: verdicts.collect::<storage::Result<_>>()?, file: Some((handle.key(), handle.parent())) })
    }

    fn judge_action(&self, token: &Token, handle: &Handle, action: Action) -> storage::Result<Verdict> {
        if action != Action::Read {
            if let Some(reason) = write_refusal(&self.config(), token) {
                return Ok(Err(reason));
            }
            if self.volume.is_read_only() {
                return Ok(Err(Reason::new("path", "The node has mounted the share's file system read-only")));
            }
        }
        if action == Action::Delete && self.is_top(&handle.path()) {
            return Ok(Err(Reason::new("path", TOP_CANNOT_BE_DELETED)));
        }
        if action == Action::Delete && handle.is_through_symlink() {
            return Ok(Err(Reason::new("key", "This is a symbolic link, which no client can delete with follow_symlinks=true")));
        }
        if self.is_in_others_bin(token, &handle.with_above()?)? {
            return Ok(Err(Reason::new("key", "This is in another user's recycle bin, which the key recycle keeps private")));
        }
        let rights = self.rights(token, Named::File(handle), handle.above())?;
        let mut is_allowed = rights.contains(action.right());
        if is_allowed && action == Action::Delete {
            is_allowed = match self.check_unlink(token, handle) {
                Err(Error::AccessDenied) => false,
                checked => checked.map(|()| true)?,
            };
        }
        let reason = self.by_permissions(token, handle, action.right(), is_allowed)?;
        if !is_allowed {
            return Ok(Err(reason));
        }
        let read_only_applies = action == Action::Delete || action == Action::Write && handle.file_kind() == Kind::File;
        if read_only_applies && handle.stat()?.attributes.contains(Attributes::READONLY) {
            return Ok(Err(Reason::new("attribute", "It has the attribute read-only, which attrib -r removes")));
        }
        if let Some(reason) = self.host_refusal(&handle.path(), action)? {
            return Ok(Err(reason));
        }
        let lacking = action.usual_rights(handle.file_kind()).difference(rights);
        let Some((name, right)) = lacking.iter_names().next() else { return Ok(Ok(reason)) };
        let reason = self.by_permissions(token, handle, right, false)?;
        let text = format!("Most programs also ask for the right {name}. {}", reason.text);
        Ok(Ok(Reason { text, is_partial: true, ..reason }))
    }
}

/// Explains why a path names no ordinary file. An error of the storage is passed on.
fn open_failure_text(error: Error) -> storage::Result<&'static str> {
    if matches!(error, Error::NotFound | Error::InvalidName) {
        Ok("No file has this name. Ask about its folder to learn whether the user can add one")
    } else if matches!(error, Error::PathNotFound | Error::NotDirectory) {
        Ok("A folder in this path does not exist, or is a symbolic link. For a link, ask about its target")
    } else if error == Error::AccessDenied {
        Ok("This is a symbolic link or a special file, or the node's own user may not open it. For a link, ask about its target")
    } else {
        Err(error)
    }
}

/// The reason for a list that takes a right from the user. None if the list lacks the user.
fn by_listing(key: &str, list: &[Sid], token: &Token) -> Option<Reason> {
    let entry = list.iter().find(|sid| token.is(sid.as_bytes()))?;
    Some(Reason::new("key", format!("The share's key {key} has")).naming([entry.clone()]))
}

/// None if the share lets the user connect with SMB.
fn connect_refusal(share: &ShareSpec, token: &Token, address: Option<IpAddr>) -> Option<Reason> {
    if let Some(address) = address.filter(|address| !share.admits_host(Some(*address))) {
        return Some(Reason::new("key", format!("The share's key hosts has no network with {address}")));
    }
    if share.admits(token) {
        return None;
    }
    if !share.smb {
        return Some(Reason::new("key", "The share has smb=false, so only NFS clients can use it"));
    }
    if token.is_barred() {
        return Some(Reason::new("account", "The user has the uid of a disabled account"));
    }
    let admitted = || share.allow.iter().flatten().chain(&share.read).cloned();
    let left_out = || Reason::new("key", "The share's keys allow and read admit only").naming(admitted());
    Some(by_listing("deny", &share.deny, token).unwrap_or_else(left_out))
}

/// None if the share's keys let a connected user change files.
fn write_refusal(share: &ShareSpec, token: &Token) -> Option<Reason> {
    if !share.is_read_only_for(token) {
        return None;
    }
    if share.read_only {
        return Some(Reason::new("key", "The share has read_only=true"));
    }
    let left_out = || Reason::new("key", "The share's key write has only").naming(share.write.iter().flatten().cloned());
    let listed = by_listing("read", &share.read, token).or_else(|| by_listing("deny_write", &share.deny_write, token));
    Some(listed.unwrap_or_else(left_out))
}
