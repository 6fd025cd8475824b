//! Everything that could lead out of a share, or into what is hidden in it.

use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use lease::VolumeId;
use rustix::fs::{CWD, Mode, mkfifoat};

use super::{Share, contents, create, create_with, error, found, list, mkdir, open, path};
use crate::mount::open_entry::OpenEntry;
use crate::{Attributes, Error, Handle, Kind, Volume, short_name};

/// A directory beside the share, with a file that nobody may read.
fn outside(share: &Share) -> tempfile::TempDir {
    let outside = tempfile::tempdir_in(share.host().parent().expect("a parent")).expect("a directory");
    std::fs::write(outside.path().join("secret"), "all that is secret").expect("written");
    std::fs::create_dir(outside.path().join("d")).expect("made");
    std::fs::write(outside.path().join("d").join("secret"), "secret").expect("written");
    outside
}

/// Stops a thread that goes on until it is told.
struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

fn make(volume: &Volume, text: &str, kind: Kind) -> Option<Error> {
    error(volume.create_new(&path(text), kind, Attributes::default()))
}

#[test]
fn a_symbolic_link_leads_nowhere_at_any_component() {
    let share = Share::new();
    let outside = outside(&share);
    mkdir(&share.a, "in");
    mkdir(&share.a, "in\\in");
    create_with(&share.a, "in\\file", b"inside");
    for depth in [share.host().to_path_buf(), share.host().join("in"), share.host().join("in").join("in")] {
        symlink(outside.path(), depth.join("absolute")).expect("linked");
        symlink(Path::new("..").join("..").join("..").join(outside.path().file_name().expect("a name")), depth.join("relative"))
            .expect("linked");
        symlink(outside.path().join("secret"), depth.join("to file")).expect("linked");
        symlink("missing", depth.join("dangling")).expect("linked");
        // Not even one that stays inside.
        symlink(share.host().join("in"), depth.join("inside")).expect("linked");
    }
    for above in ["", "in\\", "in\\in\\", "IN\\In\\"] {
        for link in ["absolute", "relative", "inside", "ABSOLUTE"] {
            assert_eq!(error(share.a.lookup(&path(&format!("{above}{link}")))), Some(Error::AccessDenied), "{above}{link}");
            assert_eq!(error(open(&share.a, &format!("{above}{link}"))), Some(Error::AccessDenied));
            for below in ["secret", "d", "d\\secret", "file", "new"] {
                let text = format!("{above}{link}\\{below}");
                assert_eq!(error(share.a.lookup(&path(&text))), Some(Error::PathNotFound), "{text}");
                assert_eq!(error(open(&share.a, &text)), Some(Error::PathNotFound), "{text}");
                assert_eq!(make(&share.a, &text, Kind::File), Some(Error::PathNotFound), "{text}");
                assert_eq!(make(&share.a, &text, Kind::Directory), Some(Error::PathNotFound), "{text}");
                let file = open(&share.a, "in\\file").expect("opened");
                assert_eq!(error(file.rename(&path(&text), None)), Some(Error::PathNotFound), "{text}");
                assert_eq!(error(file.hard_link(&path(&text), None)), Some(Error::PathNotFound), "{text}");
            }
        }
        for link in ["to file", "dangling"] {
            let text = format!("{above}{link}");
            assert_eq!(error(share.a.lookup(&path(&text))), Some(Error::AccessDenied), "{text}");
            assert_eq!(error(open(&share.a, &text)), Some(Error::AccessDenied), "{text}");
            assert_eq!(error(open(&share.a, &format!("{text}:s"))), Some(Error::AccessDenied), "{text}");
            assert_eq!(make(&share.a, &text, Kind::File), Some(Error::Exists), "{text}");
            assert_eq!(make(&share.a, &format!("{text}:s"), Kind::File), Some(Error::AccessDenied), "{text}");
            let file = open(&share.a, "in\\file").expect("opened");
            assert_eq!(error(file.rename(&path(&text), Some(file.id()))), Some(Error::Exists), "{text}");
        }
    }
    assert_eq!(list(&open(&share.a, "in").expect("opened"), "*"), [".", "..", "file", "in"]);
    assert_eq!(std::fs::read_dir(outside.path()).expect("listed").count(), 2, "nothing came there");
}

/// Runs `check` while another thread keeps swapping an entry with a link to `target`.
fn while_swapped(share: &Share, name: &str, target: &Path, check: impl FnOnce()) {
    let [here, aside, link] = [name, "aside", "link"].map(|name| share.host().join(name));
    symlink(target, &link).expect("linked");
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !stop.load(Ordering::Relaxed) {
                for (from, to) in [(&here, &aside), (&link, &here), (&here, &link), (&aside, &here)] {
                    std::fs::rename(from, to).expect("renamed");
                }
            }
        });
        // However it ends: the other thread does, too.
        let _stop = StopOnDrop(&stop);
        check();
    });
}

