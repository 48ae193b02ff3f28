//! Briefly delays a new commit index, so that it can be piggybacked on the next entries.
//!
//! ```text
//!  openraft:  entries 1-9 │ committed 9 │ entries 10-12 │ committed 12 │
//!  sent:      entries 1-9 ──────────────► entries 10-12, committed 9 ──► (2 ms) committed 12
//! ```
//!
//! Under write load, commit-only appends are half of all messages between nodes, and each wakes half a dozen
//! threads. Only follower reads wait for such a message, so a commit index that a read needs is sent
//! immediately.

use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::stream::Fuse;
use futures_util::{Stream, StreamExt};
use openraft::raft::AppendEntriesRequest;
use tokio::sync::Notify;
use tokio::sync::futures::OwnedNotified;
use tokio::time::{Instant, Sleep, sleep};

use crate::raft::TypeConfig;

/// How long a commit index waits for entries to piggyback on, unless they are expected later.
const HOLD: Duration = Duration::from_millis(2);

type Append = AppendEntriesRequest<TypeConfig>;

/// The commit index that was sent to followers, and the index that their reads wait for.
#[derive(Clone, Debug, Default)]
pub(crate) struct SentCommitIndex(Arc<Positions>);

#[derive(Debug, Default)]
struct Positions {
    /// The highest commit index sent to any follower, which bounds the index that followers can
    /// have applied.
    sent: AtomicU64,
    /// Commits up to this index are sent without delay.
    needed: AtomicU64,
    more_needed: Arc<Notify>,
    /// By when the next group commit has sent its entries, if no client waits for the commits until then.
    entries_expected_by: Mutex<Option<Instant>>,
}

impl SentCommitIndex {
    pub(crate) fn index(&self) -> u64 {
        self.0.sent.load(Ordering::SeqCst)
    }

    /// Records a request's commit index before the request is sent.
    pub(super) fn record(&self, request: &Append) {
        self.0.sent.fetch_max(committed(request), Ordering::SeqCst);
    }

    /// Sends commits up to `index` without the usual delay, because a follower is waiting.
    pub(crate) fn need(&self, index: u64) {
        self.0.needed.fetch_max(index, Ordering::SeqCst);
        self.0.more_needed.notify_waiters();
    }

    /// Lets commits wait for entries that are expected by this time.
    pub(crate) fn expect_entries(&self, by: Option<Instant>) {
        *self.0.entries_expected_by.lock().unwrap_or_else(PoisonError::into_inner) = by;
    }

    fn held_until(&self) -> Instant {
        let expected = *self.0.entries_expected_by.lock().unwrap_or_else(PoisonError::into_inner);
        let soon = Instant::now() + HOLD;
        expected.map_or(soon, |by| by.max(soon))
    }

    fn is_needed(&self, request: &Append) -> bool {
        committed(request) <= self.0.needed.load(Ordering::SeqCst)
    }
}

fn committed(request: &Append) -> u64 {
    request.leader_commit.as_ref().map_or(0, |committed| committed.index)
}

/// The requests of one append stream, without empty appends that the next request makes
/// redundant.
pub(super) struct PiggybackCommits<S: Stream> {
    requests: Fuse<S>,
    sent: SentCommitIndex,
    held: Option<Held>,
    /// One timer serves many held requests, most of which are superseded before their deadline.
    timer: Pin<Box<Sleep>>,
}

struct Held {
    request: Append,
    until: Instant,
    needed: Pin<Box<OwnedNotified>>,
}

impl<S: Stream> PiggybackCommits<S> {
    pub(super) fn new(requests: S, sent: SentCommitIndex) -> Self {
        let requests = requests.fuse();
        Self { requests, sent, held: None, timer: Box::pin(sleep(Duration::ZERO)) }
    }

    fn hold(&mut self, request: Append) {
        match &mut self.held {
            // The newer request keeps the deadline of the request that it replaces.
            Some(held) => held.request = request,
            None => {
                let until = self.sent.held_until();
                // The subscription precedes the check in `poll_release`, so no call of `SentCommitIndex::need`
                // is missed.
                let needed = Box::pin(self.sent.0.more_needed.clone().notified_owned());
                self.held = Some(Held { request, until, needed });
                if self.timer.is_elapsed() || until < self.timer.deadline() {
                    self.timer.as_mut().reset(until);
                }
            }
        }
    }

    /// Resolves when the held request must be sent.
    fn poll_release(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let Some(held) = &mut self.held else { return Poll::Pending };
        while held.needed.as_mut().poll(context).is_ready() {
            if self.sent.is_needed(&held.request) {
                return Poll::Ready(());
            }
            held.needed.set(self.sent.0.more_needed.clone().notified_owned());
        }
        if self.sent.is_needed(&held.request) {
            return Poll::Ready(());
        }
        while self.timer.as_mut().poll(context).is_ready() {
            if Instant::now() >= held.until {
                return Poll::Ready(());
            }
            self.timer.as_mut().reset(held.until);
        }
        Poll::Pending
    }
}

