//! The lines with which the clients of each system connect to a share.

use std::net::{IpAddr, Ipv6Addr};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rpc::proto::v1 as pb;
use tenure_catalog::{Kind, Record, address_of, key};

use crate::catalog::CatalogNode;

const SMB_PORT: u16 = 445;
const NFS_PORT: u16 = 2049;
/// All but the unreserved characters of RFC 3986.
const ENCODED_IN_URL: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Where clients reach the cluster.
struct Server {
    /// A DNS name or an IP address.
    host: String,
    smb_port: u16,
    nfs_port: u16,
}

/// Quotes a word for a POSIX shell, if it needs that.
fn shell_word(word: &str) -> String {
    if word.chars().all(|character| character.is_ascii_alphanumeric() || "/:.-_".contains(character)) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

impl Server {
    fn lines(&self, share: &Record) -> Vec<pb::ConnectLine> {
        let Server { host, smb_port, nfs_port } = self;
        let name = &share.name;
        let is_ipv6 = host.parse::<Ipv6Addr>().is_ok();
        let in_url = if is_ipv6 { format!("[{host}]") } else { host.clone() };
        // A UNC path cannot have colons.
        let in_unc = if is_ipv6 { format!("{}.ipv6-literal.net", host.replace(':', "-")) } else { host.clone() };
        let port_option =
            |port: u16, usual: u16, prefix: &str| if port == usual { String::new() } else { format!("{prefix}{port}") };
        let mut lines = Vec::new();
        if share.flag(key::SMB) {
            let unc = format!(r"\\{in_unc}\{name}");
            let on_windows = if *smb_port == SMB_PORT { unc } else { format!("net use * \"{unc}\" /tcpport:{smb_port}") };
            lines.push(("Windows", on_windows));
            let port = port_option(*smb_port, SMB_PORT, ":");
            lines.push(("macOS", format!("smb://{in_url}{port}/{}", utf8_percent_encode(name, ENCODED_IN_URL))));
            let port = port_option(*smb_port, SMB_PORT, ",port=");
            lines.push(("Linux", format!("mount -t cifs -o user=NAME{port} {} /mnt", shell_word(&format!("//{host}/{name}")))));
        }
        if share.text(key::NFS).is_some() {
            let security = share.text(key::NFS_SECURITY).map(|security| format!(",sec={security}")).unwrap_or_default();
            let port = port_option(*nfs_port, NFS_PORT, ",port=");
            let source = shell_word(&format!("{in_url}:/{name}"));
            lines.push(("Linux with NFS", format!("mount -t nfs -o vers=4.2{security}{port} {source} /mnt")));
        }
        lines.into_iter().map(|(system, line)| pb::ConnectLine { system: system.to_owned(), line }).collect()
    }
}

impl CatalogNode {
    /// Empty on a node without a file server.
    pub(crate) async fn connect_lines(&self, share: &Record) -> Vec<pb::ConnectLine> {
        let Some(smb) = &self.config.smb else { return Vec::new() };
        let host = self.host_for_clients(smb.listen.ip()).await;
        Server { host, smb_port: smb.listen.port(), nfs_port: self.config.nfs.map_or(NFS_PORT, |nfs| nfs.listen.port()) }
            .lines(share)
    }

    /// Kerberos needs the cluster's name in the domain, and a failover needs an address of the pool.
    /// This node's own address is the last choice.
    async fn host_for_clients(&self, listen: IpAddr) -> String {
        let domain = self.front().and_then(|front| front.accounts().domain());
        if let Some(name) = domain.and_then(|domain| domain.hosts().into_iter().find(|host| host.contains('.'))) {
            return name;
        }
        let catalog = self.applied();
        let of_pool = Record::all(&catalog, Kind::Address).chain(self.file_addresses()).filter_map(|record| address_of(&record));
        if let Some(ip) = of_pool.map(|address| address.ip).min() {
            return ip.to_string();
        }
        if !listen.is_unspecified() {
            return listen.to_string();
        }
        let own = self.members().await.unwrap_or_default().into_iter().find(|member| member.node == self.config.node);
        let host = own.and_then(|own| Some(own.member.address.rsplit_once(':')?.0.trim_matches(['[', ']']).to_owned()));
        host.unwrap_or_else(|| "SERVER".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_stays_one_word_for_each_system() {
        let share = Record::new(Kind::Share, "Ann's R&D").with(key::NFS, "10.0.0.0/24");
        let lines = Server { host: "fd00::5".to_owned(), smb_port: SMB_PORT, nfs_port: 2050 }.lines(&share);
        let expected = [
            r"\\fd00--5.ipv6-literal.net\Ann's R&D",
            "smb://[fd00::5]/Ann%27s%20R%26D",
            r"mount -t cifs -o user=NAME '//fd00::5/Ann'\''s R&D' /mnt",
            r"mount -t nfs -o vers=4.2,port=2050 '[fd00::5]:/Ann'\''s R&D' /mnt",
        ];
        assert_eq!(lines.iter().map(|line| &line.line).collect::<Vec<_>>(), expected);
    }
}
