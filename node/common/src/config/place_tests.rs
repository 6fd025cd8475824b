//! Where to listen can be written as people write it, as long as it means one thing.

use super::{Place, meant};

fn resolved(text: &str) -> Result<String, String> {
    let place: Place = text.parse()?;
    place.resolve("listen").map(|address| address.to_string()).map_err(|error| error.to_string())
}

#[test]
fn a_name_stands_for_its_address() {
    for (text, address) in [
        ("localhost:7101", "127.0.0.1:7101"),
        (" 10.0.0.1:7101 ", "10.0.0.1:7101"),
        ("[::1]:7101", "[::1]:7101"),
        ("*:7101", "0.0.0.0:7101"),
        (":7101", "0.0.0.0:7101"),
        ("127.0.0.1:0", "127.0.0.1:0"),
    ] {
        assert_eq!(resolved(text), Ok(address.to_owned()), "{text}");
    }
}

#[test]
fn what_is_no_place_says_what_may_have_been_meant() {
    for (text, example) in [
        ("10.0.0.1", "10.0.0.1:7101"),
        ("nas1.example.net", "nas1.example.net:7101"),
        ("http://10.0.0.1:7101/", "10.0.0.1:7101"),
        ("fe80::1", "[fe80::1]:7101"),
        ("10.0.0.1:99999", "10.0.0.1:7101"),
    ] {
        let refusal = resolved(text).expect_err(text);
        assert_eq!(refusal, format!("'{text}' is not an address with a port: write one as in \"{example}\""));
        assert_eq!(meant(text, 7101), example);
    }
}

/// A name of more than 63 characters is none: nobody is asked for it.
#[test]
fn a_name_that_stands_for_nothing_is_named() {
    let refusal = resolved(&format!("{}:7101", "x".repeat(64))).expect_err("there is none");
    assert!(refusal.starts_with("listen (xxx") && refusal.contains("cannot be resolved"), "{refusal}");
}
