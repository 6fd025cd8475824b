//! `tenure address`.

use std::net::IpAddr;

use clap::{Args, Subcommand};
use rpc::proto::v1::change_catalog_request::Change;
use tenure_catalog::Kind;
use tenure_common::config::Id;
use tenure_common::exit::Failure;
use tenure_common::output::print;
use tenure_common::pool::move_address;
use tenure_common::status::survey::survey;

use super::catalog::{self, Changing, RecordChange, RecordOne, RecordSet, change_and_print, record, records, setting};
use super::member;
use super::remote::{Remote, cluster};

/// The subcommands of `tenure address`.
#[derive(Debug, Subcommand)]
pub enum Address {
    /// List which node has each address, and why a node cannot take one
    #[command(alias = "ls")]
    List(Remote),
    /// Move an address and its clients to a node; it stays there until a node starts, stops or is drained
    Move(AddressMove),
    /// Add an address that moves between the nodes with its clients
    Add(AddressAdd),
    /// Change an address, as in: tenure address set 10.0.0.50 interface=bond0
    Set(RecordSet),
    /// Remove an address, and disconnect its clients
    #[command(alias = "rm")]
    Remove(RecordChange),
    /// Show the record of an address
    Show(RecordOne),
}

/// The arguments of `tenure address move`.
#[derive(Debug, Args)]
pub struct AddressMove {
    /// The address, such as 10.0.0.50
    #[arg(value_name = "ADDRESS", value_parser = ip_address)]
    pub(crate) address: IpAddr,
    /// The node's id, such as n2
    #[arg(value_name = "ID")]
    pub(crate) node: Id,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// An address, also with the prefix and the interface that it has in the configuration.
fn ip_address(text: &str) -> Result<IpAddr, String> {
    let address = text.split('/').next().unwrap_or_default().trim().trim_matches(['[', ']']);
    address.parse().map_err(|_| "write an IP address, such as 10.0.0.50".to_owned())
}

/// A new address of the pool.
#[derive(Debug, Args)]
pub struct AddressAdd {
    /// The address with its prefix, as in 10.0.0.50/24; without "on eth0", each node uses its interface in that network
    #[arg(value_name = "ADDRESS", required = true)]
    pub(crate) words: Vec<String>,
    #[command(flatten)]
    pub(crate) how: Changing,
}

/// `tenure address add`. Its words are the address as a node's file has it, and settings.
pub(super) async fn add_address(asked: &AddressAdd) -> Result<(), Failure> {
    let words: Vec<&str> = asked.words.iter().map(String::as_str).filter(|word| !word.contains('=')).collect();
    let settings = asked.words.iter().filter_map(|word| setting(word).ok()).collect();
    change_and_print(Change::Add(record(Kind::Address, &words.join(" "), settings)), &asked.how, false).await
}

/// `tenure address`.
pub(crate) async fn run(verb: Address) -> Result<(), Failure> {
    match verb {
        Address::Add(asked) => add_address(&asked).await,
        Address::Set(asked) => catalog::set(Kind::Address, &asked.record.name, asked.settings, &asked.record.how).await,
        Address::Remove(asked) => catalog::remove(Kind::Address, &asked.name, &asked.how).await,
        Address::Show(asked) => records::show(Kind::Address, &asked.name, &asked.remote).await,
        Address::List(remote) => print(&survey(&cluster(&remote)?, remote.timeout.0).await?.pool(), remote.output),
        Address::Move(AddressMove { address, node, remote }) => {
            move_address(&cluster(&remote)?, address, node.0, remote.timeout.0).await?;
            print(
                &member::Done { change: "moved", node: node.to_string(), message: format!("{node} has {address}") },
                remote.output,
            )
        }
    }
}
