//! Tenure for SMB servers written in C. `include/tenure.h` is made of this file, comments included: they speak to who writes C.

#![expect(
    clippy::missing_safety_doc,
    reason = "the header says what each pointer has to be, under no heading that C knows nothing of"
)]

mod attachment;
mod bell;
mod signals;

use std::ffi::{CStr, c_char, c_int};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

pub use attachment::Attachment;

/// How a server attaches.
#[repr(C)]
pub struct Options {
    /// Nodes of the cluster as `host:port`, with commas between them. The first that works is used; more than one, so that a node may die.
    pub endpoints: *const c_char,
    /// The server's id, which no other server of the cluster has; not 0. One process at a time: a second one ends the life of the first.
    pub server: u64,
    /// A folder with `ca.crt`, `tls.crt` and `tls.key`, for a cluster that asks who somebody is; else NULL.
    pub tls: *const c_char,
    /// How long the cluster counts the server as alive without hearing from it, in milliseconds; 0 for 5000.
    pub ttl_ms: u32,
}

/// What an event is.
#[repr(C)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// There is none: the descriptor is readable again when there is one.
    Nothing,
    /// A `tenure.v1.Delivery`: what became of a request, or something that the server is told unasked, such as a break. They come in the order in
    /// which the cluster tells them.
    Delivery,
    /// A line for the log, without an end: which node the server is attached to, or why to none any more. There is nothing to do about it.
    Log,
    /// The server's life is over, and clients may not cache any more. Drop the connection of every client, detach, and attach anew. Requests
    /// without an answer have none. This is the last event.
    Fenced,
}

/// Something that happened.
#[repr(C)]
#[derive(Debug)]
pub struct Event {
    /// What it is.
    pub kind: Kind,
    /// What it says, until the next call of `tenure_next`.
    pub bytes: *const u8,
    /// How many bytes that are.
    pub len: usize,
}

/// Begins a life of a server: finds a node, and has the life entered in the cluster's log. From then on it is renewed by a thread of the library,
/// which takes no signals. Does not survive a fork: attach behind it. Waits for the cluster for at most 10 seconds.
///
/// Returns NULL if it could not be done, and writes why to `error`, which has room for `error_len` bytes with the 0 at the end.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn tenure_attach(options: &Options, error: *mut c_char, error_len: usize) -> Option<Box<Attachment>> {
    let attached = guarded(Err("the library has panicked".to_owned()), || {
        // SAFETY: the caller has strings there, or NULL.
        let [endpoints, tls] = [options.endpoints, options.tls].map(|string| unsafe { text(string) });
        let ttl = (options.ttl_ms > 0).then(|| Duration::from_millis(options.ttl_ms.into()));
        Attachment::begin(options.server, endpoints?.unwrap_or_default(), tls?, ttl)
    });
    match attached {
        Ok(attachment) => Some(Box::new(attachment)),
        Err(why) => {
            // SAFETY: the caller has that much room there.
            unsafe { say(&why, error, error_len) };
            None
        }
    }
}

/// A descriptor that is readable when there may be an event: for poll, epoll, or the event loop that the program has. Only `tenure_next` reads
/// from it, and `tenure_detach` closes it.
#[unsafe(no_mangle)]
pub extern "C" fn tenure_fd(tenure: &Attachment) -> c_int {
    tenure.descriptor()
}

/// Sends a request: an encoded `tenure.v1.Request`, whose sequence the library fills in. Does not wait. The request is repeated, through other
/// nodes if it has to be, until it is answered; that is an event.
///
/// Returns the sequence by which the answer and a `Cancel` name the request, or a negative error number:
/// -EINVAL: it is no such message, or one of StartServer, RenewServer and StopServer, which the library sends.
/// -EAGAIN: too many requests are without an answer: take events, and try again.
/// -ESHUTDOWN: the server's life is over.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn tenure_send(tenure: &Attachment, request: *const u8, len: usize) -> i64 {
    if request.is_null() {
        return -i64::from(libc::EINVAL);
    }
    // SAFETY: the caller has that many bytes there.
    let request = unsafe { std::slice::from_raw_parts(request, len) };
    guarded(-i64::from(libc::ESHUTDOWN), || match tenure.send(request) {
        Ok(sequence) => sequence.cast_signed(),
        Err(error) => -i64::from(error),
    })
}

/// Takes the next event. Does not wait. One thread takes events; everything else but `tenure_detach` may be called by any thread at any time.
#[unsafe(no_mangle)]
pub extern "C" fn tenure_next(tenure: &Attachment) -> Event {
    let over = Event { kind: Kind::Fenced, bytes: std::ptr::null(), len: 0 };
    guarded(over, || tenure.next())
}

/// Whether clients may cache at this moment. Ask right before what cannot be taken back, such as a write to a file: a process that was stopped
/// for a while may be behind with its events.
#[unsafe(no_mangle)]
pub extern "C" fn tenure_may_cache(tenure: &Attachment) -> bool {
    guarded(false, || tenure.may_cache())
}

/// Ends the server's life in order, so that what its clients have open is closed now and not when the life would have ended by itself. Waits for the
/// cluster for at most 10 seconds. Nothing may be done with the attachment any more. NULL is left alone.
#[unsafe(no_mangle)]
pub extern "C" fn tenure_detach(tenure: Option<Box<Attachment>>) {
    guarded((), || tenure.map_or((), |tenure| tenure.end()));
}

/// Does the work, or returns something else where it panics: nothing may unwind into C.
fn guarded<T>(otherwise: T, work: impl FnOnce() -> T) -> T {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or(otherwise)
}

/// A string of C's; none if it is NULL.
///
/// # Safety
/// It ends with a 0, and stays as it is meanwhile.
unsafe fn text<'a>(string: *const c_char) -> Result<Option<&'a str>, String> {
    if string.is_null() {
        return Ok(None);
    }
    // SAFETY: as above.
    let string = unsafe { CStr::from_ptr(string) };
    string.to_str().map(Some).map_err(|_| format!("{} is not valid UTF-8", string.to_string_lossy()))
}

/// Writes as much of a text as there is room for, and a 0.
///
/// # Safety
/// There are that many bytes to write to, or none and NULL.
unsafe fn say(text: &str, to: *mut c_char, len: usize) {
    if to.is_null() || len == 0 {
        return;
    }
    // SAFETY: as above.
    let to = unsafe { std::slice::from_raw_parts_mut(to.cast::<u8>(), len) };
    let end = (0..len).rev().find(|end| text.is_char_boundary(*end)).unwrap_or_default();
    to[..end].copy_from_slice(&text.as_bytes()[..end]);
    to[end] = 0;
}

#[cfg(test)]
mod tests;
