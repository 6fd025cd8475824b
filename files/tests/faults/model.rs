//! Checks that a history is linearizable: one file system without caches could have given all its answers.
//!
//! Each request takes effect at one moment between its sending and its answer. A request that has failed takes effect at any later moment, or never.
//! So every client reads an answered write, and a file keeps its name until a client renames, replaces or deletes it.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::{Answer, Exchange, Request};

/// Clients write no file that is longer.
pub(crate) const FILE_BYTES_MAX: usize = 6;
/// The names that clients use in a folder, in either case.
pub(crate) const NAMES: [&str; 2] = ["x", "y"];

/// Files and opens go by the line of the request that has made them.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Files {
    /// Paths in lower case.
    names: BTreeMap<String, usize>,
    contents: BTreeMap<usize, Vec<char>>,
    opens: BTreeMap<usize, usize>,
}

/// A change, or something that a client has seen. A read and a listing are not atomic, so each byte and each name is a step of its own.
#[derive(Debug)]
enum Step {
    Create(String),
    Open(String),
    Write(usize, char),
    SetEnd(usize),
    Rename { to: String, replace: bool },
    Delete,
    SeesName(String, bool),
    SeesByte(usize, Option<char>),
    SeesSize(usize),
}

impl Step {
    fn only_sees(&self) -> bool {
        matches!(self, Step::SeesName(..) | Step::SeesByte(..) | Step::SeesSize(_))
    }
}

fn steps(Exchange { request, answer, .. }: &Exchange) -> Vec<Step> {
    let step = match (request, answer) {
        (Request::Create(path) | Request::Rename(path) | Request::Replace(path), Answer::Exists) => {
            Step::SeesName(path.to_lowercase(), true)
        }
        (Request::Open(path) | Request::OpenAlone(path) | Request::OpenToRead(path), Answer::NotFound) => {
            Step::SeesName(path.to_lowercase(), false)
        }
        (Request::Open(path) | Request::OpenAlone(path) | Request::OpenToRead(path), Answer::Done) => {
            Step::Open(path.to_lowercase())
        }
        (Request::Create(path), _) => Step::Create(path.to_lowercase()),
        (Request::Write(offset, letter), _) => Step::Write(*offset, *letter),
        (Request::SetEnd(end), _) => Step::SetEnd(*end),
        (Request::Rename(path), _) => Step::Rename { to: path.to_lowercase(), replace: false },
        (Request::Replace(path), _) => Step::Rename { to: path.to_lowercase(), replace: true },
        (Request::Delete, _) => Step::Delete,
        (Request::ReadByte(offset), Answer::Data(data)) => Step::SeesByte(*offset, data.chars().next()),
        (_, Answer::Size(size)) => Step::SeesSize(*size),
        (_, Answer::Data(data)) => return (0..=FILE_BYTES_MAX).map(|at| Step::SeesByte(at, data.chars().nth(at))).collect(),
        (Request::List(folder), Answer::Names(names)) => {
            let sees = |name| Step::SeesName(format!("{folder}\\{name}"), names.iter().any(|seen| seen.eq_ignore_ascii_case(name)));
            return NAMES.into_iter().map(sees).collect();
        }
        _ => return Vec::new(),
    };
    vec![step]
}

impl Files {
    /// The files after a step through an open. None if the step is impossible now.
    fn after(&self, step: &Step, open: usize) -> Option<Files> {
        let mut next = self.clone();
        let file = self.opens.get(&open).copied();
        let contents = file.and_then(|file| next.contents.get_mut(&file));
        match step {
            Step::Create(path) => {
                next.names.insert(path.clone(), open).is_none().then_some(())?;
                next.contents.insert(open, Vec::new());
                next.opens.insert(open, open);
            }
            Step::Open(path) => drop(next.opens.insert(open, *self.names.get(path)?)),
            Step::Write(offset, letter) => {
                let contents = contents?;
                contents.resize(contents.len().max(offset + 1), '.');
                contents[*offset] = *letter;
            }
            Step::SetEnd(end) => contents?.resize(*end, '.'),
            Step::Rename { to, replace } => {
                next.names.retain(|_, named| Some(*named) != file);
                let had_name = next.names.len() < self.names.len();
                (had_name && (next.names.insert(to.clone(), file?).is_none() || *replace)).then_some(())?;
            }
            Step::Delete => next.names.retain(|_, named| Some(*named) != file),
            Step::SeesName(path, seen) => (self.names.contains_key(path) == *seen).then_some(())?,
            Step::SeesByte(offset, seen) => (contents?.get(*offset) == seen.as_ref()).then_some(())?,
            Step::SeesSize(seen) => (contents?.len() == *seen).then_some(())?,
        }
        Some(next)
    }
}

