//! Compiles the protocol files. The compiler is a library, so that nobody needs protoc.

use std::error::Error;

const FILES: [&str; 20] = [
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
];

fn main() -> Result<(), Box<dyn Error>> {
    for file in FILES {
        println!("cargo:rerun-if-changed={file}");
    }
    let build = tonic_prost_build::configure().codec_path("crate::codec::Counted");
    // A later release can then add commands without breaking a program's `match`.
    let build = build.enum_attribute(".tenure.v1.ActionRequest.command", "#[non_exhaustive]");
    let build = build.boxed(".tenure.v1.ActionRequest.command.reclaim_open");
    build.emit_rerun_if_changed(false).compile_fds(protox::compile(FILES, ["proto"])?)?;
    Ok(())
}
