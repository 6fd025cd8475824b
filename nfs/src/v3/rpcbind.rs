//! Registers the node's programs with the host's rpcbind. All functions block.

use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use super::callback::{record_of, results_of, room_for};
use super::portmap::{Binding, DUMP, SET, UNSET};
use super::{Procedure, Program};
use crate::connection::LAST_FRAGMENT;
use crate::xdr::Reader;

/// rpcbind takes registrations only through this socket.
pub(super) const SOCKET: &str = "/run/rpcbind.sock";
const ANSWERED_WITHIN: Duration = Duration::from_secs(2);

struct Rpcbind(UnixStream);

impl Rpcbind {
    fn connect() -> io::Result<Rpcbind> {
        let stream = UnixStream::connect(SOCKET)?;
        stream.set_read_timeout(Some(ANSWERED_WITHIN))?;
        stream.set_write_timeout(Some(ANSWERED_WITHIN))?;
        Ok(Rpcbind(stream))
    }

    fn call(&mut self, number: u32, arguments: &[u8]) -> io::Result<Reader> {
        self.0.write_all(&record_of(Procedure { program: Program::Portmap, version: 3, number }, arguments))?;
        let mut reply = Vec::new();
        loop {
            let mut mark = [0; 4];
            self.0.read_exact(&mut mark)?;
            let mark = u32::from_be_bytes(mark);
            self.0.read_exact(room_for(&mut reply, mark)?)?;
            if mark & LAST_FRAGMENT != 0 {
                return results_of(reply);
            }
        }
    }

    fn bindings(&mut self) -> io::Result<Vec<Binding>> {
        let mut list = self.call(DUMP, &[])?;
        let mut bindings = Vec::new();
        while list.flag()? {
            bindings.push(Binding::decode(&mut list)?);
        }
        Ok(bindings)
    }

    /// False if rpcbind refuses the change.
    fn change(&mut self, procedure: u32, binding: &Binding) -> io::Result<bool> {
        let mut arguments = Vec::new();
        binding.encode(&mut arguments);
        Ok(self.call(procedure, &arguments)?.flag()?)
    }
}

/// Registers the programs that rpcbind lacks. Returns those that another server of the host has.
pub(super) fn register(listen: SocketAddr) -> io::Result<Vec<Program>> {
    let mut rpcbind = Rpcbind::connect()?;
    let known = rpcbind.bindings()?;
    let mut taken = Vec::new();
    for binding in Binding::all_of(listen).iter().filter(|binding| !known.contains(binding)) {
        if !rpcbind.change(SET, binding)? {
            taken.extend(Program::with_number(binding.program).filter(|program| !taken.contains(program)));
        }
    }
    Ok(taken)
}

/// Removes the node's own registrations, and leaves those of other servers.
pub(super) fn unregister(listen: SocketAddr) -> io::Result<()> {
    let mut rpcbind = Rpcbind::connect()?;
    let known = rpcbind.bindings()?;
    for binding in Binding::all_of(listen).iter().filter(|binding| known.contains(binding)) {
        rpcbind.change(UNSET, binding)?;
    }
    Ok(())
}
