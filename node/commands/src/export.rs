//! `tenure export`.

use clap::{Args, Subcommand};
use rpc::proto::v1 as pb;
use tenure_common::exit::Failure;
use tenure_common::output::{self, Format};

use super::catalog::CHANGE_WITHIN;
use super::remote::{Remote, cluster};
use super::samba::SomeShares;

/// The arguments of `tenure export`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct Export {
    #[command(subcommand)]
    pub(crate) to: Option<ExportTo>,
    /// Include the password hashes and the keytab, with which anyone can log on
    #[arg(long)]
    pub(crate) secrets: bool,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// The other exports.
#[derive(Debug, Subcommand)]
pub(crate) enum ExportTo {
    /// Write the files' access lists, attributes and streams so that smbd shows them; run it as root on a node
    Samba {
        /// Then remove Tenure's own attributes from the files, which smbd would show; Tenure no longer finds their streams afterwards
        #[arg(long)]
        clean: bool,
        #[command(flatten)]
        shares: SomeShares,
    },
}

/// `tenure export`.
pub(crate) async fn run(asked: &Export) -> Result<(), Failure> {
    if let Some(ExportTo::Samba { clean, shares }) = &asked.to {
        return super::samba::convert(shares, files::samba::Direction::ToSamba(*clean)).await;
    }
    let (cluster, request) = (cluster(&asked.remote)?, pb::ExportCatalogRequest { secrets: asked.secrets });
    let patient = cluster.clone().within(CHANGE_WITHIN);
    let document =
        cluster.repeating(|endpoint| patient.export_catalog(endpoint, request)).await.map_err(Failure::unanswered)?.document;
    match asked.remote.output {
        Format::Table => output::line(document.trim_end()),
        Format::Json => {
            let table: toml::Table = document.parse().map_err(|_| Failure::Refused("the node has sent no TOML".to_owned()))?;
            output::line(&serde_json::to_string_pretty(&table).expect("it can be written as JSON"))
        }
    }
}