impl<S: Stream<Item = Append> + Unpin> Stream for PiggybackCommits<S> {
    type Item = Append;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Append>> {
        let this = self.get_mut();
        loop {
            match this.requests.poll_next_unpin(context) {
                Poll::Ready(Some(request)) if request.entries.is_empty() => this.hold(request),
                Poll::Ready(Some(request)) => {
                    // This request carries a commit index at least as high as the held request's.
                    this.held = None;
                    return Poll::Ready(Some(request));
                }
                // openraft waits for the response to its last request.
                Poll::Ready(None) => {
                    return Poll::Ready(this.held.take().map(|held| held.request));
                }
                Poll::Pending => {
                    return this
                        .poll_release(context)
                        .map(|()| this.held.take().map(|held| held.request));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;
    use openraft::impls::leader_id_std::LeaderId;
    use tokio::sync::mpsc;
    use tokio_stream::wrappers::ReceiverStream;

    use super::*;
    use crate::raft::{Entry, Vote};
    use crate::wire::stored::log_id;

    /// Returns a request with this many entries after entry 5.
    fn request(entries: u64, committed: u64) -> Append {
        let entry = |index| Entry { log_id: log_id(1, index), payload: EntryPayload::Blank };
        Append {
            vote: Vote { leader_id: LeaderId { term: 1, voted_for: 1 }, committed: true },
            prev_log_id: Some(log_id(1, 5)),
            entries: (6..6 + entries).map(entry).collect(),
            leader_commit: Some(log_id(1, committed)),
        }
    }

    fn stream() -> (mpsc::Sender<Append>, SentCommitIndex, PiggybackCommits<ReceiverStream<Append>>)
    {
        let (sender, requests) = mpsc::channel(10);
        let commit_index = SentCommitIndex::default();
        let sent = PiggybackCommits::new(ReceiverStream::new(requests), commit_index.clone());
        (sender, commit_index, sent)
    }

    #[tokio::test(start_paused = true)]
    async fn commit_index_is_piggybacked_on_the_next_entries() {
        let (requests, _, mut sent) = stream();
        for (entries, committed) in [(0, 4), (0, 5), (2, 5), (0, 7)] {
            requests.send(request(entries, committed)).await.unwrap();
        }
        let started = Instant::now();
        let first = sent.next().await.unwrap();
        assert_eq!(
            (first.entries.len(), committed(&first), started.elapsed()),
            (2, 5, Duration::ZERO)
        );
        let second = sent.next().await.unwrap();
        assert_eq!((second.entries.len(), committed(&second)), (0, 7));
        assert!((HOLD..HOLD * 2).contains(&started.elapsed()), "{:?}", started.elapsed());
    }

    #[tokio::test(start_paused = true)]
    async fn commit_index_waits_for_the_next_group_commit_unless_a_read_or_a_client_does() {
        let (requests, commit_index, mut sent) = stream();
        let later = Duration::from_millis(50);
        let started = Instant::now();
        commit_index.expect_entries(Some(started + later));
        requests.send(request(0, 5)).await.unwrap();
        assert!(sent.next().await.is_some() && started.elapsed() >= later);

        let started = Instant::now();
        commit_index.expect_entries(Some(started + later));
        requests.send(request(0, 6)).await.unwrap();
        let (next, ()) = tokio::join!(sent.next(), async { commit_index.need(6) });
        assert_eq!((committed(&next.unwrap()), started.elapsed()), (6, Duration::ZERO));

        commit_index.expect_entries(None);
        requests.send(request(0, 7)).await.unwrap();
        assert!(sent.next().await.is_some() && started.elapsed() < HOLD * 2);
    }

    #[tokio::test(start_paused = true)]
    async fn commit_index_that_a_follower_needs_is_sent_immediately() {
        let (requests, commit_index, mut sent) = stream();
        requests.send(request(0, 7)).await.unwrap();
        let started = Instant::now();
        let (next, ()) = tokio::join!(sent.next(), async { commit_index.need(7) });
        assert_eq!((committed(&next.unwrap()), started.elapsed()), (7, Duration::ZERO));
        // An index may be needed before its request arrives; newer requests still wait.
        commit_index.need(8);
        requests.send(request(0, 8)).await.unwrap();
        assert_eq!(
            (committed(&sent.next().await.unwrap()), started.elapsed()),
            (8, Duration::ZERO)
        );
        requests.send(request(0, 9)).await.unwrap();
        assert_eq!(committed(&sent.next().await.unwrap()), 9);
        assert!(started.elapsed() >= HOLD);
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_request_of_a_stream_is_never_held() {
        // Like openraft's stream, this one must not be polled after its end.
        let once =
            futures_util::stream::unfold(
                Some(request(0, 5)),
                |next| async move { Some((next?, None)) },
            );
        let mut sent = PiggybackCommits::new(Box::pin(once), SentCommitIndex::default());
        let started = Instant::now();
        assert!(sent.next().await.is_some() && sent.next().await.is_none());
        assert_eq!(started.elapsed(), Duration::ZERO);
    }
}
