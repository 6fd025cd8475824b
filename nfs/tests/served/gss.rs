//! The client's side of RPCSEC_GSS (RFC 2203).
//!
//! The tokens of Kerberos come from the server's own library. The system test `domain/nfs` checks
//! those against Linux.

use std::cell::Cell;
use std::net::SocketAddr;
use std::rc::Rc;

use identity::fuzz::{client_key, token_of};

use crate::client::{Connection, NFS_PROGRAM};
use crate::xdr::{Reader, Xdr, xdr};

pub(crate) const RPCSEC_GSS: u32 = 6;
/// The values of rpc_gss_proc_t.
pub(crate) const DATA: u32 = 0;
pub(crate) const DESTROY: u32 = 3;
/// The values of rpc_gss_service_t.
pub(crate) const KRB5: u32 = 1;
pub(crate) const KRB5I: u32 = 2;
pub(crate) const KRB5P: u32 = 3;

/// Clones share the sequence number.
#[derive(Debug, Clone)]
pub(crate) struct Context {
    handle: Vec<u8>,
    pub(crate) service: u32,
    pub(crate) window: u32,
    /// The number of the last call.
    pub(crate) number: Rc<Cell<u32>>,
}

impl Context {
    pub(crate) fn of(address: SocketAddr, user: &str, service: u32) -> Context {
        Context::create(address, &token_of(user, 600, true), service).expect("the ticket is accepted")
    }

    /// Shows a ticket on a connection of its own, as rpc.gssd does.
    pub(crate) fn create(address: SocketAddr, token: &[u8], service: u32) -> Option<Context> {
        let (mut connection, credential) = (Connection::to(address), xdr().words(&[1, 1, 0, 0, 0]));
        let call = xdr().words(&[1, 0, 2, NFS_PROGRAM, 4, 0, RPCSEC_GSS]).opaque(credential.0).words(&[0, 0]).opaque(token);
        let mut reply = connection.send_record(&call).and_then(|()| connection.read_record()).expect("a reply");
        assert_eq!(reply.words(), [1, 1, 0]);
        let (_flavor, verifier, _status, handle) = (reply.u32(), reply.opaque(), reply.u32(), reply.opaque());
        let [major, _minor, window] = reply.words();
        assert_eq!(client_key().verifies(&window.to_be_bytes(), &verifier), major == 0);
        (major == 0).then(|| Context { handle, service, window, number: Rc::default() })
    }

    /// The next call's header with its verifier.
    pub(crate) fn header(&self, xid: u32, procedure: u32) -> Xdr {
        self.number.set(self.number.get() + 1);
        let credential = xdr().words(&[1, procedure, self.number.get(), self.service]).opaque(&self.handle);
        let head = xdr().words(&[xid, 0, 2, NFS_PROGRAM, 4, (procedure == DATA).into(), RPCSEC_GSS]).opaque(credential.0);
        let signature = client_key().sign(&head.0);
        head.u32(RPCSEC_GSS).opaque(signature)
    }

    /// The body for the last header.
    pub(crate) fn protect(&self, arguments: &Xdr) -> Xdr {
        let numbered = xdr().u32(self.number.get()).then(arguments).0;
        match self.service {
            KRB5I => xdr().opaque(&numbered).opaque(client_key().sign(&numbered)),
            KRB5P => xdr().opaque(client_key().seal(&numbered)),
            _ => arguments.clone(),
        }
    }

    /// Checks the reply to the last call, and returns it as AUTH_SYS would have it.
    pub(crate) fn unprotect(&self, mut reply: Reader) -> Reader {
        let ([xid, kind, denied, flavor], key) = (reply.words(), client_key());
        assert_eq!((denied, flavor), (0, RPCSEC_GSS));
        assert!(key.verifies(&self.number.get().to_be_bytes(), &reply.opaque()));
        let status = reply.u32();
        if status == 0 && self.service != KRB5 {
            let data = reply.opaque();
            assert!(self.service == KRB5P || key.verifies(&data, &reply.opaque()));
            reply = Reader(if self.service == KRB5P { key.unseal(&data).expect("a sealed reply") } else { data });
            assert_eq!(reply.u32(), self.number.get());
        }
        Reader(xdr().words(&[xid, kind, 0, 0, 0, status]).fixed(&reply.0).0)
    }
}
