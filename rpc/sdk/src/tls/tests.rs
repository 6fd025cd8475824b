//! Who is believed.

use std::path::Path;
use std::time::Duration;

use lease::NodeId;
use lease::ServerId;
use rcgen::{BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, SanType};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::{Role, Tls};

/// A key on a curve that ring does not have, made for this test.
const P521: &str = "\
-----BEGIN PRIVATE KEY-----
MIHuAgEAMBAGByqGSM49AgEGBSuBBAAjBIHWMIHTAgEBBEIBd1v8TF0l1YGahFJ/
9nws321Qn9cCrJHmKjpsOI6fAwNMm0FP4vMRngp7KuybTtYtsJhbdZb5RYc0yWjE
dpoBRCuhgYkDgYYABADmYtNIlICp2HJeV8LC8ncxpiMiDvSr+47VzSmJRaUfU4/u
BkD7zjVYW7o+a/mhJhoS/mYXgWg5UR2lU4JiPMCPkQERGSWF+zVVjGmBuVmyaTv5
IwXdCkUXdnUvY8Ps4ZYev2SejZmrJJlJwULCiT6CM/j0x0MGfPezp3jE2l5ERNHu
Qg==
-----END PRIVATE KEY-----
";

type Authority = Issuer<'static, KeyPair>;

/// An authority, and its certificate.
fn authority() -> (Authority, String) {
    let mut params = CertificateParams::new(Vec::new()).expect("no names");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate().expect("a key");
    let certificate = params.self_signed(&key).expect("signed").pem();
    (Issuer::new(params, key), certificate)
}

/// Writes what a member needs.
fn issue(folder: &Path, (authority, certificate): &(Authority, String), ids: &[String], expires: i32) {
    let mut params = CertificateParams::new(Vec::new()).expect("no names");
    params.subject_alt_names = ids.iter().map(|id| SanType::URI(id.as_str().try_into().expect("ASCII"))).collect();
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth, ExtendedKeyUsagePurpose::ServerAuth];
    params.not_after = rcgen::date_time_ymd(expires, 1, 1);
    let key = KeyPair::generate().expect("a key");
    let own = params.signed_by(&key, authority).expect("signed");
    for (name, text) in [("ca.crt", certificate.clone()), ("tls.crt", own.pem()), ("tls.key", key.serialize_pem())] {
        std::fs::write(folder.join(name), text).expect("written");
    }
}

fn member(authority: &(Authority, String), cluster: &str, role: Role) -> Tls {
    let folder = tempfile::tempdir().expect("a folder");
    issue(folder.path(), authority, &[role.id(cluster)], 4000);
    Tls::load(folder.path()).expect("it was just issued")
}

fn node(number: u64) -> Role {
    Role::Node(NodeId::new(number))
}

/// Whom each takes the other for: the node that is called, and who calls it looking for `wanted`.
async fn meet(called: &Tls, calling: &Tls, wanted: Option<u64>) -> (std::io::Result<Vec<Role>>, std::io::Result<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("bound").to_string();
    let accept = async {
        let (stream, _) = listener.accept().await?;
        let (mut stream, roles) = called.accept(stream).await?;
        stream.write_all(b"hello").await?;
        stream.flush().await?;
        Ok(roles)
    };
    let dial = async {
        let mut stream = calling.dial(&address, wanted.map(NodeId::new)).await?;
        let mut heard = [0; 5];
        stream.read_exact(&mut heard).await.map(drop)
    };
    let both = async { tokio::join!(accept, dial) };
    tokio::time::timeout(Duration::from_secs(10), both).await.expect("in time")
}

#[tokio::test]
async fn members_of_a_cluster_know_each_other() {
    let authority = authority();
    let (one, two) = (member(&authority, "nas-east", node(1)), member(&authority, "nas-east", node(2)));
    let server = member(&authority, "nas-east", Role::Server(ServerId::new(7)));
    for (caller, wanted) in [(&two, Some(1)), (&server, None), (&one, Some(1))] {
        let (roles, met) = meet(&one, caller, wanted).await;
        assert_eq!(roles.expect("believed"), caller.roles());
        met.expect("believed");
    }
}

#[tokio::test]
async fn nobody_is_taken_for_another_node() {
    let authority = authority();
    let (one, two) = (member(&authority, "nas-east", node(1)), member(&authority, "nas-east", node(2)));
    let (_, met) = meet(&one, &two, Some(3)).await;
    let refusal = met.expect_err("it is n1").to_string();
    assert!(refusal.ends_with("does not prove that it is n3 of this cluster"), "{refusal}");
    let server = member(&authority, "nas-east", Role::Server(ServerId::new(1)));
    assert!(meet(&server, &two, None).await.1.is_err(), "an SMB server is no node");
}

#[tokio::test]
async fn strangers_are_not_believed() {
    let (ours, theirs) = (authority(), authority());
    let (one, stranger) = (member(&ours, "nas-east", node(1)), member(&theirs, "nas-east", node(2)));
    let (roles, met) = meet(&one, &stranger, Some(1)).await;
    assert!(roles.is_err() && met.is_err(), "another authority");
    let neighbour = member(&ours, "nas-west", node(2));
    let (roles, met) = meet(&one, &neighbour, Some(1)).await;
    assert!(met.is_err() && roles.unwrap_or_default().is_empty(), "another cluster of the same authority");
}

#[tokio::test]
async fn a_certificate_that_has_ended_is_not_believed() {
    let authority = authority();
    let (one, folder) = (member(&authority, "nas-east", node(1)), tempfile::tempdir().expect("a folder"));
    issue(folder.path(), &authority, &[node(2).id("nas-east")], 2020);
    let ended = Tls::load(folder.path()).expect("it can be read");
    assert!(ended.expires() < std::time::SystemTime::now());
    let (roles, met) = meet(&one, &ended, Some(1)).await;
    assert!(roles.is_err() && met.is_err());
}

