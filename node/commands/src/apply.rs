//! `tenure apply`.

use std::path::PathBuf;

use clap::Args;
use rpc::proto::v1::change_catalog_request::Change;
use tenure_catalog::document;
use tenure_common::exit::Failure;

use super::catalog::{Changing, change, change_and_print, read};
use super::consent;

/// The arguments of `tenure apply`.
#[derive(Debug, Args)]
pub struct Apply {
    /// TOML as tenure export prints it, or - for standard input
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// Do not ask before users or shares are removed; without a terminal the command never asks
    #[arg(long, short)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) how: Changing,
}

/// `tenure apply`.
pub(crate) async fn run(asked: &Apply) -> Result<(), Failure> {
    let text = rpc::text::decode(read(&asked.file)?)
        .map_err(|error| Failure::Usage(format!("cannot read {}: {error}", asked.file.display())))?;
    let has_secret = text.lines().any(|line| !line.trim_start().starts_with('#') && document::may_set_secret(line));
    if !asked.yes && !asked.how.dry_run && consent::has_terminal() {
        let trial = Changing { dry_run: true, remote: asked.how.remote.clone() };
        change(Change::Document(text.clone()), &trial, has_secret).await?.removals().as_deref().map_or(Ok(()), consent::ask)?;
    }
    change_and_print(Change::Document(text), &asked.how, has_secret).await
}
