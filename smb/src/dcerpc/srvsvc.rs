//! The list of shares (MS-SRVS).

use std::sync::Arc;
use std::time::Duration;

use files::{PIPES, Shares, Slot};
use identity::Token;
use identity::domain::Query;
use identity::ndr::Field::{Null, Number, Text};
use identity::ndr::{Field, Reader, Writer};
use tokio::time::{Instant, timeout_at};

use super::workstation::{PLATFORM, VERSION};
use super::{Answer, Fault, win32};
use crate::config::Config;

const SHARE_ENUM: u16 = 15;
const SHARE_GET_INFO: u16 = 16;
const SHARE_CHECK: u16 = 20;
const SERVER_GET_INFO: u16 = 21;
const SHARE_ENUM_STICKY: u16 = 36;
/// STYPE_IPC with STYPE_SPECIAL.
const PIPES_TYPE: u32 = 0x8000_0003;
/// SV_TYPE_WORKSTATION, SV_TYPE_SERVER, SV_TYPE_NT and SV_TYPE_SERVER_NT.
const SERVER_TYPE: u32 = 0x9003;
/// A share whose access list is not read by then is left out.
const ACCESS_CHECKS_WITHIN: Duration = Duration::from_secs(5);

pub(super) async fn answer(
    (config, shares): (&Config, &Shares),
    token: &Arc<Token>,
    operation: u16,
    arguments: &mut Reader<'_>,
) -> Answer {
    let _server = arguments.optional_text().ok_or(Fault::BadArguments)?;
    let answer = match operation {
        SHARE_ENUM | SHARE_ENUM_STICKY => list((config, shares), token, operation, arguments).await,
        SHARE_GET_INFO => one(shares, token, arguments).await,
        SHARE_CHECK if token.is_administrator() => arguments.text().map(|path| check(shares, &path)),
        SERVER_GET_INFO => arguments.u32().map(|level| Writer::information(level, server(config, level, token))),
        _ => return Err(Fault::UnknownOperation),
    };
    answer.ok_or(Fault::BadArguments)
}

/// All shares come in one answer, whatever size the client prefers. Those that end in `$` are left out, because not all clients hide them.
async fn list(
    (config, shares): (&Config, &Shares),
    token: &Arc<Token>,
    operation: u16,
    arguments: &mut Reader<'_>,
) -> Option<Writer> {
    let (level, _switch) = (arguments.u32()?, arguments.u32()?);
    if arguments.pointer()? && arguments.counted_header()? {
        arguments.u32()?;
    }
    let (_preferred_bytes, resumes) = (arguments.u32()?, arguments.pointer()?);
    let (mut names, deadline) = (Vec::new(), Instant::now() + ACCESS_CHECKS_WITHIN);
    for slot in shares.iter() {
        let config = slot.config();
        if config.browseable && !config.name.ends_with('$') && is_shown(&slot, token, deadline).await {
            names.push(config);
        }
    }
    let own = shares
        .homes()
        .filter(|homes| homes.config().admits(token))
        .and_then(|_| config.users.account(&Query::Sid(token.user().clone())));
    let home = own.map(|(name, ..)| name).filter(|name| shares.named(name).is_none());
    let rows: Result<Vec<_>, u32> = match level {
        501 if operation == SHARE_ENUM_STICKY => Err(win32::INVALID_LEVEL),
        501 if !token.is_administrator() => Err(win32::ACCESS_DENIED),
        // File managers try without a user first, and ask for a password only after a refusal.
        _ if token.is_anonymous() && names.is_empty() => Err(win32::ACCESS_DENIED),
        _ => names
            .iter()
            .map(|config| (&*config.name, &*config.comment))
            .chain(home.as_deref().map(|name| (name, "Home folder")))
            .chain([(PIPES, "")])
            .map(|name| share(name, level, token))
            .collect(),
    };
    let (result, rows) = (rows.as_ref().err().copied().unwrap_or(win32::SUCCESS), rows.unwrap_or_default());
    let out = Writer::default().u32(level).u32(level).pointer().list(&rows).count(rows.len());
    Some(if resumes { out.pointer() } else { out }.u32(0).u32(result))
}

async fn one(shares: &Shares, token: &Arc<Token>, arguments: &mut Reader<'_>) -> Option<Writer> {
    let (name, level) = (arguments.text()?, arguments.u32()?);
    let slot = shares.named(&name);
    let fields = match slot {
        Some(slot) if is_shown(&slot, token, Instant::now() + ACCESS_CHECKS_WITHIN).await => {
            share((&slot.config().name, &slot.config().comment), level, token)
        }
        None if name.eq_ignore_ascii_case(PIPES) => share((PIPES, ""), level, token),
        Some(_) | None => Err(win32::NET_NAME_NOT_FOUND),
    };
    Some(Writer::information(level, fields))
}

/// Says whether a path that [`share`] has made up is shared, and as which type.
fn check(shares: &Shares, path: &str) -> Writer {
    let is_known = |name: &str| shares.named(name).is_some();
    let is_served = path.is_empty() || path.strip_prefix("C:\\").is_some_and(is_known);
    Writer::default().u32(if path.is_empty() { PIPES_TYPE } else { 0 }).u32(if is_served {
        win32::SUCCESS
    } else {
        win32::DEVICE_NOT_SHARED
    })
}

async fn is_shown(slot: &Slot, token: &Arc<Token>, deadline: Instant) -> bool {
    timeout_at(deadline, slot.is_shown_to(token)).await == Ok(true)
}

/// SHARE_INFO of a level (MS-SRVS 2.2.4.22 and following). The path is made up, since that of the host is of no use to a client.
fn share((name, comment): (&str, &str), level: u32, token: &Token) -> Result<Vec<Field>, u32> {
    let (kind, path) = if name == PIPES { (PIPES_TYPE, String::new()) } else { (0, format!("C:\\{name}")) };
    // Name, type, remark, permissions or flags, most users, users, path, password, length of the descriptor, descriptor.
    let all = [
        Text(name.to_owned()),
        Number(kind),
        Text(comment.to_owned()),
        Number(0),
        Number(u32::MAX),
        Number(0),
        Text(path),
        Null,
        Number(0),
        Null,
    ];
    let fields = match level {
        2 | 502 if !token.is_administrator() => return Err(win32::ACCESS_DENIED),
        0 => 0..1,
        1 => 0..3,
        2 => 0..8,
        501 => 0..4,
        502 => 0..10,
        1005 => 3..4,
        _ => return Err(win32::INVALID_LEVEL),
    };
    Ok(all[fields].to_vec())
}

/// SERVER_INFO of a level (MS-DTYP 2.3.11, 2.3.12, MS-SRVS 2.2.4.42).
fn server(config: &Config, level: u32, token: &Token) -> Result<Vec<Field>, u32> {
    let name = [PLATFORM, Text(config.names.netbios().to_owned())];
    let basic = [name.clone(), VERSION, [Number(SERVER_TYPE), Text("Tenure".to_owned())]].concat();
    // Any number of users, no disconnect of idle ones, not hidden, no announcements, no licences, and the drive of the shares.
    let more = [Number(u32::MAX), Number(u32::MAX), Number(0), Number(0), Number(0), Number(0), Text("C:\\".to_owned())];
    match level {
        100 => Ok(name.to_vec()),
        101 => Ok(basic),
        102 if token.is_administrator() => Ok([&basic[..], &more].concat()),
        102 => Err(win32::ACCESS_DENIED),
        _ => Err(win32::INVALID_LEVEL),
    }
}
