//! What a watch hears, and what not.

use storage::{Attributes, Handle, Kind, Volume};

use super::*;
use crate::base::terms::{Change, ChangeAction};

const NAMES: CompletionFilter = CompletionFilter::FILE_NAME.union(CompletionFilter::DIR_NAME);
const ROOM: usize = 1000;

/// A share with the directories `a` and `a\b`, which are not written about here.
struct Folder {
    host: tempfile::TempDir,
    volume: Volume,
    changes: Changes,
}

impl Folder {
    fn new() -> Folder {
        let host = tempfile::tempdir().expect("a directory for the test");
        let volume = volume(&host);
        let folder = Folder { host, volume, changes: Changes::default() };
        folder.make("a", Kind::Directory);
        folder.make("a\\b", Kind::Directory);
        folder
    }

    fn make(&self, path: &str, kind: Kind) -> Handle {
        self.volume.create_new(&at(path), kind, Attributes::default()).expect("a new file")
    }

    async fn watch(&self, path: &str, tree: bool, filter: CompletionFilter, budget: usize) -> Arc<Watch> {
        let directory = self.volume.open_existing(&at(path)).expect("a directory");
        self.changes.watch((directory.id(), &directory.path()), tree, filter, budget, Charged::to_nobody()).await
    }
}

fn volume(host: &tempfile::TempDir) -> Volume {
    Volume::open(host.path(), lease::VolumeId::new(1)).expect("a volume")
}

fn at(path: &str) -> SmbPath {
    SmbPath::parse(path).expect("a path")
}

fn heard(watch: &Watch) -> Vec<(ChangeAction, String)> {
    match watch.try_next() {
        None => Vec::new(),
        Some(Notification::Changes(data)) => data.into_iter().map(|Change { action, name }| (action, name)).collect(),
        Some(other) => panic!("no changes but {other:?}"),
    }
}

#[tokio::test]
async fn a_watch_hears_of_its_directory_and_only_with_the_tree_of_those_below() {
    let folder = Folder::new();
    let (flat, deep) = (folder.watch("a", false, NAMES, ROOM).await, folder.watch("A", true, NAMES, ROOM).await);
    folder.changes.tell(&[Event::added(&folder.make("a\\one", Kind::File))]);
    folder.changes.tell(&[Event::added(&folder.make("a\\b\\two", Kind::Directory))]);
    folder.changes.tell(&[Event::added(&folder.make("other", Kind::File))]);
    folder.changes.tell(&[Event::removed(&folder.volume.open_existing(&at("a")).expect("a directory"))]);
    let one = (ChangeAction::Added, "one".to_owned());
    assert_eq!(heard(&flat), std::slice::from_ref(&one));
    assert_eq!(heard(&deep), [one, (ChangeAction::Added, "b\\two".to_owned())]);
    assert_eq!(heard(&deep), []);
}

#[tokio::test]
async fn a_watch_hears_what_it_is_for() {
    let folder = Folder::new();
    let file = folder.make("a\\f", Kind::File);
    let (names, sizes) =
        (folder.watch("a", false, NAMES, ROOM).await, folder.watch("a", false, CompletionFilter::SIZE, ROOM).await);
    let directories = folder.watch("a", false, CompletionFilter::DIR_NAME, ROOM).await;
    folder.changes.tell(&[Event::written(&file)]);
    folder.changes.tell(&[Event::removed(&file)]);
    assert_eq!(heard(&names), [(ChangeAction::Removed, "f".to_owned())]);
    assert_eq!(heard(&sizes), [(ChangeAction::Modified, "f".to_owned())]);
    assert_eq!(heard(&directories), []);
}

#[tokio::test]
async fn a_new_name_is_told_as_one_in_its_directory_and_as_two_files_across() {
    let folder = Folder::new();
    let watch = folder.watch("a", true, NAMES | CompletionFilter::ATTRIBUTES, ROOM).await;
    let attributes = folder.watch("a", true, CompletionFilter::ATTRIBUTES, ROOM).await;
    folder.changes.tell(&Event::renamed(Kind::File, at("a\\f"), at("A\\g")));
    folder.changes.tell(&Event::renamed(Kind::File, at("a\\g"), at("a\\b\\g")));
    let expected = [
        (ChangeAction::RenamedOldName, "f".to_owned()),
        (ChangeAction::RenamedNewName, "g".to_owned()),
        (ChangeAction::Removed, "g".to_owned()),
        (ChangeAction::Added, "b\\g".to_owned()),
    ];
    assert_eq!(heard(&watch), expected);
    // Who does not wait for names hears that the file is not as it was.
    let modified = |name: &str| (ChangeAction::Modified, name.to_owned());
    assert_eq!(heard(&attributes), [modified("g"), modified("b\\g")]);
}

