//! Calls of the services that a node's program implements: those of the catalog, the domain, certificates, fences and rate limits.

use futures::FutureExt as _;
use tokio::time::{Instant, sleep};
use tonic::Status;

use super::call::broke;
use super::{Admin, AdminError, Asked, RETRY_PAUSE};
use crate::limits::CATALOG_MESSAGE_BYTES_MAX;
use crate::proto::v1 as pb;
use crate::proto::v1::budget_service_client::BudgetServiceClient;
use crate::proto::v1::catalog_service_client::CatalogServiceClient;
use crate::proto::v1::certificate_service_client::CertificateServiceClient;
use crate::proto::v1::console_service_client::ConsoleServiceClient;
use crate::proto::v1::domain_service_client::DomainServiceClient;
use crate::proto::v1::fence_service_client::FenceServiceClient;
use crate::proto::v1::file_server_service_client::FileServerServiceClient;
use crate::proto::v1::help_desk_service_client::HelpDeskServiceClient;
use crate::proto::v1::management_service_client::ManagementServiceClient;
use crate::proto::v1::member_service_client::MemberServiceClient;
use crate::proto::v1::membership_service_client::MembershipServiceClient;
use crate::proto::v1::netlogon_service_client::NetlogonServiceClient;
use crate::proto::v1::node_task_service_client::NodeTaskServiceClient;
use crate::proto::v1::plan_service_client::PlanServiceClient;
use crate::proto::v1::rate_service_client::RateServiceClient;
use crate::proto::v1::storage_service_client::StorageServiceClient;
use crate::proto::v1::traffic_service_client::TrafficServiceClient;
use crate::proto::v1::trust_service_client::TrustServiceClient;
use crate::status::reason;

