//! The fuzz targets for the parsers that run before a logon. They are in the crate because those parsers are private. This is no stable API.

use std::sync::{Arc, LazyLock};

pub use crate::auth::kerberos::fuzz::kerberos;
use crate::auth::kerberos::issue;
use crate::auth::{Acceptor, Identity, Step};
use crate::config::Config;
pub use crate::dcerpc::fuzz::dcerpc;

/// A server in a domain that knows no user of a file.
pub(crate) static IN_DOMAIN: LazyLock<Arc<Config>> =
    LazyLock::new(|| Arc::new(Config { domain: Some(issue::domain()), ..Config::new(([127, 0, 0, 1], 0).into()) }));

/// Cuts an input into parts. Each has a byte for its kind, two for its length, and as many of those bytes as are left.
pub(crate) fn parts(mut input: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    std::iter::from_fn(move || {
        let (&[kind, low, high], rest) = input.split_first_chunk()?;
        let part;
        (part, input) = rest.split_at(rest.len().min(u16::from_le_bytes([low, high]).into()));
        Some((kind, part))
    })
}

/// Runs one input, whose parts are the tokens of one logon. Some kinds of part get a new ticket. Returns true if the logon succeeds.
///
/// # Panics
/// If a user logs on without a valid ticket.
pub fn spnego(input: &[u8]) -> bool {
    let (mut acceptor, mut has_ticket) = (Acceptor::of(&IN_DOMAIN), false);
    for (kind, part) in parts(input) {
        let (service_key, ahead) = [(1, 0), (1, 600), (9, 0), (1, 0)][usize::from(kind >> 2 & 3)];
        let ticket = || issue::token(service_key, ahead, kind & 0x10 == 0);
        has_ticket |= kind % 4 != 0 && (service_key, ahead) == (1, 0);
        let token = match kind % 4 {
            0 => part.to_vec(),
            1 => issue::in_init(part, &ticket()),
            2 => issue::in_response(&ticket()),
            _ => ticket(),
        };
        match acceptor.step(&token, &IN_DOMAIN.users) {
            Ok(Step::Continue { .. }) => {}
            Ok(Step::Done { identity, .. }) => {
                assert!(has_ticket || identity == Identity::Anonymous, "{identity:?} has logged on without a ticket");
                return true;
            }
            Err(_) => break,
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use fuzz_input::{Shown, corpus, random};

    /// Runs the corpus and random input like it. Returns the results of the corpus.
    fn replay<T>(target: &str, run: fn(&[u8]) -> T) -> Vec<T> {
        let corpus = corpus(target);
        let inputs = corpus.iter().cloned().chain(random(&corpus, 500));
        let mut results: Vec<T> = inputs
            .map(|input| {
                let _shown = Shown(&input);
                run(&input)
            })
            .collect();
        results.truncate(corpus.len());
        results
    }

    #[test]
    fn tokens_are_read_or_refused() {
        assert_eq!(replay("spnego", super::spnego).into_iter().filter(|done| *done).count(), 7);
    }

    #[test]
    fn tickets_are_read_or_refused() {
        let groups = replay("kerberos", super::kerberos);
        assert!(groups.contains(&Some(5)), "the corpus does not reach the last groups of a PAC: {groups:?}");
    }

    #[test]
    fn pdus_are_read_or_refused() {
        let answered: usize = replay("dcerpc", super::dcerpc).into_iter().sum();
        assert!(answered >= 15, "the corpus leads nowhere: {answered} calls were answered");
    }
}
