//! `tenure user change-password`.

use std::io::IsTerminal as _;

use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_catalog::quoted;
use tenure_common::exit::Failure;
use tenure_common::output::{Report, print, some_of};

use super::{first_line, name_of, password};
use crate::catalog::{RecordOne, cluster_for_secrets};
use crate::share::STORAGE_WITHIN;

#[derive(Debug, Serialize)]
struct ChangedPassword {
    user: String,
    /// The nodes that have not confirmed the change.
    lagging: Vec<String>,
}

impl Report for ChangedPassword {
    fn for_people(&self) -> String {
        let done = format!("Changed the password of {}. The user's sessions stay open.", quoted(&self.user));
        if self.lagging.is_empty() {
            done
        } else {
            format!("{done} {} may take the old one for a few seconds.", some_of(&self.lagging))
        }
    }
}

pub(super) async fn change(asked: &RecordOne) -> Result<(), Failure> {
    let user = name_of(&asked.name).to_owned();
    let input = std::io::stdin();
    let present = if input.is_terminal() { rpassword::prompt_password("Present password: ") } else { first_line(input.lock()) };
    let present = present.map_err(|error| Failure::Usage(format!("cannot read the present password: {error}")))?;
    let request =
        pb::ChangeOwnPasswordRequest { new: password(&user)?, user: user.clone(), present, id: rand::random::<u64>().max(1) };

    let cluster = cluster_for_secrets(&asked.remote)?;
    let patient = cluster.clone().within(STORAGE_WITHIN);
    let changed = cluster.repeating(|endpoint| patient.change_own_password(endpoint, request.clone())).await?;
    print(&ChangedPassword { user, lagging: changed.lagging }, asked.remote.output)
}
