//! The exchange of tokens: NTLMSSP or Kerberos, alone or with SPNEGO around them.

mod pass_through;
mod tickets;

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use rpc::proto::v1 as pb;

pub(super) use self::pass_through::refusal_cause;
use super::kerberos::{self, Accepted, KerberosError, Member};
use super::ntlm::{self, Authenticated, Challenged, MIC_BYTES, NtlmError, Side};
use super::protection::Mechanism;
use super::spnego::{self, ClientToken, Reply};
use super::{AuthError, Identity, Protection, ServerNames, Step, Users};
use crate::Token;
use crate::domain::Domain;

/// The longest token that is looked at, in bytes. What clients send is well below two thousand.
pub const TOKEN_BYTES_MAX: usize = 16 * 1024;

/// Seconds from 1601 to 1970.
const FILETIME_UNIX_EPOCH_SECONDS: u64 = 11_644_473_600;
/// The longest token in a domain, in bytes. A ticket grows with its groups, and this is the highest MaxTokenSize of Windows.
const DOMAIN_TOKEN_BYTES_MAX: usize = 65_535;

pub(super) fn filetime_now() -> u64 {
    let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let seconds = since_1970.as_secs().saturating_add(FILETIME_UNIX_EPOCH_SECONDS);
    seconds.saturating_mul(10_000_000).saturating_add(u64::from(since_1970.subsec_nanos() / 100))
}

/// One authentication of one client. Each SESSION_SETUP exchange, a reauthentication too, has an acceptor of its own.
#[derive(Debug)]
pub struct Acceptor {
    names: ServerNames,
    server_challenge: [u8; 8],
    /// FILETIME.
    now: u64,
    state: State,
    /// Who the client says it is.
    user: Option<String>,
    domain: Option<Domain>,
    /// Why the client was refused, where [`AuthError`] does not say enough.
    problem: Option<String>,
    /// Why the client's latest ticket was refused.
    refused_ticket: Option<KerberosError>,
    /// The pieces of a token whose end is still to come.
    pieces: Vec<u8>,
    /// A controller's verdict on the token that is being taken. It is gone when that step ends.
    verdict: Option<pb::LogonVerdict>,
    /// The user of the domain whose password a controller has checked.
    checked: Option<Member>,
}

#[derive(Debug)]
enum State {
    /// Nothing was received.
    Start,
    /// SPNEGO settled on NTLMSSP, whose first message is still to come.
    Selected(Negotiation),
    /// The challenge is out.
    Challenged(Challenged, Framing),
    /// SPNEGO settled on Kerberos, whose ticket is still to come.
    TicketDue(Negotiation),
    /// The client was told why its ticket was refused. It may send another, or begin anew.
    TicketRefused(Negotiation),
    /// The ticket is accepted, and the client's last token is still to come.
    Ticket(Box<Accepted>, Framing),
    /// Done with Kerberos.
    Kerberos(Box<Accepted>),
    /// Done with NTLMSSP. Each side has signed so many messages.
    Ntlm(Authenticated, u32),
    /// Failed.
    Over,
}

#[derive(Debug)]
enum Framing {
    /// NTLMSSP messages without anything around them, as some clients send them.
    Raw,
    Spnego(Negotiation),
}

/// What is remembered of the client's first SPNEGO token.
#[derive(Debug)]
struct Negotiation {
    /// The DER of its `MechTypeList`: what mechListMIC is over (RFC 4178 section 5).
    mechanisms: Vec<u8>,
    /// Both sides sign that list. They do if the mechanism was not the client's first choice, since somebody may have cut the list, and after a KRB-ERROR.
    needs_mic: bool,
}

impl Acceptor {
    /// An acceptor with a random challenge and the time of now.
    pub fn new(names: &ServerNames) -> Self {
        Self::with_challenge(names, rand::random(), filetime_now())
    }

