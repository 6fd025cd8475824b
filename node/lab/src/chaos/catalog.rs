//! Changes the catalog all the time during the faults, and checks that each change is made whole or not at all, and stays.

use std::collections::BTreeSet;
use std::time::Duration;

use rpc::proto::v1::change_catalog_request::Change;
use tenure_catalog::Kind;
use tenure_common::catalog_client::make_change;
use tenure_common::catalog_client::read;
use tenure_common::exit::Failure;
use tenure_sdk::Admin;
use tokio_util::sync::CancellationToken;

/// The pause between two changes.
const PAUSE: Duration = Duration::from_millis(300);

/// Replaces the catalog's two groups again and again, until `over`. Returns the number of acknowledged changes, or the first violation.
pub(super) async fn churn(cluster: &Admin, over: &CancellationToken) -> Result<u64, String> {
    // The rounds that the catalog may show: the last acknowledged one, and those without an answer. 0 is the empty catalog.
    let (mut acknowledged, mut unknown, mut made) = (0, BTreeSet::new(), 0);
    for round in 1_u64.. {
        let document = format!("[[group]]\nname = \"a-{round}\"\n[[group]]\nname = \"b-{round}\"\n");
        match over.run_until_cancelled(make_change(cluster, Change::Document(document), false)).await {
            Some(Ok(_)) => (acknowledged, made) = (round, made + 1),
            Some(Err(Failure::Unavailable(_))) | None => drop(unknown.insert(round)),
            Some(Err(refusal)) => return Err(format!("the cluster has refused change {round} of the catalog: {refusal}")),
        }
        over.run_until_cancelled(tokio::time::sleep(PAUSE)).await;
        let is_last = over.is_cancelled();
        match read(cluster, Kind::Group, "").await {
            Ok(groups) => {
                let names: BTreeSet<String> = groups.into_iter().map(|(group, _)| group.name).collect();
                let of = |round: &u64| {
                    (*round > 0)
                        .then(|| ["a", "b"].map(|name| format!("{name}-{round}")))
                        .into_iter()
                        .flatten()
                        .collect::<BTreeSet<_>>()
                };
                if unknown.iter().chain([&acknowledged]).all(|round| of(round) != names) {
                    return Err(format!("the catalog has the groups {names:?} after change {acknowledged} was acknowledged"));
                }
            }
            Err(why) if is_last => return Err(format!("the catalog cannot be read after the last fault: {why}")),
            Err(_) => {}
        }
        if is_last {
            break;
        }
    }
    Ok(made)
}
