//! Every call and every role: what is not in the table is refused.

use std::collections::BTreeSet;

use lease::ServerId;
use prost::Message as _;
use raft::types::NodeId;

use super::{Access, Activity, Caller, Listener, Role};

/// Who may make which call.
const TABLE: &str = "
    grpc.health.v1.Health/Check                            node server admin viewer
    grpc.health.v1.Health/List                             node server admin viewer
    grpc.health.v1.Health/Watch                            node server admin viewer
    grpc.reflection.v1.ServerReflection/ServerReflectionInfo node server admin viewer
    tenure.peer.v1.PeerService/Append                      node
    tenure.peer.v1.PeerService/Call                        node
    tenure.peer.v1.PeerService/Forward                     node
    tenure.peer.v1.PeerService/Snapshot                    node
    tenure.v1.AdminService/AddMember                       admin
    tenure.v1.AdminService/BreakLease                      admin
    tenure.v1.AdminService/BreakNode                       admin
    tenure.v1.AdminService/DrainNode                       node admin
    tenure.v1.AdminService/EvictClient                     admin
    tenure.v1.AdminService/GetLease                        admin viewer
    tenure.v1.AdminService/ListClients                     admin viewer
    tenure.v1.AdminService/ListContendedFiles              admin viewer
    tenure.v1.AdminService/ListLeases                      admin viewer
    tenure.v1.AdminService/ListLocks                       admin viewer
    tenure.v1.AdminService/ListServers                     admin viewer
    tenure.v1.AdminService/LookUpSids                      admin viewer
    tenure.v1.AdminService/MoveAddress                     admin
    tenure.v1.AdminService/ProbePeers                      admin viewer
    tenure.v1.AdminService/ProbeShare                      node
    tenure.v1.AdminService/PromoteMember                   admin
    tenure.v1.AdminService/RemoveMember                    admin
    tenure.v1.AdminService/ReportConnections               node
    tenure.v1.AdminService/ReportDeath                     node
    tenure.v1.AdminService/SaveSnapshot                    admin
    tenure.v1.AdminService/StateHash                       admin viewer
    tenure.v1.AdminService/Status                          node server admin viewer
    tenure.v1.AdminService/TransferLeadership              admin
    tenure.v1.AdminService/WatchEvents                     admin viewer
    tenure.v1.AdminService/WhoHasFile                      admin viewer
    tenure.v1.BudgetService/ReportTableUse                 node
    tenure.v1.CatalogService/ChangeCatalog                 admin
    tenure.v1.CatalogService/CreateToken                   admin
    tenure.v1.CatalogService/ExportCatalog                 admin viewer
    tenure.v1.CatalogService/GetBackupKey                  admin
    tenure.v1.CatalogService/ReadCatalog                   admin viewer
    tenure.v1.CertificateService/ListCertificates          admin viewer
    tenure.v1.CertificateService/RevokeCertificate         admin
    tenure.v1.CertificateService/RotateAuthority           admin
    tenure.v1.ChangeService/AwaitChanges                   node
    tenure.v1.ConsoleService/*                             node
    tenure.v1.DomainService/ChangeAccountPassword          admin
    tenure.v1.DomainService/DescribeDomain                 node admin viewer
    tenure.v1.DomainService/JoinDomain                     admin
    tenure.v1.DomainService/LookUpIds                      node admin viewer
    tenure.v1.FenceService/AwaitCalls                      node
    tenure.v1.FenceService/ConfirmFence                    admin
    tenure.v1.FenceService/DescribeFencing                 node admin viewer
    tenure.v1.FenceService/TestFence                       admin
    tenure.v1.FileServerService/CloseOpen                  admin
    tenure.v1.FileServerService/DescribeFileServer         node admin viewer
    tenure.v1.FileServerService/ListSessions               node admin viewer
    tenure.v1.FileServerService/TakeSnapshot               admin
    tenure.v1.FileService/FindFile                         node admin viewer
    tenure.v1.IntentService/*                              node server
    tenure.v1.ActionService/*                              node server
    tenure.v1.LeaseService/*                               node server
    tenure.v1.ManagementService/DeleteShareSnapshot        admin
    tenure.v1.ManagementService/DescribeWebAdmin           node admin viewer
    tenure.v1.ManagementService/EndUserSessions            admin
    tenure.v1.ManagementService/ListOpenFiles              node admin viewer
    tenure.v1.ManagementService/ListShareSnapshots         node admin viewer
    tenure.v1.ManagementService/ListShareUsage             node admin viewer
    tenure.v1.ManagementService/SetWebAdmin                admin
    tenure.v1.ManagementService/SummarizeShares            node admin viewer
    tenure.v1.HelpDeskService/ChangeOwnPassword            admin viewer
    tenure.v1.HelpDeskService/CreateShare                  admin
    tenure.v1.HelpDeskService/ExplainAccess                node admin viewer
    tenure.v1.HelpDeskService/ReadSpaceUse                 node admin viewer
    tenure.v1.HelpDeskService/ReadTrafficHistory           node admin viewer
    tenure.v1.HelpDeskService/RestoreFile                  admin
    tenure.v1.HelpDeskService/SearchAudit                  node admin viewer
    tenure.v1.HelpDeskService/SearchOpenFiles              node admin viewer
    tenure.v1.HelpDeskService/SearchVersions               node admin viewer
    tenure.v1.NodeTaskService/RunTask                      node
    tenure.v1.MemberService/*                              node
    tenure.v1.MembershipService/SetMemberAddress           admin
    tenure.v1.NetlogonService/AskLeader                    node
    tenure.v1.TrustService/TranslateAccounts               node
    tenure.v1.PlanService/ChangeWithPlan                   admin
    tenure.v1.PlanService/ListCatalogChanges               admin viewer
    tenure.v1.RateService/ReportRates                      node
    tenure.v1.ShareService/CompareUsers                    node
    tenure.v1.ShareService/DescribeShares                  admin viewer
    tenure.v1.ShareService/TakeProbeTurn                   node
    tenure.v1.StorageService/*                             node
    tenure.v1.TrafficService/ListClientTraffic             node admin viewer
    tenure.v1.TrafficService/ListSessionTraffic            node admin viewer
";

/// Every call that a node serves, as `service/call`.
fn calls() -> BTreeSet<String> {
    let of = |descriptors: &[u8]| prost_types::FileDescriptorSet::decode(descriptors).expect("they are generated");
    let reflection = "grpc.reflection.v1.ServerReflection/ServerReflectionInfo".to_owned();
    [of(crate::proto::DESCRIPTORS), of(tonic_health::pb::FILE_DESCRIPTOR_SET)]
        .into_iter()
        .flat_map(|set| set.file)
        .flat_map(|file| {
            let package = file.package().to_owned();
            file.service.into_iter().flat_map(move |service| {
                let name = format!("{package}.{}", service.name());
                service.method.into_iter().map(move |method| format!("{name}/{}", method.name())).collect::<Vec<_>>()
            })
        })
        .chain([reflection])
        .collect()
}

fn allowed(call: &str) -> Vec<&'static str> {
    let line = TABLE.lines().map(str::split_whitespace).find_map(|mut words| {
        let pattern = words.next()?;
        let matches = pattern == call || pattern.strip_suffix('*').is_some_and(|service| call.starts_with(service));
        matches.then(|| words.collect())
    });
    line.unwrap_or_else(|| panic!("{call} is not in the table: who may make it?"))
}

fn may(listener: Listener, roles: Option<&[Role]>, call: &str) -> bool {
    let caller = Caller { roles: roles.map(Into::into), ..Caller::default() };
    Access { listener, activity: Activity::default() }.check(&caller, &format!("/{call}")).is_ok()
}

const ROLES: [(&str, Role); 4] = [
    ("node", Role::Node(NodeId::new(1))),
    ("server", Role::Server(ServerId::new(1))),
    ("admin", Role::Admin),
    ("viewer", Role::Viewer),
];

#[test]
fn each_role_may_make_its_calls_and_no_others() {
    let calls = calls();
    assert!(calls.len() > 40, "{}", calls.len());
    for call in &calls {
        let expected = allowed(call);
        for (name, role) in ROLES {
            assert_eq!(may(Listener::Only, Some(&[role]), call), expected.contains(&name), "{name} calls {call}");
        }
        let all = ROLES.map(|(_, role)| role);
        assert!(may(Listener::Only, Some(&all), call), "somebody may make {call}");
        assert!(may(Listener::Only, None, call), "without TLS nobody is asked who he is");
        let (health, nobody) = (call.starts_with("grpc."), may(Listener::Only, Some(&[]), call));
        assert!(!nobody, "a certificate of nobody: {call}, {health}");
    }
}

#[test]
fn what_is_not_known_is_refused() {
    for call in ["tenure.v1.AdminService/FormatDisk", "tenure.v2.LeaseService/Open", "nothing"] {
        assert!(!may(Listener::Only, Some(&ROLES.map(|(_, role)| role)), call), "{call}");
    }
}

#[test]
fn beside_a_listener_of_operators_the_other_one_changes_nothing_for_them() {
    for call in calls() {
        let (members, operators) = (may(Listener::Members, None, &call), may(Listener::Operators, None, &call));
        let (service, verb) = call.split_once('/').expect("a service and a call");
        let looks = super::looks(verb) || super::is_of_nodes(verb);
        match service {
            "tenure.v1.AdminService"
            | "tenure.v1.CatalogService"
            | "tenure.v1.CertificateService"
            | "tenure.v1.DomainService"
            | "tenure.v1.FenceService"
            | "tenure.v1.MembershipService"
            | "tenure.v1.HelpDeskService"
            | "tenure.v1.PlanService"
            | "tenure.v1.TrafficService"
            | "tenure.v1.ManagementService"
            | "tenure.v1.FileServerService" => {
                assert!(operators && members == looks, "{call}");
            }
            "tenure.v1.LeaseService"
            | "tenure.v1.IntentService"
            | "tenure.v1.ActionService"
            | "tenure.v1.MemberService"
            | "tenure.v1.RateService"
            | "tenure.v1.BudgetService"
            | "tenure.v1.TrustService"
            | "tenure.v1.StorageService"
            | "tenure.v1.ChangeService"
            | "tenure.v1.ConsoleService"
            | "tenure.v1.NodeTaskService"
            | "tenure.v1.NetlogonService"
            | "tenure.peer.v1.PeerService" => {
                assert!(members && !operators, "{call}");
            }
            _ => assert!(members && operators, "{call}"),
        }
    }
}
