use crate::exports::plan::Plan;
use crate::exports::tests::{addresses, completed, folder_with, lists};

const VFS: &str = "FSAL { Name = VFS; }";
const ANONYMOUS: &str = "anonuid=4294967294,anongid=4294967294,";

/// The plan for the first of these files.
fn plan_of(files: &[(&str, &str)], mounts: &[&str]) -> Result<Plan, String> {
    let folder = folder_with(files);
    let mounts: Vec<_> = mounts.iter().map(|mount| mount.parse().unwrap()).collect();
    let mut plan = Plan::default();
    let tree = super::read(&folder.path().join(files[0].0), &mounts, &mut plan).map_err(|failure| failure.to_string())?;
    Ok(completed(plan, tree.into_exports(&addresses()), &[]))
}

fn plan(text: &str) -> Plan {
    plan_of(&[("ganesha.conf", text)], &[]).unwrap()
}

fn export(id: u16, path: &str, rest: &str) -> String {
    format!("EXPORT {{ Export_Id = {id}; Path = /srv{path}; Pseudo = {path}; {VFS} {rest} }}\n")
}

/// The key `nfs` of one export, without Ganesha's default options.
fn networks(before: &str, inside: &str) -> String {
    let plan = plan(&format!("{before}\n{}", export(1, "/a", inside)));
    lists(&plan, "nfs").concat().replace(ANONYMOUS, "").replace(",insecure", "").replace("(insecure)", "")
}

fn client(clients: &str, access: &str) -> String {
    format!("CLIENT {{ Clients = {clients}; Access_Type = {access}; }}")
}

#[test]
fn all_ways_to_write_an_export_give_the_same_share() {
    let same = [
        "EXPORT { Export_Id = 3; Path = /srv/a; Pseudo = /a; FSAL { Name = VFS; } CLIENT { Clients = 10.0.0.0/24; Access_Type = RW; } }",
        "\u{feff}# ours\r\n\r\nexport\r\n{\r\n\texport_id=0x3;path=\"/srv/a/\"; # {\r\npseudo = '/a';fsal{name=\"vfs\";}\r\n\
         client{access_type=rw;clients=10.0.0.*;}squash=Root_Squash;anonymous_uid=-2;tag=;}",
        "LOG { COMPONENTS { ALL = EVENT; } } EXPORT { Export_Id = 3; Path = /srv/a; Pseudo = /a; FSAL { Name = XFS; } }\n\
         EXPORT_DEFAULTS { CLIENT { Clients = 10.0.0.0/24; Access_Type = RW; } }",
    ];
    for text in same {
        let plan = plan(text);
        assert_eq!(lists(&plan, "nfs"), [format!("10.0.0.0/24({ANONYMOUS}insecure)")], "{text}");
        assert_eq!(lists(&plan, "nfs_path"), ["/a /srv/a"], "{text}");
        assert_eq!(plan.shares[0].keys["path"].as_str(), Some("/srv/a"), "{text}");
        assert_eq!(plan.notes_for_people(), "", "{text}");
    }
}

#[test]
fn a_client_inherits_from_its_export_and_that_from_the_defaults() {
    assert_eq!(networks("", ""), "");
    assert_eq!(networks("", "CLIENT { Clients = *; }"), "");
    assert_eq!(networks("EXPORT_DEFAULTS { Access_Type = RO; }", ""), "0.0.0.0/0(ro) ::/0(ro)");
    let defaults = "EXPORT_DEFAULTS { Squash = None; PrivilegedPort = yes; CLIENT { Clients = 10.9.0.0/16; Access_Type = RW; } }";
    assert_eq!(networks(defaults, &client("web.example.net", "RO")), "10.0.0.7/32(ro,no_root_squash,secure)");
    let squashing = "Squash = All; Anonymous_Uid = 010; CLIENT { Clients = 10.0.0.7; Access_Type = RW; Anonymous_Gid = 9; }";
    assert_eq!(networks(defaults, squashing), "10.0.0.7/32(all_squash,anonuid=8,anongid=9,secure)");
    assert_eq!(networks("", &format!("Access_Type = RO; {}", client("10.0.0.7", "RW"))), "10.0.0.7/32 0.0.0.0/0(ro) ::/0(ro)");
}

