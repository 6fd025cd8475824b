//! The target `entry`: what a Raft entry carries, as bytes that nobody wrote and as bytes that were damaged.

use fuzz_input::Dice;
use lease::{ActionEntry, State};
use raft::codec::entry::{BatchWriter, Check, Decoded, decode_batch};
use raft::types::Batch;

use super::entries::Author;

/// Entries of one batch.
const ENTRIES_MAX: usize = 16;

/// Runs one input; how many entries were read.
pub(crate) fn run(data: &[u8]) -> usize {
    let mut dice = Dice(data);
    match dice.byte() % 4 {
        0 => read(dice.0.to_vec()),
        damaged => {
            let (mut bytes, written) = write(&mut dice);
            if damaged == 1 {
                let at = usize::from(u16::from_le_bytes(dice.number())) % bytes.len();
                bytes[at] ^= 1 << dice.below(8);
                return read(bytes);
            }
            let found = read(bytes);
            assert_eq!(found, written, "what was written is read");
            found
        }
    }
}

/// A batch as a leader writes it, and how many entries are in it.
fn write(dice: &mut Dice<'_>) -> (Vec<u8>, usize) {
    let check = dice.flip().then(|| Check { index: dice.edge(), hash: dice.long().into() });
    let (mut writer, mut author, state) = (BatchWriter::new(check), Author::default(), State::new());
    for _ in 0..ENTRIES_MAX {
        if dice.is_empty() {
            break;
        }
        // One that is too large is refused, and the next may fit.
        writer.push(&author.write(dice, &state)).ok();
    }
    let entries = writer.entries();
    (writer.finish().0.to_vec(), entries)
}

/// What is read is written such that it is read again, and can be applied.
fn read(bytes: Vec<u8>) -> usize {
    let Ok(decoded) = decode_batch(&Batch(bytes.into())) else { return 0 };
    let Decoded { check, entries, order: None } = &decoded else { return 0 };
    let mut writer = BatchWriter::new(*check);
    if entries.iter().all(|entry| writer.push(entry).unwrap_or(false)) {
        let again = decode_batch(&writer.finish()).expect("what was written can be read");
        assert_eq!(again, decoded, "what was read is written so that it is read again");
    }
    apply(entries);
    entries.len()
}

fn apply(entries: &[ActionEntry]) {
    let mut state = State::new();
    for entry in entries {
        std::hint::black_box(state.apply_action(entry));
        state.check().expect("every invariant holds");
    }
}
