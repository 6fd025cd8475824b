//! Configurations of Samba as records. `testparm` reads them, so the tests need Samba, which CI installs.

use tenure_catalog::{Kind, Record};

use super::accounts::Accounts;
use super::beside_nfs::NfsShares;
use super::config::Config;
use super::idmap::{Carried, Sources};
use super::import::Plan;
use crate::import::existing::Existing;

fn plan(text: &str) -> Option<Plan> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    let config = Config::read(file.path()).inspect_err(|why| assert!(why.contains("install samba"), "{why}"));
    Some(Plan::of(
        &config.inspect_err(|why| eprintln!("SKIPPED, since {why}")).ok()?,
        &mut Accounts::default(),
        &[],
        &["archive=/usr".parse().unwrap()],
    ))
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
        ("veto files = /a/\nvfs objects = fruit\nfruit:veto_appledouble = No", "veto", "[\"a\"]"),
        ("veto files = /a/\nvfs objects = fruit\n[global]\nfruit:veto_appledouble = false", "veto", "[\"a\"]"),
        ("path = /srv/%S/%u", "path", "\"/srv/one/%U\""),
        ("smb encrypt = desired", "prefer_encryption", "true"),
        ("smb encrypt = off\n[global]\nserver smb encrypt = required", "encrypt", "true"),
        ("[global]\nserver smb transports = quic", "encrypt", "true"),
        ("guest only = yes\nwrite list = nobody", "read_only", "false"),
        ("only guest = yes\nwrite list = root", "read_only", "true"),
        ("guest only = yes\n[global]\nguest account = daemon", "force_user", "\"daemon\""),
        ("veto files = / a/", "veto", "[\"?a\"]"),
        ("vfs objects = acl_xattr\nacl_xattr : security_acl_name = user.NTACL", "acl_attribute", "\"user.NTACL\""),
        ("vfs objects = acl_xattr\nacl_xattr:IgnoreSystemACLs = yes", "lists_only", "true"),
        ("vfs objects = ceph_new\nceph_new:filesystem = archive", "path", "\"/usr/srv/one\""),
        (
            "vfs objects = recycle\nrecycle:exclude = *.tmp, ~$*\nrecycle:exclude_dir = cache",
            "recycle_except",
            r#"["*.tmp", "~$*", "cache"]"#,
        ),
        ("vfs objects = snapper", "snapshots", "\".snapshots\""),
        ("vfs objects = shadow_copy2\nshadow:mountpoint = /srv", "snapshots", "\"/srv/.snapshots/@GMT-*/one\""),
        (
            "vfs objects = shadow_copy2\nshadow:snapdir = /old\nshadow:basedir = /srv/one\nshadow:format = daily-%Y%m%d",
            "snapshots",
            "\"/old/daily-*\"",
        ),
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
        ("veto files : bob = /list/", "would reach those files"),
        ("server addresses = 192.0.2.1", "at every address"),
        ("include = /etc/samba/%m.conf\ninclude = /dev/null", "depend on the client"),
        ("-valid = no", "does not serve it"),
        ("guest only = yes\nvalid users = root", "nobody can connect"),
        ("path = /srv/%u\nforce user = root", "means the Unix user"),
    ] {
        let Some(plan) = plan(&format!("[one]\npath = /srv/one\n{lines}\n[two]\npath = /srv/two\nmax connections = 5\n")) else {
            return;
        };
        assert!(plan.shares.len() == 1 && plan.left_out[0].text.contains(why), "{lines}: {plan:?}");
        assert!(plan.not_carried.iter().any(|note| note.section == "two" && note.text == "max connections = 5"), "{plan:?}");
    }
}

#[test]
fn a_value_with_another_effect_is_named() {
    for line in ["map to guest = Bad Password", "server min protocol = NT1", "server smb encrypt = No", "a newer parameter = 1"] {
        let Some(plan) = plan(&format!("[global]\n{line}\n")) else { return };
        assert!(plan.not_carried.iter().any(|note| note.text.starts_with(line)), "{line}: {plan:?}");
    }
}

#[test]
fn a_section_is_found_however_its_name_is_spaced() {
    let Some(plan) = plan("[ Old  Plans ]\r\npath = /srv/one\r\nserver addresses = \\\r\n 192.0.2.1\r\n") else { return };
    assert!(plan.shares.is_empty() && plan.left_out.len() == 1 && plan.left_out[0].text.contains("192.0.2.1"), "{plan:?}");
}

#[test]
fn a_usershare_keeps_its_acl_and_the_checks_of_smbd() {
    let folder = tempfile::tempdir().unwrap();
    for (name, path, acl) in
        [("Videos", "/usr", "S-1-1-0:R,S-1-5-21-1-2-3-1000:f,S-1-5-21-1-2-3-1001:D"), ("etc", "/etc", "S-1-1-0:F")]
    {
        let text = format!("#VERSION 2\npath={path}\ncomment=\nusershare_acl={acl}\nguest_ok=y\nsharename={name}\n");
        std::fs::write(folder.path().join(name.to_ascii_lowercase()), text).unwrap();
    }
    let settings = "usershare max shares = 9\nusershare owner only = no\nusershare prefix deny list = /etc";
    let Some(plan) = plan(&format!("[global]\n{settings}\nusershare path = {}\n", folder.path().display())) else { return };
    let values = ["name", "write", "deny", "anonymous"].map(|key| plan.shares[0][key].to_string());
    assert_eq!(values, ["\"Videos\"", "[\"S-1-5-21-1-2-3-1000\"]", "[\"S-1-5-21-1-2-3-1001\"]", "false"]);
    assert!(plan.shares.len() == 1 && plan.left_out[0].text.contains("prefix deny list"), "{plan:?}");
}