#[test]
fn no_machine_gets_more_than_ganesha_gives_it() {
    let of =
        |clients: &[(&str, &str)]| networks("", &clients.iter().map(|(names, access)| client(names, access)).collect::<String>());
    // Unlike on Linux, a host does not go before an earlier network.
    assert_eq!(of(&[("10.0.0.0/24", "RO"), ("10.0.0.7", "RW")]), "10.0.0.0/24(ro)");
    assert_eq!(of(&[("0.0.0.0", "RO"), ("10.0.0.7", "RW")]), "0.0.0.0/0(ro) ::/0(ro)");
    assert_eq!(of(&[("10.0.0.1", "None"), ("10.0.0.0/30", "RW")]), "10.0.0.0/32 10.0.0.2/31");
    assert_eq!(of(&[("10.0.0.0/24", "None"), ("10.0.0.7, 10.0.1.7", "RW")]), "10.0.1.7/32");
    assert_eq!(of(&[("10.0.0.7", "RW"), ("10.0.0.0/24", "None")]), "10.0.0.7/32");
    assert_eq!(of(&[("10.0.0.7", "RW"), ("@guests", "None"), ("10.0.0.8", "RO")]), "10.0.0.7/32");
    assert_eq!(of(&[("*.example.net", "RO"), ("10.0.0.7", "RW"), ("10.0.0.8", "RO")]), "10.0.0.8/32(ro)");
    assert_eq!(of(&[("10.0.0.7", "MDONLY"), ("10.0.0.0/24", "RO")]), "");
    for limit in ["Protocols = 9P;", "Transports = UDP;", "SecType = none;", "Manage_Gids = true;"] {
        assert_eq!(networks("", &format!("Access_Type = RW; {limit}")), "", "{limit}");
    }
    let fallback = "NFS_CORE_PARAM { enable_rpc_cred_fallback = true; }";
    assert_eq!(networks(fallback, &format!("Manage_Gids = true; {}", client("10.0.0.7", "RO"))), "10.0.0.7/32(ro,manage_gids)");
}

#[test]
fn protocols_decide_on_nfs_3_and_on_the_paths() {
    for (before, inside, has_nfs_3, paths) in [
        ("", "Tag = old;", true, "/a /srv/a /old"),
        ("NFS_CORE_PARAM { mount_path_pseudo = true; }", "", true, "/a"),
        ("NFS_CORE_PARAM { Protocols = 4; }", "Protocols = 3, 4;", false, "/a"),
        ("EXPORT_DEFAULTS { Protocols = NFSv4; }", "", false, "/a"),
        ("", "SecType = krb5p, krb5i;", false, "/a /srv/a"),
    ] {
        let plan = plan(&format!("{before} {}", export(1, "/a", &format!("Access_Type = RW; {inside}"))));
        assert_eq!(plan.shares[0].keys["nfs3"].as_bool(), Some(has_nfs_3), "{before}{inside}");
        assert_eq!(lists(&plan, "nfs_path"), [paths], "{before}{inside}");
    }
}

#[test]
fn an_export_that_is_unknown_or_unserved_is_left_out_with_its_cause() {
    let right = export(1, "/a", "Access_Type = RW;");
    for (text, cause) in [
        (right.replace("Access_Type", "Acces_Type"), "'acces_type'"),
        (right.replace("RW", "Write"), "'Write' for Access_Type"),
        (right.replace("RW;", "RW; Access_Type = RO;"), "sets Access_Type twice"),
        (right.replace("VFS", "RGW"), "FSAL 'RGW'"),
        (right.replace("VFS", "CEPH"), "--mount"),
        (right.replace(VFS, ""), "FSAL"),
        (right.replace("Export_Id = 1;", ""), "Export_Id"),
        (right.replace("Pseudo = /a;", "Protocols = 4;"), "Pseudo"),
        (right.replace("RW;", "RW; CLIENT { Access_Type = RO; }"), "no Clients"),
        (export(1, "/a", &client("\"10.0.0.7\"", "RW")), "without quotes"),
        (export(1, "/a", &client("0.0.0.0/0", "RW")), "write *"),
        (export(1, "/b", "") + &right, "Export_Id 1"),
        (export(2, "/a", "") + &right, "has the path /a"),
    ] {
        let plan = plan(&text);
        assert!(plan.shares.is_empty() && plan.notes_for_people().contains(cause), "{text}: {}", plan.notes_for_people());
    }
}

#[test]
fn a_file_that_cannot_be_read_whole_is_refused_without_its_secrets() {
    for (text, cause) in [
        ("EXPORT {\n FSAL { Secret_Access_Key = \"hush\"\n Name = CEPH; } }", "line 2 of"),
        ("EXPORT { FSAL { Secret_Access_Key = hush==; } }", "a semicolon"),
        ("EXPORT { FSAL { Secret_Access_Key = \"hush; } }", "a closing quote"),
        ("\nEXPORT {\n Path = /a;", "line 2 of"),
        ("/srv/a 10.0.0.0/24(rw)", "a block"),
        ("%include missing.conf", "missing.conf"),
        ("%url http://example.net/a", "rados://"),
        ("EXPORT_DEFAULTS { Sqash = all; }", "'sqash'"),
        ("EXPORT_DEFAULTS { } EXPORT_DEFAULTS { }", "both have EXPORT_DEFAULTS"),
        (&"A {".repeat(100_000), "line 1 of"),
    ] {
        let refusal = plan_of(&[("ganesha.conf", text)], &[]).unwrap_err();
        assert!(refusal.contains(cause) && !refusal.contains("hush"), "{refusal}");
    }
}

