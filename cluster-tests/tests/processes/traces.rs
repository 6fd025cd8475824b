//! One trace of OpenTelemetry from the CREATE of a client to the lease tables of all nodes, as a collector gets it:
//! `cargo test -p cluster-tests --features opentelemetry --test processes traces`.

#![cfg(feature = "opentelemetry")]

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, ensure};
use cluster_tests::cluster::Options;
use cluster_tests::served::{PATIENCE, Served, opened};
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{TraceService, TraceServiceServer};
use opentelemetry_proto::tonic::collector::trace::v1::{ExportTraceServiceRequest, ExportTraceServiceResponse};
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::Span;
use smb::client::Handle;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::transport::Server;
use tonic::{Request, Response, Status};

/// What nodes send, with the name of the node.
struct Collector(mpsc::Sender<(String, Span)>);

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(&self, request: Request<ExportTraceServiceRequest>) -> Result<Response<ExportTraceServiceResponse>, Status> {
        for sent in request.into_inner().resource_spans {
            let attributes = sent.resource.unwrap_or_default().attributes;
            let node = attributes.into_iter().find(|attribute| attribute.key == "service.instance.id");
            let Some(Value::StringValue(node)) = node.and_then(|node| node.value?.value) else {
                return Err(Status::invalid_argument("which node is it?"));
            };
            for span in sent.scope_spans.into_iter().flat_map(|scope| scope.spans) {
                self.0.send((node.clone(), span)).await.ok();
            }
        }
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

/// The first trace that has these spans, each as often: its spans with the nodes that sent them.
async fn trace_with(spans: &mut mpsc::Receiver<(String, Span)>, names: &[(&str, usize)]) -> Result<Vec<(String, Span)>> {
    let mut traces: BTreeMap<Vec<u8>, Vec<(String, Span)>> = BTreeMap::new();
    while let Some((node, span)) = spans.recv().await {
        let trace = traces.entry(span.trace_id.clone()).or_default();
        trace.push((node, span));
        let count = |name: &str| trace.iter().filter(|(_, span)| span.name == name).count();
        if names.iter().all(|(name, times)| count(name) == *times) {
            return Ok(std::mem::take(trace));
        }
    }
    anyhow::bail!("the collector has ended")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trace_goes_from_create_to_the_lease_table_of_every_node() -> Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let extra = format!("traces = {{ collector = \"http://{}\" }}\n", listener.local_addr()?);
    let (sent, mut spans) = mpsc::channel(1024);
    let collector = Server::builder().add_service(TraceServiceServer::new(Collector(sent)));
    tokio::spawn(collector.serve_with_incoming(TcpListenerStream::new(listener)));

    let served = Served::start(Options { name: "traces".to_owned(), extra, ..Options::default() }).await?;
    let leader = served.cluster.leader().await?;
    let asked = (leader + 1) % 3;
    let mut client = served.client(asked, 1, None).await?;
    timeout(PATIENCE, opened(&mut client, "traced", 1, Handle::Plain)).await.context("an open hangs")??;

    let wanted = [("Create", 1), ("request", 1), ("commit", 1), ("apply", 3)];
    let trace = timeout(PATIENCE, trace_with(&mut spans, &wanted)).await.context("no such trace comes")??;
    let first = |name: &str| trace.iter().find(|(_, span)| span.name == name).with_context(|| format!("no {name}"));
    let node = |index: usize| format!("n{}", index + 1);
    let (create, request, commit) = (first("Create")?, first("request")?, first("commit")?);
    ensure!(create.0 == node(asked) && create.1.parent_span_id.is_empty(), "it begins where the client asks: {create:?}");
    ensure!(request.1.parent_span_id == create.1.span_id, "the request is made for the CREATE: {request:?}");
    ensure!(commit.0 == node(leader), "the leader enters it in the log: {commit:?}");
    let steps = trace.iter().filter(|(_, span)| !["Create", "request"].contains(&span.name.as_str()));
    for (node, step) in steps {
        ensure!(step.parent_span_id == request.1.span_id, "it belongs to the request on {node}: {step:?}");
    }
    let applied: BTreeSet<&str> = trace.iter().filter(|(_, span)| span.name == "apply").map(|(node, _)| node.as_str()).collect();
    ensure!(applied == BTreeSet::from(["n1", "n2", "n3"]), "each node carries it out: {applied:?}");
    served.cluster.done();
    Ok(())
}
