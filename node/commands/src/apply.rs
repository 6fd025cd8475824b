//! `tenure apply`.

use std::path::PathBuf;

use clap::Args;
use rpc::proto::v1::change_catalog_request::Change;
use tenure_catalog::document;
use tenure_common::exit::Failure;

use super::catalog::{Changing, change_and_print, read};

/// The arguments of `tenure apply`.
#[derive(Debug, Args)]
pub struct Apply {
    /// TOML as tenure export prints it, or - for standard input
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    #[command(flatten)]
    pub(crate) how: Changing,
}

/// `tenure apply`.
pub(crate) async fn run(asked: &Apply) -> Result<(), Failure> {
    let text = rpc::text::decode(read(&asked.file)?)
        .map_err(|error| Failure::Usage(format!("cannot read {}: {error}", asked.file.display())))?;
    let has_secret = text.lines().any(|line| !line.trim_start().starts_with('#') && document::may_set_secret(line));
    let how = Changing { is_from_input: asked.file.as_os_str() == "-", ..asked.how.through(asked.how.remote.clone()) };
    change_and_print(Change::Document(text), &how, has_secret).await
}
