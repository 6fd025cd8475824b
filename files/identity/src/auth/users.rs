//! The file of local users.

mod directory;
mod edit;
mod table;

use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use sha2::{Digest, Sha256};
use table::{User, UserList};
use tokio::sync::{Notify, watch};
use tokio::time::MissedTickBehavior;

use super::{Identity, ntlm};
use crate::Token;
use crate::domain::{Domain, Query};
use crate::unix::UnixId;

pub use directory::{Directory, DirectoryUser};
pub use edit::{Changed, NOT_IN_NAMES, check_user_name, with_password, without_user};
pub use table::{Account, sid_of_user};

/// The largest file of users, in bytes: enough for 100,000 users with a SID and ten groups each.
pub const USERS_FILE_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// The longest name of a user, in characters, as Windows has it.
pub const USER_NAME_CHARS_MAX: usize = 256;

/// How often it is looked whether the file has changed.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// For how long a file that has changed has to stay as it is: an editor that writes it in place may be in the midst of it, and whoever is missing from
/// one half would lose his sessions.
const SETTLED_AFTER: Duration = Duration::from_millis(250);

/// The users that may log in, and the hashes of their passwords. Clones share them: what one learns of a changed file holds for all.
///
/// One line each, `name:NT hash in hexadecimal` or a line of `smbpasswd`; `#` begins a comment. Names are the same in capitals and small
/// letters (MS-NLMP 3.3.2). Behind the hash may stand the user's SID, which follows from his name otherwise, and those of groups that he is in:
/// `name:hash:S-1-5-21-1-2-3-1001:S-1-5-32-544,S-1-5-21-1-2-3-2001`.
#[derive(Clone, Default)]
pub struct Users {
    /// The file that they come from; none if they come from nowhere.
    path: Option<Arc<Path>>,
    current: Arc<watch::Sender<Arc<UserList>>>,
    directory: Arc<watch::Sender<Option<Arc<dyn Directory>>>>,
    /// Notified when the file is to be looked at now.
    asked: Arc<Notify>,
}

/// Why a file of users was not taken.
#[derive(Debug, thiserror::Error)]
pub enum UsersError {
    /// It could not be read, or is no text.
    #[error("cannot read the file of users {path}: {source}")]
    Io {
        /// The file.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// Its hashes are as good as passwords, and anyone may read or change them.
    #[error("the file of users {path} is open to everyone (mode {mode:03o}): chmod o-rwx it")]
    Open {
        /// The file.
        path: PathBuf,
        /// Its permissions.
        mode: u32,
    },
    /// More than [`USERS_FILE_BYTES_MAX`].
    #[error("the file of users {path} is larger than {USERS_FILE_BYTES_MAX} bytes")]
    TooLarge {
        /// The file.
        path: PathBuf,
    },
    /// A line that is wrong.
    #[error("line {line} of the file of users{}: {what}", path.as_ref().map(|path| format!(" {}", path.display())).unwrap_or_default())]
    Line {
        /// The file, if the text came from one.
        path: Option<PathBuf>,
        /// From 1 on.
        line: usize,
        /// The fault, with an example of a right line.
        what: &'static str,
    },
}

impl Users {
    /// Reads a file.
    ///
    /// # Errors
    /// [`UsersError`]; on Unix a file that others than its owner and group may touch is refused.
    pub fn load(path: &Path) -> Result<Self, UsersError> {
        let current = Arc::new(watch::Sender::new(read(path, &Arc::default())?));
        Ok(Self { path: Some(path.into()), current, ..Self::default() })
    }

    /// Reads the text of a file.
    ///
    /// # Errors
    /// [`UsersError::Line`] for the first line that is wrong.
    pub fn parse(text: &str) -> Result<Self, UsersError> {
        Ok(Self { current: Arc::new(watch::Sender::new(Arc::new(UserList::parse(text)?))), ..Self::default() })
    }

    /// Reads the file again whenever it has changed, for as long as this is polled. What cannot be used is logged, and the users from before
    /// stay.
    pub async fn follow(self) {
        let Some(path) = self.path.clone() else { return };
        let mut look = tokio::time::interval(LOOK_EVERY);
        look.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut refused = None;
        self.warn_if_empty(&path);
        loop {
            tokio::select! {
                _ = look.tick() => {}
                // An operator who asks for a look wants to read again in the log what is wrong.
                () = self.asked.notified() => refused = None,
            }
            if self.directory().is_some_and(|directory| directory.replaces_file()) {
                return;
            }
            match self.read_settled(&path).await {
                Ok(read) if read != self.now() => {
                    let users = read.len();
                    tracing::info!(path = %path.display(), users, "the file of users has changed and was reloaded");
                    refused = None;
                    let previous = self.current.send_replace(read);
                    // Freeing a large table would hold up the clients of this thread.
                    tokio::task::spawn_blocking(move || drop(previous));
                    self.warn_if_empty(&path);
                }
                Ok(_) => refused = None,
                Err(error) => {
                    let error = error.to_string();
                    if refused.as_ref() != Some(&error) {
                        tracing::error!(error, "the file of users cannot be used; the previously loaded users can still log on");
                        refused = Some(error);
                    }
                }
            }
        }
    }

