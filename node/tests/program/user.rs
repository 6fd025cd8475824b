//! The file of users, as the built binary writes it.

use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Output, Stdio};

use crate::common::{err, out, tenure};
use identity::auth::Users;

/// Runs `tenure user` with this on standard input.
fn user(arguments: &[&str], input: impl AsRef<[u8]>) -> Output {
    let mut command = tenure();
    command.arg("user").args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("the binary starts");
    // One that has refused its arguments reads nothing.
    let _unread = child.stdin.take().expect("piped").write_all(input.as_ref());
    child.wait_with_output().expect("it ends")
}

fn mode(path: &Path) -> u32 {
    path.metadata().expect("it is there").permissions().mode() & 0o777
}

fn names(path: &Path) -> Vec<String> {
    Users::load(path).expect("a node takes it").accounts().into_iter().map(|user| user.name).collect()
}

#[test]
fn a_user_is_added_changed_listed_and_removed() {
    let folder = tempfile::tempdir().expect("a folder");
    let (path, config) = (folder.path().join("users"), folder.path().join("n1.toml"));
    std::fs::write(&config, format!("[smb]\nlisten = \"127.0.0.1:445\"\nusers = {path:?}\n")).expect("written");
    let config = ["--config", config.to_str().expect("text")];
    let output = user(&[&["add", "alice"], &config[..]].concat(), "Password\r\n");
    assert_eq!(output.status.code(), Some(0), "{}", err(&output));
    assert!(out(&output).starts_with("alice can log on now"), "{}", out(&output));
    let text = std::fs::read_to_string(&path).expect("it is there");
    // MS-NLMP 4.2.2.1.2, for the same password.
    assert_eq!(text, "alice:a4f49c406510bdcab6824ee7c30fd852\n");
    assert_eq!(mode(&path), 0o600);

    std::fs::write(&path, format!("# ours\n{}::S-1-5-32-544\n", text.trim_end())).expect("written");
    std::fs::set_permissions(&path, PermissionsExt::from_mode(0o640)).expect("set");
    let changed = user(&[&["add", "ALICE", "-o", "json"], &config[..]].concat(), "another");
    let changed: serde_json::Value = serde_json::from_str(&out(&changed)).expect("JSON");
    assert_eq!((&changed["user"], &changed["done"]), (&"alice".into(), &"changed".into()));
    let text = std::fs::read_to_string(&path).expect("it is there");
    assert!(text.starts_with("# ours\nalice:") && text.ends_with("::S-1-5-32-544\n") && !text.contains("a4f4"), "{text}");
    assert_eq!(mode(&path), 0o640, "the group that may read it still may");

    let file = ["--file", path.to_str().expect("text")];
    assert_eq!(user(&[&["add", "bob"], &file[..]].concat(), "b").status.code(), Some(0));
    let listed = out(&user(&[&["list"], &file[..]].concat(), ""));
    assert!(listed.contains("alice") && listed.contains("S-1-5-32-544") && listed.contains("bob"), "{listed}");
    assert_eq!(user(&[&["remove", "Alice"], &file[..]].concat(), "").status.code(), Some(0));
    assert_eq!(names(&path), ["bob"]);
    let gone = user(&[&["remove", "alice"], &file[..]].concat(), "");
    assert_eq!(gone.status.code(), Some(1), "{}", err(&gone));
}

