//! Controls that Samba's tests ask a server for, and no specification has. Only a server that was configured for tests knows them.

use std::io;
use std::sync::Arc;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;

use crate::request::Context;
use crate::wire::NtStatus;
use crate::wire::ioctl::{IoctlRequest, codes};

/// From here on whatever is told on this connection unasked counts as never acknowledged by the client's machine.
pub(super) fn lose_unacknowledged(context: &Context) -> Result<(), NtStatus> {
    if !context.life.config.test_controls {
        return Err(NtStatus::INVALID_DEVICE_REQUEST);
    }
    context.connection.lose_unacknowledged();
    Ok(())
}

/// Which node this is; to stop one, or to start it again. Who runs the tests does it: no process can kill itself as a power cut would.
pub(super) async fn nodes(context: &Context, request: &IoctlRequest<'_>) -> Result<Vec<u8>, NtStatus> {
    let life = &context.life;
    let runner = life.config.test_runner.as_ref().filter(|_| life.config.test_controls).ok_or(NtStatus::INVALID_DEVICE_REQUEST)?;
    if request.code == codes::TEST_GET_NODE {
        return u8::try_from(life.service.id().get()).map(|node| vec![node]).map_err(|_| NtStatus::NOT_SUPPORTED);
    }
    let &[node] = request.input else { return Err(NtStatus::INVALID_PARAMETER) };
    let failed = |error| {
        tracing::warn!(%error, "the request to the test runner to stop or start a node failed");
        NtStatus::UNSUCCESSFUL
    };
    let runner = UnixStream::connect(runner).await.map_err(failed)?;
    if request.code == codes::TEST_START_NODE {
        ask(runner, "start", node).await.map_err(failed)?;
        return Ok(Vec::new());
    }
    // The client is answered first, and ends its connection itself.
    let connection = Arc::clone(&context.connection);
    tokio::spawn(async move {
        connection.until_ended().await;
        ask(runner, "stop", node).await.map_err(failed)
    });
    Ok(Vec::new())
}

/// Says what is to be done with a node, and waits until it is.
async fn ask(mut runner: UnixStream, what: &str, node: u8) -> io::Result<()> {
    runner.write_all(format!("{what} {node}\n").as_bytes()).await?;
    runner.read_u8().await.map(drop)
}
