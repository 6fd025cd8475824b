use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

use tenure_catalog::{Kind, Record};

use super::Export;
use super::clients::Addresses;
use super::linux::settings::Settings;
use super::linux::{self, syntax};
use super::plan::Plan;
use crate::import::existing::Existing;

pub(super) fn addresses() -> Addresses {
    [("web.example.net".to_owned(), BTreeSet::from([[10, 0, 0, 7].into()]))].into()
}

/// The plan on a machine that has mounts at `/tank` and `/tank/private`.
pub(super) fn completed(mut plan: Plan, exports: Vec<Export>, existing: &[Record]) -> Plan {
    let mount_points = ["/", "/tank", "/tank/private"].map(PathBuf::from).into();
    plan.add(exports, &addresses(), &mount_points, &Existing::of(existing.to_vec()));
    plan.note_nested_shares();
    plan
}

fn plan_beside(text: &str, existing: &[Record]) -> Plan {
    let mut plan = Plan::default();
    let text = rpc::text::decode(text.into()).unwrap();
    let lines = syntax::read(&text, "exports", &mut plan);
    completed(plan, linux::exports_of(lines, &Settings::default()), existing)
}

/// A folder with these files, which everybody may pass.
pub(super) fn folder_with(files: &[(&str, &str)]) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let file = folder.path().join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(&file, text).unwrap();
        for above in file.ancestors().skip(1).take_while(|above| above.starts_with(&folder)) {
            fs::set_permissions(above, fs::Permissions::from_mode(0o755)).unwrap();
        }
    }
    folder
}

/// The plan for one export on a server that has these files beside its list.
fn plan_with_settings(files: &[(&str, &str)], manage_gids: Option<bool>) -> Plan {
    let folder = folder_with(&[files, &[("exports", "/srv 10.0.0.7(rw,insecure)")]].concat());
    let mut plan = Plan::default();
    let exports = linux::read(&folder.path().join("exports"), manage_gids, &mut plan).unwrap();
    completed(plan, exports, &[])
}

fn plan(text: &str) -> Plan {
    plan_beside(text, &[])
}

/// The items of a list in each share.
pub(super) fn lists(plan: &Plan, key: &str) -> Vec<String> {
    let items =
        |list: &toml::Value| list.as_array().unwrap().iter().map(|item| item.as_str().unwrap()).collect::<Vec<_>>().join(" ");
    plan.needed_shares().map(|share| items(&share.keys[key])).collect()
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
    assert_eq!(networks("10.0.0.0/24(rw) 10.0.0.7(ro) \\ \n 10.0.0.8(ro)"), "10.0.0.7/32(ro) 10.0.0.0/24");
}

#[test]
fn the_import_stops_reading_a_file_where_linux_does() {
    let around = |word: &str| plan(&format!("/a 10.0.0.1(rw)\n/b 10.0.0.2(rw) {word} 10.0.0.4(rw)\n/c 10.0.0.5(rw)"));
    let options = [
        "rx",
        "RW",
        "rw,,sync",
        "rw;sync",
        "manage_gids",
        "anonuid=bob",
        "fsid=08",
        "fsid",
        "sec=sys:krb",
        "ro=1",
        "squash_uids=x",
        &"sync,".repeat(120),
    ];
    let clients = ["10.0.0.3(rw, sync)", "10.0.0.3(rw),", "10.0.0.3(rw", "10.0.0.3(ro)(rw)", "-maproot=root", "\"10.0.0.3"];
    for word in options.map(|options| format!("10.0.0.3({options})")).into_iter().chain(clients.map(str::to_owned)) {
        let plan = around(&word);
        assert_eq!(lists(&plan, "nfs"), ["10.0.0.1/32(secure)", "10.0.0.2/32(secure)"], "{word}");
        assert!(plan.notes_for_people().contains("line 2 of exports"), "{word}");
    }
    // Linux takes the word after a broken continuation for a path.
    assert_eq!(around("\\ \n10.0.0.3(rx)").shares.len(), 3);
    for options in ["", "rw,", "refer=/x@h", "sec=none", "fsid=0x10", "fsid=01234567-89ab-cdef-0123-456789abcdef", "anonuid=-1"] {
        assert_eq!(around(&format!("10.0.0.3({options})")).shares.len(), 3, "{options}");
    }
}

