//! Configurations of Samba as records. `testparm` reads them, so the tests need Samba, which CI installs.

use super::accounts::Accounts;
use super::config::Config;
use super::import::Plan;

fn plan(text: &str) -> Option<Plan> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    let config = Config::read(file.path()).inspect_err(|why| assert!(why.contains("install samba"), "{why}"));
    Some(Plan::of(&config.inspect_err(|why| eprintln!("SKIPPED, since {why}")).ok()?, &mut Accounts::default(), &[]))
}

#[test]
fn parameters_become_keys_with_the_defaults_of_samba() {
    for (lines, key, value) in [
        ("", "read_only", "true"),
        ("", "follow_symlinks", "true"),
        ("", "create_mask", "\"0744\""),
        ("Write OK = yes\r\nmap archive = no", "create_mask", "\"0644\""),
        ("inherit acls = yes", "inherit_acls", "false"),
        ("vfs objects = acl_xattr", "inherit_acls", "true"),
        ("guest ok = yes\nvalid users = %U", "allow", "[\"S-1-5-11\"]"),
        ("valid users = no-such-user", "allow", "[\"S-1-0-0\"]"),
        ("write list = @\"EXAMPLE\\Domain Admins\", &netgroup", "write", "['EXAMPLE\\Domain Admins']"),
        ("writable = yes\nread list = EXAMPLE\\a EXAMPLE\\b\nwrite list = EXAMPLE\\b", "deny_write", "['EXAMPLE\\a']"),
        ("force group = +root", "force_group", "\"+root-group\""),
        ("hosts allow = 10. EXCEPT 10.128.0.0/9", "hosts", "[\"10.0.0.0/9\", \"127.0.0.1/32\", \"::1/128\"]"),
        ("hosts allow = 10.0.0.0/255.0.0.0\nhosts deny = ALL", "hosts", "[\"10.0.0.0/8\"]"),
        ("hosts deny = 128.0.0.0/1", "hosts", "[\"0.0.0.0/1\", \"::/0\"]"),
        ("veto files = /*.tmp/a b/\nvfs objects = fruit", "veto", "[\"*.tmp\", \"a b\", \"._*\"]"),
        ("path = /srv/%S/%u", "path", "\"/srv/one/%U\""),
    ] {
        let Some(plan) = plan(&format!("[one]\npath = /srv/one\n{lines}\n")) else { return };
        assert_eq!(plan.shares.first().map(|share| share[key].to_string()).as_deref(), Some(value), "{lines}: {plan:?}");
    }
}

#[test]
fn a_share_is_left_out_if_somebody_would_gain_a_right() {
    for (lines, why) in [
        ("available = no", "nobody can connect"),
        ("vfs objects = acl_xattr ceph", "not a path of the host"),
        ("vfs objects = worm", "module worm"),
        ("hosts deny = pc7.example.net", "host names"),
        ("invalid users = &netgroup", "only smbd"),
        ("path = /srv/%m", "can be carried over"),
        ("force user = no-such-user", "no such user"),
        ("acl_xattr:default acl style = windows", "have no list"),
        ("inherit owner = yes", "would own"),
    ] {
        let Some(plan) = plan(&format!("[one]\npath = /srv/one\n{lines}\n[two]\npath = /srv/two\nmax connections = 5\n")) else {
            return;
        };
        assert!(plan.shares.len() == 1 && plan.left_out[0].text.contains(why), "{lines}: {plan:?}");
        assert!(plan.not_carried.iter().any(|note| note.section == "two" && note.text == "max connections = 5"), "{plan:?}");
    }
}
