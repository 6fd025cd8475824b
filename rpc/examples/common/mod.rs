//! What the examples have in common: the cluster that they attach to, and the file that their clients want.

use anyhow::ensure;
use lease::{
    Access, Caching, Epoch, FileId, FileKey, LeaseKey, LeaseRequest, LeaseRequestV2, Open, ServerId, SessionId, Share, VolumeId,
};
use rpc::Tls;
use tenure_sdk::{Opened, ServerOptions};

/// FILE_READ_DATA and FILE_WRITE_DATA (MS-SMB2 2.2.13.1.1).
const READ_WRITE: u32 = 0x3;

/// The server srv900, and the nodes that the command line names.
pub(crate) fn options() -> anyhow::Result<ServerOptions> {
    let endpoints: Vec<String> = std::env::args().skip(1).collect();
    ensure!(!endpoints.is_empty(), "name the nodes of a cluster, as host:port");
    let mut options = ServerOptions::new(ServerId::new(900), endpoints);
    if let Some(folder) = std::env::var_os("TENURE_TLS") {
        options.dialer = Some(Tls::load(folder.as_ref())?.dialer());
    }
    Ok(options)
}

/// The file, by an id that survives renames.
pub(crate) fn file() -> FileKey {
    FileKey { volume: VolumeId::new(1), file: FileId::from_u128(42), stream: None }
}

/// A lease context that asks for all caching.
pub(crate) fn request(key: LeaseKey) -> LeaseRequest {
    LeaseRequest { key, state: Caching::RWH, v2: Some(LeaseRequestV2 { epoch: Epoch::new(1), parent: None }) }
}

/// An open for reading and writing that shares everything.
pub(crate) fn open(session: SessionId, key: LeaseKey) -> Open {
    Open {
        session,
        file: file(),
        name: "report.doc".into(),
        access: Access(READ_WRITE),
        share: Share(7),
        lease: Some(request(key)),
        ..Open::default()
    }
}

/// What a client may cache.
pub(crate) fn state(opened: &Opened) -> Caching {
    opened.lease.map(|lease| lease.state).unwrap_or_default()
}