#[test]
fn options_at_the_end_of_a_line_open_it_to_nobody_unseen() {
    let plan = plan("/a 10.0.0.1(ro) -rw");
    assert_eq!(lists(&plan, "nfs"), ["10.0.0.1/32(ro,secure)"]);
    assert!(plan.notes_for_people().contains("Linux gives all machines the options '-rw'"));
}

#[test]
fn a_path_that_goes_up_is_served_under_its_real_path() {
    assert_eq!(lists(&plan("/proc/sys/fs/../kernel *(rw)"), "nfs_path"), ["/proc/sys/kernel"]);
}

#[test]
fn a_client_with_the_option_mountpoint_needs_that_mount() {
    let paths = |text: &str| lists(&plan(text), "nfs_path");
    assert_eq!(paths("/proc *(mountpoint)\n/a *(mp=/)"), ["/a", "/proc"]);
    assert_eq!(paths("/proc/sys/fs *(mp)\n/b *(mp=/disk)\n/c *(mp=proc)"), [""; 0]);
    assert!(plan("/disk *(mp)").notes_for_people().contains("a mount at /disk"));
}

#[test]
fn no_client_mounts_an_inner_export_with_more_rights_through_the_outer_one() {
    let paths = |inner: &str| lists(&plan(&format!("/srv 10.0.0.0/24(rw)\n/srv/a/b {inner}")), "nfs_path").join(" ");
    assert_eq!(paths("@guests(ro)"), "");
    assert_eq!(paths("10.0.1.7(ro) *.guests.example.net(ro)"), "/srv/a/b");
    assert_eq!(paths("10.0.0.7(rw,xprtsec=tls)"), "");
    assert_eq!(paths("10.0.1.7(rw,xprtsec=tls)"), "/srv");
    assert_eq!(paths("@staff(rw)"), "/srv");
    assert_eq!(paths("10.0.0.0/16(ro) @guests(ro)"), "/srv /srv/a/b");

    let mut refused = plan("/srv 10.0.0.0/24(rw)\n/srv/a 10.0.0.0/24(rw)\n/srv/a/b 10.0.0.7(ro)");
    assert!(refused.leave_out("share 'b' cannot be used"));
    assert!(refused.shares.is_empty());
    assert!(refused.notes_for_people().contains("left out /srv: it could give 10.0.0.7 more than before in /srv/a/b"));
}

#[test]
fn kerberos_for_one_client_holds_for_the_share_and_leaves_nfs_3_off() {
    let plan = plan("/srv 10.0.0.0/24(rw,sec=krb5p:krb5i) 10.0.1.0/24(rw)");
    assert_eq!(plan.shares[0].keys["nfs_security"].as_str(), Some("krb5i"));
    assert_eq!(plan.shares[0].keys["nfs3"].as_bool(), Some(false));
}

