//! The commands on open files and on the sessions of clients.

use clap::{Args, Subcommand};
use lease::OpenId;

use super::operator::Consent;
use super::{Remote, value};

/// The subcommands of `tenure file`.
#[derive(Debug, Subcommand)]
pub(crate) enum File {
    /// Show who has a file open: its opens, leases, oplocks and waiting requests
    Who(FileWho),
    /// Close one open; its client loses the changes that it has only cached
    Close(FileClose),
}

/// See [`File::Who`].
#[derive(Debug, Args)]
pub(crate) struct FileWho {
    /// A UNC path, an smb:// address, the path on a node or within the share, or vol1/<32 hexadecimal digits>
    #[arg(value_name = "FILE")]
    pub(crate) file: String,
    /// Accept the answer of a single node, even if it is behind or cut off from the majority
    #[arg(long)]
    pub(crate) stale: bool,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

impl FileWho {
    /// The file, if it is written as its id. What is not quite that is a path.
    pub(crate) fn key(&self) -> Option<lease::FileKey> {
        value::exact_file(&self.file).ok()
    }
}

/// See [`File::Close`].
#[derive(Debug, Args)]
pub(crate) struct FileClose {
    /// The open's id from tenure file who, such as o5
    #[arg(value_name = "OPEN", value_parser = open)]
    pub(crate) open: OpenId,
    #[command(flatten)]
    pub(crate) consent: Consent,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

fn open(text: &str) -> Result<OpenId, String> {
    let number = text.trim().trim_start_matches(['o', 'O']).parse();
    number.map(OpenId::new).map_err(|_| "write the id of an open as tenure file who FILE shows it, such as o5".to_owned())
}

/// The subcommands of `tenure session`.
#[derive(Debug, Subcommand)]
pub(crate) enum Session {
    /// List who is connected to which node and share, and how
    #[command(alias = "ls")]
    List(SessionList),
}

/// See [`Session::List`].
#[derive(Debug, Args)]
pub(crate) struct SessionList {
    /// Show at most this many
    #[arg(long, value_name = "N", default_value = "1000")]
    pub(crate) limit: usize,
    #[command(flatten)]
    pub(crate) remote: Remote,
}
