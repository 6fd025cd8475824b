//! Who is let in as whom.

use std::time::{Duration, Instant};

use hmac::{Hmac, KeyInit, Mac};
use identity::auth::nt_hash;
use smb::Limits;
use smb_wire::wire::negotiate::{Capabilities, SecurityMode};
use smb_wire::wire::session_setup::{SessionFlags, SessionSetupFlags, SessionSetupRequest, SessionSetupResponse};
use smb_wire::wire::{Command, NtStatus};

use super::peer::Peer;
use super::stage::{PASSWORD, PATIENCE, Stage, USER};

/// What an NTLM message begins with.
const MARK: &[u8; 8] = b"NTLMSSP\0";
/// Unicode, a target, NTLM, extended session security and target information (MS-NLMP 2.2.2.5).
const FLAGS: u32 = 0x0088_0205;
/// Bytes of an AUTHENTICATE before its fields.
const AUTHENTICATE_LENGTH: usize = 64;

impl Peer {
    /// Sends one message of a logon, in the session that there is; its status and what comes with it.
    async fn log_on_by(&mut self, token: &[u8]) -> (NtStatus, Vec<u8>) {
        let mut message = self.message(Command::SessionSetup);
        let setup = SessionSetupRequest {
            flags: SessionSetupFlags::empty(),
            security_mode: SecurityMode::SIGNING_ENABLED,
            capabilities: Capabilities::empty(),
            previous_session_id: 0,
            security_buffer: token,
        };
        setup.encode(&mut message);
        self.exchange(&message).await.expect("an answer")
    }

    /// Logs on as the user, in the session that there is.
    pub(crate) async fn log_on_as_user(&mut self) -> NtStatus {
        self.log_on_as(USER, PASSWORD).await.0
    }

    /// Logs on as this user in the existing session, and returns the answer.
    async fn log_on_as(&mut self, user: &str, password: &str) -> (NtStatus, Vec<u8>) {
        let negotiate = [&MARK[..], &1_u32.to_le_bytes(), &FLAGS.to_le_bytes(), &[0; 16]].concat();
        let (status, answer) = self.log_on_by(&negotiate).await;
        if status != NtStatus::MORE_PROCESSING_REQUIRED {
            return (status, answer);
        }
        let challenge = answer.windows(MARK.len()).position(|bytes| bytes == MARK).expect("a challenge");
        self.log_on_by(&authenticate(&answer[challenge..], user, password)).await
    }
}

/// AUTHENTICATE for a challenge, by NTLMv2 (MS-NLMP 3.3.2).
fn authenticate(challenge: &[u8], user: &str, password: &str) -> Vec<u8> {
    let info_length = usize::from(u16::from_le_bytes([challenge[40], challenge[41]]));
    let info = &challenge[usize::from(challenge[44])..][..info_length];
    let blob = [&[1, 1, 0, 0, 0, 0, 0, 0], &[7; 8][..], &[0xCC; 8], &[0; 4], info, &[0; 4]].concat();
    let key = hmac_md5(&nt_hash(password), &utf16(&user.to_uppercase()));
    let proof = hmac_md5(&key, &[&challenge[24..32], &blob].concat());
    let fields = [vec![0; 24], [&proof[..], &blob].concat(), Vec::new(), utf16(user), Vec::new(), Vec::new()];
    let mut message = [&MARK[..], &3_u32.to_le_bytes()].concat();
    let mut at = AUTHENTICATE_LENGTH;
    for field in &fields {
        let length = u16::try_from(field.len()).expect("short").to_le_bytes();
        message.extend([length, length].concat());
        message.extend(u32::try_from(at).expect("short").to_le_bytes());
        at += field.len();
    }
    message.extend(FLAGS.to_le_bytes());
    message.extend(fields.concat());
    message
}

fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

fn hmac_md5(key: &[u8], data: &[u8]) -> [u8; 16] {
    let mut mac = <Hmac<md5::Md5> as KeyInit>::new_from_slice(key).expect("any key");
    mac.update(data);
    mac.finalize().into_bytes().into()
}

/// Nobody's session is not signed, and its keys are known to all: whoever passes on what a user says would act as him.
#[tokio::test(flavor = "multi_thread")]
async fn a_session_stays_who_it_is() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connect(&stage).await;
    assert_eq!(peer.log_on_as_user().await, NtStatus::SUCCESS, "he is let in");
    assert_eq!(peer.log_on_as_user().await, NtStatus::SUCCESS, "and may say so again");

    let mut peer = Peer::connect(&stage).await;
    peer.log_on().await;
    assert_eq!(peer.log_on_as_user().await, NtStatus::ACCESS_DENIED);
    assert_eq!(peer.ask(Command::TreeConnect).await.0, NtStatus::USER_SESSION_DELETED);
    drop(peer);
    stage.strike().await;
}

/// Programs that are to ask for no password log on as Guest with an empty one.
#[tokio::test(flavor = "multi_thread")]
async fn a_guest_gets_at_what_is_open_to_all() {
    let stage = Stage::set(Limits::default()).await;
    let mut peer = Peer::connect(&stage).await;
    let (status, answer) = peer.log_on_as("Guest", "").await;
    assert_eq!(status, NtStatus::SUCCESS);
    assert_eq!(SessionSetupResponse::decode(&answer).expect("a response").flags, SessionFlags::IS_GUEST);
    assert_eq!(peer.ask(Command::TreeConnect).await.0, NtStatus::SUCCESS);
    peer.opened("file").await;
    let mut mistaken = Peer::connect(&stage).await;
    assert_eq!(mistaken.log_on_as(USER, "").await.0, NtStatus::LOGON_FAILURE);
    drop((peer, mistaken));
    stage.strike().await;
}

/// A user who is taken out of the file of users also loses the sessions that he has.
#[tokio::test(flavor = "multi_thread")]
async fn a_session_ends_with_its_user() {
    let stage = Stage::set(Limits::default()).await;
    let (users, file) = &stage.users;
    let following = tokio::spawn(users.clone().follow());
    let (mut alice, mut nobody) = (Peer::connect(&stage).await, Peer::connect(&stage).await);
    assert_eq!(alice.log_on_as_user().await, NtStatus::SUCCESS);
    nobody.log_on().await;
    assert_eq!(alice.ask(Command::TreeConnect).await.0, NtStatus::SUCCESS);
    std::fs::write(file.path(), format!("bob:{}\n", "0".repeat(32))).expect("written");
    users.look_now();
    let deadline = Instant::now() + PATIENCE;
    while alice.ask(Command::TreeConnect).await.0 != NtStatus::USER_SESSION_DELETED {
        assert!(Instant::now() < deadline, "her session goes on");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert_eq!(alice.log_on_as_user().await, NtStatus::USER_SESSION_DELETED, "she would have to begin anew");
    assert_eq!(nobody.ask(Command::TreeConnect).await.0, NtStatus::SUCCESS, "others do not notice");
    following.abort();
    drop((alice, nobody));
    stage.strike().await;
}