    /// Has [`follow`](Users::follow) look at the file at once.
    pub fn look_now(&self) {
        self.asked.notify_one();
    }

    /// The number of users in the file.
    pub fn len(&self) -> usize {
        self.now().len()
    }

    /// Whether none can.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// All of them, by name.
    pub fn accounts(&self) -> Vec<Account> {
        self.now().accounts()
    }

    /// The users of the file, with their hashes.
    pub fn with_hashes(&self) -> Vec<DirectoryUser> {
        self.now().users().map(User::with_hash).collect()
    }

    /// True if the file has a user of this name, in any case.
    pub fn is_in_file(&self, name: &str) -> bool {
        self.now().find(name).is_some()
    }

    /// Looks names up in this directory first, from now on.
    pub fn set_directory(&self, directory: Arc<dyn Directory>) {
        let replaces = directory.replaces_file();
        self.directory.send_replace(Some(directory));
        self.current.send_modify(|file| {
            if replaces {
                *file = Arc::default();
            }
        });
    }

    fn directory(&self) -> Option<Arc<dyn Directory>> {
        self.directory.borrow().clone()
    }

    /// The domain of the directory.
    pub fn domain(&self) -> Option<Domain> {
        self.directory()?.domain()
    }

    /// True if a client that names this user logs on as a guest, whatever its password.
    pub(super) fn is_guest(&self, name: &str) -> bool {
        let by_name = Query::Name { domain: String::new(), name: name.to_owned() };
        self.directory().is_some_and(|directory| directory.admits_guests()) && self.account(&by_name).is_none()
    }

    /// The name and the SID of a user or a group, and true for a group.
    pub fn account(&self, query: &Query) -> Option<(String, crate::Sid, bool)> {
        self.either(
            |directory| directory.account(query),
            |file| {
                let user = match query {
                    Query::Sid(sid) => file.find_sid(sid),
                    Query::Name { name, .. } => file.find(name),
                };
                user.map(|user| (user.name.clone(), user.token.user().clone(), false))
            },
        )
    }

    /// The Unix ids of the account with this SID: a user's uid and groups, or a group's gid. Empty if it has none.
    pub fn unix_ids(&self, sid: &crate::Sid) -> Vec<UnixId> {
        let of_directory = |directory: &dyn Directory| Some(directory.unix_ids(sid)).filter(|ids| !ids.is_empty());
        let of_file = |file: &UserList| {
            Some(file.find_sid(sid)?.with_hash().groups.iter().filter_map(|sid| UnixId::of(sid.as_bytes())).collect())
        };
        self.either(of_directory, of_file).unwrap_or_else(|| UnixId::of(sid.as_bytes()).into_iter().collect())
    }

    /// A user's name as it is written, and the NT hash.
    pub(super) fn find(&self, name: &str) -> Option<(String, [u8; 16])> {
        self.user(name).map(|user| (user.name, user.hash))
    }

    /// The identity of a user for access lists. None if the user may no longer log on.
    pub fn known(&self, name: &str) -> Option<Token> {
        self.user(name).map(|user| Token::of_user(user.sid, &user.groups))
    }

    /// The identity of a user, even of one who has no password.
    pub fn identity(&self, name: &str) -> Option<Token> {
        self.either(|directory| directory.identity(name), |file| file.find(name).map(|user| user.token.clone()))
    }

    /// True if an operator has disabled the user of this name.
    pub fn is_disabled(&self, name: &str) -> bool {
        self.directory().is_some_and(|directory| directory.is_disabled(name))
    }

    /// True if a user had this uid when an operator removed that user.
    pub fn has_removed_user_with(&self, uid: u32) -> bool {
        self.directory().is_some_and(|directory| directory.has_removed_user_with(uid))
    }

    fn user(&self, name: &str) -> Option<DirectoryUser> {
        self.either(|directory| directory.user(name), |file| file.find(name).map(User::with_hash))
    }

    /// Asks the directory, and then the file if that still counts.
    fn either<T>(
        &self,
        directory: impl FnOnce(&dyn Directory) -> Option<T>,
        file: impl FnOnce(&UserList) -> Option<T>,
    ) -> Option<T> {
        // In this order, since the directory replaces the file before the file's users are dropped.
        let (of_file, known) = (self.now(), self.directory());
        let counts = known.as_ref().is_none_or(|known| !known.replaces_file());
        known.and_then(|known| directory(&*known)).or_else(|| file(&of_file).filter(|_| counts))
    }

    /// Who somebody is that has logged on, for access lists.
    pub fn token(&self, identity: &Identity) -> Token {
        let Identity::User(name) = identity else { return Token::anonymous() };
        self.known(name).unwrap_or_else(Token::anonymous)
    }