#[test]
fn a_directory_that_becomes_a_link_while_it_is_walked_leads_nowhere() {
    let share = Share::new();
    let outside = outside(&share);
    mkdir(&share.a, "d");
    std::fs::write(share.host().join("d").join("secret"), "public").expect("written");
    while_swapped(&share, "d", outside.path(), || {
        let mut read = 0;
        for _ in 0..20_000 {
            match open(&share.b, "d\\secret") {
                Ok(file) => {
                    assert_eq!(contents(&file), b"public");
                    read += 1;
                }
                Err(error) => assert!(matches!(error, Error::PathNotFound | Error::NotFound), "{error:?}"),
            }
        }
        assert!(read > 0, "it was never a directory");
    });
}

#[test]
fn a_file_that_becomes_a_link_while_it_is_opened_is_not_followed() {
    let share = Share::new();
    let outside = outside(&share);
    create_with(&share.a, "f", b"public");
    while_swapped(&share, "f", &outside.path().join("secret"), || {
        let mut read = 0;
        for _ in 0..20_000 {
            match open(&share.b, "f") {
                Ok(file) => {
                    assert_eq!(contents(&file), b"public");
                    read += 1;
                }
                Err(error) => assert!(matches!(error, Error::AccessDenied | Error::NotFound), "{error:?}"),
            }
            if let Ok(seen) = share.b.lookup(&path("f")) {
                assert!(seen.found.is_none_or(|found| found.stat.size == 6), "the other file was looked at");
            }
        }
        assert!(read > 0, "it was never a file");
    });
}

#[test]
fn what_is_neither_file_nor_directory_is_not_opened_and_holds_nobody() {
    let share = Share::new();
    mkfifoat(CWD, share.host().join("pipe"), Mode::RUSR | Mode::WUSR).expect("made");
    let _socket = std::os::unix::net::UnixListener::bind(share.host().join("socket")).expect("bound");
    for name in ["pipe", "socket", "PIPE"] {
        assert_eq!(error(open(&share.a, name)), Some(Error::AccessDenied), "{name}");
        assert_eq!(error(share.a.lookup(&path(name))), Some(Error::AccessDenied), "{name}");
        assert_eq!(make(&share.a, name, Kind::File), Some(Error::Exists), "{name}");
        assert_eq!(error(open(&share.a, &format!("{name}\\x"))), Some(Error::PathNotFound), "{name}");
    }
    assert_eq!(list(&open(&share.a, "").expect("opened"), "*"), [".", ".."]);
}

#[test]
fn what_is_hidden_is_not_there() {
    let share = Share::new();
    let file = create(&share.a, "f");
    create_with(&share.a, "f:s", b"data");
    for name in [".tenure", ".TENURE", ".Tenure"] {
        assert_eq!(found(&share.a, name), None, "{name}");
        assert_eq!(found(&share.a, &format!("{name}:s")), None, "{name}");
        assert_eq!(error(open(&share.a, name)), Some(Error::NotFound), "{name}");
        assert_eq!(error(open(&share.a, &format!("{name}\\streams"))), Some(Error::PathNotFound), "{name}");
        assert_eq!(make(&share.a, name, Kind::File), Some(Error::AccessDenied), "{name}");
        assert_eq!(make(&share.a, name, Kind::Directory), Some(Error::AccessDenied), "{name}");
        assert_eq!(make(&share.a, &format!("{name}:s"), Kind::File), Some(Error::NotFound), "{name}");
        assert_eq!(make(&share.a, &format!("{name}\\x"), Kind::File), Some(Error::PathNotFound), "{name}");
        assert_eq!(error(file.rename(&path(name), None)), Some(Error::AccessDenied), "{name}");
        assert_eq!(error(file.hard_link(&path(name), Some(file.id()))), Some(Error::AccessDenied), "{name}");
    }
    // Neither by a short name: a real file may be called so.
    let short = short_name(".tenure").expect("it is long");
    assert_eq!(found(&share.a, &short), None);
    assert_eq!(error(open(&share.a, &short)), Some(Error::NotFound));
    assert_eq!(error(open(&share.a, &format!("{short}\\streams"))), Some(Error::PathNotFound));
}

/// Below the top of the share the name is one like any other.
#[test]
fn a_folder_may_have_what_is_called_like_the_hidden_one() {
    for share in [Share::new(), Share::with_sidecar()] {
        mkdir(&share.a, "d");
        mkdir(&share.a, "d\\.tenure");
        // A client may also restore such a directory from a copy of a share.
        for name in ["streams", "attributes", "journal"] {
            mkdir(&share.a, &format!("d\\.tenure\\{name}"));
            create_with(&share.a, &format!("d\\.TENURE\\{name}\\f"), b"data");
        }
        assert_eq!(list(&open(&share.b, "d").expect("opened"), "*"), [".", "..", ".tenure"]);
        let short = short_name(".tenure").expect("it is long");
        assert_eq!(contents(&open(&share.b, &format!("d\\{short}\\streams\\f")).expect("opened")), b"data");
        let folder = open(&share.b, "d\\.tenure").expect("opened");
        assert_eq!(error(folder.rename(&path(".tenure"), None)), Some(Error::AccessDenied), "at the top it is not");
        folder.rename(&path("d\\other"), None).expect("renamed");
        folder.rename(&path("d\\.tenure"), None).expect("renamed");
    }
}

