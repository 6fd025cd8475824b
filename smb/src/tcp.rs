//! Ends connections to clients that do not answer any more, by the timers of the host (tcp(7)).
//!
//! Two of the host's timers end a connection by themselves. Keepalive asks the machine of a silent client whether it is still there. The other one,
//! TCP_USER_TIMEOUT, runs while something that was sent is not taken. It can not tell a machine that is gone from one that answers and whose program
//! does not read for a while; and while it is set, keepalive gives up after the first question that gets lost. So it is set only while something is on
//! its way, and is longer for a client whose machine answers.

use std::collections::BTreeMap;
use std::io::{self, IoSlice};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rustix::net::sockopt;
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedWriteHalf;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::limits::Limits;

/// How long the client's machine may leave unacknowledged what was sent to it: then nobody is there, and whoever waits for this client
/// waits no longer. Much less than a break may take, so that it can be told on several connections one after the other.
pub(crate) const UNACKNOWLEDGED_MAX: Duration = Duration::from_secs(10);
/// How often a silent client's machine is asked whether it is there before it is taken for gone.
const PROBES: u32 = 5;
/// How often the server looks whether the client has taken what was sent: several times before the host would end the connection.
const LOOK_EVERY: Duration = Duration::from_secs(3);
/// The shortest such interval, for a short `stall_max`.
const LOOK_EVERY_MIN: Duration = Duration::from_millis(250);
/// The shortest pause between two looks for the delivery of a reply.
const DELIVERY_CHECKED_EVERY: Duration = Duration::from_millis(200);
/// A look reads all sockets of the host, so the pause is at least so many times as long as a look.
const PAUSE_PER_LOOK: u32 = 40;
/// As many attempts without an answer are no accident.
const UNANSWERED_MIN: u32 = 2;

/// Has the host end a connection whose client's machine has answered nothing for so long.
pub(crate) fn probe(stream: &TcpStream, unreachable: Duration) -> io::Result<()> {
    let interval = Duration::from_secs((unreachable.as_secs() / 10).max(1));
    let silence = unreachable.saturating_sub(interval * PROBES).max(interval);
    sockopt::set_tcp_keepidle(stream, silence)?;
    sockopt::set_tcp_keepintvl(stream, interval)?;
    sockopt::set_tcp_keepcnt(stream, PROBES)?;
    sockopt::set_socket_keepalive(stream, true)?;
    Ok(())
}

/// Sends on one connection.
#[derive(Debug)]
pub(crate) struct Sender {
    write: OwnedWriteHalf,
    limits: Limits,
    queues: Arc<SendQueues>,
    sent: Mutex<Sent>,
    /// Something is on its way.
    begun: Notify,
}

/// The bytes that were handed to the host.
#[derive(Debug)]
struct Sent {
    /// In bytes, since the connection began.
    bytes: u64,
    /// When the last of them were.
    last: Instant,
    /// Whether the client may not have taken all of them yet, so that [`Sender::until_stalled`] watches the connection.
    watched: bool,
}

impl Sender {
    pub(crate) fn new(write: OwnedWriteHalf, limits: &Limits, queues: &Arc<SendQueues>) -> Sender {
        let sent = Mutex::new(Sent { bytes: 0, last: Instant::now(), watched: false });
        Sender { write, limits: limits.clone(), queues: Arc::clone(queues), sent, begun: Notify::new() }
    }

