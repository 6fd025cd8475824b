//! The fuzz target for what a domain controller sends. It is in the crate because the parsers are private.

use futures::FutureExt as _;
use identity::domain::controller::{Entry, time_in};
use identity::ndr::Writer;

use crate::dcerpc::{self, Connection, NETLOGON, RESPONSE};
use crate::ids::ids_in;
use crate::locate::Ping;
use crate::netlogon::logon::verdict_of;
use crate::netlogon::lsa;
use crate::seal::{Seal, SessionKey};

const KEY: SessionKey = SessionKey([7; 16]);

/// Runs one input, whose first byte says which answer the rest is. Returns true if that answer is accepted.
///
/// # Panics
/// If a sealed connection takes an answer that no key has sealed, or the directory gives somebody root's id.
pub fn controller(input: &[u8]) -> bool {
    let Some((kind, rest)) = input.split_first() else { return false };
    let text = String::from_utf8_lossy(rest);
    match kind % 10 {
        0 => dcerpc::port_of(NETLOGON, stream(rest)).now_or_never().expect("the input does not wait").is_ok(),
        1 => {
            assert_eq!(sealed_call(rest), None, "an answer was taken that no key has sealed");
            false
        }
        // The target seals these, so that they reach the parser.
        2 => sealed_call(&sealed_answer(rest)).is_some_and(|results| verdict_of(&results).is_some()),
        3 => dcerpc::port_in(rest).is_some(),
        4 => Ping::read(rest).is_some(),
        5 => time_in(Entry(&text)).is_some(),
        7 => Ping::over(stream(rest), "EXAMPLE.NET").now_or_never().expect("the input does not wait").is_ok(),
        8 => lsa::sids_in(rest).is_some(),
        9 => lsa::names_in(rest).is_some(),
        _ => {
            let found = ids_in(&text);
            assert!(found.iter().flat_map(|entry| &entry.ids).all(|id| id.number() != 0), "somebody has got root's id");
            !found.is_empty()
        }
    }
}

fn stream(answers: &[u8]) -> tokio::io::Join<&[u8], tokio::io::Sink> {
    tokio::io::join(answers, tokio::io::sink())
}

/// The results of the first call on a sealed connection, whose controller sends these bytes.
fn sealed_call(answers: &[u8]) -> Option<Vec<u8>> {
    let call = async {
        let mut connection = Connection::bind(stream(answers), NETLOGON, Some((Seal::new(KEY, true), vec![0]))).await?;
        connection.call(0, Writer::default().u32(0)).await
    };
    call.now_or_never().expect("the input does not wait").ok()
}

/// The acceptance of a bind, and these results in sealed fragments.
fn sealed_answer(results: &[u8]) -> Vec<u8> {
    let (mut answers, mut seal) = (dcerpc::pdu((12, 3), 1, &[0; 20], 0), Seal::new(KEY, false));
    // The request has taken the first number.
    seal.seal(&mut [], 0..0, [0; 8]);
    let parts = results.chunks(400);
    for (left, part) in (0..parts.len()).rev().zip(parts) {
        answers.extend(dcerpc::fragment((RESPONSE, u8::from(left == 0) * 2), 2, (Writer(vec![0; 8]), part), Some(&mut seal)));
    }
    answers
}

#[cfg(test)]
mod tests {
    use fuzz_input::{Shown, corpus, random};

    #[test]
    fn answers_of_a_controller_are_read_or_refused() {
        let corpus = corpus("controller");
        for input in random(&corpus, 500) {
            let _shown = Shown(&input);
            super::controller(&input);
        }
        let accepted: std::collections::BTreeSet<u8> =
            corpus.iter().filter(|input| super::controller(input)).map(|input| input[0]).collect();
        assert_eq!(Vec::from_iter(accepted), [0, 2, 3, 4, 5, 6, 7, 8, 9], "the corpus does not reach the end of each parser");
    }

    #[test]
    fn an_answer_without_an_end_is_refused() {
        assert_eq!(super::sealed_call(&super::sealed_answer(&[1; 900])), Some(vec![1; 900]));
        assert_eq!(super::sealed_call(&super::sealed_answer(&vec![1; 400 * 257])), None);
    }
}
