//! Requests as traces of OpenTelemetry, from the command of an SMB client to the lease tables of all nodes.
//!
//! Nodes tell each other nothing for it: the ids of a trace and of its spans follow from the name of the request, which everybody knows who has to
//! do with it.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use opentelemetry::trace::{SpanContext, SpanId, SpanKind, Status, TraceFlags, TraceId, TraceState};
use opentelemetry::{InstrumentationScope, KeyValue};
use opentelemetry_otlp::{SpanExporter, WithExportConfig as _};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{BatchSpanProcessor, SpanData, SpanEvents, SpanLinks, SpanProcessor as _};
use raft::trace::{REQUEST, TARGET};
use raft::types::NodeId;
use tenure_common::config::Traces;
use tenure_common::exit::Failure;
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::Context;
use tracing_subscriber::registry::LookupSpan;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

/// How long a node that stops tries to send the last spans.
const SEND_LAST: Duration = Duration::from_secs(2);

/// Sends spans until it is dropped, and then those that are left.
pub(super) struct Sending(Arc<BatchSpanProcessor>);

impl Drop for Sending {
    fn drop(&mut self) {
        if let Err(error) = self.0.shutdown_with_timeout(SEND_LAST) {
            tracing::debug!(%error, "the last traces were not sent");
        }
    }
}

/// Starts sending to a collector, which need not be there yet.
pub(super) fn start<S>(traces: &Traces, node: NodeId) -> Result<(impl Layer<S> + use<S>, Sending), Failure>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
{
    let Traces { collector, one_in } = traces;
    let exporter = SpanExporter::builder()
        .with_tonic()
        .with_endpoint(collector)
        .build()
        .map_err(|error| Failure::Usage(format!("traces.collector ({collector}) can not be used: {error}")))?;
    let mut spans = BatchSpanProcessor::builder(exporter).build();
    let (version, node) = (env!("CARGO_PKG_VERSION"), node.to_string());
    let service = [KeyValue::new("service.version", version), KeyValue::new("service.instance.id", node)];
    spans.set_resource(&Resource::builder().with_service_name("tenure").with_attributes(service).build());
    let spans = Arc::new(spans);
    let steps = Steps {
        spans: Arc::clone(&spans),
        scope: InstrumentationScope::builder("tenure").build(),
        one_in: u128::from(one_in.get()),
    };
    Ok((steps.with_filter(Targets::new().with_target(TARGET, Level::TRACE)), Sending(spans)))
}

/// Makes spans of what requests go through.
struct Steps {
    spans: Arc<BatchSpanProcessor>,
    scope: InstrumentationScope,
    one_in: u128,
}

/// The fields of an event or a span: a request's step and how long it took, or what a client asks for.
#[derive(Default)]
struct Fields {
    name: String,
    request: String,
    index: Option<i64>,
    took: Duration,
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        match field.name() {
            "name" => self.name = format!("{value:?}"),
            "request" => self.request = format!("{value:?}"),
            _ => {}
        }
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.record_debug(field, &format_args!("{value}"));
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        match field.name() {
            "index" => self.index = i64::try_from(value).ok(),
            "micros" => self.took = Duration::from_micros(value),
            _ => {}
        }
    }
}

/// A client's command that is being carried out, and the requests that were made for it.
struct Command {
    name: String,
    begun: SystemTime,
    requests: Vec<String>,
}

impl<S> Layer<S> for Steps
where
    S: Subscriber + for<'a> LookupSpan<'a>,
{
    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        let mut fields = Fields::default();
        attributes.record(&mut fields);
        if let Some(span) = context.span(id) {
            let command = Command { name: fields.name, begun: SystemTime::now(), requests: Vec::new() };
            span.extensions_mut().insert(command);
        }
    }

    fn on_event(&self, event: &Event<'_>, context: Context<'_, S>) {
        let mut step = Fields::default();
        event.record(&mut step);
        let Fields { name, request, index, took } = step;
        if !xxh3_128(request.as_bytes()).is_multiple_of(self.one_in) {
            return;
        }
        let asked = span_id(&request, REQUEST);
        let begun = SystemTime::now() - took;
        if name != REQUEST {
            let id = SpanId::from_bytes(rand::random());
            self.end(Part { request: &request, id, parent: asked, kind: SpanKind::Internal, name, begun, index });
            return;
        }
        let mut parent = SpanId::INVALID;
        if let Some(span) = context.event_span(event)
            && let Some(command) = span.extensions_mut().get_mut::<Command>()
        {
            parent = span_id(&request, &command.name);
            command.requests.push(request.clone());
        }
        self.end(Part { request: &request, id: asked, parent, kind: SpanKind::Client, name, begun, index });
    }

    fn on_close(&self, id: Id, context: Context<'_, S>) {
        let command = context.span(&id).and_then(|span| span.extensions_mut().remove::<Command>());
        let Some(Command { name, begun, requests }) = command else { return };
        // A command that needs several requests is in the trace of each.
        for request in &requests {
            let (id, name) = (span_id(request, &name), name.clone());
            self.end(Part { request, id, parent: SpanId::INVALID, kind: SpanKind::Server, name, begun, index: None });
        }
    }
}

/// A span that ends now.
struct Part<'a> {
    request: &'a str,
    id: SpanId,
    parent: SpanId,
    kind: SpanKind,
    name: String,
    begun: SystemTime,
    index: Option<i64>,
}

impl Steps {
    fn end(&self, part: Part<'_>) {
        let Part { request, id, parent, kind, name, begun, index } = part;
        let trace = TraceId::from_bytes(xxh3_128(request.as_bytes()).to_be_bytes());
        let index = index.map(|index| KeyValue::new("tenure.index", index));
        self.spans.on_end(SpanData {
            span_context: SpanContext::new(trace, id, TraceFlags::SAMPLED, false, TraceState::NONE),
            parent_span_id: parent,
            parent_span_is_remote: false,
            span_kind: kind,
            name: name.into(),
            start_time: begun,
            end_time: SystemTime::now(),
            attributes: [KeyValue::new("tenure.request", request.to_owned())].into_iter().chain(index).collect(),
            dropped_attributes_count: 0,
            events: SpanEvents::default(),
            links: SpanLinks::default(),
            status: Status::Unset,
            instrumentation_scope: self.scope.clone(),
        });
    }
}

/// The id of the span of this name in the trace of a request, for those that others refer to.
fn span_id(request: &str, name: &str) -> SpanId {
    SpanId::from_bytes(xxh3_64(format!("{request} {name}").as_bytes()).to_be_bytes())
}
