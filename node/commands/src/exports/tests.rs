use std::collections::BTreeSet;

use tenure_catalog::{Kind, Record};

use super::{Plan, syntax};

fn plan_beside(text: &str, existing: &[Record]) -> Plan {
    let mut plan = Plan::default();
    let exports = syntax::read(text, "exports", &mut plan.left_out);
    let addresses = [("web.example.net".to_owned(), BTreeSet::from([[10, 0, 0, 7].into()]))].into();
    plan.add(exports, &addresses, &["/".to_owned(), "/tank".to_owned(), "/tank/private".to_owned()], existing);
    plan
}

fn plan(text: &str) -> Plan {
    plan_beside(text, &[])
}

/// The items of a list in each share.
fn lists(plan: &Plan, key: &str) -> Vec<String> {
    let items =
        |list: &toml::Value| list.as_array().unwrap().iter().map(|item| item.as_str().unwrap()).collect::<Vec<_>>().join(" ");
    plan.shares.iter().map(|share| items(&share.keys[key])).collect()
}

fn networks(clients: &str) -> String {
    lists(&plan(&format!("/srv {clients}")), "nfs").concat().replace(",secure", "").replace("(secure)", "")
}

#[test]
fn a_client_only_reads_from_a_privileged_port_unless_the_file_says_more() {
    let plan = plan("/srv/a 10.0.0.0/24\n/srv/b 10.0.0.0/255.255.0.0(rw,insecure,no_root_squash,fsid=7,nohide)\n/srv/c");
    let expected = ["10.0.0.0/24(ro,secure)", "10.0.0.0/16(no_root_squash,insecure)", "0.0.0.0/0(ro,secure) ::/0(ro,secure)"];
    assert_eq!(lists(&plan, "nfs"), expected);
    assert!(
        plan.shares.iter().all(|share| share.keys["smb"].as_bool() == Some(false) && share.keys["nfs3"].as_bool() == Some(true))
    );
}

#[test]
fn all_ways_to_write_an_export_give_the_same_share() {
    let same = [
        "\"/srv/my media\" 10.0.0.0/24(rw) web.example.net(rw)",
        "# media\r\n\r\n/srv/my\\040media/ -rw,sync \\\r\n   10.0.0.0/24 \\\r\n\tweb.example.net # all of them\r\n",
        "/srv/my\\040media 10.0.0.0/24(rw,sync)\n/srv//my\\040media web.example.net(ro,rw)",
        "/srv/my media \tweb.example.net(sync,wdelay,hide,sec=sys,rw,secure,root_squash,no_all_squash)\n\
         /srv/my media\n\t\t10.0.0.0/24(sync,wdelay,hide,no_subtree_check,sec=sys,rw,secure,root_squash,no_all_squash)\n",
    ];
    for text in same {
        let plan = plan(text);
        assert_eq!(lists(&plan, "nfs"), ["10.0.0.7/32(secure) 10.0.0.0/24(secure)"], "{text}");
        assert_eq!(lists(&plan, "nfs_path"), ["/srv/my media"], "{text}");
        assert_eq!(plan.left_out, [], "{text}");
    }
}

#[test]
fn no_machine_gets_more_than_linux_gives_it() {
    // The first network counts, and a host goes before any network.
    assert_eq!(networks("10.0.0.0/8(ro) 10.0.1.0/24(rw) 10.0.1.7(rw)"), "10.0.1.7/32 10.0.0.0/8(ro)");
    assert_eq!(networks("10.0.1.0/24(rw) 10.0.0.0/8(ro)"), "10.0.1.0/24 10.0.0.0/8(ro)");
    // A rule that is lost must not hand its machines to a wider one.
    assert_eq!(networks("*.guests.example.net(ro) *(rw) 10.0.0.0/24(rw)"), "10.0.0.0/24");
    assert_eq!(networks("@staff(rw) *(ro)"), "0.0.0.0/0(ro) ::/0(ro)");
    assert_eq!(networks("gone.example.net(ro) 10.0.0.0/24(rw) 10.0.1.7(rw)"), "10.0.1.7/32");
    assert_eq!(networks("10.0.0.7(rw,xprtsec=mtls) 10.0.0.0/24(rw) 10.0.1.0/24(rw)"), "10.0.1.0/24");
    assert_eq!(networks("10.0.0.0/24(sec=krb5,rw,no_root_squash,sec=sys,ro,root_squash)"), "10.0.0.0/24(ro)");
    assert_eq!(networks("10.0.0.0/24(sec=sys,ro,sec=krb5,rw)"), "10.0.0.0/24(ro)");
    assert_eq!(networks("gone.example.net(rw) 10.0.1.0/24(ro,insecure) 10.0.0.0/16(rw)"), "");
    assert_eq!(networks("-sec=sys 10.0.0.7(rw,no_root_squash)"), "10.0.0.7/32(ro)");
    for refused_by_linux in ["10.0.0.7(ro)(rw)", "10.0.0.7(RW)", "10.0.0.7(rw, sync)", "\\ \n10.0.0.7(rw)", "\n  10.0.0.7(rw)"] {
        assert_eq!(networks(refused_by_linux), "", "{refused_by_linux}");
    }
    assert_eq!(networks("10.0.0.7(rw), 10.0.0.8(rw)"), "10.0.0.7/32 10.0.0.8/32");
}

