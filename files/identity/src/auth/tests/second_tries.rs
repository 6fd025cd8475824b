//! Logons that take further steps: tokens in pieces, and tickets after a KRB-ERROR.

use hex_literal::hex;

use super::super::kerberos::issue;
use super::*;
use crate::fuzz::in_domain;

const KERBEROS: [u8; 11] = hex!("06092a864882f712010202");

fn step(acceptor: &mut Acceptor, token: &[u8]) -> Result<Step, AuthError> {
    acceptor.step(token, in_domain().users)
}

fn logs_on_in_pieces(acceptor: &mut Acceptor, token: &[u8], size: usize) -> bool {
    let mut pieces = token.chunks(size);
    let last = pieces.next_back().unwrap();
    for piece in pieces {
        assert_eq!(step(acceptor, piece), Ok(Step::Continue { token: Vec::new() }));
    }
    matches!(step(acceptor, last), Ok(Step::Done { identity: Identity::User(_), .. }))
}

#[test]
fn first_and_further_tokens_may_come_in_pieces_of_any_size() {
    for size in [1, 2, 3, 5, 100, 4096] {
        let long = issue::in_init(&KERBEROS.repeat(500), &issue::token(1, 0, true));
        assert!(logs_on_in_pieces(&mut Acceptor::of(in_domain()), &long, size), "{size}");
        let mut acceptor = Acceptor::of(in_domain());
        step(&mut acceptor, &client::init(&[client::KERBEROS], None)).unwrap();
        assert!(logs_on_in_pieces(&mut acceptor, &issue::in_response(&issue::token(1, 0, true)), size), "{size}");
    }
}

#[test]
fn pieces_have_to_fit_the_announced_length_and_the_limit() {
    assert_eq!(step(&mut Acceptor::of(in_domain()), &hex!("6082fffc 06")), Err(AuthError::Malformed));
    assert_eq!(step(&mut acceptor(), &hex!("60824000 06")), Err(AuthError::Malformed));
    let token = issue::in_init(&KERBEROS, &issue::token(1, 0, true));
    for rest in [Vec::new(), [&token[9..], &[0]].concat()] {
        let mut acceptor = Acceptor::of(in_domain());
        step(&mut acceptor, &token[..9]).unwrap();
        assert_eq!(step(&mut acceptor, &rest), Err(AuthError::Malformed));
    }
}

#[test]
fn a_client_may_try_again_after_a_kerberos_error() {
    for (service_key, ahead, code) in [(1, 600, 37), (9, 0, 41)] {
        let refused = || {
            let mut acceptor = Acceptor::of(in_domain());
            let answer =
                token_of(step(&mut acceptor, &issue::in_init(&KERBEROS, &issue::token(service_key, ahead, true))).unwrap());
            assert!(answer.windows(5).any(|field| field == [0xa6, 3, 2, 1, code]), "{answer:02x?}");
            assert!(acceptor.ticket().is_none());
            acceptor
        };
        assert!(logs_on_in_pieces(&mut refused(), &issue::in_init(&KERBEROS, &issue::token(1, 0, true)), usize::MAX));
        // Within the same exchange, the server signs the list of mechanisms and awaits the client's signature.
        let mut acceptor = refused();
        let answer = token_of(step(&mut acceptor, &issue::in_response(&issue::token(1, 0, true))).unwrap());
        assert!(spnego::decode_response(&answer).unwrap().mechanisms_mic.is_some() && !acceptor.has_refused_ticket());
    }
}

#[test]
fn a_client_that_awaits_no_token_gets_a_failure() {
    for (service_key, ahead, is_skew) in [(1, 600, true), (9, 600, false)] {
        let mut acceptor = Acceptor::of(in_domain());
        assert_eq!(step(&mut acceptor, &issue::token(service_key, ahead, false)), Err(AuthError::LogonFailure));
        assert_eq!(acceptor.has_met_skew(), is_skew);
    }
}
