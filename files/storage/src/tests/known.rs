//! Large folders, whose names a server remembers.

use super::*;
use crate::Name;
use crate::volume::cache::name_cache::Presence;

/// More files than the folder needs for its names to be remembered.
const FILES: usize = 600;

/// A large folder that was asked for a missing name twice: the first time the server learns that it is large, the second time it reads the names.
fn large(share: &Share) {
    std::fs::create_dir(share.host().join("d")).expect("a directory");
    for number in 0..FILES {
        std::fs::write(share.host().join(format!("d/Rechnung {number}.txt")), "").expect("written");
    }
    for volume in [&share.a, &share.b] {
        assert!(found(volume, "d\\missing").is_none() && found(volume, "d\\missing").is_none());
    }
}

fn presence(volume: &Volume, name: &str) -> Presence {
    let directory = volume.directory(&[Name::file("d").expect("a name")]).expect("the directory").folder;
    volume.memory().name_cache.presence(&directory.fd, directory.id, &Name::file(name).expect("a name"))
}

#[test]
fn a_new_file_in_a_large_folder_costs_no_look_at_all_names() {
    let share = Share::new();
    large(&share);
    // The server that read it last relies on what it read, also after changes of its own.
    assert_eq!((presence(&share.a, "new"), presence(&share.b, "new")), (Presence::Unknown, Presence::Absent));
    for name in ["d\\new", "d\\newer"] {
        create(&share.b, name);
    }
    open(&share.b, "d\\new").and_then(|new| new.unlink()).expect("deleted");
    open(&share.b, "d\\newer").and_then(|newer| newer.rename(&path("d\\Straße"), None)).expect("renamed");
    assert_eq!(presence(&share.b, "another"), Presence::Absent);
    assert_eq!(presence(&share.b, "STRAßE"), Presence::Possible);
    assert_eq!(presence(&share.b, "RECHNUNG 7.TXT"), Presence::Possible);
    assert!(found(&share.b, "d\\RECHNUNG 7.TXT").is_some());
}

#[test]
fn names_that_another_server_or_program_adds_are_found_in_any_case() {
    let share = Share::new();
    large(&share);
    create(&share.a, "d\\From A");
    assert_eq!(presence(&share.b, "another"), Presence::Unknown, "another server has added a name");
    let again = share.b.create_new(&path("d\\from a"), Kind::File, Attributes::default());
    assert_eq!(error(again), Some(Error::Exists));

    assert!(found(&share.b, "d\\missing").is_none());
    assert_eq!(presence(&share.b, "another"), Presence::Absent);
    open(&share.a, "d\\From A").and_then(|file| file.rename(&path("d\\Renamed by A"), None)).expect("renamed");
    assert!(found(&share.b, "d\\RENAMED BY A").is_some());
    assert!(found(&share.b, "d\\missing").is_none());

    // The host's clock ticks every few milliseconds, and a change is noticed by its time.
    std::thread::sleep(std::time::Duration::from_millis(20));
    std::fs::write(share.host().join("d/From the Host"), "").expect("written");
    assert!(found(&share.b, "d\\from the host").is_some());
}
