//! The file of users.

use std::fs;

use super::*;

const HASH: &str = "a4f49c406510bdcab6824ee7c30fd852";

#[test]
fn names_are_the_same_in_capitals_and_small_letters() {
    let users = Users::parse(&format!("# accounts\n\n  Jürgen:{HASH}\nßharp:{}\n", HASH.to_uppercase())).unwrap();
    assert_eq!(users.len(), 2);
    assert_eq!(users.find("JÜRGEN"), Some(("Jürgen".to_owned(), nt_hash("Password"))));
    // One character for one: the capital of ß is two letters, so it stays.
    assert!(users.find("ßHARP").is_some() && users.find("SSHARP").is_none() && users.find("SHARP").is_none());
    assert_eq!(users.find("jurgen"), None);
}

#[test]
fn lines_of_smbpasswd() {
    let x = "X".repeat(32);
    let text = format!(
        "torture:1000:{x}:{HASH}:[U          ]:LCT-5E0F2A3B:\n\
         locked:1001:{x}:{HASH}:[DU         ]:LCT-5E0F2A3B:\n\
         open:1002:{x}:{HASH}:[NU         ]:LCT-5E0F2A3B:\n\
         none:1003:{x}:{x}:[U          ]:LCT-5E0F2A3B:\n"
    );
    let users = Users::parse(&text).unwrap();
    assert_eq!(users.len(), 1);
    assert!(users.find("torture").is_some());
}

#[test]
fn wrong_lines_are_named_and_a_right_one_is_shown() {
    let error = |text: &str| Users::parse(text).unwrap_err().to_string();
    let good = format!("a:{HASH}\n");
    let hint = "; a right line is alice:0123456789abcdef0123456789abcdef, and tenure user add alice writes it";
    for (text, line, what) in [
        (format!("{good}b:123\n"), 2, "the NT hash is not 32 hexadecimal digits"),
        (format!("b:{}g\n", &HASH[1..]), 1, "the NT hash is not 32 hexadecimal digits"),
        (format!("b:{HASH}0\n"), 1, "the NT hash is not 32 hexadecimal digits"),
        (format!("b:ä{}\n", &HASH[2..]), 1, "the NT hash is not 32 hexadecimal digits"),
        ("password".to_owned(), 1, "it is neither name:hash nor a line of smbpasswd"),
        (format!(":{HASH}"), 1, "the name is empty, too long or not text"),
    ] {
        assert_eq!(error(&text), format!("line {line} of the file of users: {what}{hint}"));
    }
    assert_eq!(
        error(&format!("{good}# one\n\nA:{HASH}")),
        "line 4 of the file of users: the user is there twice: delete one of the two lines"
    );
    assert!(error(&format!("a:{HASH}::admins")).contains("as in alice:<hash>::S-1-5-32-544"));
    let long = "n".repeat(USER_NAME_CHARS_MAX);
    assert!(Users::parse(&format!("{long}:{HASH}")).is_ok());
    assert!(error(&format!("{long}n:{HASH}")).contains("the name is empty, too long or not text"));
}

/// Editors leave marks, Windows other ends of lines, and people comments.
#[test]
fn comments_spaces_and_marks_in_the_file_do_not_matter() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("users");
    let plain = format!("alice:{HASH}\nbob:{HASH}\n");
    let wide: Vec<u8> = [0xFF, 0xFE].into_iter().chain(plain.encode_utf16().flat_map(u16::to_le_bytes)).collect();
    for bytes in [
        format!("\u{feff}{plain}").into_bytes(),
        plain.replace('\n', "\r\n").into_bytes(),
        format!("\n  # people\n\n alice : {HASH}   # the first\n\t\nbob:{HASH}::S-1-5-32-544 # an administrator\n\n").into_bytes(),
        wide,
    ] {
        write(&path, &bytes);
        let names: Vec<String> = Users::load(&path).unwrap().accounts().into_iter().map(|user| user.name).collect();
        assert_eq!(names, ["alice", "bob"], "{bytes:?}");
    }
}

fn write(path: &std::path::Path, bytes: &[u8]) {
    use std::os::unix::fs::PermissionsExt;
    fs::write(path, bytes).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
}

/// Lets the time pass in which a changed file is noticed.
async fn wait() {
    tokio::time::sleep(std::time::Duration::from_secs(6)).await;
}

#[tokio::test(start_paused = true)]
async fn a_changed_file_holds_and_a_wrong_one_does_not() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("users");
    write(&path, format!("alice:{HASH}\n").as_bytes());
    let users = Users::load(&path).unwrap();
    let following = tokio::spawn(users.clone().follow());
    let known = |name: &str| users.find(name).is_some();
    write(&path, format!("bob:{HASH}\n").as_bytes());
    wait().await;
    assert!(known("bob") && !known("alice"), "one was taken out, one added");
    write(&path, b"carol:secret\n");
    wait().await;
    assert!(known("bob") && !known("carol"), "nonsense changes nothing");
    fs::remove_file(&path).unwrap();
    wait().await;
    assert!(known("bob"), "nor does a file that is gone");
    write(&path, format!("carol:{HASH}\n").as_bytes());
    users.look_now();
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    assert!(known("carol") && !known("bob"), "who asks need not wait");
    write(&path, b"# nobody\n");
    wait().await;
    assert!(users.is_empty(), "everybody was taken out");
    following.abort();
}