    /// An acceptor with a given challenge and time (FILETIME): for the examples of the specification. A challenge that comes twice lets an
    /// old answer in again.
    pub fn with_challenge(names: &ServerNames, server_challenge: [u8; 8], now: u64) -> Self {
        Self {
            names: names.clone(),
            server_challenge,
            now,
            state: State::Start,
            user: None,
            domain: None,
            problem: None,
            refused_ticket: None,
            pieces: Vec::new(),
            verdict: None,
            checked: None,
        }
    }

    /// An acceptor that takes tickets too, if the server is in a domain.
    pub fn of(accounts: crate::Accounts<'_>) -> Self {
        Self { domain: accounts.domain(), ..Self::new(accounts.names) }
    }

    /// When the client's ticket ends, in seconds since 1970.
    pub fn ticket_end(&self) -> Option<u64> {
        Some(self.ticket()?.until)
    }

    /// The whole session key of a logon with a ticket. It can be longer than 16 bytes.
    pub fn ticket_key(&self) -> Option<&[u8]> {
        Some(self.ticket()?.messages.key.as_bytes())
    }

    /// The client's ticket, once it has logged on with one.
    pub(crate) fn ticket(&self) -> Option<&Accepted> {
        if let State::Kerberos(accepted) = &self.state { Some(accepted) } else { None }
    }

    /// The name in the client's ticket, as `EXAMPLE\alice`.
    pub fn ticket_user(&self) -> Option<String> {
        self.ticket().map(|ticket| format!("{}\\{}", ticket.member.domain, ticket.member.name))
    }

    /// The user of the domain who has logged on, with a ticket or with a password.
    fn member(&self) -> Option<&Member> {
        let checked = self.checked.as_ref().filter(|_| matches!(self.state, State::Ntlm(..)));
        self.ticket().map(|ticket| &ticket.member).or(checked)
    }

    /// The name of that user, as `EXAMPLE\alice`.
    pub fn domain_user(&self) -> Option<String> {
        self.member().map(|member| format!("{}\\{}", member.domain, member.name))
    }

    /// The SIDs of the client that has logged on.
    pub fn token(&self, identity: &Identity, users: &Users) -> Token {
        let of_domain = self.member().zip(self.domain.as_ref());
        match of_domain {
            Some((member, domain)) => users.with_accounts_of_host_ids(domain.token(Arc::new(member.clone()))),
            None => users.token(identity),
        }
    }

    fn log(&mut self, client: &str, step: &Result<Step, AuthError>) {
        if let Some(error) = self.problem.take().or_else(|| step.as_ref().err().map(AuthError::to_string)) {
            tracing::info!(client, user = self.user(), %error, "a logon failed");
        }
    }

    /// Takes the keys for DCE/RPC. None unless a user has logged on.
    pub fn protection(&mut self) -> Option<Protection> {
        let state = std::mem::replace(&mut self.state, State::Over);
        if let State::Kerberos(accepted) = state {
            return Some(Protection(Mechanism::Kerberos(accepted.messages)));
        }
        let State::Ntlm(user @ Authenticated { identity: Identity::User(_), .. }, signed) = state else { return None };
        Some(Protection(Mechanism::Ntlm {
            client: user.stream(Side::Client, signed)?.into(),
            server: user.stream(Side::Server, signed)?.into(),
        }))
    }

    /// Takes the client's next token, or a piece of it. The answer to each piece but the last is an empty token.
    ///
    /// # Errors
    /// [`AuthError`]; any further token is [`AuthError::Malformed`].
    pub fn step(&mut self, token: &[u8], users: &Users) -> Result<Step, AuthError> {
        match self.gather(token)? {
            Some(whole) => self.take_token(&whole, users),
            None => Ok(Step::Continue { token: Vec::new() }),
        }
    }

    /// Begins a step. Returns the whole token once its last piece has come.
    fn gather(&mut self, piece: &[u8]) -> Result<Option<Vec<u8>>, AuthError> {
        (self.problem, self.refused_ticket) = (None, None);
        self.join(piece).inspect_err(|_| self.state = State::Over)
    }

