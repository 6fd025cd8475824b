//! The fuzz target for PDUs and the arguments of calls. It leaves out `srvsvc`, which needs a running server.

use std::sync::{Arc, LazyLock};

use bytes::BytesMut;
use futures::FutureExt as _;
use identity::fuzz::parts;
use identity::ndr::{Handle, Reader};
use identity::{Token, fuzz as issue};

use super::association::{Association, Call, Received, SMALL_ARGUMENT_BYTES_MAX};
use super::lsa::Policies;
use super::witness::{GroupId, Registered};
use super::{Answer, Fault, Interface, Witness, pdu, tcp, workstation};
use crate::config::Config;

/// A server in a domain that knows no user of a file.
pub(super) static IN_DOMAIN: LazyLock<Arc<Config>> =
    LazyLock::new(|| Arc::new(Config { domain: Some(issue::domain()), ..Config::new(([127, 0, 0, 1], 0).into()) }));

const INTERFACES: &[Interface] =
    &[Interface::Mapper, Interface::Management, Interface::Witness, Interface::Lsa, Interface::Wkssvc, Interface::Dssetup];

impl Association {
    /// Takes a PDU on a server that asks no domain controller.
    pub(super) fn receive_now(&mut self, bytes: Vec<u8>) -> Option<Received> {
        self.receive(bytes).now_or_never().expect("no logon has to wait")
    }
}

/// Runs one input, whose parts are what a client sends on one connection. Returns the number of calls that got results.
///
/// # Panics
/// If the server sends a damaged PDU, or takes a client without a ticket for a user.
pub fn dcerpc(input: &[u8]) -> usize {
    let mut association = Association::new(Arc::clone(&IN_DOMAIN), String::new(), INTERFACES, SMALL_ARGUMENT_BYTES_MAX);
    let witness = Witness::new([127, 0, 0, 1].into(), "nas".to_owned());
    let (mut policies, mut stream, mut has_ticket, mut answered) = (Policies::default(), BytesMut::new(), false, 0);
    for (kind, part) in parts(input) {
        // The kinds below 0x80 are types of PDU. They get a right header, and from 0x40 on a ticket.
        let token = if kind >> 6 == 1 { issue::token(1, 0, true) } else { Vec::new() };
        has_ticket |= !token.is_empty();
        let framed = [pdu::encode(kind & 0x3f, pdu::WHOLE, 1, part, token.len()), token].concat();
        stream.extend_from_slice(if kind < 0x80 { &framed } else { part });
        while let Some(bytes) = pdu::split_off(&mut stream) {
            let replies = match association.receive_now(bytes) {
                None => return answered,
                Some(Received::Nothing) => Vec::new(),
                Some(Received::Reply(reply)) => vec![reply],
                Some(Received::Call(mut call)) => {
                    let answer = answer(&mut call, &witness, &mut policies).now_or_never().expect("no call has to wait");
                    answered += usize::from(answer.is_ok());
                    association.respond(&call, answer)
                }
            };
            for reply in replies {
                assert_eq!(pdu::split_off(&mut reply[..].into()), Some(reply), "a PDU states a wrong length");
            }
            assert!(has_ticket || !association.is_protected(), "a user has logged on without a ticket");
        }
    }
    answered
}

async fn answer(call: &mut Call, witness: &Witness, policies: &mut Policies) -> Answer {
    let (config, token) = (&IN_DOMAIN, Token::anonymous());
    if call.interface == Some(Interface::Lsa) && call.arguments.starts_with(&[0xff; size_of::<Handle>()]) {
        // No input can guess a handle, so these bytes stand for a new one.
        let opened = policies.answer(config, &token, 6, &mut Reader::new(&[])).await?;
        call.arguments.splice(..size_of::<Handle>(), opened.0.into_iter().take(size_of::<Handle>()));
    }
    let arguments = &mut Reader::new(&call.arguments);
    match call.interface {
        Some(Interface::Lsa) => policies.answer(config, &token, call.operation, arguments).await,
        Some(Interface::Wkssvc) => workstation::names(config, arguments).ok_or(Fault::BadArguments),
        Some(Interface::Dssetup) => workstation::role(config, arguments).await.ok_or(Fault::BadArguments),
        _ => {
            tcp::answer(call, 7135, witness, Some(&Registered::new(witness, GroupId { client: [127, 0, 0, 1].into(), number: 1 })))
                .await
        }
    }
}
