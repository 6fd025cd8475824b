//! `tenure file`.

mod close;
pub(super) mod find;
mod list;
mod restore_streams;
pub(super) mod versions;
mod who;

use clap::Subcommand;
use tenure_common::exit::Failure;
use tenure_common::output::print;

use self::close::FileClose;
use self::restore_streams::RestoreStreams;
use self::who::FileWho;
use super::remote::cluster;

/// The subcommands of `tenure file`.
#[derive(Debug, Subcommand)]
pub enum File {
    /// List the files that the SMB and NFS clients of all nodes have open
    #[command(alias = "ls")]
    List(list::FileList),
    /// Show who has a file open: its opens, leases, oplocks and waiting requests
    Who(FileWho),
    /// Close one open; its client loses the changes that it has only cached
    Close(FileClose),
    /// Search a share's recycle bins and snapshots for former versions
    Versions(versions::FileVersions),
    /// Bring a file or folder back from a recycle bin or a snapshot, with its permissions and
    /// streams
    Restore(versions::FileRestore),
    /// Give a restored file or folder its named streams from a backup; run it as root on a node
    RestoreStreams(RestoreStreams),
}

/// `tenure file`.
pub(crate) async fn run(verb: &File) -> Result<(), Failure> {
    match verb {
        File::List(asked) => list::run(asked).await,
        File::Who(who) => print(&who::who(&cluster(&who.remote)?, who).await?, who.remote.output),
        File::Close(asked) => print(&close::close(&cluster(&asked.remote)?, asked).await?, asked.remote.output),
        File::Versions(asked) => versions::list(asked).await,
        File::Restore(asked) => versions::restore(asked).await,
        File::RestoreStreams(asked) => restore_streams::run(asked).await,
    }
}