    fn take_token(&mut self, token: &[u8], users: &Users) -> Result<Step, AuthError> {
        match std::mem::replace(&mut self.state, State::Over) {
            State::Start => self.start(token),
            State::Selected(negotiation) => {
                let response = spnego::decode_response(token)?;
                self.challenge(response.token.ok_or(AuthError::Malformed)?, Framing::Spnego(negotiation))
            }
            State::Challenged(ntlm, Framing::Raw) => {
                self.authenticate(&ntlm, token, users).map(|client| self.done(Vec::new(), client, false))
            }
            State::Challenged(ntlm, Framing::Spnego(negotiation)) => {
                let response = spnego::decode_response(token)?;
                let client = self.authenticate(&ntlm, response.token.ok_or(AuthError::Malformed)?, users)?;
                let mic = negotiation.check(&client, response.mechanisms_mic)?;
                Ok(self.done(
                    spnego::encode(&Reply::Completed { mechanisms_mic: mic.as_ref().map(<[u8; 16]>::as_slice) }),
                    client,
                    mic.is_some(),
                ))
            }
            State::TicketRefused(_) if !spnego::is_response(token) => self.start(token),
            State::TicketDue(negotiation) | State::TicketRefused(negotiation) => self.take_ticket(
                spnego::decode_response(token)?.token.ok_or(AuthError::Malformed)?,
                Framing::Spnego(negotiation),
                None,
            ),
            State::Ticket(accepted, framing) => self.finish_ticket(accepted, &framing, token),
            State::Kerberos(_) | State::Ntlm(..) | State::Over => Err(AuthError::Malformed),
        }
    }

    /// Who the client says it is, once it has said so. That it said so proves nothing.
    pub fn user(&self) -> Option<&str> {
        self.user.as_deref()
    }

    fn authenticate(&mut self, ntlm: &Challenged, message: &[u8], users: &Users) -> Result<Authenticated, AuthError> {
        self.user = ntlm::user_of(message);
        match self.verdict.take() {
            Some(verdict) => self.take_verdict(ntlm, message, verdict),
            None => ntlm.authenticate(message, users).map_err(|error| self.refuse_ntlm(error)),
        }
    }

    fn refuse_ntlm(&mut self, error: NtlmError) -> AuthError {
        let needs_ticket =
            error == NtlmError::UnknownUser && self.domain.as_ref().is_some_and(|domain| domain.membership().account.is_none());
        let advice = if needs_ticket {
            "; until tenure domain join, a user of the domain needs Kerberos, and so a DNS name of the server"
        } else {
            ""
        };
        self.problem = Some(format!("{error}{advice}"));
        error.for_client()
    }

    fn start(&mut self, token: &[u8]) -> Result<Step, AuthError> {
        if kerberos::is_request(token) {
            return self.take_ticket(token, Framing::Raw, None);
        }
        let (first, allows_ntlm) = (spnego::decode_first(token)?, self.domain.as_ref().is_none_or(Domain::allows_ntlm));
        if let (ClientToken::Init { mechanisms, token, .. }, Some(_)) = (&first, &self.domain)
            && let Some((place, mechanism)) = spnego::kerberos_in(mechanisms, allows_ntlm)
        {
            return self.select_kerberos(Negotiation { mechanisms: mechanisms.clone(), needs_mic: place > 0 }, mechanism, *token);
        }
        if !allows_ntlm {
            self.problem =
                Some("the client has no ticket, and smb.domain.ntlm is off; it has to use a DNS name of the server".to_owned());
            return Err(AuthError::Unsupported);
        }
        match first {
            ClientToken::Ntlm(message) => self.challenge(message, Framing::Raw),
            ClientToken::Init { offers_ntlm: false, .. } => Err(AuthError::Unsupported),
            ClientToken::Init { mechanisms, first_is_ntlm: true, token: Some(message), .. } => {
                self.challenge(message, Framing::Spnego(Negotiation { mechanisms, needs_mic: false }))
            }
            ClientToken::Init { mechanisms, first_is_ntlm, .. } => {
                self.state = State::Selected(Negotiation { mechanisms, needs_mic: !first_is_ntlm });
                Ok(Step::Continue { token: spnego::encode(&Reply::Selected { request_mic: !first_is_ntlm }) })
            }
        }
    }

