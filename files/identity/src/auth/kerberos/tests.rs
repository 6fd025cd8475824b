//! Tickets that a real KDC does not issue. The system test `domain/kerberos` has those that it does.

use super::issue::{key, keytab};
use super::*;

const NOW: u64 = 1_800_000_000;

fn pac(signer: &Key) -> Vec<u8> {
    issue::pac(signer, &[])
}

fn request(pac: &[u8], presenter: &str) -> Vec<u8> {
    request_at(pac, presenter, NOW)
}

fn request_at(pac: &[u8], presenter: &str, made: u64) -> Vec<u8> {
    issue::request(1, &issue::ticket(pac, NOW), &issue::authenticator(presenter, made), false)
}

fn user_at(token: &[u8], now: u64) -> Result<String, KerberosError> {
    accept(token, &keytab(), &Replays::default(), now).map(|accepted| accepted.member.name)
}

#[test]
fn a_token_counts_once_and_only_in_its_time() {
    let (token, replays) = (request(&pac(&key(1)), "alice"), Replays::default());
    assert_eq!(accept(&token, &keytab(), &replays, NOW - SKEW_MAX).unwrap().member.name, "alice");
    assert_eq!(accept(&token, &keytab(), &replays, NOW + 59).unwrap_err(), KerberosError::Replay);
    assert!(user_at(&token, NOW + 100).is_ok(), "the clock of the client is behind");
    assert_eq!(user_at(&request_at(&pac(&key(1)), "alice", NOW + 60), NOW + 60), Err(KerberosError::Expired("alice@R".to_owned())));
    assert_eq!(user_at(&token, NOW - 301), Err(KerberosError::Skew("alice@R".to_owned(), 301)));
}

#[test]
fn a_pac_has_to_be_signed_with_the_key_of_the_service() {
    for pac in [Vec::new(), pac(&key(2)), [pac(&key(1)), vec![0]].concat()] {
        assert_eq!(user_at(&request(&pac, "alice"), NOW), Err(KerberosError::Pac("alice@R".to_owned())));
    }
}

#[test]
fn a_damaged_token_lets_in_nobody_else() {
    assert_eq!(user_at(&request(&pac(&key(1)), "bob"), NOW), Err(Malformed));
    let token = request(&pac(&key(1)), "alice");
    for at in 0..token.len() {
        let mut changed = token.clone();
        changed[at] ^= 0x81;
        assert!(user_at(&changed, NOW).ok().is_none_or(|user| user == "alice" && at < token.len() - 64), "{at}");
        assert!(user_at(&token[..at], NOW).is_err());
    }
}

#[test]
fn a_keytab_may_have_holes_and_must_be_whole() {
    let file = [vec![5, 2, 0xff, 0xff, 0xff, 0xfe, 0, 0], issue::keytab_record()].concat();
    assert_eq!(read_keytab(&file), Ok(keytab()));
    assert!((0..file.len()).all(|length| read_keytab(&file[..length]).is_err()));
}

#[test]
fn an_error_token_has_the_code_and_the_time_of_the_server() {
    let ticket = issue::ticket(&pac(&key(1)), NOW);
    let mut changed = request(&pac(&key(1)), "alice");
    *changed.last_mut().unwrap() ^= 1;
    let recovery = &[0x30, 5, 0xa1, 3, 2, 1, 2][..];
    for (token, code, data) in [
        (request_at(&pac(&key(1)), "alice", NOW + 600), 37, Some(recovery)),
        (request_at(&pac(&key(1)), "alice", NOW - 600), 37, Some(recovery)),
        (issue::request(9, &ticket, &issue::authenticator("alice", NOW), false), 41, None),
        (changed, 41, None),
    ] {
        let answer = error_token(&token, &user_at(&token, NOW).unwrap_err(), NOW).unwrap();
        let error = message(&answer, 30).unwrap();
        assert_eq!((field(error, 6).unwrap().number(), field(error, 4).unwrap().time()), (code, Some(NOW)));
        assert_eq!((error.principal(9).as_deref(), error.field(12).map(Value::bytes)), (Some("nas@R"), data));
    }
}
