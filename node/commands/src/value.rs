//! Values as people write them: what can mean one thing only is taken, in whatever case, with spaces around it.

use lease::{Caching, ClientGuid, FileKey, LeaseKey, ServerId};
use rpc::tls::Role;

/// Text as ids are written.
fn plain(text: &str) -> String {
    text.trim().to_ascii_lowercase()
}

/// Reads `RWH`, with the letters in any order.
pub(crate) fn caching(text: &str) -> Result<Caching, String> {
    let letters = text.trim().to_ascii_uppercase();
    if letters == "NONE" {
        return Ok(Caching::None);
    }
    let sorted: String = "RWH".chars().filter(|letter| letters.contains(*letter)).collect();
    let state = if sorted.len() == letters.len() { sorted.parse() } else { text.trim().parse() };
    state.map_err(|_| format!("'{text}' is not a caching state: use -, R, RH, RW or RWH"))
}

/// Reads `node/n1`, `server/srv1`, `admin` or `viewer`.
pub(crate) fn role(text: &str) -> Result<Role, String> {
    plain(text).parse().or_else(|_| text.parse())
}

pub(crate) fn client(text: &str) -> Result<ClientGuid, String> {
    digits(text, "client GUID")
}

pub(crate) fn key(text: &str) -> Result<LeaseKey, String> {
    digits(text, "lease key")
}

/// Reads all 32 digits: with fewer, something else could be meant.
fn digits<T: std::str::FromStr>(text: &str, what: &str) -> Result<T, String> {
    let whole = Some(text.trim()).filter(|text| text.len() == 32);
    whole.and_then(|text| text.parse().ok()).ok_or_else(|| format!("'{text}' is not a {what}: write 32 hexadecimal digits"))
}

/// Reads `srv4`.
pub(crate) fn server(text: &str) -> Result<ServerId, String> {
    plain(text).parse().map_err(|_| format!("'{text}' is not an SMB server id: write srv and a number, as in srv4"))
}

/// Reads `vol1/<file id>` and `vol1/<file id>:<stream>`. The name of a stream stays as it is written.
pub(crate) fn file(text: &str) -> Result<FileKey, String> {
    let text = text.trim();
    match text.split_once('/') {
        Some((volume, rest)) => exact_file(&format!("{}/{rest}", plain(volume))),
        None => exact_file(text),
    }
}

/// A file as an operator names it.
#[derive(Debug, Clone)]
pub(crate) enum FileName {
    Id(FileKey),
    Path(String),
}

/// Reads an id. Anything else is a path.
pub(crate) fn file_name(text: &str) -> Result<FileName, String> {
    file(text).map(FileName::Id).or_else(|_| match tenure_common::status::file_path::parse(text) {
        Ok(_) => Ok(FileName::Path(text.to_owned())),
        Err(failure) => Err(failure.to_string()),
    })
}

/// Reads a file as Tenure prints it: `vol1/<file id>`, and `:<stream>` behind it.
pub(crate) fn exact_file(text: &str) -> Result<FileKey, String> {
    let (volume, rest) =
        text.split_once('/').ok_or("write the volume, / and the file id, as in vol1/00000000000000000000000000000007")?;
    let (file, stream) = match rest.split_once(':') {
        Some((file, stream)) => (file, Some(stream.into())),
        None => (rest, None),
    };
    Ok(FileKey {
        volume: volume.parse().map_err(|_| format!("'{volume}' is not a volume: write vol and a number"))?,
        file: file.parse().map_err(|_| format!("'{file}' is not a file id: write 32 hexadecimal digits"))?,
        stream,
    })
}
