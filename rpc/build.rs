//! Compiles the protocol files. The compiler is a library, so that nobody needs protoc.

use std::error::Error;
use std::path::PathBuf;

use prost::Message as _;

/// Between nodes: the crate `tenure-sdk` has the others.
const PEER: &str = "proto/tenure/peer/v1/peer.proto";
const FILES: [&str; 21] = [
    "proto/tenure/v1/command.proto",
    "proto/tenure/v1/outcome.proto",
    "proto/tenure/v1/lease.proto",
    "proto/tenure/v1/intent.proto",
    "proto/tenure/v1/admin.proto",
    "proto/tenure/v1/catalog.proto",
    "proto/tenure/v1/fence.proto",
    "proto/tenure/v1/certificate.proto",
    "proto/tenure/v1/rate.proto",
    "proto/tenure/v1/budget.proto",
    "proto/tenure/v1/action.proto",
    "proto/tenure/v1/change.proto",
    "proto/tenure/v1/domain.proto",
    "proto/tenure/v1/console.proto",
    "proto/tenure/v1/membership.proto",
    "proto/tenure/v1/traffic.proto",
    "proto/tenure/v1/past.proto",
    "proto/tenure/v1/management.proto",
    "proto/tenure/v1/plan.proto",
    "proto/tenure/v1/help_desk.proto",
    PEER,
];

fn main() -> Result<(), Box<dyn Error>> {
    for file in FILES {
        println!("cargo:rerun-if-changed={file}");
    }
    let descriptors = protox::compile(FILES, ["proto"])?;
    let out = PathBuf::from(std::env::var("OUT_DIR")?).join("tenure.bin");
    std::fs::write(out, descriptors.encode_to_vec())?;
    // Peers exchange batches of log entries: as `Bytes` they are not copied on the way.
    let build = tonic_prost_build::configure().codec_path("tenure_sdk::codec::Counted");
    build.bytes(".tenure.peer.v1").emit_rerun_if_changed(false).compile_fds(protox::compile([PEER], ["proto"])?)?;
    Ok(())
}
