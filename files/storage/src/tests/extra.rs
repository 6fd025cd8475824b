//! What is kept for clients.

use super::{Error, Share, create, error, open};
use crate::{EA_BYTES_MAX, EXTRA_BYTES_MAX, Extra};

#[test]
fn bytes_are_kept_with_the_file_and_go_with_it() {
    for share in [Share::new(), Share::with_sidecar()] {
        let file = create(&share.a, "f");
        assert_eq!(file.extra(Extra::ExtendedAttributes).expect("read"), b"");
        file.set_extra(Extra::ExtendedAttributes, b"attributes").expect("set");
        file.set_extra(Extra::SecurityDescriptor, &[7; EXTRA_BYTES_MAX]).expect("set");
        let other = open(&share.b, "f").expect("opened");
        assert_eq!(other.extra(Extra::ExtendedAttributes).expect("read"), b"attributes");
        assert_eq!(other.extra(Extra::SecurityDescriptor).expect("read").len(), EXTRA_BYTES_MAX);
        assert_eq!(other.stat().expect("a stat").ea_bytes, 10);
        assert_eq!(error(file.set_extra(Extra::ExtendedAttributes, &vec![0; EA_BYTES_MAX + 1])), Some(Error::AttributesTooLarge));
        assert_eq!(error(file.set_extra(Extra::SecurityDescriptor, &vec![1; 140_000])), Some(Error::DescriptorTooLarge));
        file.set_extra(Extra::SecurityDescriptor, &vec![1; 60_000]).expect("it finds room");
        assert_eq!(other.extra(Extra::SecurityDescriptor), Ok(vec![1; 60_000]));
        other.set_extra(Extra::ExtendedAttributes, b"").expect("set");
        assert_eq!(file.extra(Extra::ExtendedAttributes).expect("read"), b"");
        assert_eq!(file.stat().expect("a stat").ea_bytes, 0);
        file.unlink().expect("unlinked");
        drop((file, other));
        let kept = share.host().join(".tenure/attributes");
        assert!(!kept.exists() || std::fs::read_dir(kept).expect("listed").next().is_none());
    }
}

#[test]
fn a_copy_on_the_host_has_large_attributes_even_if_its_original_has_changed_them() {
    let share = Share::new();
    let file = create(&share.a, "f");
    file.set_extra(Extra::ExtendedAttributes, &[1; 4000]).expect("set");
    let copied = std::process::Command::new("cp").args(["-a", "f", "copy"]).current_dir(share.host()).status();
    assert!(copied.expect("cp has run").success());
    file.set_extra(Extra::ExtendedAttributes, &[2; 4000]).expect("set");
    assert_eq!(open(&share.b, "copy").expect("opened").extra(Extra::ExtendedAttributes), Ok(vec![2; 4000]));
}