/// A share may lie in another, and the host may have copied one there: what its server keeps is nobody's.
#[test]
fn what_another_share_hides_is_not_there() {
    let share = Share::new();
    mkdir(&share.a, "d");
    let inner = Volume::open(&share.host().join("d"), VolumeId::new(2)).expect("a volume");
    create(&inner, "f");
    create_with(&inner, "f:s", b"data");
    let folder = open(&share.a, "d").expect("opened");
    assert_eq!(list(&folder, "*"), [".", "..", "f"]);
    for name in ["d\\.tenure", "d\\.TENURE", &format!("d\\{}", short_name(".tenure").expect("it is long"))] {
        assert_eq!(found(&share.a, name), None, "{name}");
        assert_eq!(error(open(&share.a, &format!("{name}\\streams"))), Some(Error::PathNotFound), "{name}");
    }
    assert_eq!(make(&share.a, "d\\.Tenure", Kind::Directory), Some(Error::AccessDenied));
    assert_eq!(error(create(&share.a, "g").rename(&path("d\\.tenure"), None)), Some(Error::AccessDenied));
}

#[test]
fn a_planted_hidden_directory_is_refused() {
    let share = Share::new();
    let outside = outside(&share);
    let planted = tempfile::tempdir().expect("a directory");
    symlink(outside.path(), planted.path().join(".tenure")).expect("linked");
    let volume = Volume::open(planted.path(), VolumeId::new(1));
    assert!(matches!(error(volume), Some(Error::NotDirectory | Error::AccessDenied)));
    let inside = tempfile::tempdir().expect("a directory");
    std::fs::create_dir(inside.path().join(".tenure")).expect("made");
    symlink(outside.path(), inside.path().join(".tenure").join("streams")).expect("linked");
    let volume = Volume::open(inside.path(), VolumeId::new(1));
    assert!(matches!(error(volume), Some(Error::NotDirectory | Error::AccessDenied)));
}

#[test]
fn what_the_host_lets_be_read_only_is_not_written() {
    let share = Share::new();
    create_with(&share.a, "f", b"data");
    let name = share.host().join("f");
    std::fs::set_permissions(&name, std::fs::Permissions::from_mode(0o444)).expect("set");
    let file = open(&share.b, "f").expect("opened");
    // Whoever may do everything may write this too.
    if !file.is_writable() {
        assert_eq!(error(file.write_at(b"x", 0)), Some(Error::AccessDenied));
    }
    // As the host would have opened it for anybody else.
    let opened = OpenEntry::new(std::fs::File::open(&name).expect("opened").into(), false).expect("its attributes");
    let read = Handle::new(share.b, opened, file.location());
    let read = read.expect("a handle");
    assert_eq!(error(read.write_at(b"x", 0)), Some(Error::AccessDenied));
    assert_eq!(contents(&read), b"data");
}

#[test]
fn a_program_that_runs_on_the_host_is_read_and_not_written() {
    let share = Share::new();
    let name = share.host().join("cat");
    std::fs::copy("/bin/cat", &name).expect("copied");
    let mut running = std::process::Command::new(&name)
        .stdin(std::process::Stdio::piped())
        .stdout(std::process::Stdio::null())
        .spawn()
        .expect("started");
    let file = open(&share.a, "cat").expect("opened");
    assert!(!file.is_writable());
    assert_eq!(error(file.write_at(b"x", 0)), Some(Error::AccessDenied));
    assert_eq!(file.read_at(&mut [0; 4], 0), Ok(4));
    drop(running.stdin.take());
    running.wait().expect("ended");
    assert!(open(&share.a, "cat").expect("opened").is_writable());
}

#[test]
fn a_file_is_open_for_writing_only_from_its_first_write_on() {
    use crate::base::sys::{OFlags, fcntl_getfl};
    let share = Share::new();
    create_with(&share.a, "f", b"data");
    let file = open(&share.b, "f").expect("opened");
    let access = || fcntl_getfl(&file.file).expect("its flags") & OFlags::RWMODE;
    assert_eq!(contents(&file), b"data");
    assert_eq!(access(), OFlags::RDONLY);
    std::fs::rename(share.host().join("f"), share.host().join("moved")).expect("renamed");
    file.write_at(b"D", 0).expect("written");
    assert_eq!(access(), OFlags::RDWR);
    assert_eq!(std::fs::read(share.host().join("moved")).expect("read"), b"Data");
}

#[test]
fn a_name_as_long_as_can_be_and_one_longer() {
    let share = Share::new();
    let longest = "x".repeat(255);
    create(&share.a, &longest);
    assert!(found(&share.b, &longest.to_uppercase()).is_some());
    let mut deep = String::new();
    while deep.len() + 101 < crate::PATH_BYTES_MAX {
        deep.push_str(&"d".repeat(100));
        mkdir(&share.a, &deep);
        deep.push('\\');
    }
    create(&share.a, &format!("{deep}f"));
    assert!(found(&share.b, &format!("{deep}F")).is_some());
}
