//! With real sockets: what the host is told to do, and what it tells.

use rustix::net::sockopt;
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use super::*;

/// How long anything that should happen is waited for.
const PATIENCE: Duration = Duration::from_secs(30);
/// More than two sockets hold whose client does not read.
const MUCH: usize = 64 << 20;

/// The server's end of a connection, and the client's.
async fn connected() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    (listener.accept().await.unwrap().0, client)
}

/// Waits until the host ends the connection only after so long.
async fn limited(stream: &TcpStream, wanted: impl Fn(Duration) -> bool) {
    let waiting = async {
        while !wanted(Duration::from_millis(sockopt::tcp_user_timeout(stream).unwrap().into())) {
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(PATIENCE, waiting).await.expect("the host has another limit");
}

#[tokio::test]
async fn a_client_that_says_nothing_is_asked_in_time() {
    let (stream, _client) = connected().await;
    for limit in [Limits::default().unreachable_max, crate::UNREACHABLE_MIN, crate::UNREACHABLE_MAX] {
        probe(&stream, limit).unwrap();
        let silence = sockopt::tcp_keepidle(&stream).unwrap();
        let asked = sockopt::tcp_keepintvl(&stream).unwrap() * sockopt::tcp_keepcnt(&stream).unwrap();
        assert!(sockopt::socket_keepalive(&stream).unwrap());
        assert_eq!(silence + asked, limit);
    }
    assert!(Limits::default().unreachable_max < Duration::from_secs(60), "a file is free within a minute");
}

/// The host would end the connection after [`UNACKNOWLEDGED_MAX`], whatever the client may do.
#[tokio::test]
async fn a_client_that_pauses_has_as_long_as_it_may() {
    let limits = Limits { stall_max: Duration::from_secs(4), ..Limits::default() };
    let (stream, mut client) = connected().await;
    let (_read, write) = stream.into_split();
    let sender = Sender::new(write, &limits, &Arc::default());
    let much = vec![7; MUCH];
    let reads = async {
        limited(sender.stream(), |limit| limit == UNACKNOWLEDGED_MAX).await;
        limited(sender.stream(), |limit| limit > limits.stall_max + Duration::from_secs(5)).await;
        let mut read = vec![0; MUCH];
        client.read_exact(&mut read).await.unwrap();
        // Keepalive counts only where there is no limit.
        limited(sender.stream(), |limit| limit.is_zero()).await;
    };
    tokio::select! {
        () = sender.until_stalled() => panic!("it has paused for less than it may"),
        ((), sent) = async { tokio::join!(reads, async { sender.send(&mut [IoSlice::new(&much)]).await }) } => sent.unwrap(),
    }
}

#[tokio::test]
async fn a_client_that_takes_nothing_for_too_long_is_found() {
    let limits = Limits { stall_max: Duration::from_secs(1), ..Limits::default() };
    let (stream, _client) = connected().await;
    let (_read, write) = stream.into_split();
    let sender = Sender::new(write, &limits, &Arc::default());
    let much = vec![7; MUCH];
    tokio::select! {
        ended = timeout(PATIENCE, sender.until_stalled()) => ended.expect("it is found"),
        sent = async { sender.send(&mut [IoSlice::new(&much)]).await } => panic!("nobody has taken it: {sent:?}"),
    }
}

#[test]
fn a_line_of_the_host_is_read() {
    let line = "   3: 0100007F:01BD 0100007F:D2F4 01 00000A10:00000000 04:00000014 00000001  1000        3 4242 2 0000000000000000 20 4 30 10 -1";
    assert_eq!(read(line), Some((4242, SendQueue { bytes: 2576, unanswered: 3 })));
    assert_eq!(read("nonsense"), None);
}
