//! Tells the other nodes how much room this one has for the lease table (docs/limits.md).

use rpc::proto::v1 as pb;
use rpc::proto::v1::budget_service_server::BudgetService;
use tonic::{Request, Response};

use super::service::{Answer, Service};

#[tonic::async_trait]
impl BudgetService for Service {
    async fn report_table_use(&self, _: Request<pb::ReportTableUseRequest>) -> Answer<pb::ReportTableUseResponse> {
        // A node without an SMB server has the whole table too.
        let without_clients = || pb::ReportTableUseResponse { room_bytes: files::budget::table_room(), ..Default::default() };
        Ok(Response::new(self.0.front().map_or_else(without_clients, |front| front.shares.table_use())))
    }
}
