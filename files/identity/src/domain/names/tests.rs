//! Which account a name means.

use super::{Cache, Named, Query, Sid, SidType};

#[test]
fn a_logon_name_never_takes_the_place_of_a_group() {
    let account = |name: &str, kind| Named { sid: Sid::of_name(name), domain: "EXAMPLE".to_owned(), name: name.to_owned(), kind };
    let (staff, mallory) = (account("staff", SidType::Group), account("mallory", SidType::User));
    for (principal, asked, expected) in [
        ("staff", "staff", Some(&staff)),
        ("staff@example", r"EXAMPLE\staff", Some(&staff)),
        ("staff@trusted", r"TRUSTED\staff", None),
        ("staff@example.net", "staff@example.net", None),
        ("m@mail.net", "m@mail.net", Some(&mallory)),
    ] {
        let (mut cache, query) = (Cache::default(), Query::of_name(asked));
        let user = (mallory.clone(), Some(principal.to_owned()));
        cache.note_found("EXAMPLE.NET", &[&query], &[(staff.clone(), None), user.clone()]);
        cache.note_found("EXAMPLE.NET", &[&Query::of_name("mallory")], &[user]);
        assert_eq!(cache.get(&query).as_ref(), expected, "{principal}");
    }
}