#[test]
fn each_refusal_names_its_word_and_what_to_write() {
    let cases = [
        ("/a 192.168.1.*(rw)", "192.168.1.*"),
        ("/b @staff", "@staff"),
        ("/c -maproot=root", "maproot=root"),
        ("srv *", "line 1 of exports"),
        ("/d *(rw", "line 1 of exports"),
        ("/e *(anonuid=bob)", "anonuid=bob"),
        ("/f *(sec=none)", "option sec"),
    ];
    for (text, word) in cases {
        let plan = plan(text);
        let notes = plan.notes_for_people();
        assert!(plan.shares.is_empty(), "{notes}");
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

#[test]
fn each_flavor_keeps_its_own_options() {
    let all = |clients: &str| lists(&plan(&format!("/srv {clients}")), "nfs").concat();
    assert_eq!(all("10.0.0.7(sec=sys,rw,sec=krb5,rw,insecure)"), "10.0.0.7/32(secure)");
    assert_eq!(all("10.0.0.7(insecure,sec=sys,rw,sec=krb5,rw)"), "10.0.0.7/32(insecure)");
    assert_eq!(all("10.0.0.7(sec=sys,ro,sec=krb5,rw,sec=sys)"), "10.0.0.7/32(ro,secure)");
    assert_eq!(all("10.0.0.7(sec=sys,ro,sec=krb5,rw,sec=sys,rw)"), "10.0.0.7/32(secure)");
    assert_eq!(all("10.0.0.7(sec=none,ro,sec=sys,rw)"), "10.0.0.7/32(secure)");
    assert_eq!(all("-sec=sys 10.0.0.7(insecure)"), "10.0.0.7/32(ro,secure)");
    assert_eq!(all("10.0.0.7(sec=sys,rw,sec=krb5,all_squash,anonuid=0)"), "");
}

#[test]
fn manage_gids_is_found_wherever_linux_has_it() {
    let on = ("nfs.conf", "[mountd]\nmanage-gids=y\n");
    let older = ("default/nfs-kernel-server", "RPCMOUNTDOPTS=\"--manage-gids\"\n");
    let cases: [(&[(&str, &str)], bool); 11] = [
        (&[on], true),
        (&[("nfs.conf", "\u{feff}[ MountD ]\r\n\r\n Manage-Gids = 'Yes' # as on Debian\r\n")], true),
        (&[("nfs.conf", "[mountd]\n# manage-gids=y\n[statd]\nmanage-gids=y\n")], false),
        (&[("nfs.conf", "[exportd]\nmanage-gids=1")], true),
        (&[("nfs.conf", "[mountd]\ninclude = -missing\ninclude = more"), ("more", "manage-gids=t")], true),
        (&[("nfs.conf", "[environment]\nGIDS=y\n[mountd]\nmanage-gids=$GIDS")], true),
        (&[on, ("nfs.conf.d/local.conf", "[mountd]\nmanage-gids=n"), ("nfs.conf.d/old.bak", on.1)], false),
        (&[("nfs.conf.d/9.conf", "[mountd]\nmanage-gids=n"), ("nfs.conf.d/10.conf", on.1)], true),
        (&[older], true),
        (&[older, ("nfs.conf", "[mountd]\nmanage-gids=n")], false),
        (&[("sysconfig/nfs", "RPCMOUNTDOPTS='-g'\nRPCMOUNTDOPTS=\"${RPCMOUNTDOPTS} -p 892\"")], true),
    ];
    for (files, is_on) in cases {
        let plan = plan_with_settings(files, None);
        assert_eq!(lists(&plan, "nfs").concat().contains("manage_gids"), is_on, "{files:?}");
        assert_eq!(plan.notes_for_people().contains("manage-gids"), is_on, "{files:?}");
    }
    assert_eq!(lists(&plan_with_settings(&[on], Some(false)), "nfs"), ["10.0.0.7/32(insecure)"]);
    assert_eq!(lists(&plan_with_settings(&[], Some(true)), "nfs"), ["10.0.0.7/32(insecure,manage_gids)"]);
}

#[test]
fn a_list_from_another_machine_says_that_its_settings_are_unknown() {
    let mut plan = Plan::default();
    assert_eq!(Settings::for_exports(Path::new("-"), None, &mut plan), Ok(Settings::default()));
    assert!(plan.notes_for_people().contains("pass --manage-gids"));
}

#[test]
fn the_other_settings_of_the_server_are_followed_or_named() {
    for file in [("nfs.conf", "[nfsd]\nvers3=n"), ("default/nfs-kernel-server", "RPCMOUNTDOPTS=\"-N 2 -N 3\"")] {
        assert_eq!(plan_with_settings(&[file], None).shares[0].keys["nfs3"].as_bool(), Some(false));
    }
    let root = folder_with(&[("srv/file", "")]);
    let plan = plan_with_settings(&[("nfs.conf", &format!("[exports]\nrootdir={}", root.path().display()))], None);
    assert_eq!(plan.shares[0].folder, root.path().canonicalize().unwrap().join("srv"));
    assert_eq!(lists(&plan, "nfs_path"), ["/srv"]);
    let notes = plan_with_settings(&[("nfs.conf", "[nfsd]\nhost=10.0.0.1"), ("hosts.deny", "ALL: ALL")], None).notes_for_people();
    assert!(notes.contains("host=10.0.0.1") && notes.contains("hosts.deny"), "{notes}");
}

#[test]
fn lines_that_lead_to_one_folder_through_a_link_give_one_share() {
    let folder = folder_with(&[("real/file", "")]);
    let top = folder.path().canonicalize().unwrap();
    symlink("real", top.join("link")).unwrap();
    let top = top.display();
    let plan = plan(&format!("{top}/link 10.0.0.0/24(rw)\n{top}/real 10.0.0.7(ro)"));
    assert_eq!(lists(&plan, "nfs"), ["10.0.0.7/32(ro,secure) 10.0.0.0/24(secure)"]);
    assert_eq!(lists(&plan, "nfs_path"), [format!("{top}/link {top}/real")]);
    assert_eq!(plan.shares[0].keys["path"].as_str(), Some(&*format!("{top}/real")));

    let of_samba = Record::new(Kind::Share, "real").with("path", format!("{top}/link")).with("follow_symlinks", true);
    let keys = &plan_beside(&format!("{top}/real *"), &[of_samba]).shares[0].keys;
    assert_eq!(keys["path"].as_str(), Some(&*format!("{top}/link")));
    assert_eq!(keys["follow_symlinks"].as_bool(), Some(true));
}

#[test]
fn an_export_that_adds_nothing_to_the_one_around_it_gets_no_share() {
    let folder = folder_with(&[("data/media/file", "")]);
    let top = folder.path().canonicalize().unwrap().join("data");
    let text = |inner: &str| format!("{0} 10.0.0.0/24(rw)\n{0}/media 10.0.0.0/24({inner})", top.display());
    let mut alike = plan(&text("rw,sync"));
    assert_eq!(alike.needed_shares().count(), 1);
    assert!(alike.leave_out("share 'data' cannot be used"));
    assert_eq!(alike.needed_shares().map(|share| &share.name).collect::<Vec<_>>(), ["media"]);

    let differing = plan(&text("ro"));
    assert_eq!(differing.needed_shares().count(), 2);
    assert!(differing.notes_for_people().contains("renames and hard links"));

    let earlier = Record::new(Kind::Share, "media").with("permissions", "unix").with("nfs_path", top.join("media").display());
    assert_eq!(plan_beside(&text("rw"), &[earlier]).needed_shares().count(), 2);

    fs::set_permissions(&top, fs::Permissions::from_mode(0o750)).unwrap();
    assert_eq!(plan(&text("rw")).needed_shares().count(), 2);
}

#[test]
fn long_lists_are_planned_without_comparing_each_line_with_all_others() {
    let lines = |line: fn(usize) -> String| (0..20_000).map(line).collect::<Vec<_>>().join("\n");
    let same_names = plan(&lines(|number| format!("/{}/{number}/home *", "x".repeat(60))));
    assert_eq!(same_names.shares.iter().map(|share| &share.name).collect::<BTreeSet<_>>().len(), 20_000);
    let many_clients = plan(&lines(|number| format!("/srv 10.0.{}.{}", number / 256, number % 256)));
    assert!(many_clients.notes_for_people().contains("20000 clients"));
}

#[test]
fn a_file_of_ganesha_is_sent_to_its_own_import() {
    let folder = folder_with(&[("exports", "# ours\nExport{\n Path = /srv;\n}\n")]);
    let refusal = linux::read(&folder.path().join("exports"), None, &mut Plan::default()).unwrap_err();
    assert!(refusal.to_string().contains("tenure import ganesha"), "{refusal}");
}
