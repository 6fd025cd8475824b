//! A filter that would silence the node by mistake is refused; others stay as they are.

use super::read;

#[test]
fn filters_are_taken() {
    for (written, read_as) in [
        ("info", "info"),
        ("INFO", "INFO"),
        ("warning", "warn"),
        ("", "info"),
        ("info,trace=trace", "info,trace=trace"),
        ("warn, raft = debug", "warn,raft=debug"),
        ("smb::handler=trace,off", "smb::handler=trace,off"),
        ("error,audit", "error,audit"),
        ("info,some_library=debug", "info,some_library=debug"),
        ("warn,tenure[request]=info", "warn,tenure[request]=info"),
        ("2", "2"),
    ] {
        assert_eq!(read(Some(written)).as_deref(), Ok(read_as), "{written}");
    }
    assert_eq!(read(None).as_deref(), Ok("info"));
}

#[test]
fn what_would_be_taken_for_a_name_is_refused() {
    for (written, says) in [
        (
            "infos",
            "log.filter: 'infos' is neither a level (off, error, warn, info, debug, trace) nor a log target \
                   (audit, lease, raft, rpc, smb, tenure, trace, nfs); did you mean 'info'?",
        ),
        ("warn,rafd=debug", "did you mean 'raft=debug'?"),
        ("warn,raft=debgu", "did you mean 'raft=debug'?"),
        ("info;raft=debug", "'info;raft' is neither"),
        ("verbose", "'verbose' is neither"),
    ] {
        let refusal = read(Some(written)).expect_err(written).to_string();
        assert!(refusal.contains(says), "{written}: {refusal}");
    }
}

#[test]
fn a_target_of_the_manual_reaches_the_crates_that_have_its_code() {
    for (written, applied) in [
        ("warn,raft=debug", "warn,raft=debug"),
        ("info,smb=debug", "files=debug,identity=debug,pool=debug,storage=debug,info,smb=debug"),
        ("smb,files=off", "files,identity,pool,storage,smb,files=off"),
        ("smb::handler=trace", "smb::handler=trace"),
        ("smb_service::open=debug", "files::open=debug,smb_service::open=debug"),
        ("tenure::serve::backup=debug", "tenure_daemon::backup=debug,tenure::serve::backup=debug"),
    ] {
        assert_eq!(read(Some(written)).as_deref(), Ok(written));
        assert_eq!(super::with_aliases(written), applied);
    }
}