/// Returns the first exchange whose answer no order of the requests explains.
///
/// It follows all states that the files can be in, each with the steps that have not taken effect in it yet.
pub(crate) fn first_impossible(exchanges: &[Exchange]) -> Option<&Exchange> {
    let steps: Vec<_> =
        exchanges.iter().flat_map(|exchange| steps(exchange).into_iter().map(move |step| (exchange, step))).collect();
    let mut events = Vec::new();
    for (number, (exchange, step)) in steps.iter().enumerate() {
        events.push((exchange.asked, number));
        if step.only_sees() || exchange.answer == Answer::Done {
            events.push((exchange.answered, number));
        }
    }
    events.sort_unstable();
    let mut possible = BTreeSet::from([(Files::default(), BTreeSet::new())]);
    for (line, number) in events {
        let exchange = steps[number].0;
        let mut unexplored: Vec<_> = std::mem::take(&mut possible).into_iter().collect();
        if line == exchange.asked {
            possible.extend(unexplored.into_iter().map(|(files, pending)| (files, &pending | &[number].into())));
            continue;
        }
        let mut seen = BTreeSet::new();
        while let Some((files, mut pending)) = unexplored.pop() {
            // To see something changes nothing, so it may as well happen at the first moment that fits.
            pending.retain(|step| !steps[*step].1.only_sees() || files.after(&steps[*step].1, steps[*step].0.open).is_none());
            if !pending.contains(&number) {
                possible.insert((files, pending));
            } else if seen.insert((files.clone(), pending.clone())) {
                let take = |step: &usize| Some((files.after(&steps[*step].1, steps[*step].0.open)?, &pending - &[*step].into()));
                unexplored.extend(pending.iter().filter_map(take));
            }
        }
        if possible.is_empty() {
            return Some(exchange);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::{Answer, Exchange, Request, first_impossible};

    /// The position of the first impossible answer. The requests follow each other, and use the file that the first has opened.
    fn impossible(requests: &[(Request, Answer)]) -> Option<usize> {
        let exchange = |(number, (request, answer)): (usize, (Request, Answer))| {
            let open = if request.opens() { 2 * number } else { 0 };
            Exchange { node: 0, request, answer, asked: 2 * number, answered: 2 * number + 1, open }
        };
        let create = (Request::Create("a\\x".to_owned()), Answer::Done);
        let exchanges: Vec<_> = std::iter::once(create).chain(requests.iter().cloned()).enumerate().map(exchange).collect();
        first_impossible(&exchanges).map(|wrong| wrong.asked / 2 - 1)
    }

    #[test]
    fn an_answered_write_has_to_be_read_and_a_failed_one_may_be() {
        let read = |data: &str| (Request::Read, Answer::Data(data.to_owned()));
        let (done, failed) = ((Request::Write(1, 'A'), Answer::Done), (Request::Write(1, 'A'), Answer::Failed(String::new())));
        assert_eq!(impossible(&[done.clone(), read(".A")]), None);
        assert_eq!(impossible(&[done, read("")]), Some(1));
        assert_eq!(impossible(&[failed, read(""), read(".A"), read("")]), Some(3));
    }

    #[test]
    fn a_rename_that_has_failed_leaves_the_file_one_of_its_names() {
        let failed = (Request::Rename("a\\y".to_owned()), Answer::Failed(String::new()));
        let list = |names: &[&str]| (Request::List("a".to_owned()), Answer::Names(names.iter().map(ToString::to_string).collect()));
        assert_eq!(impossible(&[failed.clone(), list(&["x"]), list(&["y"])]), None);
        assert_eq!(impossible(&[failed, list(&["y"]), list(&[])]), Some(2));
    }
}
