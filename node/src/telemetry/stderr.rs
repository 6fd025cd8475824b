//! Standard error of a node and its child processes. Only one thread writes to it, so a reader that stalls holds up nothing else.
//!
//! `tracing-appender` has such a thread too. It cannot wait for the last line before an abort, and prints to standard output when its own wait times out.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use tracing::Metadata;
use tracing_subscriber::fmt::MakeWriter;

/// Bytes of the lines that wait for the reader. Further lines are dropped.
const QUEUE_BYTES_MAX: usize = 1 << 20;
/// A process that ends waits this long for the reader to take all lines, and as long again for the last ones.
const FLUSH_WITHIN: Duration = Duration::from_millis(500);
/// The lines that an ending process keeps for a slow reader. They say why it ends.
const LAST_LINES: usize = 16;
/// While lines wait, the log reports the dropped ones at most this often.
const REPORT_EVERY: Duration = Duration::from_secs(1);
/// The pause after a descriptor that is set to `O_NONBLOCK` has taken nothing.
const RETRY: Duration = Duration::from_millis(10);
const THREAD: &str = "log";

static QUEUE: Mutex<Queue> = Mutex::new(Queue::new());
static FILLED: Condvar = Condvar::new();
static EMPTIED: Condvar = Condvar::new();

struct Queue {
    lines: VecDeque<Vec<u8>>,
    bytes: usize,
    /// The thread has taken a line and is not done with it.
    writing: bool,
    dropped: u64,
}

impl Queue {
    const fn new() -> Queue {
        Queue { lines: VecDeque::new(), bytes: 0, writing: false, dropped: 0 }
    }

    fn push(&mut self, line: &[u8]) {
        self.bytes += line.len();
        self.lines.push_back(line.to_vec());
        FILLED.notify_one();
    }

    fn pop(&mut self) -> Option<Vec<u8>> {
        self.lines.pop_front().inspect(|line| self.bytes -= line.len())
    }

    fn is_busy(&self) -> bool {
        self.writing || !self.lines.is_empty()
    }
}

/// Starts the thread that writes.
pub(crate) fn start() -> io::Result<()> {
    thread::Builder::new().name(THREAD.to_owned()).spawn(write_lines).map(drop)
}

/// The number of lines that the process has dropped.
pub(crate) fn dropped() -> u64 {
    QUEUE.lock().dropped
}

/// Queues a line even if the queue is full. It is for the reason why a process or a thread ends.
pub(crate) fn last_line(text: &str) {
    let line = format!("{text}\n");
    QUEUE.lock().push(line.as_bytes());
}

/// Waits until the reader has taken all lines, for a second at most.
pub(crate) fn flush() {
    let mut queue = QUEUE.lock();
    EMPTIED.wait_while_for(&mut queue, |queue| queue.is_busy(), FLUSH_WITHIN);
    while queue.lines.len() > LAST_LINES {
        queue.pop();
        queue.dropped += 1;
    }
    EMPTIED.wait_while_for(&mut queue, |queue| queue.is_busy(), FLUSH_WITHIN);
}

fn write_lines() {
    let (mut reported, mut reported_at) = (0, Instant::now());
    loop {
        let mut waiting = QUEUE.lock();
        FILLED.wait_while(&mut waiting, |queue| queue.lines.is_empty());
        let line = waiting.pop().unwrap_or_default();
        waiting.writing = true;
        drop(waiting);
        let written = write_whole(&line).is_ok();
        let (total, is_empty) = {
            let mut queue = QUEUE.lock();
            queue.dropped += u64::from(!written);
            (queue.dropped, queue.lines.is_empty())
        };
        if written && total > reported && (is_empty || reported_at.elapsed() >= REPORT_EVERY) {
            tracing::warn!(
                dropped = total - reported,
                total,
                "the node has dropped log lines, because standard error did not take them"
            );
            (reported, reported_at) = (total, Instant::now());
        }
        let mut queue = QUEUE.lock();
        queue.writing = false;
        if !queue.is_busy() {
            EMPTIED.notify_all();
        }
    }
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

/// Takes the lines of `tracing`, which writes each with one call.
pub(super) struct Lines {
    pub(super) wanted: bool,
}

impl Write for Lines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if self.wanted {
            let mut queue = QUEUE.lock();
            // The report of dropped lines always fits.
            if queue.bytes + line.len() <= QUEUE_BYTES_MAX || thread::current().name() == Some(THREAD) {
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
        Lines { wanted: self.wanted }
    }

    fn make_writer_for(&self, event: &Metadata<'_>) -> Lines {
        Lines { wanted: self.wanted && !super::is_noise_of_stop(event) }
    }
}
