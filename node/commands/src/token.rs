//! `tenure token`.

use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_common::exit::Failure;
use tenure_common::output::{self, Report};

use super::catalog::CHANGE_WITHIN;
use super::remote::{Remote, cluster};

/// A new join token.
#[derive(Serialize)]
struct NewToken {
    token: String,
}

impl Report for NewToken {
    /// Only the token, so that a script can pass it on.
    fn for_people(&self) -> String {
        self.token.clone()
    }
}

/// `tenure token`.
pub(crate) async fn run(remote: &Remote) -> Result<(), Failure> {
    let cluster = cluster(remote)?;
    let patient = cluster.clone().within(CHANGE_WITHIN);
    let token = cluster
        .repeating(|endpoint| patient.create_token(endpoint, pb::CreateTokenRequest {}))
        .await
        .map_err(Failure::unanswered)?
        .token;
    output::print(&NewToken { token }, remote.output)
}