    fn sent(&self) -> MutexGuard<'_, Sent> {
        self.sent.lock()
    }

    fn stream(&self) -> &TcpStream {
        self.write.as_ref()
    }

    /// Says that nothing follows.
    pub(crate) fn shut_down(&self) {
        // The client may have closed its end already.
        rustix::net::shutdown(self.stream(), rustix::net::Shutdown::Write).ok();
    }

    /// Hands over what the host takes at once: how many bytes.
    pub(crate) fn try_send(&self, bytes: &[IoSlice<'_>]) -> io::Result<usize> {
        match self.hand_over(bytes) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(0),
            handed => handed,
        }
    }

    /// Hands bytes over to the host as it takes them.
    pub(crate) async fn send(&self, mut bytes: &mut [IoSlice<'_>]) -> io::Result<()> {
        while !bytes.is_empty() {
            self.stream().writable().await?;
            match self.hand_over(bytes) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(count) => IoSlice::advance_slices(&mut bytes, count),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn hand_over(&self, bytes: &[IoSlice<'_>]) -> io::Result<usize> {
        let mut sent = self.sent();
        let count = self.stream().try_write_vectored(bytes)?;
        sent.bytes = sent.bytes.saturating_add(u64::try_from(count).unwrap_or(u64::MAX));
        sent.last = Instant::now();
        if !std::mem::replace(&mut sent.watched, true) {
            self.end_if_untaken_for(UNACKNOWLEDGED_MAX);
            self.begun.notify_one();
        }
        Ok(count)
    }

    /// The bytes that the host has taken since the connection began.
    pub(crate) fn bytes_sent(&self) -> u64 {
        self.sent().bytes
    }

    /// The time to wait before the next call of
    /// [`unacknowledged_since`](Sender::unacknowledged_since).
    pub(crate) async fn pause_between_looks(&self) -> Duration {
        let took = self.queues.told.lock().await.as_ref().map_or(Duration::ZERO, |sample| sample.took);
        (took * PAUSE_PER_LOOK).clamp(DELIVERY_CHECKED_EVERY, LOOK_EVERY)
    }

    /// The bytes that the client's machine has not acknowledged, at some time since this `moment`.
    /// None if the host does not say.
    pub(crate) async fn unacknowledged_since(&self, moment: Instant) -> Option<u64> {
        self.queues.since(self.inode(), moment).await.map(|(_, queue)| queue.bytes)
    }

    fn inode(&self) -> u64 {
        rustix::fs::fstat(self.stream()).map_or(0, |stat| stat.st_ino)
    }

    /// Looks after what is on its way. Ends when the client has taken nothing of it for as long as that may be.
    pub(crate) async fn until_stalled(&self) {
        let every = (self.limits.stall_max / 4).clamp(LOOK_EVERY_MIN, LOOK_EVERY);
        let inode = self.inode();
        loop {
            self.begun.notified().await;
            let (mut taken, mut since) = (0, Instant::now());
            loop {
                sleep(every).await;
                let Some((at, queue)) = self.queues.of(inode, every).await else {
                    // The host does not say who answers. One limit has to do for all that may happen.
                    self.end_if_untaken_for(self.limits.stall_max.max(self.limits.unreachable_max));
                    return std::future::pending().await;
                };
                let Some(bytes) = self.judge(at, queue) else { break };
                if bytes != taken {
                    (taken, since) = (bytes, Instant::now());
                }
                if since.elapsed() >= self.limits.stall_max {
                    return;
                }
            }
        }
    }

    /// Chooses how long to wait for the client by what the host has told at a moment. How many bytes it has taken so far; none if nothing is on its
    /// way any more.
    fn judge(&self, at: Instant, queue: SendQueue) -> Option<u64> {
        let mut sent = self.sent();
        if at <= sent.last {
            // The host has taken more since, and may be asked again later.
            return Some(sent.bytes);
        }
        if queue.bytes == 0 {
            sent.watched = false;
            self.end_if_untaken_for(Duration::ZERO);
            return None;
        }
        let answers = queue.unanswered < UNANSWERED_MIN;
        self.end_if_untaken_for(UNACKNOWLEDGED_MAX + if answers { self.limits.stall_max } else { Duration::ZERO });
        Some(sent.bytes.saturating_sub(queue.bytes))
    }

    /// Has the host end the connection when something that was sent is not taken for so long; never for zero.
    fn end_if_untaken_for(&self, limit: Duration) {
        let millis = u32::try_from(limit.as_millis()).unwrap_or(u32::MAX);
        if let Err(error) = sockopt::set_tcp_user_timeout(self.stream(), millis) {
            tracing::debug!(%error, "cannot set TCP_USER_TIMEOUT; an unreachable client may be detected late");
        }
    }
}

/// The send queues of all connections of this machine, by the inodes of their sockets.
#[derive(Debug, Default)]
pub(crate) struct SendQueues {
    told: tokio::sync::Mutex<Option<QueueSample>>,
}

#[derive(Debug, Clone)]
struct QueueSample {
    /// When the host was asked.
    at: Instant,
    /// The time that the host took to answer.
    took: Duration,
    queues: Arc<BTreeMap<u64, SendQueue>>,
}

/// The send queue of one connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct SendQueue {
    /// Bytes that were handed over and are not acknowledged.
    bytes: u64,
    /// How often the other machine was sent something since it has answered last.
    unanswered: u32,
}

impl SendQueues {
    /// The send queue of this socket, and when the host was asked, which was at most so long ago: it is asked once for all who want to know. None if it does
    /// not say.
    async fn of(&self, inode: u64, within: Duration) -> Option<(Instant, SendQueue)> {
        let now = Instant::now();
        self.since(inode, now.checked_sub(within).unwrap_or(now)).await
    }

    /// Like [`of`](SendQueues::of), with the earliest time at which the host may have been asked.
    async fn since(&self, inode: u64, moment: Instant) -> Option<(Instant, SendQueue)> {
        let mut told = self.told.lock().await;
        if told.as_ref().is_none_or(|told| told.at < moment) {
            let at = Instant::now();
            let queues = tokio::task::spawn_blocking(ask).await.ok()?;
            *told = Some(QueueSample { at, took: at.elapsed(), queues: Arc::new(queues) });
        }
        told.as_ref().and_then(|told| Some((told.at, *told.queues.get(&inode)?)))
    }
}

/// Asks the host (proc_pid_net(5)).
fn ask() -> BTreeMap<u64, SendQueue> {
    let tables = ["/proc/self/net/tcp", "/proc/self/net/tcp6"].map(|path| std::fs::read_to_string(path).unwrap_or_default());
    tables.iter().flat_map(|table| table.lines().skip(1)).filter_map(read).collect()
}

/// Reads a line: the socket's inode, and its queue.
fn read(line: &str) -> Option<(u64, SendQueue)> {
    let mut fields = line.split_ascii_whitespace().skip(4);
    // Bytes to send and received, the timer, retransmissions, the user, unanswered probes, the inode.
    let (queues, _timer, retransmissions, _user) = (fields.next()?, fields.next()?, fields.next()?, fields.next()?);
    let (probes, inode) = (fields.next()?, fields.next()?);
    let bytes = u64::from_str_radix(queues.split(':').next()?, 16).ok()?;
    let unanswered = u32::from_str_radix(retransmissions, 16).ok()?.max(probes.parse().ok()?);
    Some((inode.parse().ok()?, SendQueue { bytes, unanswered }))
}

#[cfg(test)]
mod tests;
