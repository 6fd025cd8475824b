//! The path of a file as people have it, and what the nodes have found there.

use lease::{FileId, FileKey, VolumeId};
use percent_encoding::percent_decode_str;
use rpc::proto::v1 as pb;

use crate::exit::Failure;

const EXAMPLES: &str = r"write '\\nas\share\a.txt', smb://nas/share/a.txt, share/a.txt, or the path on a node";

/// Takes the share out of a UNC path or an `smb://` address. The server's name does not matter,
/// since a cluster has many. Any other path stays as it is, because only a node can tell its share.
pub fn parse(written: &str) -> Result<pb::FindFileRequest, Failure> {
    let wrong = |why: &str| Failure::Usage(format!("'{written}' {why}: {EXAMPLES}"));
    // Explorer's "Copy as path" adds quotes, and the Security tab a mark of the writing direction.
    let text = written.trim_matches(|c: char| c.is_whitespace() || matches!(c, '"' | '\u{feff}' | '\u{202a}' | '\u{202c}'));
    let after = |prefix: &str| {
        text.split_at_checked(prefix.len()).filter(|(head, _)| head.eq_ignore_ascii_case(prefix)).map(|(_, rest)| rest)
    };
    let decoded =
        |text: &str| percent_decode_str(text).decode_utf8().map(String::from).map_err(|_| wrong("is not UTF-8 once it is decoded"));
    let in_share = |address: &str| {
        let mut names = address.split(['/', '\\']).filter(|name| !name.is_empty());
        let share = names.nth(1).ok_or_else(|| wrong("names no share"))?.to_owned();
        Ok(pb::FindFileRequest { share, path: names.collect::<Vec<_>>().join("\\"), user: String::new() })
    };
    let without_share = |path: String| Ok(pb::FindFileRequest { path, ..Default::default() });
    let local = after(r"\\?\").unwrap_or(text);
    if files::after_drive(local).is_some() {
        without_share(local.to_owned())
    } else if let Some(path) = after("file:///").filter(|path| !path.starts_with('/')) {
        let path = decoded(path)?;
        without_share(if files::after_drive(&path).is_some() { path } else { format!("/{path}") })
    } else if let Some(address) = ["smb://", "cifs://", "file://"].into_iter().find_map(after) {
        // The user's name before the server's can hold an encoded backslash.
        let (_, path) = address.trim_start_matches('/').split_once('/').unwrap_or_default();
        in_share(&format!("server/{}", decoded(path)?))
    } else if let Some(address) = [r"\\?\UNC\", r"\\", "//"].into_iter().find_map(after) {
        in_share(address)
    } else if text.is_empty() {
        Err(wrong("is empty"))
    } else {
        without_share(text.to_owned())
    }
}

/// True if the path can only be one within a share.
pub fn is_relative(asked: &pb::FindFileRequest) -> bool {
    asked.share.is_empty() && !asked.path.starts_with('/')
}

/// The files or streams that a node has found. Nested shares find the same file, which counts once.
pub fn existing(found: &pb::FindFileResponse) -> Vec<FileKey> {
    let (files, mut seen) = (found.places.iter().filter_map(|place| place.file.as_ref()), std::collections::BTreeSet::new());
    files.map(file_key).filter(|file| seen.insert(file.clone())).collect()
}

/// Says why no file was found, or why a node may have missed one. None if a file exists, and for a bare path where no node has shares.
pub fn missing(asked: &pb::FindFileRequest, found: &pb::FindFileResponse) -> Option<Failure> {
    let pb::FindFileRequest { share, path, .. } = asked;
    if found.places.iter().any(|place| place.file.is_some()) {
        return None;
    }
    if let Some(place) = found.places.iter().find(|place| !place.problem.is_empty()) {
        return Some(Failure::Unavailable(format!(
            "cannot look for '{}' in the share {}: {}",
            place.path, place.share, place.problem
        )));
    }
    let named = found.places.iter().find(|place| place.is_named);
    Some(Failure::Refused(match named.map_or(&found.places[..], std::slice::from_ref) {
        [] if share.is_empty() => return None,
        [] if found.has_shares => format!("no such share: {share}"),
        [] => format!("no node can look into the share {share}, and no open file is called '{path}'"),
        [place] => format!("no such file: {}", lacks(place)),
        _ => format!("no such file: no share has '{path}'"),
    }))
}

/// The place as the list of open files has it: the share, a user's folder, and the path.
pub fn listed(place: &pb::FilePlace) -> String {
    let parts = [&*place.share, &place.home, &place.path_in_share].into_iter().filter(|part| !part.is_empty());
    parts.collect::<Vec<_>>().join("/").replace('\\', "/")
}

fn lacks(place: &pb::FilePlace) -> String {
    let share = &place.share;
    if place.home.is_empty() {
        // An older node sends only the path in the volume.
        let path = if place.path_in_share.is_empty() { &place.path } else { &place.path_in_share };
        return format!("the share {share} has no '{path}'");
    }
    format!("there is no '{}'. In the share {share}, a path begins with the user's folder", listed(place))
}

/// The file of the wire.
pub fn file_key(file: &pb::FileKey) -> FileKey {
    let id: [u8; 16] = file.file.as_slice().try_into().unwrap_or_default();
    let stream = file.stream.as_deref().map(Into::into);
    FileKey { volume: VolumeId::new(file.volume), file: FileId::from_bytes(id), stream }
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn each_form_of_a_path_names_its_share_and_file() {
        for written in [
            r"\\nas\Files\a b\ä.txt",
            "\u{feff}\"\\\\nas.example.org\\Files\\a b\\ä.txt\"\r\n",
            r"\\?\unc\nas\Files\a b\ä.txt",
            "//10.0.0.1/Files/a b/ä.txt/",
            "SMB://EXAMPLE%5Calice@nas:445/Files/a%20b/%C3%A4.txt",
            "file://nas/Files/a b/ä.txt",
        ] {
            let read = parse(written).expect(written);
            assert_eq!((&*read.share, &*read.path), ("Files", r"a b\ä.txt"), "{written}");
        }
        assert_eq!(parse(r"\\nas\files\100%20.txt").expect("a path").path, "100%20.txt");
        assert_eq!(parse("file:///P:/a%20b").expect("a path").path, "P:/a b");
        assert_eq!(parse("file:///srv/a%20b").expect("a path").path, "/srv/a b");
    }

    #[test]
    fn a_path_that_cannot_be_followed_is_refused_with_its_cause() {
        for (written, cause) in [(r"\\nas", "no share"), ("smb://nas/a/%FF", "UTF-8"), (" ", "empty")] {
            assert!(parse(written).expect_err(written).to_string().contains(cause), "{written}");
        }
    }
}