#[test]
fn what_cannot_be_a_user_changes_nothing() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("users");
    let file = ["--file", path.to_str().expect("text")];
    for (name, password, says) in [
        ("a:b", "secret", "the name 'a:b' has a character"),
        ("#a", "secret", "the name '#a' begins with #"),
        ("alice", "", "the password is empty"),
        ("alice", "\n", "the password is empty"),
    ] {
        let output = user(&[&["add", name], &file[..]].concat(), password);
        assert_eq!(output.status.code(), Some(2), "{}", err(&output));
        assert!(err(&output).contains(says), "{}", err(&output));
        assert!(!path.exists());
    }
    std::fs::write(&path, "alice\n").expect("written");
    let output = user(&[&["add", "bob"], &file[..]].concat(), "secret");
    assert!(err(&output).contains("line 1") && output.status.code() == Some(1), "{}", err(&output));
    assert_eq!(std::fs::read_to_string(&path).expect("it is there"), "alice\n");
    let unnamed = user(&["add", "bob", "--config", "/no/such/file.toml"], "secret");
    assert!(err(&unnamed).contains("--file") && unnamed.status.code() == Some(2), "{}", err(&unnamed));
}

/// The text as Notepad and PowerShell save it.
fn marked(text: &str) -> [Vec<u8>; 3] {
    let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let wide = |unit: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(unit).collect();
    [wide(u16::to_le_bytes), wide(u16::to_be_bytes), text.clone().into_bytes()]
}

#[test]
fn a_byte_order_mark_is_no_part_of_a_password_or_a_name() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("users");
    // In UTF-16 one byte of the first letter is that of a newline.
    let password = "\u{10a}ensu";
    let expected = format!("alice:{:032x}\n", u128::from_be_bytes(identity::auth::nt_hash(password)));
    for input in marked(&format!("{password}\nmore\n")) {
        let output = user(&["add", "\u{feff}alice", "--file", path.to_str().expect("text")], input);
        assert!(output.status.success(), "{}", err(&output));
        assert_eq!(std::fs::read_to_string(&path).expect("it is there"), expected);
    }
}

#[test]
fn a_hundred_thousand_users_fit_and_a_full_file_stays_as_it_is() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("users");
    let add = || user(&["add", "newcomer", "--file", path.to_str().expect("text")], "secret");
    let lines: Vec<String> = (1..100_000).map(|number| format!("user{number}:{number:032x}")).collect();
    std::fs::write(&path, lines.join("\n")).expect("written");
    assert!(add().status.success());
    assert_eq!(Users::load(&path).expect("a node takes it").len(), 100_000);

    let full = identity::auth::USERS_FILE_BYTES_MAX - 20;
    std::fs::write(&path, "#".repeat(usize::try_from(full).expect("small"))).expect("written");
    let refused = add();
    assert!(err(&refused).contains("larger than the 64 MiB") && refused.status.code() == Some(1), "{}", err(&refused));
    assert_eq!(path.metadata().expect("it is there").len(), full);
}

#[test]
fn cert_reads_marked_files_and_writes_nothing_that_a_node_refuses() {
    let folder = tempfile::tempdir().expect("a folder");
    let cert = |arguments: &[&str]| tenure().current_dir(folder.path()).arg("cert").args(arguments).output().expect("it runs");
    let read = |name: &str| std::fs::read_to_string(folder.path().join(name)).expect("it is there");
    let write = |name: &str, bytes: &[u8]| std::fs::write(folder.path().join(name), bytes).expect("written");
    let issue = || cert(&["issue", "--authority", "ours", "--out", "n1", "node/n1"]);
    for out in ["ours", "other"] {
        assert!(cert(&["init", "--cluster", "test", "--out", out]).status.success());
    }
    assert_eq!(cert(&["init", "--cluster", &"a".repeat(65), "--out", "long"]).status.code(), Some(2));
    for (certificate, key) in marked(&read("ours/ca.crt")).iter().zip(&marked(&read("ours/ca.key"))) {
        write("ours/ca.crt", certificate);
        write("ours/ca.key", key);
        let output = issue();
        assert!(output.status.success(), "{}", err(&output));
    }
    let working = read("n1/tls.crt");
    write("ours/ca.key", read("other/ca.key").as_bytes());
    let refused = issue();
    assert!(err(&refused).contains("belong together") && !refused.status.success(), "{}", err(&refused));
    assert_eq!(read("n1/tls.crt"), working);
}
