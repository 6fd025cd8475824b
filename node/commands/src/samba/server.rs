//! Turns Samba's settings for the whole server into keys of the catalog, and decides on the encryption of a share.

use tenure_catalog::dialect;
use toml::Table;

use super::config::Parameters;

const ENCRYPT: &str = "server smb encrypt";
const OFF: [&str; 3] = ["no", "off", "disabled"];

/// True if smbd refuses clients that do not encrypt. QUIC always encrypts, so a server without another transport does too.
fn requires_encryption(section: Parameters<'_>) -> bool {
    let transports = section.list("server smb transports");
    section.is(ENCRYPT, &["required", "mandatory"])
        || !transports.is_empty() && transports.iter().all(|transport| transport.to_ascii_lowercase().starts_with("quic"))
}

/// The keys `encrypt` and `prefer_encryption` of a share. It cannot ask for less than the server, which encrypts whole sessions.
pub(super) fn encryption(server: Parameters<'_>, share: Parameters<'_>) -> Result<(bool, bool), String> {
    let is_required = requires_encryption(server) || requires_encryption(share);
    if server.is(ENCRYPT, &OFF) && share.is(ENCRYPT, &["required", "mandatory"]) {
        return Err("it requires encryption, which the server has turned off, so nobody can connect to it".to_owned());
    }
    Ok((is_required, !is_required && (share.is(ENCRYPT, &["desired"]) || server.is(ENCRYPT, &["desired"]))))
}

/// The record `server`. `notes` gets a line for each value that has another effect there.
pub(super) fn record(server: Parameters<'_>, notes: &mut Vec<String>) -> Table {
    let lowest = match server.text("server min protocol") {
        "SMB2" => Some("2.1"),
        "SMB3" => Some("3.1.1"),
        name => dialect(name),
    };
    let backend = server.text("passdb backend").split(':').next().unwrap_or_default();
    let differences = [
        ("server min protocol", lowest.is_none(), "the nodes speak SMB 2.0.2 and later"),
        (ENCRYPT, server.is(ENCRYPT, &OFF), "the nodes encrypt for a client that asks for it"),
        (
            "map to guest",
            server.is("map to guest", &["bad password"]),
            "only unknown users become guests, and a wrong password fails",
        ),
        ("map to guest", server.is("map to guest", &["bad uid"]), "the nodes refuse a user who has no uid"),
        (
            "passdb backend",
            !["tdbsam", "smbpasswd"].contains(&backend),
            "the users are copied, and later changes there do not reach them",
        ),
    ];
    let differing = differences.into_iter().filter(|(_, differs, _)| *differs);
    notes.extend(differing.map(|(name, _, why)| format!("{name} = {}: {why}", server.text(name))));
    let flags = [
        ("unknown_users_as_guests", !server.is("map to guest", &["never", "bad uid"])),
        ("encrypt", requires_encryption(server)),
        ("prefer_encryption", server.is(ENCRYPT, &["desired"])),
    ];
    let set = flags.into_iter().filter(|(_, is_set)| *is_set).map(|(key, _)| (key.to_owned(), true.into()));
    set.chain(lowest.filter(|name| *name != "2.0.2").map(|name| ("min_dialect".to_owned(), name.into()))).collect()
}
