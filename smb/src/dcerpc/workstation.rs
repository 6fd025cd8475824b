//! The calls by which a client learns which domain a server is in.

use identity::Sid;
use identity::ndr::Field::{NoGuid, Null, Number, Text};
use identity::ndr::{Field, Reader, Writer};

use super::win32;
use crate::config::Config;

/// PLATFORM_ID_NT, and the version of the first Windows with SMB 3.1.1.
pub(super) const PLATFORM: Field = Number(500);
pub(super) const VERSION: [Field; 2] = [Number(10), Number(0)];
/// DSROLE_MACHINE_ROLE.
const STANDALONE_SERVER: u32 = 2;
const MEMBER_SERVER: u32 = 3;

/// The short name and the SID of the server's domain.
pub(super) fn domain(config: &Config) -> (String, Option<Sid>) {
    config.accounts().domain().as_ref().map_or_else(|| ("WORKGROUP".to_owned(), None), identity::domain::Domain::identity)
}

/// The DNS name of the forest that the server's domain is in.
pub(super) async fn forest(config: &Config) -> Option<String> {
    Some(config.accounts().domain()?.forest().await)
}

/// NetrWkstaGetInfo (MS-WKST 3.2.4.1).
pub(super) fn names(config: &Config, arguments: &mut Reader<'_>) -> Option<Writer> {
    let (_server, level) = (arguments.optional_text()?, arguments.u32()?);
    let fields = [&[PLATFORM, Text(config.names.netbios().to_owned()), Text(domain(config).0)][..], &VERSION].concat();
    Some(Writer::information(level, if level == 100 { Ok(fields) } else { Err(win32::ACCESS_DENIED) }))
}

/// DsRolerGetPrimaryDomainInformation (MS-DSSP 3.2.5.1).
pub(super) async fn role(config: &Config, arguments: &mut Reader<'_>) -> Option<Writer> {
    if arguments.u16()? != 1 {
        return Some(Writer::default().u32(0).u32(win32::INVALID_PARAMETER));
    }
    let (role, dns) =
        config.accounts().domain().map_or((STANDALONE_SERVER, Null), |domain| (MEMBER_SERVER, Text(domain.realm().to_lowercase())));
    let forest = forest(config).await.map_or(Null, Text);
    Some(
        Writer::default()
            .pointer()
            .u32(1)
            .structure(&[Number(role), Number(0), Text(domain(config).0), dns, forest, NoGuid])
            .u32(win32::SUCCESS),
    )
}
