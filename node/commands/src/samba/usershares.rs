//! The shares that `net usershare` has made, as sections of a configuration. ZFS and file managers use that command.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use lease::case;

use super::config::{Config, Parameters, Section};
use super::share::ANYBODY;

/// A usershare's name and settings. An error says why smbd does not serve it, or why the import cannot carry it over.
type Usershare = (String, Result<Section, String>);

pub(super) fn read(config: &Config) -> Result<Vec<Usershare>, String> {
    let none = Section::new();
    let server = config.of(&none);
    let folder = Path::new(server.text("usershare path"));
    if server.is("usershare max shares", &["0", ""]) || !folder.exists() {
        return Ok(Vec::new());
    }
    let failed = |error| format!("cannot read the usershares in {}: {error}", folder.display());
    let mut all = Vec::new();
    for entry in folder.read_dir().map_err(failed)? {
        let entry = entry.map_err(failed)?;
        let (name, facts) = (entry.file_name().to_string_lossy().into_owned(), entry.metadata().map_err(failed)?);
        // `net` writes a file whose name starts with a colon, and then renames it.
        if facts.is_file() && !name.starts_with(':') {
            let text = String::from_utf8_lossy(&std::fs::read(entry.path()).map_err(failed)?).into_owned();
            let shown = value(&text, "sharename").filter(|shown| case::same(shown, &name)).unwrap_or(&name);
            let is_taken = config.shares.iter().any(|(other, _)| case::same(other, &name));
            let section = if is_taken {
                Err("a usershare has this name too, and smbd serves the share of smb.conf".to_owned())
            } else {
                check(server, &text, &facts).and_then(|()| section(config, &text))
            };
            all.push((shown.to_owned(), section));
        }
    }
    all.sort();
    Ok(all)
}

fn value<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='))
}

/// Makes the checks that smbd makes, because any user may have written the file.
fn check(server: Parameters<'_>, text: &str, file: &std::fs::Metadata) -> Result<(), String> {
    let path = value(text, "path").unwrap_or_default();
    let is_under = |list| server.list(list).iter().any(|prefix| path.starts_with(prefix));
    let folder = std::fs::metadata(path).ok().filter(std::fs::Metadata::is_dir);
    let refusals = [
        (!text.starts_with("#VERSION ") || file.mode() & 0o002 != 0, "its file is malformed, or everybody may write it"),
        (!path.starts_with('/') || path.contains('%') || folder.is_none(), "its path is no folder"),
        (is_under("usershare prefix deny list"), "its path is in usershare prefix deny list"),
        (
            !server.list("usershare prefix allow list").is_empty() && !is_under("usershare prefix allow list"),
            "its path is not in usershare prefix allow list",
        ),
        (
            server.flag("usershare owner only") && file.uid() != 0 && folder.is_some_and(|folder| folder.uid() != file.uid()),
            "its creator does not own the folder",
        ),
    ];
    let why = refusals.into_iter().find(|(holds, _)| *holds);
    why.map_or(Ok(()), |(_, why)| Err(format!("smbd does not serve this usershare: {why}")))
}

/// Turns the usershare's ACL, such as `S-1-1-0:R,S-1-22-1-1000:F`, into Samba's lists of users.
fn section(config: &Config, text: &str) -> Result<Section, String> {
    let none = Section::new();
    let server = config.of(&none);
    let mut section = match server.text("usershare template share") {
        "" => Section::new(),
        template => config.template(template)?,
    };
    let inherited = config.of(&section);
    if let Some(list) = ["valid users", "read list", "write list"].into_iter().find(|list| !inherited.text(list).is_empty()) {
        return Err(format!("both {list} and the ACL of the usershare limit it: add it by hand, with allow and write"));
    }
    let denied = inherited.list("invalid users").into_iter().map(|name| format!("\"{name}\""));
    let (mut valid, mut write, mut invalid) = (Vec::new(), Vec::new(), denied.collect::<Vec<_>>());
    let acl = value(text, "usershare_acl").filter(|acl| !acl.is_empty()).unwrap_or("S-1-1-0:R");
    for entry in acl.split(',').filter(|entry| !entry.is_empty()) {
        let malformed = || format!("smbd does not serve this usershare: its ACL has the entry '{entry}'");
        let (sid, right) = entry.split_once(':').filter(|(sid, _)| sid.parse::<identity::Sid>().is_ok()).ok_or_else(malformed)?;
        // Everyone includes guests in smbd.
        let sid = if sid == "S-1-1-0" { ANYBODY } else { sid }.to_owned();
        match right {
            "F" | "f" => [&mut valid, &mut write].into_iter().for_each(|list| list.push(sid.clone())),
            "R" | "r" => valid.push(sid),
            "D" | "d" => invalid.push(sid),
            _ => return Err(malformed()),
        }
    }
    if valid.is_empty() {
        return Err("the ACL of the usershare admits nobody".to_owned());
    }
    let admits_guests = server.flag("usershare allow guests") && value(text, "guest_ok") == Some("y");
    let own = [
        ("path", value(text, "path").unwrap_or_default().to_owned()),
        ("comment", value(text, "comment").unwrap_or_default().to_owned()),
        ("guest ok", admits_guests.to_string()),
        ("read only", "yes".to_owned()),
        ("valid users", valid.join(" ")),
        ("write list", write.join(" ")),
        ("invalid users", invalid.join(" ")),
    ];
    section.extend(own.map(|(name, value)| (name.to_owned(), value)));
    Ok(section)
}
