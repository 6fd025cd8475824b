//! FSCTL_VALIDATE_NEGOTIATE_INFO: whether somebody has tampered with NEGOTIATE (MS-SMB2 3.3.5.15.12).

use lease::ClientGuid;

use crate::connection::Negotiated;
use crate::handler::negotiate;
use crate::request::Context;
use crate::wire::NtStatus;
use crate::wire::ioctl::{IoctlRequest, ValidateNegotiateRequest, ValidateNegotiateResponse};
use crate::wire::negotiate::{Capabilities, Dialect};

/// Says what the server has answered to NEGOTIATE, if the client has sent what the server has received. Else, and in 3.1.1 where nobody asks, there is somebody in between, and
/// the connection ends without another word.
pub(super) fn answer(context: &Context, request: &IoctlRequest<'_>) -> Result<Vec<u8>, NtStatus> {
    let connection = &context.connection;
    let negotiated = connection.negotiated().ok_or(NtStatus::INVALID_PARAMETER)?;
    let sent = ValidateNegotiateRequest::decode(request.input).ok().filter(|_| negotiated.dialect != Dialect::SMB_3_1_1);
    let fits = usize::try_from(request.max_output).is_ok_and(|max| max >= ValidateNegotiateResponse::LENGTH);
    if !fits || !sent.is_some_and(|sent| is_same(negotiated, &sent)) {
        tracing::warn!(connection = %connection.id, "VALIDATE_NEGOTIATE_INFO failed; dropping the connection");
        connection.end();
        return Err(NtStatus::ACCESS_DENIED);
    }
    let response = ValidateNegotiateResponse {
        capabilities: Capabilities::from_bits_retain(negotiated.capabilities),
        server_guid: context.life.identity.guid,
        security_mode: negotiate::security_mode(connection),
        dialect: negotiated.dialect,
    };
    let mut output = Vec::with_capacity(ValidateNegotiateResponse::LENGTH);
    response.encode(&mut output);
    Ok(output)
}

/// Whether the client has sent what NEGOTIATE was answered to.
fn is_same(negotiated: &Negotiated, sent: &ValidateNegotiateRequest) -> bool {
    if negotiated.client_dialects.is_empty() {
        // A NEGOTIATE of SMB 1 has settled on 2.0.2, and has none of the other fields. A client that knows a better dialect was downgraded.
        return negotiate::best(&sent.dialects) == Some(negotiated.dialect);
    }
    // Who said no name was given one, and does not know it.
    let is_nameless = negotiated.dialect == Dialect::SMB_2_0_2 && sent.client_guid == ClientGuid::default();
    sent.dialects == negotiated.client_dialects
        && (is_nameless || sent.client_guid == negotiated.client)
        && sent.capabilities.bits() == negotiated.client_capabilities
        && sent.security_mode.bits() == negotiated.client_security_mode
}

#[cfg(test)]
mod tests;
