//! `tenure share avahi`: the file by which Avahi announces the shares for Time Machine (avahi.service(5)).

use clap::Args;
use maud::html;
use serde::Serialize;
use tenure_catalog::{Kind, key, quoted};
use tenure_common::exit::Failure;
use tenure_common::output::{self, Report};

use crate::catalog::records;
use crate::remote::{Remote, cluster};

/// The bytes of one string in a TXT record (RFC 6763, 6.1).
const TEXT_BYTES_MAX: usize = 255;

/// The arguments of `tenure share avahi`.
#[derive(Debug, Args)]
pub struct ShareAvahi {
    /// The DNS name under which clients reach the cluster; by default that of the machine which has the file
    #[arg(long, value_name = "NAME")]
    pub(crate) host: Option<String>,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

#[derive(Debug, Serialize)]
struct ServiceFile {
    shares: Vec<String>,
    file: String,
}

impl Report for ServiceFile {
    fn for_people(&self) -> String {
        self.file.clone()
    }
}

pub(crate) async fn print(asked: &ShareAvahi) -> Result<(), Failure> {
    let all = records::read(&cluster(&asked.remote)?, Kind::Share, "").await?;
    let mut shares: Vec<String> =
        all.into_iter().filter(|(share, _)| share.flag(key::TIME_MACHINE)).map(|(share, _)| share.name).collect();
    shares.sort_unstable();
    if shares.is_empty() {
        return Err(Failure::Refused("no share is for Time Machine: run tenure share set NAME time_machine=true first".to_owned()));
    }
    let file = service_file(&shares, asked.host.as_deref())?;
    output::print(&ServiceFile { shares, file }, asked.remote.output)
}

fn service_file(shares: &[String], host: Option<&str>) -> Result<String, Failure> {
    let is_full_name = |name: &str| name.contains('.') && name.chars().all(|c| c.is_ascii_alphanumeric() || "-.".contains(c));
    if let Some(name) = host.filter(|name| !is_full_name(name) || name.parse::<std::net::IpAddr>().is_ok()) {
        return Err(Failure::Usage(format!("--host cannot be {}: write a full DNS name, such as nas.example.net", quoted(name))));
    }
    // The flags say that the disk is reached with SMB, and is for Time Machine.
    let disks: Vec<String> = shares.iter().enumerate().map(|(number, name)| format!("dk{number}=adVN={name},adVF=0x82")).collect();
    if let Some((name, _)) = shares.iter().zip(&disks).find(|(_, disk)| disk.len() > TEXT_BYTES_MAX) {
        return Err(Failure::Refused(format!("the name of share {} is too long for mDNS", quoted(name))));
    }
    let name = host.and_then(|host| host.split('.').next()).unwrap_or("%h");
    let service = |kind: &str, port: u16, texts: Vec<String>| {
        let lines = [format!("<type>{kind}</type>")].into_iter().chain(host.map(|host| format!("<host-name>{host}</host-name>")));
        let texts = texts.into_iter().map(|text| html! { txt-record { (text) } }.into_string());
        let lines: Vec<String> = lines.chain([format!("<port>{port}</port>")]).chain(texts).collect();
        format!("  <service>\n    {}\n  </service>", lines.join("\n    "))
    };
    let lines = [
        "<?xml version=\"1.0\" standalone=\"no\"?>\n<!DOCTYPE service-group SYSTEM \"avahi-service.dtd\">\n<service-group>"
            .to_owned(),
        format!("  <name replace-wildcards=\"yes\">{name}</name>"),
        service("_smb._tcp", 445, Vec::new()),
        service("_adisk._tcp", 9, ["sys=adVF=0x100".to_owned()].into_iter().chain(disks).collect()),
        "</service-group>".to_owned(),
    ];
    Ok(lines.join("\n"))
}