/// Defines methods that each make one call to one node.
macro_rules! calls {
    ($client:ident: $($(#[$doc:meta])* $call:ident($request:ident) -> $response:ident;)*) => {$(
        $(#[$doc])*
        pub fn $call<'a>(&'a self, endpoint: &'a str, request: pb::$request) -> Asked<'a, pb::$response> {
            self.on_channel(endpoint, move |channel| {
                async move { $client::new(channel).max_decoding_message_size(CATALOG_MESSAGE_BYTES_MAX).$call(request).await }.boxed()
            })
        }
    )*};
}

impl Admin {
    calls! { CatalogServiceClient:
        /// One page of the catalog's records.
        read_catalog(ReadCatalogRequest) -> ReadCatalogResponse;
        /// The catalog as TOML.
        export_catalog(ExportCatalogRequest) -> ExportCatalogResponse;
        /// Changes the catalog. A request with an id may be repeated.
        change_catalog(ChangeCatalogRequest) -> ChangeCatalogResponse;
        /// Makes a token for `tenure join`.
        create_token(CreateTokenRequest) -> CreateTokenResponse;
        /// The key of the catalog's backups.
        get_backup_key(GetBackupKeyRequest) -> GetBackupKeyResponse;
    }

    calls! { PlanServiceClient:
        /// Changes the catalog or undoes a change, and returns the plan.
        change_with_plan(ChangeWithPlanRequest) -> ChangeWithPlanResponse;
        /// The last changes of the catalog.
        list_catalog_changes(ListCatalogChangesRequest) -> ListCatalogChangesResponse;
    }

    calls! { HelpDeskServiceClient:
        /// Adds a share with the keys of a purpose, and makes its folder.
        create_share(CreateShareRequest) -> CreateShareResponse;
        /// Whether a user can read, write and delete a file, and what decides each.
        explain_access(ExplainAccessRequest) -> ExplainAccessResponse;
        /// One page of the open files whose path contains a text.
        search_open_files(SearchOpenFilesRequest) -> SearchOpenFilesResponse;
        /// One node's traffic of the last hour.
        read_traffic_history(ReadTrafficHistoryRequest) -> ReadTrafficHistoryResponse;
        /// One page of the versions in a share's recycle bins and snapshots.
        search_versions(SearchVersionsRequest) -> SearchVersionsResponse;
        /// Copies such a version back.
        restore_file(RestoreFileRequest) -> RestoreFileResponse;
        /// One page of the clients' changes.
        search_audit(SearchAuditRequest) -> SearchAuditResponse;
        /// A share's use by user and by top folder.
        read_space_use(ReadSpaceUseRequest) -> ReadSpaceUseResponse;
        /// Changes the password of a user who knows the present one.
        change_own_password(ChangeOwnPasswordRequest) -> ChangeOwnPasswordResponse;
    }

    calls! { FileServerServiceClient:
        /// The shares and the traffic of one node.
        describe_file_server(DescribeFileServerRequest) -> DescribeFileServerResponse;
        /// One page of one node's sessions.
        list_sessions(ListSessionsRequest) -> ListSessionsResponse;
        /// Closes an open of any node.
        close_open(CloseOpenRequest) -> CloseOpenResponse;
        /// Takes a snapshot of a share.
        take_snapshot(TakeSnapshotRequest) -> TakeSnapshotResponse;
    }

    calls! { ManagementServiceClient:
        /// The space and the connections of one node's shares.
        summarize_shares(SummarizeSharesRequest) -> SummarizeSharesResponse;
        /// One page of the use of a share, or of its homes.
        list_share_usage(ListShareUsageRequest) -> ListShareUsageResponse;
        /// The snapshots of a share.
        list_share_snapshots(ListShareSnapshotsRequest) -> ListShareSnapshotsResponse;
        /// Deletes a snapshot of a share.
        delete_share_snapshot(DeleteShareSnapshotRequest) -> DeleteShareSnapshotResponse;
        /// One page of the open files of all nodes.
        list_open_files(ListOpenFilesRequest) -> ListOpenFilesResponse;
        /// Ends a user's sessions on all nodes.
        end_user_sessions(EndUserSessionsRequest) -> EndUserSessionsResponse;
        /// Turns administration in the browser on or off.
        set_web_admin(SetWebAdminRequest) -> SetWebAdminResponse;
        /// Says whether one node serves administration in the browser.
        describe_web_admin(DescribeWebAdminRequest) -> DescribeWebAdminResponse;
    }

    calls! { NodeTaskServiceClient:
        /// Has one node do its part of a task. Only nodes may make this call.
        #[doc(hidden)]
        run_task(RunTaskRequest) -> RunTaskResponse;
    }

    calls! { TrafficServiceClient:
        /// The recent traffic and latency of one page of one node's sessions.
        list_session_traffic(ListSessionTrafficRequest) -> ListSessionTrafficResponse;
        /// One node's clients that have waited longest, by share.
        list_client_traffic(ListClientTrafficRequest) -> ListClientTrafficResponse;
    }

    calls! { MembershipServiceClient:
        /// Has the leader store a member's new address. It may be repeated.
        set_member_address(SetMemberAddressRequest) -> SetMemberAddressResponse;
    }

    calls! { MemberServiceClient:
        /// Has the leader enter orders in the log. Only nodes may call it.
        enter_orders(EnterOrdersRequest) -> EnterOrdersResponse;
        /// Asks whether one node can follow a change of the catalog. Only nodes may call it.
        check_change(CheckChangeRequest) -> CheckChangeResponse;
        /// Waits until one node follows a version of the catalog. Only nodes may call it.
        await_catalog(AwaitCatalogRequest) -> AwaitCatalogResponse;
        /// The records in one node's files. Only nodes may call it.
        read_node_files(ReadNodeFilesRequest) -> ReadNodeFilesResponse;
        /// Closes an open of one node. Only nodes may call it.
        close_own_open(CloseOwnOpenRequest) -> CloseOwnOpenResponse;
        /// Takes a snapshot on one node. Only nodes may call it.
        take_own_snapshot(TakeOwnSnapshotRequest) -> TakeOwnSnapshotResponse;
        /// Waits for the writes of one node. Only nodes may call it.
        await_writes(AwaitWritesRequest) -> AwaitWritesResponse;
    }

    calls! { FenceServiceClient:
        /// The protection of one node's shares, and the fences as it knows them.
        describe_fencing(DescribeFencingRequest) -> DescribeFencingResponse;
        /// Has the leader fence a node now.
        test_fence(TestFenceRequest) -> TestFenceResponse;
        /// Releases the files of a machine that is off.
        confirm_fence(ConfirmFenceRequest) -> ConfirmFenceResponse;
        /// Waits a moment for one node's calls to the storage. Only nodes may call it.
        await_calls(AwaitCallsRequest) -> AwaitCallsResponse;
    }

    calls! { StorageServiceClient:
        /// Asks one node to write and sync a file in a share.
        #[doc(hidden)]
        try_storage(TryStorageRequest) -> TryStorageResponse;
        /// Asks one node which of these daemons of Ceph it reaches.
        #[doc(hidden)]
        greet_ceph(GreetCephRequest) -> GreetCephResponse;
    }

    calls! { CertificateServiceClient:
        /// The authorities, the certificates of the machines, and the revoked ones.
        list_certificates(ListCertificatesRequest) -> ListCertificatesResponse;
        /// Revokes a key, or the certificates of a removed node.
        revoke_certificate(RevokeCertificateRequest) -> RevokeCertificateResponse;
        /// Has the nodes replace the cluster's authority.
        rotate_authority(RotateAuthorityRequest) -> RotateAuthorityResponse;
    }

    calls! { RateServiceClient:
        /// Returns one node's recent use of the shares' rate limits. Only nodes may call it.
        #[doc(hidden)]
        report_rates(ReportRatesRequest) -> ReportRatesResponse;
    }

    calls! { BudgetServiceClient:
        /// Returns one node's memory limit for the lease table, and its clients that use the most
        /// memory. Only nodes may make this call.
        #[doc(hidden)]
        report_table_use(ReportTableUseRequest) -> ReportTableUseResponse;
    }

    calls! { DomainServiceClient:
        /// The computer account, and whether a controller accepts it.
        describe_domain(DescribeDomainRequest) -> DescribeDomainResponse;
        /// Takes one step of a join.
        #[doc(hidden)]
        join_domain(JoinDomainRequest) -> JoinDomainResponse;
        /// Changes the password of the computer account. A request with an id may be repeated.
        change_account_password(ChangeAccountPasswordRequest) -> ChangeAccountPasswordResponse;
        /// The names, SIDs and Unix ids of accounts of the domain.
        look_up_ids(LookUpIdsRequest) -> LookUpIdsResponse;
    }

    /// Has the leader talk to a domain controller. Only nodes may call it.
    ///
    /// After [`AdminError::Unavailable`] no controller was asked, so a repeat cannot count a wrong password twice.
    #[doc(hidden)]
    pub fn ask_leader<'a>(&'a self, endpoint: &'a str, request: pb::AskLeaderRequest) -> Asked<'a, pb::AskLeaderResponse> {
        let unknown_if_broken = |status| if broke(&status) { Status::deadline_exceeded(reason(&status)) } else { status };
        self.on_channel(endpoint, move |channel| {
            async move { NetlogonServiceClient::new(channel).ask_leader(request).await.map_err(unknown_if_broken) }.boxed()
        })
    }

    calls! { TrustServiceClient:
        /// Has the leader look up accounts of trusted domains. Only nodes may call it.
        #[doc(hidden)]
        translate_accounts(TranslateAccountsRequest) -> TranslateAccountsResponse;
    }

    calls! { ConsoleServiceClient:
        /// One page of one node's open files. Only nodes may call it.
        #[doc(hidden)]
        list_own_opens(ListOwnOpensRequest) -> ListOwnOpensResponse;
        /// Ends sessions of one node. Only nodes may call it.
        #[doc(hidden)]
        end_own_sessions(EndOwnSessionsRequest) -> EndOwnSessionsResponse;
    }

    /// Makes a call at the best informed node, and again while no node can answer and this client's time lasts. The call has to be safe to repeat.
    pub fn repeating<'a, A: Send + 'a>(&'a self, call: impl Fn(&'a str) -> Asked<'a, A> + Send + 'a) -> Asked<'a, A> {
        async move {
            // A call may take longer than this client's time. The time for repeats counts from its first failure.
            let mut deadline = None;
            loop {
                let (place, _) = match self.newest().await {
                    // The node may have carried out the earlier attempt before it died.
                    Err(AdminError::Unavailable(why)) if deadline.is_some() => return Err(AdminError::Unknown(why)),
                    found => found?,
                };
                match call(&self.endpoints[place]).await {
                    Err(AdminError::Unavailable(_) | AdminError::Unknown(_))
                        if Instant::now() < *deadline.get_or_insert_with(|| Instant::now() + self.timeout) =>
                    {
                        sleep(RETRY_PAUSE).await;
                    }
                    answered => return answered,
                }
            }
        }
        .boxed()
    }
}