    /// Adds the SIDs of the users and groups that have the host's ids of a Kerberos user. A share's
    /// list that names such an account then binds that person with a ticket too, and so does the
    /// key `disabled`.
    pub fn with_accounts_of_host_ids(&self, token: Token) -> Token {
        let ids = token.member().map(|(member, _)| member.host_ids.clone()).unwrap_or_default();
        let accounts = ids.iter().filter_map(|id| self.account(&Query::Sid(id.sid())));
        accounts.fold(token, |token, (name, sid, _)| {
            let token = token.with_group(&sid);
            if self.is_disabled(&name) { token.barred() } else { token }
        })
    }

    /// Resolves when they have changed since the last time that it did.
    pub fn changes(&self) -> watch::Receiver<impl Sized + use<>> {
        self.current.subscribe()
    }

    fn now(&self) -> Arc<UserList> {
        Arc::clone(&self.current.borrow())
    }

    /// Reads the file, and once more a moment later for as long as it goes on changing.
    async fn read_settled(&self, path: &Path) -> Result<Arc<UserList>, UsersError> {
        let mut last = read_aside(path, self.now()).await;
        while last.as_ref().map_or(true, |read| *read != self.now()) {
            tokio::time::sleep(SETTLED_AFTER).await;
            let next = read_aside(path, last.as_ref().map_or_else(|_| self.now(), Arc::clone)).await;
            let settled = match (&last, &next) {
                (Ok(last), Ok(next)) => last == next,
                (Err(last), Err(next)) => last.to_string() == next.to_string(),
                (Ok(_), Err(_)) | (Err(_), Ok(_)) => false,
            };
            last = next;
            if settled {
                break;
            }
        }
        last
    }

    fn warn_if_empty(&self, path: &Path) {
        if self.is_empty() {
            let path = path.display();
            tracing::warn!(%path, "the file of users names no user, so nobody can log on with a password: tenure user add NAME adds one");
        }
    }

    /// Each user's name in capitals, with a digest of the password's hash, the SID and the groups.
    pub fn digests(&self) -> Vec<(String, u64)> {
        let digest = |mut account: Account| {
            let (name, hash) = (lease::case::fold(&account.name), self.find(&account.name)?.1);
            account.groups.sort_unstable();
            let text = format!("{name}:{}:{}", account.sid, account.groups.join(","));
            let digest = Sha256::new().chain_update(hash).chain_update(text).finalize();
            Some((name, u64::from_le_bytes(*digest.first_chunk()?)))
        };
        self.accounts().into_iter().filter_map(digest).collect()
    }
}

impl fmt::Debug for Users {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Names, no hashes.
        f.debug_set().entries(self.now().accounts().iter().map(|user| &user.name)).finish()
    }
}

/// Reads a file on a thread that serves no client.
async fn read_aside(path: &Path, known: Arc<UserList>) -> Result<Arc<UserList>, UsersError> {
    let own = path.to_owned();
    let read = tokio::task::spawn_blocking(move || read(&own, &known)).await;
    read.map_err(|error| UsersError::Io { path: path.to_owned(), source: error.into() })?
}

/// Reads a file. Returns `known` if the file still has the text of that table.
fn read(path: &Path, known: &Arc<UserList>) -> Result<Arc<UserList>, UsersError> {
    let io = |source| UsersError::Io { path: path.to_owned(), source };
    let file = File::open(path).map_err(io)?;
    if file.metadata().map_err(io)?.is_dir() {
        return Err(io(io::ErrorKind::IsADirectory.into()));
    }
    check_mode(&file, path)?;
    let mut bytes = Vec::new();
    file.take(USERS_FILE_BYTES_MAX + 1).read_to_end(&mut bytes).map_err(io)?;
    if u64::try_from(bytes.len()).is_ok_and(|bytes| bytes > USERS_FILE_BYTES_MAX) {
        return Err(UsersError::TooLarge { path: path.to_owned() });
    }
    let text = rpc::text::decode(bytes).map_err(io)?;
    if known.is_of(&text) {
        return Ok(Arc::clone(known));
    }
    UserList::parse(&text).map(Arc::new).map_err(|error| match error {
        UsersError::Line { line, what, .. } => UsersError::Line { path: Some(path.to_owned()), line, what },
        error @ (UsersError::Io { .. } | UsersError::Open { .. } | UsersError::TooLarge { .. }) => error,
    })
}

/// The permission bits of everyone.
const OTHERS: u32 = 0o007;

fn check_mode(file: &File, path: &Path) -> Result<(), UsersError> {
    use std::os::unix::fs::PermissionsExt;
    let metadata = file.metadata().map_err(|source| UsersError::Io { path: path.to_owned(), source })?;
    let mode = metadata.permissions().mode() & 0o777;
    if mode & OTHERS != 0 {
        return Err(UsersError::Open { path: path.to_owned(), mode });
    }
    Ok(())
}