#[test]
fn included_files_are_read_once() {
    let [a, b, c] = [(1, "/a"), (2, "/b"), (3, "/c")].map(|(id, path)| export(id, path, ""));
    let files = [
        ("ganesha.conf", "%include \"parts/first\"\n%dir more/*.conf\n%include ./ganesha.conf"),
        ("parts/first", &format!("%include defaults\n{a}")),
        ("defaults", "EXPORT_DEFAULTS { Access_Type = RO; }"),
        ("more/b.conf", &b),
        ("more/c.conf.off", &c),
    ];
    let plan = plan_of(&files, &[]).unwrap();
    assert_eq!(lists(&plan, "nfs_path"), ["/a /srv/a", "/b /srv/b"]);
    assert_eq!(plan.left_out, []);
}

#[test]
fn a_path_of_ceph_or_glusterfs_starts_at_the_mount_of_its_file_system() {
    let folder = folder_with(&[("one/file", ""), ("two/file", "")]);
    let top = folder.path().canonicalize().unwrap();
    let text = r#"
        EXPORT { export_id = 1; path = "/volumes/a"; pseudo = "/a"; access_type = "RW"; squash = "none"; protocols = 4;
                 transports = "TCP"; attr_expiration_time = 0; security_label = true;
                 FSAL { name = "CEPH"; user_id = "nfs.one.1"; filesystem = "one"; secret_access_key = "hush=="; cmount_path = "/"; } }
        EXPORT { Export_Id = 2; Path = /two; Pseudo = /b; Access_Type = RO; FSAL { Name = GLUSTER; Volume = two; Volpath = /b; } }
        EXPORT { Export_Id = 3; Path = /../two; Pseudo = /c; Access_Type = RO; FSAL { Name = CEPH; Filesystem = one; } }"#;
    let [one, two] = ["one", "two"].map(|name| format!("{name}={}", top.join(name).display()));
    let plan = plan_of(&[("ganesha.conf", text)], &[&one, &two]).unwrap();
    assert_eq!(
        plan.shares.iter().map(|share| share.folder.clone()).collect::<Vec<_>>(),
        [top.join("one/volumes/a"), top.join("two/b")]
    );
    assert!(plan.notes_for_people().contains("leads out of"));
    assert!(plan_of(&[("ganesha.conf", text)], &[top.to_str().unwrap()]).unwrap_err().contains("several file systems"));
}

#[test]
fn no_client_of_nfs_4_gets_past_an_export_that_has_stopped_it() {
    let served = |outer: &str, inner: &str| {
        let text = format!("NFS_CORE_PARAM {{ Protocols = 4; }} {}{}", export(1, "/a", outer), export(2, "/a/b", inner));
        lists(&plan(&text), "nfs_path")
    };
    let (all, some) = ("10.0.0.0/16", "10.0.1.0/24");
    assert_eq!(served(&client(all, "RO"), &client(all, "RW")), ["/a", "/a/b"]);
    assert_eq!(served(&client(all, "RW"), &client(all, "RO")), ["/a/b"]);
    assert_eq!(served(&client(all, "RW"), &client(some, "RW")), ["/a/b"]);
    assert_eq!(served(&client(some, "RW"), &client(all, "RW")), ["/a"]);
    let root = format!("PSEUDOFS {{ {} }}", client("10.0.1.7", "None"));
    assert_eq!(networks(&root, &format!("Protocols = 4; {}", client(some, "RW"))), "");
    assert_eq!(networks(&root, &client(some, "RW")), some);
}

#[test]
fn a_folder_that_an_inner_export_refuses_stays_closed_to_clients_of_both_versions() {
    let served = |inner: &str| lists(&plan(&(export(1, "/a", "Access_Type = RW;") + &export(2, "/a/b", inner))), "nfs_path");
    assert_eq!(served("Access_Type = RO;"), ["/a /srv/a", "/a/b /srv/a/b"]);
    assert_eq!(served("Access_Type = None;"), [""; 0]);
    assert_eq!(served(&format!("Access_Type = RW; {}", client("10.0.0.7", "None"))), ["/a/b /srv/a/b"]);
    assert_eq!(served(&client("10.0.0.7", "RW")), ["/a/b /srv/a/b"]);
}
