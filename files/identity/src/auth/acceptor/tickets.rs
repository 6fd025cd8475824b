//! The steps of an exchange that has settled on Kerberos.

use der::asn1::ObjectIdentifier;

use super::{Acceptor, Framing, Negotiation, State};
use crate::auth::kerberos::{self, Accepted, KerberosError};
use crate::auth::spnego::{self, NegState, Reply};
use crate::auth::{AuthError, Identity, Step};

impl Acceptor {
    pub(super) fn select_kerberos(
        &mut self,
        negotiation: Negotiation,
        mechanism: ObjectIdentifier,
        token: Option<&[u8]>,
    ) -> Result<Step, AuthError> {
        let mechanism = Some(mechanism);
        // The first token is for the client's first choice.
        if let Some(token) = token.filter(|_| !negotiation.needs_mic) {
            return self.take_ticket(token, Framing::Spnego(negotiation), mechanism);
        }
        let state = if negotiation.needs_mic { NegState::RequestMic } else { NegState::AcceptIncomplete };
        self.state = State::TicketDue(negotiation);
        Ok(Step::Continue { token: spnego::encode(&Reply::Kerberos { state, mechanism, token: &[], mechanisms_mic: &[] }) })
    }

    pub(super) fn take_ticket(
        &mut self,
        token: &[u8],
        framing: Framing,
        mechanism: Option<ObjectIdentifier>,
    ) -> Result<Step, AuthError> {
        let mut accepted = match self.domain.as_ref().ok_or(AuthError::Unsupported)?.accept(token) {
            Ok(accepted) => Box::new(accepted),
            Err(error) => return self.refuse_ticket(token, error, framing, mechanism),
        };
        let (token, goes_on) = match &framing {
            Framing::Raw => (accepted.reply.clone(), accepted.dce_style),
            Framing::Spnego(Negotiation { mechanisms, needs_mic }) => {
                // The side that sends the last token of Kerberos signs the list first (RFC 4178, section 5).
                let mic = if *needs_mic && !accepted.dce_style { accepted.messages.sign(mechanisms) } else { Vec::new() };
                let goes_on = *needs_mic || accepted.dce_style;
                let state = if goes_on { NegState::AcceptIncomplete } else { NegState::AcceptCompleted };
                (spnego::encode(&Reply::Kerberos { state, mechanism, token: &accepted.reply, mechanisms_mic: &mic }), goes_on)
            }
        };
        if !goes_on {
            return self.admit(accepted, token);
        }
        self.state = State::Ticket(accepted, framing);
        Ok(Step::Continue { token })
    }

    /// Sends a KRB-ERROR where the client can act on one. The exchange then goes on, because Windows tries again with the server's time.
    fn refuse_ticket(
        &mut self,
        request: &[u8],
        error: KerberosError,
        framing: Framing,
        mechanism: Option<ObjectIdentifier>,
    ) -> Result<Step, AuthError> {
        let (token, failure) = (kerberos::error_token(request, &error, crate::domain::now()), self.refuse(&error));
        self.refused_ticket = Some(error);
        let token = token.ok_or(failure)?;
        let Framing::Spnego(negotiation) = framing else {
            self.state = State::Start;
            return Ok(Step::Continue { token });
        };
        // Samba's clients demand a mechListMIC in every exchange of more than one round.
        self.state = State::TicketRefused(Negotiation { needs_mic: true, ..negotiation });
        let reply = Reply::Kerberos { state: NegState::AcceptIncomplete, mechanism, token: &token, mechanisms_mic: &[] };
        Ok(Step::Continue { token: spnego::encode(&reply) })
    }

    /// True if the latest step has refused a ticket. Many clients give up then without a word.
    pub fn has_refused_ticket(&self) -> bool {
        self.refused_ticket.is_some()
    }

    /// True if the latest step has refused a genuine ticket because of the clocks.
    pub fn has_met_skew(&self) -> bool {
        matches!(self.refused_ticket, Some(KerberosError::Skew(..)))
    }

    pub(super) fn finish_ticket(
        &mut self,
        mut accepted: Box<Accepted>,
        framing: &Framing,
        token: &[u8],
    ) -> Result<Step, AuthError> {
        let Framing::Spnego(Negotiation { mechanisms, needs_mic }) = framing else {
            accepted.confirm(token).map_err(|error| self.refuse(&error))?;
            return self.admit(accepted, Vec::new());
        };
        let response = spnego::decode_response(token)?;
        if accepted.dce_style {
            accepted.confirm(response.token.unwrap_or_default()).map_err(|error| self.refuse(&error))?;
        }
        let signs = *needs_mic || response.mechanisms_mic.is_some();
        if signs {
            accepted.messages.verify(mechanisms, response.mechanisms_mic.unwrap_or_default()).ok_or(AuthError::LogonFailure)?;
        }
        let mic = (signs && accepted.dce_style).then(|| accepted.messages.sign(mechanisms));
        self.admit(accepted, spnego::encode(&Reply::Completed { mechanisms_mic: mic.as_deref() }))
    }

    fn admit(&mut self, accepted: Box<Accepted>, token: Vec<u8>) -> Result<Step, AuthError> {
        let session_key = *accepted.messages.key.as_bytes().first_chunk().ok_or(AuthError::Malformed)?;
        let identity = Identity::User(accepted.member.sid.to_string());
        self.state = State::Kerberos(accepted);
        Ok(Step::Done { token, identity, session_key })
    }

    fn refuse(&mut self, error: &KerberosError) -> AuthError {
        self.problem = Some(error.to_string());
        AuthError::LogonFailure
    }
}
