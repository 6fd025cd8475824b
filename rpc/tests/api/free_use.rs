//! Files that servers use without asking, through different nodes.

use std::time::Duration;

use lease::{Caching, OpenId, Operation, SessionId};
use rpc::proto::v1::FreeUseKind;
use tenure_sdk::Server;

use crate::support::{Cluster, client, connection, file, n, open, within};

const WRITE: Operation = Operation::Write { range: None };
const READ: Operation = Operation::Read { range: None };

/// An open of file 1 that caches nothing.
async fn seat(server: &Server, number: u64) -> (SessionId, OpenId) {
    let session = server.start_session(client(u128::from(number)), connection(number)).await.expect("a session");
    let mut asked = open(session, 1, 1, Caching::None);
    asked.lease = None;
    (session, server.open(asked).await.expect("opened").open)
}

/// Asks about writes until the server need not any more.
async fn is_free(server: &Server, (session, open): (SessionId, OpenId)) {
    within("free use", async {
        while server.uses_freely(open, &WRITE).is_none() {
            server.operate(session, open, &WRITE).await.expect("nobody is in the way");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn servers_write_without_asking_until_somebody_caches_the_file() {
    let cluster = Cluster::form(3).await;
    let (one, _one) = cluster.server(1, n(1)).await;
    let (two, _two) = cluster.server(2, n(2)).await;
    let (first, second) = (seat(&one, 1).await, seat(&two, 2).await);
    // Nobody caches anything, so both may write at once.
    is_free(&one, first).await;
    is_free(&two, second).await;
    let shown = cluster.admin().who_has(&file(1), false).await.expect("the cluster answers");
    assert!(shown.files[0].opens.iter().all(|open| open.free() == FreeUseKind::Write), "{shown:?}");
    assert!(one.uses_freely(first.1, &READ).is_some());

    let session = two.start_session(client(3), connection(3)).await.expect("a session");
    let leased = within("the grant", two.open(open(session, 1, 2, Caching::R))).await.expect("opened");
    assert_eq!(leased.lease.map(|lease| lease.state), Some(Caching::R));
    // The reader was granted its lease after the other server had heard that it has to ask.
    assert_eq!((one.uses_freely(first.1, &WRITE), two.uses_freely(second.1, &WRITE)), (None, None));
    one.operate(first.0, first.1, &WRITE).await.expect("the reader's lease is taken away");
    is_free(&one, first).await;
    cluster.assert_same_state().await;
}
