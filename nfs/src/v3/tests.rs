//! The decoders get a right call of each procedure, and input like it.

use fuzz_input::{Shown, random};
use lease::FileId;

use super::callback::record_of;
use super::portmap::{Binding, Query, parse_universal_address};
use super::{Operation, Procedure, Program, Undecodable};
use crate::handle::FileHandle;
use crate::xdr::{Reader, Writer};

/// Builds arguments from a pattern: `h` is a handle, `n` a name, `s` an sattr3 with all fields, and
/// `l` an nlm4_lock. A digit is a word with that value.
fn arguments(pattern: &str) -> Vec<u8> {
    let mut out = Vec::new();
    for letter in pattern.chars() {
        match letter {
            'h' => out.bytes(&FileHandle::File { share: 1, id: FileId::from_u128(2) }.encode()),
            'n' => out.bytes(b"abc"),
            's' => out.fixed(&arguments("1711111092112 11")),
            'l' => out.fixed(&arguments("nhn1 00 08")),
            _ => letter.to_digit(10).into_iter().fold(&mut out, Writer::u32),
        };
    }
    out
}

fn calls() -> Vec<(Procedure, Vec<u8>)> {
    let of_nfs = [
        "", "h", "hs111", "hn", "h7", "h", "h009", "h0032n", "hn1s", "hns", "hnsn", "hn3s12", "hn", "hn", "hnhn", "hhn", "h00009",
        "h000099", "h", "h", "h", "h000",
    ];
    let of_nlm = [(1, "n1l"), (2, "n11l03"), (3, "n11l"), (4, "nl"), (7, "n11l03"), (20, "nnhn030"), (22, "n01l00"), (23, "n1")];
    let others = [
        (Program::Mount, 3, 1, "n"),
        (Program::Acl, 3, 1, "h5"),
        (Program::Acl, 3, 2, "h5 11 107 00"),
        (Program::Nsm, 1, 6, "n3"),
        (Program::Portmap, 2, 3, "136"),
        (Program::Portmap, 4, 3, "13nnn"),
    ];
    let of_nfs = (0..).zip(of_nfs).map(|(number, pattern)| (Program::Nfs, 3, number, pattern));
    let of_nlm = of_nlm.map(|(number, pattern)| (Program::Nlm, 4, number, pattern));
    let all = of_nfs.chain(of_nlm).chain(others);
    all.map(|(program, version, number, pattern)| (Procedure { program, version, number }, arguments(pattern))).collect()
}

#[test]
fn each_procedure_takes_exactly_its_arguments() {
    for (procedure, arguments) in calls() {
        let mut from = Reader::new(arguments.clone().into());
        assert!(Operation::decode(procedure, &mut from).is_ok() && from.is_empty(), "{procedure:?}");
        for length in 0..arguments.len() {
            let cut = Operation::decode(procedure, &mut Reader::new(arguments[..length].to_vec().into()));
            assert_eq!(cut.err(), Some(Undecodable::Arguments), "{procedure:?} with {length} bytes");
        }
    }
}

#[test]
fn the_decoders_survive_input_like_the_right_calls() {
    let corpus: Vec<Vec<u8>> =
        calls().into_iter().map(|(procedure, arguments)| record_of(procedure, &arguments).split_off(4)).collect();
    assert!(corpus.iter().all(|record| crate::fuzz(record) == 1));
    for input in random(&corpus, 20_000) {
        let _shown = Shown(&input);
        crate::fuzz(&input);
    }
}

#[test]
fn an_unknown_version_or_procedure_has_its_own_error() {
    let fault =
        |program, version, number| Operation::decode(Procedure { program, version, number }, &mut Reader::new("".into())).err();
    assert_eq!(fault(Program::Nfs, 2, 1), Some(Undecodable::Version));
    assert_eq!(fault(Program::Nfs, 3, 22), Some(Undecodable::Procedure));
    assert_eq!(fault(Program::Nlm, 4, u32::MAX), Some(Undecodable::Procedure));
    // CALLIT would forward a call for anybody.
    assert_eq!(fault(Program::Portmap, 2, 5), Some(Undecodable::Procedure));
}

#[test]
fn the_port_mapper_names_the_address_that_the_client_knows() {
    let answer = |netid: &'static str, known: &'static str, local: [u8; 4]| {
        let asked = Binding { program: Program::Mount.number(), version: 3, netid: netid.into(), address: known.into() };
        let results = Query::Address(asked).answer(([0, 0, 0, 0], 2049).into(), local.into());
        parse_universal_address(&Reader::new(results.into()).bytes(255).unwrap()).map(|address| address.to_string())
    };
    assert_eq!(answer("tcp", "192.0.2.1.0.111", [10, 0, 0, 1]).as_deref(), Some("192.0.2.1:2049"));
    assert_eq!(answer("tcp", "", [10, 0, 0, 1]).as_deref(), Some("10.0.0.1:2049"));
    assert_eq!(answer("udp", "0.0.0.0.0.0", [10, 0, 0, 1]).as_deref(), Some("10.0.0.1:2049"));
    assert_eq!(answer("sctp", "", [10, 0, 0, 1]), None);
}
