//! The target `snapshot`: files that nobody wrote, files with whatever content and the right checksums, and tables with damaged records.

use std::sync::OnceLock;

use fuzz_input::Dice;
use lease::{Record, State};
use raft::store::{SnapshotFile, SnapshotStore, StoreError};
use raft::types::{ClusterId, SnapshotMeta};

use super::entries::Author;

const CLUSTER: ClusterId = ClusterId::from_bytes([3; 16]);
/// Magic, format and length of the header.
const PREFIX: usize = 16;
/// Entries that make a table.
const ENTRIES_MAX: usize = 60;

/// Runs one input; how many records were taken.
pub(crate) fn run(data: &[u8]) -> usize {
    let mut dice = Dice(data);
    match dice.byte() % 4 {
        0 => read(dice.0),
        1 => read(&sealed(&mut dice)),
        _ => damage(&mut dice),
    }
}

fn receive(store: &SnapshotStore, bytes: &[u8]) -> Result<SnapshotFile, StoreError> {
    let mut receiver = store.receive()?;
    receiver.append(bytes)?;
    receiver.finish()
}

fn read(bytes: &[u8]) -> usize {
    let store = SnapshotStore::in_memory(CLUSTER);
    let Ok(file) = receive(&store, bytes) else { return 0 };
    let mut records = Vec::new();
    file.read(|key, value| records.push(Record { key: key.to_vec(), value: value.to_vec() })).expect("it was read just now");
    assert_eq!(records.len() as u64, file.records());
    let again: Vec<u8> = file.chunks().flat_map(|piece| piece.expect("it is in memory")).collect();
    assert_eq!(again, bytes, "a file is sent on as it came");
    let installed = store.install(&file).expect("there is room");
    assert_eq!(store.latest().expect("it is readable").map(|latest| latest.records()), Some(installed.records()));
    restore(records)
}

/// A table, if these are the records of one; then it can be used like any other.
fn restore(records: Vec<Record>) -> usize {
    let count = records.len();
    let Ok(state) = State::restore(records) else { return 0 };
    state.check().expect("a table that was taken is in order");
    count
}

/// The header of a file that covers nothing, without its checksum.
fn header() -> &'static [u8] {
    static HEADER: OnceLock<Vec<u8>> = OnceLock::new();
    HEADER.get_or_init(|| {
        let store = SnapshotStore::in_memory(CLUSTER);
        let writer = store.write(&SnapshotMeta::default()).expect("there is room");
        let file = writer.finish(0).expect("there is room");
        let bytes: Vec<u8> = file.chunks().flat_map(|piece| piece.expect("it is in memory")).collect();
        let length = u32::from_le_bytes(bytes[PREFIX - 4..PREFIX].try_into().expect("four bytes"));
        bytes[..PREFIX + length as usize].to_vec()
    })
}

fn checksum(bytes: &[u8]) -> [u8; 4] {
    crc32c::crc32c(bytes).to_le_bytes()
}

/// A file whose checksums are right, whatever it says.
fn sealed(dice: &mut Dice<'_>) -> Vec<u8> {
    let mut file = header().to_vec();
    if dice.seldom() {
        let (message, length) = (dice.bytes(40), dice.edge());
        file.truncate(PREFIX - 4);
        file.extend(u32::try_from(if dice.flip() { length } else { message.len() as u64 }).unwrap_or(u32::MAX).to_le_bytes());
        file.extend(message);
    }
    file.extend(checksum(&file));
    let (mut records, mut chunks) = (0_u64, 0_u64);
    while !dice.is_empty() && !dice.seldom() {
        let mut chunk = Vec::new();
        for _ in 0..=dice.below(3) {
            let (key, value) = (dice.below(24), dice.below(40));
            let (key, value) = (dice.bytes(key.into()), dice.bytes(value.into()));
            let odd = if dice.seldom() { dice.word() } else { 0 };
            chunk.extend(u32::try_from(key.len()).expect("it is short").wrapping_add(odd).to_le_bytes());
            chunk.extend(u32::try_from(value.len()).expect("it is short").to_le_bytes());
            chunk.extend([key, value].concat());
            records += 1;
        }
        let length = if dice.seldom() { dice.word() } else { u32::try_from(chunk.len()).expect("it is short") };
        file.extend(length.to_le_bytes());
        file.extend(checksum(&chunk));
        file.extend(chunk);
        chunks += 1;
    }
    let records = if dice.seldom() { dice.edge() } else { records };
    let trailer = [&records.to_le_bytes()[..], &chunks.to_le_bytes(), &dice.number::<16>()].concat();
    file.extend([0; 4]);
    file.extend(checksum(&trailer));
    file.extend(trailer);
    file.extend(checksum(&file));
    file
}

/// The records of a table in use, some of them damaged, missing, there twice, or under another's key.
fn damage(dice: &mut Dice<'_>) -> usize {
    let (mut author, mut state) = (Author::default(), State::new());
    let count = dice.below(8);
    let mut after = Dice(dice.bytes(usize::from(count) * 5));
    for _ in 0..ENTRIES_MAX {
        if dice.is_empty() {
            break;
        }
        let entry = author.write(dice, &state);
        author.read(&state.apply_action(&entry));
    }
    let view = state.view();
    let mut records: Vec<Record> = view.groups().flat_map(|group| view.records(&group)).collect();
    while !after.is_empty() && !records.is_empty() {
        let at = usize::from(after.byte()) % records.len();
        let (kind, byte) = (after.byte(), usize::from(after.byte()));
        let record = &mut records[at];
        match kind % 5 {
            0 if !record.value.is_empty() => {
                let byte = byte % record.value.len();
                record.value[byte] = after.byte();
            }
            1 if !record.key.is_empty() => {
                let byte = byte % record.key.len();
                record.key[byte] = after.byte();
            }
            2 => record.value.truncate(byte),
            3 => drop(records.remove(at)),
            _ => {
                let other = records[byte % records.len()].value.clone();
                records[at].value = other;
            }
        }
    }
    restore(records)
}