#[test]
fn the_id_map_keeps_the_numbers_or_says_why_not() {
    const DUMP: &str = "RANGE 0: ALLOC\nRANGE 1: S-1-5-32\nRANGE 2: S-1-5-21-1-2-3#1\nUSER HWM 3001\nUID 3000 S-1-5-21-1-2-3-1104\nGID 3000 S-1-5-11\n";
    let rid = "*:range=3000-7999|Example:backend=RID|Example:range=10000 - 99999";
    for (lines, dump, record, note) in [
        (rid, Ok(DUMP), "S-1-5-21-1-2-3 rid 10000-99999, GID 3000 S-1-5-11", ""),
        (
            &format!("{rid}|OTHER:backend=rid|OTHER:range=200000-299999"),
            Ok(""),
            "S-1-5-21-1-2-3 rid 10000-99999",
            "its SID is unknown",
        ),
        ("*:range=3000-7999", Ok(DUMP), "GID 3000 S-1-5-11, UID 3000 S-1-5-21-1-2-3-1104", "not seen yet"),
        (
            "*:backend=autorid|*:range=5000-999999",
            Ok(DUMP),
            "autorid 5000-999999 size=100000, 1=S-1-5-32#0, 2=S-1-5-21-1-2-3#1",
            "",
        ),
        ("*:backend=autorid|*:range=5000-999999", Err("CTDB does not run"), "", "CTDB does not run"),
        ("*:range=3000-7999|EXAMPLE:backend=sss|EXAMPLE:range=10000-99999", Ok(DUMP), "", "backend sss"),
        ("EXAMPLE:backend=ad|EXAMPLE:range=10000-99999|EXAMPLE:schema_mode=sfu", Ok(DUMP), "", "backend ad"),
    ] {
        let (file, mut notes) = (tempfile::NamedTempFile::new().unwrap(), Vec::new());
        std::fs::write(&file, format!("[global]\nworkgroup = EXAMPLE\nidmap config {}\n", lines.replace('|', "\nidmap config ")))
            .unwrap();
        let Ok(config) = Config::read(file.path()).inspect_err(|why| eprintln!("SKIPPED, since {why}")) else { return };
        let sid = |domain: &str| (domain == "example").then(|| "S-1-5-21-1-2-3".parse().unwrap());
        let sources = Sources { dump: dump.map(str::to_owned).map_err(str::to_owned), sid: &sid };
        let table = Carried::of(&config, &sources, &mut notes).record();
        let items: Vec<&str> = table.values().flat_map(|items| items.as_array().unwrap()).filter_map(toml::Value::as_str).collect();
        assert_eq!((&*items.join(", "), notes.is_empty()), (record, note.is_empty()), "{lines}: {notes:?}");
        assert!(notes.concat().contains(note), "{lines}: {notes:?}");
    }
}

fn merged(existing: Vec<Record>, share: &str) -> Vec<toml::Table> {
    NfsShares::of(&Existing::of(existing)).merged_with(&[share.parse().unwrap()]).0
}

fn nfs_share(name: &str, path: &str) -> Record {
    Record::new(Kind::Share, name).with("id", 1001).with("path", path).with("nfs_path", path).with("nfs", "10.0.0.0/24")
}

#[test]
fn an_nfs_share_gives_up_its_name_and_keeps_its_clients() {
    let existing = vec![nfs_share("Photos", "/srv/photos").with("smb", false), nfs_share("other", "/srv/other").with("smb", false)];
    let shares = merged(existing, "name = 'photos'\npath = '/srv/photos'\nfollow_symlinks = true\nallow = ['ann']");
    let moved = "name = 'srv-photos'\npath = '/srv/photos'\nnfs_path = ['/srv/photos']\nnfs = ['10.0.0.0/24']\nsmb = false\nfollow_symlinks = true";
    assert_eq!(shares[1..], [moved.parse().unwrap()]);
    assert!(!shares[0].contains_key("nfs"));
}

#[test]
fn all_nfs_shares_of_a_volume_agree_with_a_share_of_samba_in_it() {
    let existing =
        [("data", "/srv/data"), ("films", "/srv/data/films")].map(|(name, path)| nfs_share(name, path).with("smb", false));
    let shares = merged(existing.into(), "name = 'homes'\npath = '/srv/data/homes/%U'\nshow_dot_files = true");
    assert_eq!(shares.iter().filter(|share| share.contains_key("show_dot_files")).count(), 3);
    assert_eq!(shares[0]["path"].as_str(), Some("/srv/data/homes/%U"));
}

#[test]
fn a_second_import_keeps_the_nfs_clients_of_a_share_unless_its_folder_changes() {
    let keeps_nfs =
        |path: &str| merged(vec![nfs_share("one", "/srv/one")], &format!("name = 'one'\npath = '{path}'"))[0].contains_key("nfs");
    assert!(keeps_nfs("/srv/one") && !keeps_nfs("/srv/two"));
}
