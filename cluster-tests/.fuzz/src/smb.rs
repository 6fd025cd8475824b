//! The front end.

#[path = "../../../smb/tests/hostile/connection.rs"]
mod connecting;
#[path = "../../../smb/tests/hostile/frames.rs"]
mod framing;
#[path = "../../../smb/tests/hostile/reading.rs"]
mod reading;
#[path = "../../../smb/tests/hostile/stage.rs"]
mod stage;

use ::smb_wire::wire;
use tokio::sync::Mutex;

use super::runtime::runtime;

/// Runs one input of the target `frames`.
pub fn frames(data: &[u8]) {
    framing::run(data);
}

/// Runs that one server serves. What the log of its node keeps grows meanwhile.
const RUNS_MAX: usize = 1000;

/// Runs one input of the target `connection`.
pub fn connection(data: &[u8]) {
    static STAGE: Mutex<Option<(stage::Stage, usize)>> = Mutex::const_new(None);
    runtime().block_on(async {
        let mut stage = STAGE.lock().await;
        if stage.as_ref().is_none_or(|(_, runs)| *runs >= RUNS_MAX) {
            if let Some((old, _)) = stage.take() {
                old.strike().await;
            }
            *stage = Some((stage::Stage::set(::smb::Limits::default()).await, 0));
        }
        let (stage, runs) = stage.as_mut().expect("it was set just now");
        *runs += 1;
        connecting::run(stage, data).await;
    });
}