#[test]
fn a_password_is_changed_and_everything_else_stays() {
    let (old, new) = (HASH, "0123456789abcdef0123456789abcdef");
    let hash = 0x0123_4567_89ab_cdef_0123_4567_89ab_cdef_u128.to_be_bytes();
    let x = "X".repeat(32);
    for (before, after) in [
        (String::new(), format!("Alice:{new}\n")),
        (format!("# all\nbob:{old}"), format!("# all\nbob:{old}\nAlice:{new}\n")),
        (format!("alice:{old}::S-1-5-32-544 # boss\nbob:{old}\n"), format!("alice:{new}::S-1-5-32-544 # boss\nbob:{old}\n")),
        (
            format!("alice:1000:{old}:{x}:[DU         ]:LCT-5E0F2A3B:\n"),
            format!("alice:1000:{x}:{new}:[U          ]:LCT-5E0F2A3B:\n"),
        ),
        ("alice:wrong\n".to_owned(), format!("alice:{new}\n")),
    ] {
        let changed = with_password(&before, "Alice", &hash);
        assert_eq!(changed.text, after);
        assert_eq!(changed.before.is_some(), before.contains("alice"), "{before}");
        assert!(Users::parse(&changed.text).unwrap().find("ALICE").is_some_and(|(_, found)| found == hash), "{before}");
        let removed = without_user(&changed.text, "aLICE");
        assert!(Users::parse(&removed.text).unwrap().find("alice").is_none() && removed.before.is_some());
    }
}

#[test]
fn names_that_nobody_can_have_are_refused() {
    for name in ["", " alice", "#alice", "a:b", "a\\b", "a/b", "a\nb", "..", &"n".repeat(USER_NAME_CHARS_MAX + 1)] {
        assert!(check_user_name(name).is_err(), "{name}");
    }
    for name in ["alice", "Jürgen", "a.b", "first last", "alice@example.org", "svc-backup$"] {
        assert_eq!(check_user_name(name), Ok(()), "{name}");
    }
}

#[test]
fn hashes_stay_out_of_what_is_printed() {
    assert_eq!(format!("{:?}", Users::parse(&format!("a:{HASH}")).unwrap()), "{\"a\"}");
    assert!(Users::default().is_empty());
}

#[test]
fn a_file_that_is_open_to_everyone_is_refused() {
    use std::os::unix::fs::PermissionsExt;
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("users");
    fs::write(&path, format!("a:{HASH}")).unwrap();
    for (mode, open) in [(0o600, false), (0o640, false), (0o644, true), (0o602, true), (0o601, true)] {
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
        match Users::load(&path) {
            Ok(users) => assert!(!open && users.len() == 1, "{mode:o}"),
            Err(error) => {
                assert!(open, "{mode:o}: {error}");
                assert_eq!(
                    error.to_string(),
                    format!("the file of users {} is open to everyone (mode {mode:03o}): chmod o-rwx it", path.display())
                );
            }
        }
    }
}

#[test]
fn a_file_that_is_too_large_or_missing_or_no_text_is_refused() {
    use std::os::unix::fs::PermissionsExt;
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("users");
    assert!(matches!(Users::load(&path), Err(UsersError::Io { .. })));
    let refused = Users::load(folder.path()).unwrap_err().to_string();
    assert_eq!(refused, format!("cannot read the file of users {}: is a directory", folder.path().display()));
    let write = |bytes: &[u8]| {
        fs::write(&path, bytes).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
        Users::load(&path)
    };
    let largest = usize::try_from(USERS_FILE_BYTES_MAX).unwrap();
    assert!(write(&vec![b'#'; largest]).is_ok());
    assert!(matches!(write(&vec![b'#'; largest + 1]), Err(UsersError::TooLarge { .. })));
    assert!(matches!(write(&[0xFF]), Err(UsersError::Io { .. })));
}

fn sid_in(text: &str, name: &str) -> String {
    Users::parse(text).unwrap().account(&crate::domain::Query::of_name(name)).unwrap().1.to_string()
}

#[test]
fn users_keep_the_sids_that_earlier_versions_derived() {
    for (name, sid) in [
        ("\u{b5}ller", "S-1-5-21-2520169444-1170130988-3892946371-3229357452"),
        ("ayd\u{131}n", "S-1-5-21-3427448051-2294286457-1676353562-2151579219"),
        ("\u{219}tefan", "S-1-5-21-2305147452-3280180384-3596989444-3307151688"),
    ] {
        assert_eq!(sid_in(&format!("{name}:{HASH}"), name), sid, "{name}");
    }
}

#[test]
fn users_whose_names_only_unicode_joins_never_share_a_sid() {
    let (first, second) = ("ayd\u{131}n", "aydin");
    let alone = format!("{first}:{HASH}\n");
    assert!(Users::parse(&alone).unwrap().find(second).is_none());
    let added = with_password(&alone, second, &[1; 16]).text;
    let smbpasswd = format!("{alone}{second}:1000:X:{HASH}:[U ]:LCT-0:");
    for text in [added, format!("{alone}{second}:{HASH}::S-1-5-32-544 # by hand"), smbpasswd] {
        assert_eq!(sid_in(&text, first), sid_in(&alone, first));
        assert_ne!(sid_in(&text, second), sid_in(&text, first));
        assert_eq!(sid_in(&without_user(&text, first).text, second), sid_in(&text, second), "{text}");
    }
}
