//! The fuzz target for tickets and PACs. It encrypts and signs its input, so that the parsers behind those checks see it.

use super::issue::{self, key};
use super::{Replays, accept, error_token};
use crate::fuzz::parts;

/// The time at which the tickets of the corpus are valid.
const NOW: u64 = 1_800_000_000;

/// Runs one input. The kind of its first part says how much of a request that part is. Returns the number of the user's groups, if the
/// ticket is accepted.
///
/// # Panics
/// If an expired ticket or a forged message is accepted.
pub fn kerberos(input: &[u8]) -> Option<usize> {
    let mut parts = parts(input);
    let (kind, first) = parts.next().filter(|(_, first)| !first.is_empty())?;
    let with_pac = |pac: Vec<u8>| issue::request(1, &issue::ticket(&pac, NOW), &issue::authenticator("alice", NOW), true);
    let token = match kind % 4 {
        0 => first.to_vec(),
        1 => issue::request(1, first, parts.next()?.1, true),
        2 => with_pac(issue::signed(&key(1), first.to_vec())),
        _ => with_pac(issue::pac(&key(1), first)),
    };
    let accepted = accept(&token, &issue::keytab(), &Replays::default(), NOW);
    let mut accepted = accepted.inspect_err(|error| drop(error_token(&token, error, NOW))).ok()?;
    assert!(accepted.until > NOW, "an expired ticket was accepted");
    for (kind, token) in parts {
        let mut message = vec![0; usize::from(kind / 3)];
        let outcome = match kind % 3 {
            0 => accepted.confirm(token).ok(),
            1 => accepted.messages.verify(&message, token),
            _ => accepted.messages.unseal(&mut message, token),
        };
        assert_eq!(outcome, None, "a token was taken that no key has made");
    }
    Some(accepted.member.groups.len())
}