#[tokio::test(start_paused = true)]
async fn certificates_are_read_again_when_they_have_changed_and_make_sense() {
    let (authority, folder) = (authority(), tempfile::tempdir().expect("a folder"));
    issue(folder.path(), &authority, &[node(1).id("nas-east"), node(12).id("nas-east")], 4000);
    let tls = Tls::load(folder.path()).expect("it was just issued");
    let following = tokio::spawn(tls.clone().follow(node(1)));
    std::fs::write(folder.path().join("tls.crt"), "half a certif").expect("written");
    tokio::time::sleep(Duration::from_secs(11)).await;
    assert_eq!(tls.roles(), [node(1), node(12)], "nonsense changes nothing");
    issue(folder.path(), &authority, &[node(12).id("nas-east")], 4000);
    tokio::time::sleep(Duration::from_secs(11)).await;
    assert_eq!(tls.roles(), [node(1), node(12)], "nor does one for somebody else");
    issue(folder.path(), &authority, &[node(1).id("nas-east"), Role::Admin.id("nas-east")], 4000);
    tokio::time::sleep(Duration::from_secs(11)).await;
    assert_eq!(tls.roles(), [node(1), Role::Admin], "n12 has gone");
    following.abort();
}

#[test]
fn what_cannot_be_used_is_refused_by_name() {
    let (authority, folder) = (authority(), tempfile::tempdir().expect("a folder"));
    let refusal = |folder: &Path| Tls::load(folder).expect_err("it cannot be used").to_string();
    assert!(refusal(folder.path()).contains("ca.crt"), "there is none");
    issue(folder.path(), &authority, &["https://example.org".to_owned()], 4000);
    assert!(refusal(folder.path()).contains("it names no cluster role"));
    issue(folder.path(), &authority, &[node(1).id("one"), node(1).id("two")], 4000);
    assert!(refusal(folder.path()).contains("several clusters"));
    issue(folder.path(), &authority, &[node(1).id("one")], 4000);
    std::fs::write(folder.path().join("tls.key"), KeyPair::generate().expect("a key").serialize_pem()).expect("written");
    assert!(refusal(folder.path()).ends_with("tls.key: it is the key of another certificate than the one in tls.crt"));
    for (key, says) in [
        (P521, "Supported types are RSA of 2048 to 4096 bits, ECDSA on the curve P-256 or P-384, and Ed25519"),
        (&P521.replace("PRIVATE", "ENCRYPTED PRIVATE"), "the key is encrypted"),
        ("-----BEGIN CERTIFICATE-----", "but a certificate, which belongs into tls.crt"),
    ] {
        std::fs::write(folder.path().join("tls.key"), key).expect("written");
        assert!(refusal(folder.path()).contains(says), "{}", refusal(folder.path()));
    }
}

/// Editors put a mark before the text, and Windows ends lines otherwise.
#[test]
fn marks_of_editors_do_not_matter() {
    let (authority, folder) = (authority(), tempfile::tempdir().expect("a folder"));
    issue(folder.path(), &authority, &[node(1).id("nas-east")], 4000);
    for name in ["ca.crt", "tls.crt", "tls.key"] {
        let text = std::fs::read_to_string(folder.path().join(name)).expect("it was just issued");
        std::fs::write(folder.path().join(name), format!("\u{feff}{}", text.replace('\n', "\r\n"))).expect("written");
    }
    assert_eq!(Tls::load(folder.path()).expect("it is the same").disbelieved(), None);
}

#[test]
fn a_certificate_that_no_member_would_accept_is_explained() {
    let (ours, theirs, folder) = (authority(), authority(), tempfile::tempdir().expect("a folder"));
    let why = || Tls::load(folder.path()).expect("it can be read").disbelieved().expect("nobody believes it");
    issue(folder.path(), &ours, &[node(1).id("nas-east")], 2020);
    assert!(why().starts_with("it has expired"), "{}", why());
    issue(folder.path(), &ours, &[node(1).id("nas-east")], 4000);
    std::fs::write(folder.path().join("ca.crt"), &theirs.1).expect("written");
    assert!(why().starts_with("no authority in ca.crt has signed it"), "{}", why());
}

#[tokio::test(start_paused = true)]
async fn certificates_are_read_again_on_request() {
    let (authority, folder) = (authority(), tempfile::tempdir().expect("a folder"));
    issue(folder.path(), &authority, &[node(1).id("nas-east")], 4000);
    let tls = Tls::load(folder.path()).expect("it was just issued");
    let following = tokio::spawn(tls.clone().follow(node(1)));
    tokio::time::sleep(Duration::from_millis(1)).await;
    issue(folder.path(), &authority, &[node(1).id("nas-east"), Role::Admin.id("nas-east")], 4000);
    tls.look_now();
    tokio::time::sleep(Duration::from_millis(1)).await;
    assert_eq!(tls.roles(), [node(1), Role::Admin]);
    following.abort();
}

#[test]
fn a_role_has_one_name() {
    for role in [node(3), Role::Server(ServerId::new(4)), Role::Admin, Role::Viewer] {
        assert_eq!(Role::of(&role.id("nas-east")), Some(("nas-east", role)));
    }
    for id in [
        "spiffe://nas/node/n01",
        "spiffe://nas/node/3",
        "spiffe://NAS/admin",
        "spiffe:///admin",
        "spiffe://nas/admin/",
        "nas/admin",
    ] {
        assert_eq!(Role::of(id), None, "{id}");
    }
}
