//! What is asked for as it should be, and is served, on a server that listens.

#[path = "served/access.rs"]
mod access;
#[path = "served/archive.rs"]
mod archive;
#[path = "served/asked.rs"]
mod asked;
#[path = "served/breaks.rs"]
mod breaks;
#[path = "served/client.rs"]
mod client;
#[path = "served/creates.rs"]
mod creates;
#[path = "served/files.rs"]
mod files;
#[path = "served/logon.rs"]
mod logon;
#[path = "served/opening.rs"]
mod opening;
#[expect(dead_code, reason = "shared with the tests of hostile clients, which use the rest")]
#[path = "hostile/peer.rs"]
mod peer;
#[path = "served/setting.rs"]
mod setting;
#[path = "served/shares.rs"]
mod shares;
#[path = "hostile/stage.rs"]
mod stage;
#[path = "served/stream_renames.rs"]
mod stream_renames;
#[path = "served/told.rs"]
mod told;
#[path = "served/windows.rs"]
mod windows;
