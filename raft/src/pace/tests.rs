//! When each follower gets its requests.

use futures::stream::BoxStream;
use lease::{Command, Incarnation, LogTime, NoticeNumber, Request, RequestId, Sequence};
use openraft::entry::RaftEntry as _;
use openraft::vote::RaftLeaderId as _;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::*;
use crate::types::{LogEntry, LogId, Vote};

const ZERO: Duration = Duration::ZERO;
const REQUEST: RequestId = RequestId { server: ServerId::new(7), incarnation: Incarnation::new(1), sequence: Sequence::new(1) };

/// The stream to one follower, which has had its first request.
struct Line {
    pace: Pace,
    node: NodeId,
    consensus: mpsc::Sender<Append>,
    paced: BoxStream<'static, Append>,
    last: u64,
}

impl Line {
    async fn to(pace: &Pace, node: u64) -> Line {
        let ((consensus, requests), node) = (mpsc::channel(2), NodeId::new(node));
        let paced = pace.paced(node, ReceiverStream::new(requests)).boxed();
        let mut line = Line { pace: pace.clone(), node, consensus, paced, last: 0 };
        line.entry().await;
        line.answer();
        line
    }

    fn offer(&mut self, has_entry: bool) {
        self.last += u64::from(has_entry);
        let id = LogId::new(openraft::impls::leader_id_adv::LeaderId::new(1, NodeId::new(1)), self.last);
        let entries = has_entry.then(|| LogEntry::new_blank(id)).into_iter().collect();
        let request = Append { vote: Vote::new(1, NodeId::new(1)), prev_log_id: None, entries, leader_commit: None };
        self.consensus.try_send(request).unwrap();
    }

    async fn pause(&mut self, has_entry: bool) -> Duration {
        let begun = Instant::now();
        self.offer(has_entry);
        self.paced.next().await.unwrap();
        begun.elapsed()
    }

    async fn entry(&mut self) -> Duration {
        self.pause(true).await
    }

    async fn commit(&mut self) -> Duration {
        self.pause(false).await
    }

    fn answer(&self) {
        self.pace.answered(self.node, self.last);
    }
}

/// Node 1 leads, 2 and 3 vote, and 4 is a learner.
fn pace(is_changing: bool) -> Pace {
    let pace = Pace::default();
    pace.set_members(NodeId::new(1), [1, 2, 3].map(NodeId::new).into(), [NodeId::new(4)].into_iter(), is_changing);
    pace
}

fn forward(pace: &Pace, through: NodeId) {
    let request = Request { id: REQUEST, floor: Sequence::new(1), notices_seen: NoticeNumber::new(0) };
    pace.forwarded(through, &[ActionEntry::new(LogTime::ZERO, Some(request), Command::RenewServer.into())]);
}

#[tokio::test(start_paused = true)]
async fn only_a_majority_gets_entries_at_once() {
    let pace = pace(false);
    let (mut second, mut third, mut learner) = (Line::to(&pace, 2).await, Line::to(&pace, 3).await, Line::to(&pace, 4).await);
    assert_eq!(second.entry().await, ZERO);
    second.answer();
    assert_eq!(third.entry().await, SPARE_PAUSE);
    third.answer();
    assert_eq!([learner.entry().await, learner.entry().await], [ZERO, SPARE_PAUSE], "a pause counts from the last request");

    forward(&pace, third.node);
    assert_eq!([third.entry().await, third.entry().await], [ZERO; 2]);
    third.answer();
    assert_eq!([second.entry().await, second.entry().await], [ZERO, SPARE_PAUSE]);
}

#[tokio::test(start_paused = true)]
async fn the_leader_does_not_count_on_a_slow_voter_nor_during_a_change_of_voters() {
    let pace = pace(false);
    let (mut second, mut third) = (Line::to(&pace, 2).await, Line::to(&pace, 3).await);
    second.entry().await;
    assert_eq!([third.entry().await, third.entry().await], [VOTER_PAUSE, ZERO], "the second has not answered");
    second.answer();
    assert_eq!(third.entry().await, ZERO, "it has answered late");

    let changing = self::pace(true);
    let (_second, mut third) = (Line::to(&changing, 2).await, Line::to(&changing, 3).await);
    assert_eq!(third.entry().await, ZERO);
}

#[tokio::test(start_paused = true)]
async fn the_leader_needs_a_spare_voter_while_its_own_disk_is_slow() {
    let pace = pace(false);
    let disk = Arc::new(SyncGauge::default());
    pace.watch_own_disk(Arc::clone(&disk));
    let (_second, mut third) = (Line::to(&pace, 2).await, Line::to(&pace, 3).await);
    disk.begin();
    assert_eq!([third.entry().await, third.entry().await], [VOTER_PAUSE, ZERO]);
}

#[tokio::test(start_paused = true)]
async fn a_commit_travels_with_the_next_entry_unless_a_server_waits_for_it() {
    let pace = pace(false);
    let (mut second, mut learner) = (Line::to(&pace, 2).await, Line::to(&pace, 4).await);
    assert_eq!(second.commit().await, VOTER_PAUSE);
    second.offer(false);
    second.offer(true);
    assert_eq!(second.paced.next().await.unwrap().entries.len(), 1);

    for line in [&mut second, &mut learner] {
        forward(&pace, line.node);
        pace.applied(&[Effect::Parked { to: REQUEST }], 0);
        assert_eq!(line.commit().await, ZERO);
    }
}

#[tokio::test(start_paused = true)]
async fn all_followers_hear_at_once_of_a_pending_deletion_and_not_of_a_file_that_goes_with_its_close() {
    let pace = pace(false);
    let (mut second, mut learner) = (Line::to(&pace, 2).await, Line::to(&pace, 4).await);
    let closed = |delete| [Effect::Reply { to: REQUEST, outcome: Ok(Outcome::Closed { delete }) }];
    pace.applied(&closed(true), 1);
    assert_eq!(learner.entry().await, SPARE_PAUSE);
    pace.applied(&closed(false), 1);
    assert_eq!([second.commit().await, learner.entry().await], [ZERO; 2]);
}
