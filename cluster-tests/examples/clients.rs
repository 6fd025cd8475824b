//! Has Debian's smbclient and Python's smbprotocol use three nodes, and says of each thing that people do whether it works.
//!
//! ```text
//! cargo run --release -p cluster-tests --example clients
//! ```

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use clap::Parser;
use cluster_tests::clients::{Plan, run};

/// Has clients that others wrote use three nodes that serve one folder.
#[derive(Debug, Parser)]
struct Arguments {
    /// A Python with the packages of cluster-tests/system/requirements.txt; without it what smbclient can not do is left out.
    #[arg(long)]
    python: Option<PathBuf>,
    /// MiB of the large file.
    #[arg(long, default_value_t = 1024)]
    large: u64,
}

#[tokio::main]
async fn main() -> Result<ExitCode> {
    let arguments = Arguments::parse();
    let (passed, failed) = run(&Plan { large: arguments.large << 20, python: arguments.python }).await?;
    eprintln!("{passed} passed, {failed} failed");
    Ok(if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
