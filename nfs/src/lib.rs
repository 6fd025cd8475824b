//! The server of a node for NFS 4.1 and 4.2 (RFC 8881, RFC 7862), over TCP with AUTH_SYS or
//! Kerberos. It is a second front end on the file service. The module `v3` adds NFS 3.
//!
//! | state | where it is | after a failover |
//! | --- | --- | --- |
//! | sessions and their reply caches | the node's memory | the client gets BADSESSION, and makes a new session |
//! | Kerberos contexts | the node's memory | the client shows each user's ticket again |
//! | opens, locks and delegations | the lease table | the next node takes them over when the client makes that session |
//! | changes of names whose reply may be lost | the lease table | the next node answers the repeated request with success |
//! | the file behind a handle | the share | any node finds it by its id |
//!
//! Operators use it through the program `tenure`. This is no stable API.

mod access;
mod attributes;
mod audit;
mod callback;
mod client;
mod compound;
mod connection;
mod credential;
mod decode;
mod delegation;
mod demo;
mod entries;
mod exports;
mod gss;
mod handle;
mod host_changes;
mod life;
mod listed_names;
mod listing;
mod lock_wait;
mod namespace;
mod old_clients;
mod onc;
mod op;
mod open_files;
mod recall;
mod repeats;
mod request;
mod rights;
mod roaming;
mod server;
mod session;
mod state;
mod status;
mod v3;
mod xdr;

pub use demo::DemoClient;
pub use gss::fuzz::fuzz_gss;
pub use open_files::ListedOpen;
pub use server::NodeSettings;
pub use server::{Clients, Config, NfsServer};

/// The fuzz target: decodes a record as the server does. Returns the number of valid operations.
pub fn fuzz(record: &[u8]) -> usize {
    let mut reader = xdr::Reader::new(bytes::Bytes::copy_from_slice(record));
    let Some(Ok(call)) = onc::Call::decode(&mut reader) else { return 0 };
    match call.of_v3 {
        Some(procedure) => v3::Operation::decode(procedure, &mut reader).is_ok().into(),
        None => count_operations(&mut reader),
    }
}

fn count_operations(reader: &mut xdr::Reader) -> usize {
    let Ok(head) = decode::Head::decode(reader) else { return 0 };
    (0..head.count).map_while(|_| decode::Operation::decode(op::Op::of(reader.u32().ok()?, 2), reader).ok()).count()
}

#[cfg(test)]
mod tests {
    use fuzz_input::{Shown, corpus, random};

    #[test]
    fn the_decoder_takes_the_corpus_and_survives_input_like_it() {
        let corpus = corpus("nfs");
        assert!(corpus.iter().all(|record| super::fuzz(record) > 0) && !corpus.is_empty());
        for input in random(&corpus, 5000) {
            let _shown = Shown(&input);
            super::fuzz(&input);
        }
    }

    #[test]
    fn rpcsec_gss_takes_the_corpus_and_survives_input_like_it() {
        let corpus = corpus("gss");
        assert!(corpus.iter().all(|calls| super::fuzz_gss(calls) > 0) && !corpus.is_empty());
        for input in random(&corpus, 300) {
            let _shown = Shown(&input);
            super::fuzz_gss(&input);
        }
    }
}