#[tokio::test]
async fn streams_are_told_to_who_asks_for_streams() {
    let folder = Folder::new();
    let streams = CompletionFilter::STREAM_NAME | CompletionFilter::STREAM_WRITE;
    let (files, streams) = (folder.watch("a", true, NAMES, ROOM).await, folder.watch("a", true, streams, ROOM).await);
    folder.make("a\\f", Kind::File);
    let stream = folder.make("a\\f:s", Kind::File);
    folder.changes.tell(&[Event::added(&stream)]);
    folder.changes.tell(&[Event::written(&stream)]);
    folder.changes.tell(&Event::stream_renamed(at("a\\f:s"), at("a\\f:t")));
    let name = |stream: &str| format!("f:{stream}");
    let told = [
        (ChangeAction::AddedStream, name("s")),
        (ChangeAction::ModifiedStream, name("s")),
        (ChangeAction::RemovedStream, name("s")),
        (ChangeAction::AddedStream, name("t")),
    ];
    assert_eq!((heard(&files), heard(&streams)), (Vec::new(), told.to_vec()));
    let attributes = folder.watch("a", true, CompletionFilter::ATTRIBUTES, ROOM).await;
    folder.changes.tell(&[Event::modified(&stream, CompletionFilter::ATTRIBUTES)]);
    assert_eq!(heard(&attributes), [(ChangeAction::Modified, "f".to_owned())], "they are the file's");
}

#[tokio::test]
async fn a_watch_goes_with_its_directory() {
    let folder = Folder::new();
    let watch = folder.watch("a\\b", false, NAMES, ROOM).await;
    folder.changes.moved(at("a"), at("new"));
    folder.changes.tell(&Event::renamed(Kind::File, at("a\\b\\f"), at("a\\b\\g")));
    assert_eq!(heard(&watch), []);
    folder.changes.tell(&[Event::linked(at("new\\b\\f"))]);
    assert_eq!(heard(&watch), [(ChangeAction::Added, "f".to_owned())]);
}

#[tokio::test]
async fn what_does_not_fit_is_said_to_be_too_much_and_forgotten() {
    let folder = Folder::new();
    let small = folder.watch("a", false, NAMES, 1).await;
    folder.changes.tell(&[Event::linked(at("a\\f"))]);
    assert_eq!(small.try_next(), Some(Notification::TooMany));
    assert_eq!(small.try_next(), None);
}

#[tokio::test]
async fn the_same_change_twice_is_one_until_it_was_fetched() {
    let folder = Folder::new();
    let file = folder.make("a\\f", Kind::File);
    let watch = folder.watch("a", false, CompletionFilter::LAST_WRITE, ROOM).await;
    folder.changes.tell(&[Event::written(&file)]);
    folder.changes.tell(&[Event::written(&file)]);
    assert_eq!(heard(&watch).len(), 1);
    folder.changes.tell(&[Event::written(&file)]);
    assert_eq!(heard(&watch).len(), 1);
}

#[tokio::test]
async fn there_is_nothing_to_wait_for_in_a_directory_that_goes() {
    let folder = Folder::new();
    let watch = folder.watch("a", false, NAMES, ROOM).await;
    folder.changes.tell_deletion(folder.volume.open_existing(&at("a\\b")).expect("a directory").id());
    assert_eq!(watch.try_next(), None);
    folder.changes.tell_deletion(folder.volume.open_existing(&at("a")).expect("a directory").id());
    assert_eq!(watch.try_next(), Some(Notification::Ended));
}

#[tokio::test]
async fn who_waits_is_woken() {
    let folder = Folder::new();
    let watch = folder.watch("a", false, NAMES, ROOM).await;
    let (told, ()) = tokio::join!(watch.next(), async { folder.changes.tell(&[Event::linked(at("a\\f"))]) });
    assert!(matches!(told, Notification::Changes(_)));
}