#[test]
fn kerberos_for_one_client_holds_for_the_share_and_leaves_nfs_3_off() {
    let plan = plan("/srv 10.0.0.0/24(rw,sec=krb5p:krb5i) 10.0.1.0/24(rw)");
    assert_eq!(plan.shares[0].keys["nfs_security"].as_str(), Some("krb5i"));
    assert_eq!(plan.shares[0].keys["nfs3"].as_bool(), Some(false));
}

#[test]
fn each_refusal_names_its_word_and_what_to_write() {
    let plan = plan("/a 192.168.1.*(rw)\n/b @staff\n/c -maproot=root\nsrv *\n/d *(rw\n/e *(anonuid=bob)\n/f *(sec=none)");
    let notes = plan.notes_for_people();
    assert!(plan.shares.is_empty(), "{notes}");
    for word in ["192.168.1.*", "@staff", "maproot=root", "line 4 of exports", "line 5 of exports", "anonuid=bob", "option sec"] {
        let line = notes.lines().find(|line| line.contains(word)).unwrap_or_else(|| panic!("{word} is missing in {notes}"));
        assert!(line.contains("write") || line.contains("as in"), "{line}");
    }
}

#[test]
fn exports_below_the_root_of_nfs_4_keep_both_paths() {
    let plan = plan("/export *(fsid=0)\n/export/home *(rw)\n/export/media *\n/media *\n");
    assert_eq!(lists(&plan, "nfs_path"), ["/export /", "/export/home /home", "/export/media", "/media"]);
    let names: Vec<&str> = plan.shares.iter().map(|share| share.name.as_str()).collect();
    assert_eq!(names, ["export", "home", "export-media", "media"]);
}

#[test]
fn an_import_replaces_no_other_share_and_keeps_later_changes_of_its_own() {
    let other = Record::new(Kind::Share, "Media").with("path", "/tank/media");
    let own = Record::new(Kind::Share, "mine")
        .with("permissions", "unix")
        .with("path", "/ceph/work")
        .with("nfs_path", "/srv/work")
        .with("audit", true);
    let plan = plan_beside("/srv/media *\n/srv/work 10.0.0.0/24(rw)", &[other, own]);
    assert_eq!(plan.shares[0].name, "srv-media");
    let keys = &plan.shares[1].keys;
    assert_eq!([keys["name"].as_str(), keys["path"].as_str()], [Some("mine"), Some("/ceph/work")]);
    assert_eq!(keys["audit"].as_bool(), Some(true));
}

#[test]
fn a_short_path_of_an_earlier_import_leads_no_export_to_that_folder() {
    let mut earlier = Record::new(Kind::Share, "home").with("path", "/export/home");
    earlier.set_list("nfs_path", vec!["/export/home".to_owned(), "/home".to_owned()]);
    assert_eq!(plan_beside("/home *(rw)", &[earlier]).shares[0].keys["path"].as_str(), Some("/home"));
}

#[test]
fn an_export_is_left_out_if_its_share_would_open_a_file_system_below_it() {
    assert_eq!(lists(&plan("/tank *(rw,crossmnt)"), "nfs_path"), ["/tank"]);
    assert!(plan("/tank *(rw)").notes_for_people().contains("the file system at /tank/private"));
    assert_eq!(lists(&plan("/tank *(rw,crossmnt,fsid=0)\n/tank/private *"), "nfs_path"), ["/tank/private /private"]);
}

#[test]
fn an_export_is_left_out_if_its_share_ignores_modes() {
    let share = Record::new(Kind::Share, "work").with("path", "/srv/work").with("nfs_path", "/srv/work");
    assert!(plan_beside("/srv/work *(rw)", &[share]).shares.is_empty());
}
