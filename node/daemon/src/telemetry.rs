//! What a node tells of itself while it runs: log lines, to standard error, and traces, to a collector.

pub mod stderr;
#[cfg(feature = "opentelemetry")]
mod traces;

use std::sync::atomic::{AtomicBool, Ordering};

use tenure_common::config::{Config, LogFormat, log_filter};
use tenure_common::exit::Failure;
use tracing_subscriber::fmt::format::FmtSpan;
use tracing_subscriber::prelude::*;
use tracing_subscriber::{EnvFilter, Registry};

/// Libraries that would drown what the node has to say, openraft by a warning for each heartbeat to a node that is down. A filter that
/// names one of them overrides this.
const QUIET: &str = "openraft=error,sled=warn,h2=warn,hyper=warn,tower=warn,tonic=warn,opentelemetry=error";

/// No filter hides the audit lines of shares, or that lines are missing.
const ALWAYS: &str = "tenure_daemon::telemetry::stderr=warn,share_audit=info";

static STOPPING: AtomicBool = AtomicBool::new(false);

/// Says that the node stops in order.
pub(crate) fn note_stop() {
    STOPPING.store(true, Ordering::Relaxed);
}

/// True for the error that openraft logs for each message of a peer that arrives after it has stopped. The node logs a failed stop by itself.
fn is_noise_of_stop(event: &tracing::Metadata<'_>) -> bool {
    STOPPING.load(Ordering::Relaxed)
        && *event.level() == tracing::Level::ERROR
        && event.target().split("::").take(2).eq(["openraft", "raft"])
}

/// Keeps the traces going. Dropped, it sends what it has.
#[derive(Default)]
pub(crate) struct Telemetry {
    #[cfg(feature = "opentelemetry")]
    _traces: Option<traces::Sending>,
}

/// Starts logging and, if there is a collector, tracing. Within the runtime that the traces are sent from.
pub(crate) fn start(config: &Config) -> Result<Telemetry, Failure> {
    let filter = &config.log_filter;
    let filter = EnvFilter::builder().parse(format!("{QUIET},{ALWAYS},{}", log_filter::with_aliases(filter))).map_err(|error| {
        Failure::Usage(format!("log.filter ({filter}) is not a valid filter: {error}; write as in \"info\" or \"warn,raft=debug\""))
    })?;
    let lines =
        tracing_subscriber::fmt::layer().with_writer(stderr::Lines(Some(stderr::Log::Node))).with_span_events(FmtSpan::NONE);
    let lines = match config.log_format {
        LogFormat::Text => lines.with_ansi(std::io::IsTerminal::is_terminal(&std::io::stderr())).boxed(),
        LogFormat::Json => lines.json().flatten_event(true).boxed(),
    };
    let lines = Registry::default().with(lines.with_filter(filter));
    let Some(traces) = &config.traces else {
        lines.init();
        return Ok(Telemetry::default());
    };
    #[cfg(feature = "opentelemetry")]
    {
        let (steps, sending) = traces::start(traces, config.node)?;
        lines.with(steps).init();
        Ok(Telemetry { _traces: Some(sending) })
    }
    #[cfg(not(feature = "opentelemetry"))]
    Err(untraced(traces))
}

/// Why this build can not send traces where they are wanted, if it can not.
pub(crate) fn obstacle(config: &Config) -> Option<Failure> {
    config.traces.as_ref().filter(|_| cfg!(not(feature = "opentelemetry"))).map(untraced)
}

fn untraced(traces: &tenure_common::config::Traces) -> Failure {
    Failure::Usage(format!(
        "traces.collector ({}) is set, and this build has no OpenTelemetry: build it with --features opentelemetry",
        traces.collector
    ))
}