#[tokio::test]
async fn nodes_hear_of_each_other() {
    let folder = Folder::new();
    let node = || Changes::shared(volume(&folder.host).journal().expect("a journal"), folder.volume.threads(), None);
    let (here, there) = (node(), node());
    let directory = folder.volume.open_existing(&at("a\\b")).expect("a directory");
    there.tell(&[Event::linked(at("a\\b\\before"))]);
    let watch = here.watch((directory.id(), &directory.path()), false, NAMES, ROOM, Charged::to_nobody()).await;
    there.tell(&Event::renamed(Kind::File, at("a\\b\\f"), at("a\\b\\g")));
    let deadline = std::time::Duration::from_secs(10);
    let mut names = Vec::new();
    while names.is_empty() {
        let told = tokio::time::timeout(deadline, watch.next()).await.expect("told in time");
        let Notification::Changes(data) = told else { panic!("no changes but {told:?}") };
        names.extend(data.into_iter().map(|change| change.name));
        // What happened just before may have been written after the watch began.
        names.retain(|name| name != "before");
    }
    // The two belong together, and are never told apart.
    assert_eq!(names, ["f", "g"]);
    there.tell_deletion(directory.id());
    assert_eq!(tokio::time::timeout(deadline, watch.next()).await.expect("told in time"), Notification::Ended);
}

#[tokio::test]
async fn a_node_reads_the_journals_at_a_signal() {
    let (folder, id) = (Folder::new(), lease::VolumeId::new(1));
    let [own, other] = [(); 2].map(|()| Arc::new(Signals::default()));
    let node = |signals: &Arc<Signals>| {
        Changes::shared(
            volume(&folder.host).journal().expect("a journal"),
            folder.volume.threads(),
            Some((Arc::clone(signals), id)),
        )
    };
    let (here, there) = (node(&own), node(&other));
    let root = folder.volume.open_existing(&SmbPath::default()).expect("the root");
    let watch = here.watch((root.id(), &root.path()), true, NAMES, ROOM, Charged::to_nobody()).await;
    let first = other.answer(rpc::proto::v1::AwaitChangesRequest::default()).await;
    let seen = rpc::proto::v1::AwaitChangesRequest { run: first.run, count: first.count };
    there.tell(&[Event::linked(at("a\\new"))]);
    let answer = loop {
        let answer = other.answer(seen).await;
        if answer.count > seen.count {
            break answer;
        }
    };
    assert_eq!((answer.volumes.as_slice(), watch.try_next()), (&[id.get()][..], None));
    own.heed(&answer, seen);
    let told = tokio::time::timeout(std::time::Duration::from_secs(10), watch.next()).await.expect("told in time");
    assert_eq!(told, Notification::Changes(vec![Change { action: ChangeAction::Added, name: "a\\new".to_owned() }]));
    drop(watch);
    assert!(here.watches.is_empty());
}

#[test]
fn what_nodes_tell_each_other_is_as_it_was_released() {
    let event = Event::renamed(Kind::Directory, at("a\\f"), at("b\\g")).remove(0);
    let bytes = hex_literal::hex!("01 01 01 02000000 02000000 00000000 0300 615c66");
    assert_eq!(Message::Happened(vec![event]).encode(), bytes);
    let id = FileId::from_u128(0x0102_0304_0506_0708_090a_0b0c_0d0e_0f10);
    let deletion = hex_literal::hex!("01 02 0102030405060708090a0b0c0d0e0f10");
    assert_eq!(Message::Deletion(id).encode(), deletion);
    let moved = hex_literal::hex!("01 03 0100 61 0300 625c63");
    assert_eq!(Message::Moved(at("a"), at("b\\c")).encode(), moved);
    assert_eq!(Message::Lost.encode(), [1, 4]);
    for bytes in [&bytes[..], &deletion, &moved, &[1, 4]] {
        assert_eq!(Message::decode(bytes).map(|message| message.encode()).as_deref(), Some(bytes));
    }
    for bytes in [&[][..], &[1], &[2, 4], &[1, 9], &[1, 3, 0, 0, 1, 0, b'*'], &[1, 1, 200]] {
        assert_eq!(Message::decode(bytes), None, "{bytes:?}");
    }
}
