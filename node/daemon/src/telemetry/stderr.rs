//! Standard error of a node and its child processes. Only one thread writes to it, so a reader that stalls holds up nothing else.
//!
//! The audit lines of shares have a queue of their own, so that neither kind of line can crowd out the other.
//!
//! `tracing-appender` has such a thread too. It cannot wait for the last line before an abort, and prints to standard output when its own wait times out.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use tracing::Metadata;
use tracing_subscriber::fmt::MakeWriter;

/// Bytes of the lines that wait for the reader, in each [`Log`]. Further lines are dropped.
const QUEUE_BYTES_MAX: [usize; 2] = [1 << 20, 8 << 20];
/// Lines are joined up to this size. A pipe takes so much in one piece, even if a child process writes to it too.
const WRITE_BYTES_MAX: usize = 4096;
/// The pause after audit lines, in which more gather. Waking the thread for each line would cost clients more than the line itself.
const GATHER_FOR: Duration = Duration::from_millis(10);
/// A process that ends waits this long for the reader to take all lines, and as long again for the last ones.
const FLUSH_WITHIN: Duration = Duration::from_millis(500);
/// The lines that an ending process keeps for a slow reader. They say why it ends.
const LAST_LINES: usize = 16;
/// While lines wait, the log reports the dropped ones at most this often.
const REPORT_EVERY: Duration = Duration::from_secs(1);
/// The pause after a descriptor that is set to `O_NONBLOCK` has taken nothing.
const RETRY: Duration = Duration::from_millis(10);
const THREAD: &str = "log";

static QUEUES: Mutex<Queues> = Mutex::new(Queues { logs: [Queue::new(), Queue::new()], writing: false });
static FILLED: Condvar = Condvar::new();
static EMPTIED: Condvar = Condvar::new();

/// The queue that a line waits in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Log {
    Node,
    Audit,
}

struct Queues {
    logs: [Queue; 2],
    /// The thread has taken lines and is not done with them.
    writing: bool,
}

struct Queue {
    lines: VecDeque<Vec<u8>>,
    bytes: usize,
    dropped: u64,
}

impl Queue {
    const fn new() -> Queue {
        Queue { lines: VecDeque::new(), bytes: 0, dropped: 0 }
    }

    fn push(&mut self, line: &[u8]) {
        self.bytes += line.len();
        self.lines.push_back(line.to_vec());
        FILLED.notify_one();
    }

    fn pop(&mut self) -> Option<Vec<u8>> {
        self.lines.pop_front().inspect(|line| self.bytes -= line.len())
    }

    /// The lines for one write, and their number.
    fn pop_some(&mut self) -> (Vec<u8>, u64) {
        let (mut bytes, mut count) = (Vec::new(), 0);
        while self.lines.front().is_some_and(|line| count == 0 || bytes.len() + line.len() <= WRITE_BYTES_MAX) {
            bytes.extend(self.pop().unwrap_or_default());
            count += 1;
        }
        (bytes, count)
    }
}

impl Queues {
    fn are_empty(&self) -> bool {
        self.logs.iter().all(|queue| queue.lines.is_empty())
    }

    fn are_busy(&self) -> bool {
        self.writing || !self.are_empty()
    }
}

/// Starts the thread that writes.
pub fn start() -> io::Result<()> {
    thread::Builder::new().name(THREAD.to_owned()).spawn(write_lines).map(drop)
}

/// The number of lines that the process has dropped, without audit lines.
pub(crate) fn dropped() -> u64 {
    QUEUES.lock().logs[Log::Node as usize].dropped
}

/// The number of audit lines that it has dropped.
pub(crate) fn dropped_of_audit() -> u64 {
    QUEUES.lock().logs[Log::Audit as usize].dropped
}

/// Queues a line even if the queue is full. It is for the reason why a process or a thread ends.
pub fn last_line(text: &str) {
    let line = format!("{text}\n");
    QUEUES.lock().logs[Log::Node as usize].push(line.as_bytes());
}

/// Waits until the reader has taken all lines, for a second at most.
pub fn flush() {
    let mut queues = QUEUES.lock();
    EMPTIED.wait_while_for(&mut queues, |queues| queues.are_busy(), FLUSH_WITHIN);
    for queue in &mut queues.logs {
        while queue.lines.len() > LAST_LINES {
            queue.pop();
            queue.dropped += 1;
        }
    }
    EMPTIED.wait_while_for(&mut queues, |queues| queues.are_busy(), FLUSH_WITHIN);
}

/// Writes from both queues in turns.
fn write_lines() {
    let mut reported = [(0, Instant::now()); 2];
    loop {
        let mut waiting = QUEUES.lock();
        FILLED.wait_while(&mut waiting, |queues| queues.are_empty());
        waiting.writing = true;
        drop(waiting);
        let [_, has_audited] = [Log::Node, Log::Audit].map(|log| write_some(log, &mut reported[log as usize]));
        let mut queues = QUEUES.lock();
        queues.writing = false;
        if queues.are_empty() {
            EMPTIED.notify_all();
            drop(queues);
            if has_audited {
                thread::sleep(GATHER_FOR);
            }
        }
    }
}

/// Writes the next lines of a queue, and reports those that it has dropped since the last report. False if it had no line.
fn write_some(log: Log, (reported, reported_at): &mut (u64, Instant)) -> bool {
    let (bytes, count) = QUEUES.lock().logs[log as usize].pop_some();
    let written = count > 0 && write_whole(&bytes).is_ok();
    let (total, is_empty) = {
        let queue = &mut QUEUES.lock().logs[log as usize];
        queue.dropped += if written { 0 } else { count };
        (queue.dropped, queue.lines.is_empty())
    };
    if written && total > *reported && (is_empty || reported_at.elapsed() >= REPORT_EVERY) {
        let dropped = total - *reported;
        match log {
            Log::Node => {
                tracing::warn!(dropped, total, "the node has dropped log lines, because standard error did not take them");
            }
            Log::Audit => tracing::warn!(target: files::AUDIT_TARGET, action = "gap", dropped, total),
        }
        (*reported, *reported_at) = (total, Instant::now());
    }
    count > 0
}

/// Writes past the lock of [`io::Stderr`], so that no other thread ever waits for this one.
fn write_whole(mut line: &[u8]) -> io::Result<()> {
    while !line.is_empty() {
        match rustix::io::write(io::stderr(), line) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(count) => line = &line[count..],
            Err(rustix::io::Errno::AGAIN | rustix::io::Errno::INTR) => thread::sleep(RETRY),
            Err(errno) => return Err(errno.into()),
        }
    }
    Ok(())
}

/// Takes the lines of `tracing`, which writes each with one call. Without a queue it discards them.
pub(super) struct Lines(pub(super) Option<Log>);

impl Write for Lines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if let Some(log) = self.0 {
            let queue = &mut QUEUES.lock().logs[log as usize];
            // The report of dropped lines always fits.
            if queue.bytes + line.len() <= QUEUE_BYTES_MAX[log as usize] || thread::current().name() == Some(THREAD) {
                queue.push(line);
            } else {
                queue.dropped += 1;
            }
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl MakeWriter<'_> for Lines {
    type Writer = Lines;

    fn make_writer(&self) -> Lines {
        Lines(self.0)
    }

    fn make_writer_for(&self, event: &Metadata<'_>) -> Lines {
        Lines(if event.target() == files::AUDIT_TARGET {
            Some(Log::Audit)
        } else {
            self.0.filter(|_| !super::is_noise_of_stop(event))
        })
    }
}
