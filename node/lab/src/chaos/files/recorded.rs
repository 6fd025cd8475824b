//! Everything that a run on files has recorded, also as read back from its history.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::Path;

use tenure_common::exit::Failure;

use super::event::Event;
use crate::chaos::record::{Happened, Happening};
use crate::chaos::reigns::Reign;
use crate::history::Moment;

pub(super) struct Recorded {
    pub(super) ended: Moment,
    /// The number of faults of each kind.
    pub(super) faults: BTreeMap<String, usize>,
    pub(super) happenings: Vec<Happening>,
    pub(super) reigns: Vec<Reign>,
    /// In the order of their beginnings.
    pub(super) events: Vec<Event>,
}

impl Recorded {
    pub(super) fn new(happenings: Vec<Happening>, events: Vec<Event>) -> Recorded {
        let ended = events.iter().map(|event| event.ended).max().unwrap_or_default();
        let (mut faults, mut reigns) = (BTreeMap::new(), Vec::new());
        for Happening { at, what } in &happenings {
            if let Happened::Fault { name, .. } = what {
                *faults.entry(name.split(' ').next().unwrap_or_default().to_owned()).or_default() += 1;
            } else if let Happened::Leads { node, term, until } = *what {
                reigns.push(Reign { node, term, from: *at, until });
            }
        }
        Recorded { ended, faults, happenings, reigns, events }
    }

    pub(super) fn read(path: &Path) -> Result<Recorded, Failure> {
        let wrong =
            |why: String| Failure::Usage(format!("--check {}: {why}; name the .jsonl file of a run with --files", path.display()));
        let (mut happenings, mut events) = (Vec::new(), Vec::<Event>::new());
        for (number, line) in (1..).zip(BufReader::new(File::open(path).map_err(|error| wrong(error.to_string()))?).lines()) {
            let line = line.map_err(|error| wrong(error.to_string()))?;
            let read = serde_json::from_str(&line).map(|event| events.push(event));
            read.or_else(|_| serde_json::from_str(&line).map(|happening| happenings.push(happening)))
                .map_err(|_| wrong(format!("line {number} is no event")))?;
        }
        if events.is_empty() {
            return Err(wrong("the file has no events".to_owned()));
        }
        events.sort_by_key(|event| event.begun);
        Ok(Recorded::new(happenings, events))
    }

    pub(super) fn seed(&self) -> u64 {
        let seed = |happening: &Happening| if let Happened::Run { seed, .. } = happening.what { Some(seed) } else { None };
        self.happenings.iter().find_map(seed).unwrap_or_default()
    }

    pub(super) fn nodes(&self) -> usize {
        let node = |happening: &Happening| if let Happened::Node { node, .. } = happening.what { Some(node) } else { None };
        self.happenings.iter().filter_map(node).collect::<BTreeSet<_>>().len()
    }
}
