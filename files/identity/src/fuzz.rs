//! The fuzz targets for the parsers that run before a logon. They are in the crate because those parsers are private. This is no stable API.

use std::sync::LazyLock;

use crate::Accounts;
pub use crate::auth::kerberos::fuzz::kerberos;
use crate::auth::kerberos::issue;
pub use crate::auth::kerberos::issue::{client_key, domain, in_init, token, token_of};
use crate::auth::{Acceptor, Identity, ServerNames, Step, Users};
use crate::domain::Domain;

/// The accounts of a server in a domain that knows no user of a file.
pub(crate) fn in_domain() -> Accounts<'static> {
    static PARTS: LazyLock<(ServerNames, Users, Domain)> =
        LazyLock::new(|| (ServerNames::new("tenure"), Users::default(), domain()));
    Accounts { names: &PARTS.0, users: &PARTS.1, domain: Some(&PARTS.2) }
}

/// Cuts an input into parts. Each has a byte for its kind, two for its length, and as many of those bytes as are left.
pub fn parts(mut input: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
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
    let (mut acceptor, mut has_ticket) = (Acceptor::of(in_domain()), false);
    for (kind, part) in parts(input) {
        let (service_key, ahead) = [(1, 0), (1, 600), (9, 0), (1, 0)][usize::from(kind >> 2 & 3)];
        let ticket = || token(service_key, ahead, kind & 0x10 == 0);
        has_ticket |= kind % 4 != 0 && (service_key, ahead) == (1, 0);
        let token = match kind % 4 {
            0 => part.to_vec(),
            1 => in_init(part, &ticket()),
            2 => issue::in_response(&ticket()),
            _ => ticket(),
        };
        match acceptor.step(&token, in_domain().users) {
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
