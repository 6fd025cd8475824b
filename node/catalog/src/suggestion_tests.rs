//! Slips of the hand find what was meant; other words find nothing.

use crate::nearest;

const KNOWN: [&str; 5] = ["break_timeout", "cluster", "data", "node", "scan_interval"];

#[test]
fn a_slip_is_recognised() {
    for (typed, meant) in [
        ("brek_timeout", "break_timeout"),
        ("break-timeout", "break_timeout"),
        ("Cluster", "cluster"),
        ("clutser", "cluster"),
        ("dat", "data"),
        ("scan_intervall", "scan_interval"),
    ] {
        assert_eq!(nearest(typed, KNOWN), Some(meant), "{typed}");
    }
}

#[test]
fn another_word_is_not() {
    for typed in ["", "replicas", "x", "timeout"] {
        assert_eq!(nearest(typed, KNOWN), None, "{typed}");
    }
}

#[test]
fn a_key_of_another_server_gets_ours() {
    use crate::Kind::{Group, Share, User};
    for (kind, typed, meant) in [
        (Share, "quota", "size"),
        (Share, "Quotas", "size"),
        (Share, "valid users", "allow"),
        (Share, "readonly", "read_only"),
        (Share, "iops", "max_iops"),
        (Share, "recycle-bin", "recycle"),
        (User, "locked", "disabled"),
        (Group, "users", "members"),
    ] {
        assert!(kind.key(typed).is_err_and(|why| why.ends_with(&format!("did you mean {meant}?"))), "{:?}", kind.key(typed));
    }
    assert!(User.key("quota").is_err_and(|why| why.contains("the keys are")));
}
