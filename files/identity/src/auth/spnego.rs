//! SPNEGO tokens (RFC 4178 section 4.2, MS-SPNG 2.2): DER in, DER out.

use der::asn1::{AnyRef, ContextSpecific, ObjectIdentifier, OctetStringRef};
use der::{Decode, Encode, Enumerated, ErrorKind, Header, Reader, Sequence, SliceReader, Tag, TagMode, TagNumber, Tagged};

use super::{AuthError, ntlm};
use crate::domain::Domain;

/// SPNEGO itself.
const SPNEGO: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.5.5.2");
/// NTLMSSP (MS-NLMP 1.9).
const NTLMSSP: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.4.1.311.2.2.10");
/// Kerberos as Windows names it, and as everyone else does (MS-SPNG 3.2.5).
const KERBEROS: [ObjectIdentifier; 2] =
    [ObjectIdentifier::new_unwrap("1.2.840.48018.1.2.2"), ObjectIdentifier::new_unwrap("1.2.840.113554.1.2.2")];
/// `InitialContextToken` (RFC 2743 section 3.1).
const INITIAL_CONTEXT: Tag = Tag::Application { constructed: true, number: TagNumber(0) };
/// The first byte of a client's first token, and of its further ones.
const INIT_START: u8 = 0x60;
const RESPONSE_START: u8 = 0xa1;
/// What every server says in the field that nobody reads (MS-SPNG 2.2.1).
const HINT: &[u8] = b"not_defined_in_RFC4178@please_ignore";
const SHORT: &str = "a token of ours is far below the limits of DER";

/// What a client begins with.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ClientToken<'a> {
    /// An NTLMSSP message with nothing around it.
    Ntlm(&'a [u8]),
    /// NegTokenInit.
    Init {
        /// The DER of its list of mechanisms.
        mechanisms: Vec<u8>,
        /// NTLMSSP is on the list.
        offers_ntlm: bool,
        /// NTLMSSP is what the token is for.
        first_is_ntlm: bool,
        /// The first message of the first mechanism.
        token: Option<&'a [u8]>,
    },
}

/// What a client goes on with: NegTokenResp.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ClientResponse<'a> {
    pub(super) token: Option<&'a [u8]>,
    pub(super) mechanisms_mic: Option<&'a [u8]>,
}

/// What the server answers.
#[derive(Debug)]
pub(super) enum Reply<'a> {
    /// NTLMSSP it is; the client sends its first message next.
    Selected { request_mic: bool },
    /// The challenge.
    Challenge { token: &'a [u8] },
    /// A step of Kerberos. Empty fields are left out.
    Kerberos { state: NegState, mechanism: Option<ObjectIdentifier>, token: &'a [u8], mechanisms_mic: &'a [u8] },
    /// The end.
    Completed { mechanisms_mic: Option<&'a [u8]> },
}

#[derive(Sequence)]
struct NegTokenInit<'a> {
    #[asn1(context_specific = "0", tag_mode = "EXPLICIT")]
    mech_types: Vec<ObjectIdentifier>,
    #[asn1(context_specific = "1", tag_mode = "EXPLICIT", optional = "true")]
    req_flags: Option<AnyRef<'a>>,
    #[asn1(context_specific = "2", tag_mode = "EXPLICIT", optional = "true")]
    mech_token: Option<&'a OctetStringRef>,
    /// mechListMIC of RFC 4178, negHints of MS-SPNG: neither is read.
    #[asn1(context_specific = "3", tag_mode = "EXPLICIT", optional = "true")]
    third: Option<AnyRef<'a>>,
}

/// NegTokenInit2: what a server opens with (MS-SPNG 2.2.1).
#[derive(Sequence)]
struct NegTokenInit2<'a> {
    #[asn1(context_specific = "0", tag_mode = "EXPLICIT")]
    mech_types: Vec<ObjectIdentifier>,
    #[asn1(context_specific = "3", tag_mode = "EXPLICIT")]
    hints: NegHints<'a>,
}

#[derive(Sequence)]
struct NegHints<'a> {
    #[asn1(context_specific = "0", tag_mode = "EXPLICIT")]
    name: AnyRef<'a>,
}

#[derive(Enumerated, Clone, Copy, Debug, PartialEq, Eq)]
#[asn1(type = "ENUMERATED")]
#[repr(u8)]
pub(super) enum NegState {
    AcceptCompleted = 0,
    AcceptIncomplete = 1,
    Reject = 2,
    RequestMic = 3,
}

#[derive(Sequence)]
struct NegTokenResp<'a> {
    #[asn1(context_specific = "0", tag_mode = "EXPLICIT", optional = "true")]
    state: Option<NegState>,
    #[asn1(context_specific = "1", tag_mode = "EXPLICIT", optional = "true")]
    supported_mech: Option<ObjectIdentifier>,
    #[asn1(context_specific = "2", tag_mode = "EXPLICIT", optional = "true")]
    response_token: Option<&'a OctetStringRef>,
    #[asn1(context_specific = "3", tag_mode = "EXPLICIT", optional = "true")]
    mech_list_mic: Option<&'a OctetStringRef>,
}

/// The security buffer of the NEGOTIATE response, a NegTokenInit2. Outside a domain NTLMSSP is the
/// only mechanism. In a domain Kerberos comes first.
pub fn initial_token(domain: Option<&Domain>) -> Vec<u8> {
    let mech_types =
        domain.iter().flat_map(|_| KERBEROS).chain(domain.is_none_or(Domain::allows_ntlm).then_some(NTLMSSP)).collect();
    let init = NegTokenInit2 { mech_types, hints: NegHints { name: any(Tag::GeneralString, HINT) } };
    let init = ContextSpecific { tag_number: TagNumber(0), tag_mode: TagMode::Explicit, value: init };
    der(&any(INITIAL_CONTEXT, &[der(&SPNEGO), der(&init)].concat()))
}

