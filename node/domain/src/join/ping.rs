//! The LDAP ping, with which a controller tells a client about itself and its domain (MS-ADTS 6.3.3).

use hickory_resolver::proto::rr::Name;
use hickory_resolver::proto::serialize::binary::{BinDecodable as _, BinDecoder};
use identity::domain::controller::{Controller, Entry};

use crate::locate::is_host_name;

/// DS_WRITABLE_FLAG.
const WRITABLE: u32 = 0x100;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Ping {
    pub(super) is_writable: bool,
    /// The short name of the domain.
    pub(super) domain: String,
    /// The site of the machine that has asked. Empty if no site has its network.
    pub(super) site: String,
}

impl Ping {
    pub(super) async fn of(controller: &Controller, realm: &str) -> Result<Ping, String> {
        let filter = format!("(&(DnsDomain={})(NtVer=\\06\\00\\00\\00))", realm.to_lowercase());
        let answer = Entry(&controller.root(&[&filter, "netlogon"]).await?).value("netlogon");
        answer.as_deref().and_then(Ping::read).ok_or_else(|| format!("it is no controller of {realm}"))
    }

    /// NETLOGON_SAM_LOGON_RESPONSE_EX (MS-ADTS 6.3.1.9). Its names are compressed as in DNS.
    pub(crate) fn read(bytes: &[u8]) -> Option<Ping> {
        let (flags, mut names) = (u32::from_le_bytes(*bytes.get(4..)?.first_chunk()?), BinDecoder::new(bytes));
        names.read_slice(24).ok()?;
        let mut next = || String::from_utf8(Name::read(&mut names).ok()?.iter().collect::<Vec<_>>().join(&b'.')).ok();
        let [_forest, _realm, _host, domain, _computer, _user, _own_site, site] = std::array::from_fn(|_| next());
        let domain = domain.filter(|name| (1..=15).contains(&name.chars().count()) && !name.contains(char::is_control))?;
        Some(Ping {
            is_writable: flags & WRITABLE != 0,
            domain,
            site: Some(site?).filter(|site| is_host_name(site)).unwrap_or_default(),
        })
    }
}