    fn done(&mut self, token: Vec<u8>, client: Authenticated, signed: bool) -> Step {
        let step = Step::Done { token, identity: client.identity.clone(), session_key: client.session_key };
        self.state = State::Ntlm(client, signed.into());
        step
    }

    fn challenge(&mut self, message: &[u8], framing: Framing) -> Result<Step, AuthError> {
        let of_member = self.domain.as_ref().and_then(|domain| domain.membership().account.as_ref().map(ServerNames::of_member));
        let ntlm = Challenged::start(message, of_member.as_ref().unwrap_or(&self.names), self.server_challenge, self.now)
            .map_err(|error| self.refuse_ntlm(error))?;
        let token = match &framing {
            Framing::Raw => ntlm.challenge().to_vec(),
            Framing::Spnego(_) => spnego::encode(&Reply::Challenge { token: ntlm.challenge() }),
        };
        self.state = State::Challenged(ntlm, framing);
        Ok(Step::Continue { token })
    }

    /// Joins a token that SPNEGO has cut into pieces (MS-SPNG 3.1.5.9). Windows does so above 4
    /// KiB, which a ticket with some 200 groups has. Returns the whole token once its last piece
    /// has come. Memory is taken for the bytes that arrive, not for those that are announced.
    fn join(&mut self, piece: &[u8]) -> Result<Option<Vec<u8>>, AuthError> {
        let mut token = std::mem::take(&mut self.pieces);
        if piece.is_empty() || matches!(self.state, State::Kerberos(_) | State::Ntlm(..) | State::Over) {
            return Err(AuthError::Malformed);
        }
        token.extend_from_slice(piece);
        let length = spnego::announced_length(&token).max(token.len());
        let bytes_max = if self.domain.is_some() { DOMAIN_TOKEN_BYTES_MAX } else { TOKEN_BYTES_MAX };
        if length > bytes_max {
            self.problem = Some(format!("the client's token has {length} bytes, and at most {bytes_max} are allowed"));
            return Err(AuthError::Malformed);
        } else if token.len() == length {
            return Ok(Some(token));
        }
        self.pieces = token;
        Ok(None)
    }
}

impl Negotiation {
    /// Checks the code over the mechanisms that the client offered, and answers it.
    ///
    /// It may be missing where NTLMSSP was the first choice, and from clients that are too old (or too anonymous) to protect anything.
    fn check(&self, client: &Authenticated, mic: Option<&[u8]>) -> Result<Option<[u8; MIC_BYTES]>, AuthError> {
        let Some(mic) = mic.filter(|_| !client.is_guest) else {
            return if self.needs_mic && client.has_mic { Err(AuthError::LogonFailure) } else { Ok(None) };
        };
        if !client.verify(Side::Client, &self.mechanisms, mic)? {
            return Err(AuthError::LogonFailure);
        }
        client.sign(Side::Server, &self.mechanisms).map(Some)
    }
}

#[cfg(test)]
impl Acceptor {
    /// An acceptor whose challenge is out: an example's.
    pub(super) fn challenged(ntlm: Challenged, mechanisms: &[u8]) -> Self {
        let negotiation = Negotiation { mechanisms: mechanisms.to_vec(), needs_mic: false };
        let state = State::Challenged(ntlm, Framing::Spnego(negotiation));
        Self { state, ..Self::with_challenge(&ServerNames::new(""), [0; 8], 0) }
    }
}