fn any(tag: Tag, value: &[u8]) -> AnyRef<'_> {
    AnyRef::new(tag, value).expect(SHORT)
}

fn der(value: &impl Encode) -> Vec<u8> {
    value.to_der().expect(SHORT)
}

/// The length of the token that these bytes begin, as far as they tell it. Zero if they begin no token of SPNEGO.
pub(super) fn announced_length(start: &[u8]) -> usize {
    if !start.starts_with(&[INIT_START]) && !is_response(start) {
        return 0;
    }
    let length = || -> der::Result<usize> {
        let mut reader = SliceReader::new(start)?;
        let header = Header::decode(&mut reader)?;
        usize::try_from((reader.position() + header.length())?)
    };
    // A piece may end within the header.
    length().unwrap_or_else(|error| if matches!(error.kind(), ErrorKind::Incomplete { .. }) { start.len() + 1 } else { 0 })
}

/// True if a token begins as NegTokenResp does.
pub(super) fn is_response(token: &[u8]) -> bool {
    token.starts_with(&[RESPONSE_START])
}

/// Reads a client's first token.
pub(super) fn decode_first(token: &[u8]) -> Result<ClientToken<'_>, AuthError> {
    if token.starts_with(ntlm::SIGNATURE) {
        return Ok(ClientToken::Ntlm(token));
    }
    let init = decode_init(token).map_err(|_| AuthError::Malformed)?;
    Ok(ClientToken::Init {
        mechanisms: init.mech_types.to_der().map_err(|_| AuthError::Malformed)?,
        offers_ntlm: init.mech_types.contains(&NTLMSSP),
        first_is_ntlm: init.mech_types.first() == Some(&NTLMSSP),
        token: init.mech_token.map(OctetStringRef::as_bytes),
    })
}

/// Kerberos as the client names it, with its place in the client's list. None if the client prefers NTLMSSP and may have that.
pub(super) fn kerberos_in(mechanisms: &[u8], allows_ntlm: bool) -> Option<(usize, ObjectIdentifier)> {
    let listed = Vec::<ObjectIdentifier>::from_der(mechanisms).ok()?.into_iter();
    listed
        .take_while(|mechanism| !allows_ntlm || *mechanism != NTLMSSP)
        .enumerate()
        .find(|(_, mechanism)| KERBEROS.contains(mechanism))
}

fn decode_init(token: &[u8]) -> der::Result<NegTokenInit<'_>> {
    let context = AnyRef::from_der(token)?;
    context.tag().assert_eq(INITIAL_CONTEXT)?;
    let mut body = SliceReader::new(context.value())?;
    if ObjectIdentifier::decode(&mut body)? != SPNEGO {
        return Err(ErrorKind::Failed.into());
    }
    explicit(&mut body, TagNumber(0))
}

/// Reads a further token of a client.
pub(super) fn decode_response(token: &[u8]) -> Result<ClientResponse<'_>, AuthError> {
    let response: NegTokenResp<'_> =
        SliceReader::new(token).and_then(|mut reader| explicit(&mut reader, TagNumber(1))).map_err(|_| AuthError::Malformed)?;
    if response.state == Some(NegState::Reject) {
        return Err(AuthError::LogonFailure);
    }
    Ok(ClientResponse {
        token: response.response_token.map(OctetStringRef::as_bytes),
        mechanisms_mic: response.mech_list_mic.map(OctetStringRef::as_bytes),
    })
}

/// The one explicitly tagged value that is left in `reader`.
fn explicit<'a, T: Decode<'a, Error = der::Error> + Tagged + der::DecodeValue<'a>>(
    reader: &mut SliceReader<'a>,
    number: TagNumber,
) -> der::Result<T> {
    let field = ContextSpecific::<T>::decode_explicit(reader, number)?.ok_or(ErrorKind::Failed)?;
    if !reader.is_finished() {
        return Err(ErrorKind::Failed.into());
    }
    Ok(field.value)
}

/// The bytes of an answer.
pub(super) fn encode(reply: &Reply<'_>) -> Vec<u8> {
    let octets = |bytes| OctetStringRef::new(bytes).expect(SHORT);
    let response = match reply {
        Reply::Selected { request_mic } => NegTokenResp {
            state: Some(if *request_mic { NegState::RequestMic } else { NegState::AcceptIncomplete }),
            supported_mech: Some(NTLMSSP),
            response_token: None,
            mech_list_mic: None,
        },
        Reply::Challenge { token } => NegTokenResp {
            state: Some(NegState::AcceptIncomplete),
            supported_mech: Some(NTLMSSP),
            response_token: Some(octets(token)),
            mech_list_mic: None,
        },
        Reply::Kerberos { state, mechanism, token, mechanisms_mic } => NegTokenResp {
            state: Some(*state),
            supported_mech: *mechanism,
            response_token: (!token.is_empty()).then(|| octets(token)),
            mech_list_mic: (!mechanisms_mic.is_empty()).then(|| octets(mechanisms_mic)),
        },
        Reply::Completed { mechanisms_mic } => NegTokenResp {
            state: Some(NegState::AcceptCompleted),
            supported_mech: None,
            response_token: None,
            mech_list_mic: mechanisms_mic.map(octets),
        },
    };
    der(&ContextSpecific { tag_number: TagNumber(1), tag_mode: TagMode::Explicit, value: response })
}
