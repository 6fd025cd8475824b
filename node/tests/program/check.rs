//! `tenure serve --check` names all that is wrong, and changes nothing.

use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use crate::common::{err, free_address, out, run};

/// A configuration that can be served, and the folder that it is about.
fn configured(more: &str) -> (tempfile::TempDir, String) {
    let folder = tempfile::tempdir().expect("a folder");
    let (top, listen, smb) = (folder.path().display(), free_address(), free_address());
    std::fs::create_dir(folder.path().join("share")).expect("a share");
    let users = folder.path().join("users");
    std::fs::write(&users, "alice:a4f49c406510bdcab6824ee7c30fd852\n").expect("written");
    std::fs::set_permissions(&users, PermissionsExt::from_mode(0o600)).expect("set");
    let text = format!(
        "cluster = \"nas-east\"\nnode = \"n1\"\nlisten = \"{listen}\"\ndata = \"{top}/data\"\nmembers = {{ n1 = \"{listen}\" }}\n{more}\n\
         [smb]\nlisten = \"{smb}\"\nusers = \"{top}/users\"\n[[share]]\nid = 1\nname = \"projects\"\npath = \"{top}/share\"\n"
    );
    (folder, text)
}

fn check(folder: &Path, text: &str) -> std::process::Output {
    let file = folder.join("n1.toml");
    std::fs::write(&file, text).expect("written");
    run(&["serve", "--check", "--config", file.to_str().expect("text")])
}

fn certificates(folder: &Path, cluster: &str, role: &str) {
    let (authority, out) = (folder.join("authority"), folder.join("tls"));
    let [authority, out] = [&authority, &out].map(|path| path.to_str().expect("text"));
    for arguments in [
        &["cert", "init", "--cluster", cluster, "--out", authority][..],
        &["cert", "issue", "--authority", authority, "--out", out, role],
    ] {
        let output = run(arguments);
        assert!(output.status.success(), "{}", err(&output));
    }
}

#[test]
fn a_node_that_can_serve_is_told_so() {
    let (folder, text) = configured("");
    certificates(folder.path(), "nas-east", "node/n1");
    let output = check(folder.path(), &format!("tls = \"{}/tls\"\n{text}", folder.path().display()));
    assert_eq!((output.status.code(), out(&output).as_str()), (Some(0), "n1 of 'nas-east' can serve\n"), "{}", err(&output));
    assert!(!folder.path().join("data").exists(), "nothing was made");
    assert_eq!(std::fs::read_dir(folder.path().join("share")).expect("it is there").count(), 0, "nor there");
}

#[test]
fn all_that_is_wrong_is_named_in_one_run() {
    let (folder, text) = configured("brek_timeout = \"35s\"\n[http]\nlisten = \"HTTP\"\n");
    certificates(folder.path(), "nas-east", "node/n2");
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let top = folder.path().display();
    // Nobody is asked for a name that is longer than any can be.
    let nowhere = format!("{}:7101", "x".repeat(64));
    let text = format!("tls = \"{top}/tls\"\n{text}")
        .replace("HTTP", &taken.local_addr().expect("bound").to_string())
        .replace(" }\n", &format!(", n2 = \"{nowhere}\" }}\n"))
        .replace(&format!("{top}/share"), &format!("{top}/shares"));
    std::fs::write(folder.path().join("users"), "alice:secret\n").expect("written");
    std::fs::write(folder.path().join("data"), "a file").expect("written");
    let output = check(folder.path(), &text);
    let said = err(&output);
    assert_eq!(output.status.code(), Some(2), "{said}");
    for part in [
        "7 faults:",
        "there is no key 'brek_timeout'; did you mean 'break_timeout'?",
        "is for node/n2, and not for n1",
        "line 1 of the file of users",
        "share.path of 'projects'",
        "/data) is not a folder",
        "another program is using it",
        "cannot be resolved",
    ] {
        assert!(said.contains(part), "{part} in {said}");
    }
}
