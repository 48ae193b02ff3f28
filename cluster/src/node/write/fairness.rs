//! Fair queuing for writes that wait for consensus. Organizations are served round-robin, so that none
//! starves the others.
//!
//! ```text
//!  write of org a ─► a: ▢▢▢▢▢ ─┐
//!  write of org b ─► b: ▢      ├─ turns: b, a, c ─► permits (few, so in-flight writes finish quickly)
//!  write of org c ─► c: ▢▢     ┘                    under contention, one org holds at most three quarters
//! ```
//!
//! A burst from one organization waits in its own bounded queue. Once the queue is full, a write is
//! rejected with no effect. An organization that is the only writer may hold all permits. A new writer
//! gets a free permit immediately, or the next one after one turn for each waiting organization. All
//! steps are O(1). Each node allocates its own permits, and forwarded writes were already queued on the
//! forwarding node.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use peat_gateway_state::command::Command;
use peat_gateway_state::ids::OrgId;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::config::WriteLimits;
use crate::error::ProposeError;

/// Identifies a queue: an organization's, or `None` for writes outside any organization.
type Key = Option<OrgId>;

/// Returns the organization that a client request targets; `None` for cluster-level requests.
pub(crate) fn organization(command: &Command) -> Option<OrgId> {
    command.describe().request()?.target.org.cloned()
}

/// Shares this node's write permits among organizations. Cheap to clone.
#[derive(Clone)]
pub(crate) struct FairPermits(Arc<Shared>);

struct Shared {
    limits: WriteLimits,
    state: Mutex<State>,
}

/// The current load of a node's write queues, and their rejections since startup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WriteCounts {
    /// Writes currently in flight.
    pub in_flight: u64,
    /// Writes currently waiting for a permit.
    pub waiting: u64,
    /// Writes rejected because their organization had too many waiting.
    pub rejected_share: u64,
    /// Writes rejected because too many were waiting, or because they waited too long.
    pub rejected_full: u64,
    /// Writes rejected because this node's apply lag was too high.
    pub rejected_lag: u64,
}

#[derive(Default)]
struct State {
    counts: WriteCounts,
    /// Contains only organizations that have in-flight or waiting writes.
    queues: HashMap<Key, Queue>,
    /// The queues with a waiting write, in round-robin order, each at most once. A queue that
    /// already has its full share loses its turn, and gets another when one of its permits is
    /// released.
    turns: VecDeque<Key>,
}

#[derive(Default)]
struct Queue {
    in_flight: usize,
    /// A canceled caller's closed sender stays here until its turn.
    waiting: VecDeque<oneshot::Sender<WritePermit>>,
    has_turn: bool,
}

/// A write permit, which passes to the next waiting write when dropped.
pub(crate) struct WritePermit {
    /// `None` if the permit was reclaimed because its receiver had been dropped.
    holder: Option<(FairPermits, Key)>,
}

impl Drop for WritePermit {
    fn drop(&mut self) {
        if let Some((permits, key)) = self.holder.take() {
            permits.release(&key);
        }
    }
}

impl FairPermits {
    pub(crate) fn new(limits: WriteLimits) -> Self {
        Self(Arc::new(Shared { limits, state: Mutex::default() }))
    }

    /// Waits for a permit until `deadline`. Dropping the future gives up its turn.
    ///
    /// # Errors
    /// `OverShare` or `Overloaded`. The write had no effect.
    pub(crate) async fn acquire(
        &self,
        org: Key,
        deadline: Instant,
    ) -> Result<WritePermit, ProposeError> {
        let turn = match self.request_permit(org)? {
            PermitRequest::Granted(permit) => return Ok(permit),
            PermitRequest::Queued(turn) => turn,
        };
        match tokio::time::timeout_at(deadline, turn).await {
            Ok(Ok(permit)) => Ok(permit),
            _ => {
                self.lock().counts.rejected_full += 1;
                Err(ProposeError::Overloaded)
            }
        }
    }

    /// Returns the queues' current load and their rejections since startup.
    pub(crate) fn counts(&self) -> WriteCounts {
        self.lock().counts
    }

    /// Counts a write that was rejected because of apply lag.
    pub(crate) fn count_lag_rejection(&self) {
        self.lock().counts.rejected_lag += 1;
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the maximum number of permits that one organization may hold while `organizations` are writing.
    fn share(&self, organizations: usize) -> usize {
        match organizations {
            0 | 1 => self.0.limits.in_flight_max,
            _ => (self.0.limits.in_flight_max * 3).div_ceil(4).max(1),
        }
    }

    fn request_permit(&self, key: Key) -> Result<PermitRequest, ProposeError> {
        let limits = self.0.limits;
        let mut state = self.lock();
        let State { counts, queues, turns } = &mut *state;
        let organizations = queues.len() + usize::from(!queues.contains_key(&key));
        let queue = queues.entry(key.clone()).or_default();
        if queue.waiting.is_empty()
            && queue.in_flight < self.share(organizations)
            && counts.in_flight < limits.in_flight_max as u64
        {
            queue.in_flight += 1;
            counts.in_flight += 1;
            return Ok(PermitRequest::Granted(self.new_permit(key)));
        }
        let limit = limits.waiting_per_organization_max;
        if queue.waiting.len() >= limit {
            counts.rejected_share += 1;
            // A rejected write must not leave an empty queue in the map.
            forget_idle(queues, key);
            return Err(ProposeError::OverShare { limit });
        }
        if counts.waiting >= limits.waiting_max as u64 {
            counts.rejected_full += 1;
            forget_idle(queues, key);
            return Err(ProposeError::Overloaded);
        }
        let (sender, turn) = oneshot::channel();
        queue.waiting.push_back(sender);
        counts.waiting += 1;
        if !queue.has_turn {
            queue.has_turn = true;
            turns.push_back(key);
        }
        self.fill(&mut state);
        Ok(PermitRequest::Queued(turn))
    }

    fn new_permit(&self, key: Key) -> WritePermit {
        WritePermit { holder: Some((self.clone(), key)) }
    }

    fn release(&self, key: &Key) {
        let mut state = self.lock();
        state.counts.in_flight -= 1;
        if let Some(queue) = state.queues.get_mut(key) {
            queue.in_flight -= 1;
            if !queue.waiting.is_empty() && !queue.has_turn {
                queue.has_turn = true;
                state.turns.push_back(key.clone());
            }
        }
        self.fill(&mut state);
        forget_idle(&mut state.queues, key.clone());
    }

    /// Assigns free permits to the waiting queues, round-robin.
    fn fill(&self, state: &mut State) {
        while state.counts.in_flight < self.0.limits.in_flight_max as u64 {
            let Some(next) = state.turns.pop_front() else { break };
            self.serve(state, next);
        }
    }

    /// Gives a permit to a queue's first caller that is still waiting, and schedules the queue's next
    /// turn.
    fn serve(&self, state: &mut State, key: Key) {
        let State { counts, queues, turns } = state;
        let share = self.share(queues.len());
        let Some(queue) = queues.get_mut(&key) else { return };
        queue.has_turn = false;
        if queue.in_flight >= share {
            return;
        }
        while let Some(sender) = queue.waiting.pop_front() {
            counts.waiting -= 1;
            if let Err(mut undelivered) = sender.send(self.new_permit(key.clone())) {
                // The caller was canceled. Dropping the permit would take the lock again.
                undelivered.holder = None;
                continue;
            }
            queue.in_flight += 1;
            counts.in_flight += 1;
            break;
        }
        if !queue.waiting.is_empty() && queue.in_flight < share {
            queue.has_turn = true;
            turns.push_back(key);
        } else {
            forget_idle(queues, key);
        }
    }
}

enum PermitRequest {
    Granted(WritePermit),
    Queued(oneshot::Receiver<WritePermit>),
}

fn forget_idle(queues: &mut HashMap<Key, Queue>, key: Key) {
    if let Entry::Occupied(entry) = queues.entry(key)
        && entry.get().in_flight == 0
        && entry.get().waiting.is_empty()
    {
        entry.remove();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn limits() -> WriteLimits {
        WriteLimits {
            in_flight_max: 8,
            waiting_per_organization_max: 20,
            waiting_max: 50,
            ..WriteLimits::default()
        }
    }

    fn org(name: &str) -> Key {
        Some(OrgId::from_trusted(name))
    }

    /// Requests a permit, and queues if none is free.
    fn request_permit(permits: &FairPermits, name: &str) -> Result<PermitRequest, ProposeError> {
        permits.request_permit(org(name))
    }

    fn given(permits: &FairPermits, name: &str) -> WritePermit {
        match request_permit(permits, name) {
            Ok(PermitRequest::Granted(permit)) => permit,
            Ok(PermitRequest::Queued(_)) => panic!("{name} has to wait"),
            Err(error) => panic!("{error}"),
        }
    }

    fn waiting(permits: &FairPermits, name: &str) -> oneshot::Receiver<WritePermit> {
        match request_permit(permits, name) {
            Ok(PermitRequest::Queued(turn)) => turn,
            Ok(PermitRequest::Granted(_)) => panic!("{name} got a permit immediately"),
            Err(error) => panic!("{error}"),
        }
    }

    #[test]
    fn burst_from_one_organization_leaves_permits_for_the_others() {
        let permits = FairPermits::new(limits());
        let b = given(&permits, "b");
        let flood: Vec<_> = (0..6).map(|_| given(&permits, "a")).collect();
        let queued: Vec<_> = (0..20).map(|_| waiting(&permits, "a")).collect();
        assert!(matches!(
            request_permit(&permits, "a"),
            Err(ProposeError::OverShare { limit: 20 })
        ));
        let _c = given(&permits, "c");
        assert_eq!(permits.counts().in_flight, 8);
        assert_eq!(permits.counts().waiting, 20);
        assert_eq!(permits.counts().rejected_share, 1);
        drop((flood, queued, b));
    }

    #[test]
    fn as_many_organizations_as_permits_never_wait() {
        let permits = FairPermits::new(WriteLimits::default());
        for _ in 0..100 {
            let held: Vec<_> = (0..256).map(|n| given(&permits, &format!("org-{n}"))).collect();
            assert_eq!(permits.counts().in_flight, held.len() as u64);
        }
        assert_eq!(permits.counts(), WriteCounts::default());
    }

    #[test]
    fn sole_writer_holds_all_permits_and_a_new_writer_gets_the_next_one() {
        let permits = FairPermits::new(limits());
        let mut flood: Vec<_> = (0..8).map(|_| given(&permits, "a")).collect();
        let mut queued: Vec<_> = (0..5).map(|_| waiting(&permits, "a")).collect();
        let mut new_writer = waiting(&permits, "b");
        drop(flood.pop());
        let new_writer = new_writer.try_recv().expect("the first free permit");
        drop(flood.pop());
        assert!(queued.iter_mut().all(|turn| turn.try_recv().is_err()), "above its share");
        drop(new_writer);
        // The flooding organization is the only writer again, and gets all free permits when its next write
        // completes.
        drop(flood.pop());
        let served = queued.iter_mut().filter_map(|turn| turn.try_recv().ok()).collect::<Vec<_>>();
        assert_eq!((served.len(), permits.counts().in_flight), (3, 8));
    }

    #[test]
    fn organizations_take_turns_regardless_of_wait_time() {
        let permits = FairPermits::new(limits());
        let mut held = vec![given(&permits, "x"), given(&permits, "y")];
        held.splice(0..0, (0..6).map(|_| given(&permits, "a")));
        let mut a: VecDeque<_> = (0..10).map(|_| waiting(&permits, "a")).collect();
        let mut b: VecDeque<_> = (0..3).map(|_| waiting(&permits, "b")).collect();
        let mut c: VecDeque<_> = (0..1).map(|_| waiting(&permits, "c")).collect();
        let mut order = String::new();
        // The permits of `a` are released first, so that its share never limits it.
        for permit in held {
            drop(permit);
            for (name, queue) in [('a', &mut a), ('b', &mut b), ('c', &mut c)] {
                if let Some(permit) = queue.front_mut().and_then(|turn| turn.try_recv().ok()) {
                    order.push(name);
                    queue.pop_front();
                    // Keep the write in flight.
                    std::mem::forget(permit);
                }
            }
        }
        assert_eq!(order, "abcababa");
    }

    #[test]
    fn canceled_caller_neither_delays_the_next_nor_leaks_a_permit() {
        let permits = FairPermits::new(limits());
        let mut held: Vec<_> = (0..8).map(|_| given(&permits, "a")).collect();
        let canceled: Vec<_> = (0..5).map(|_| waiting(&permits, "a")).collect();
        let mut last = waiting(&permits, "a");
        drop(canceled);
        drop(held.pop());
        let got = last.try_recv().expect("the first remaining waiter gets the permit");
        // A permit that was granted but never received is released automatically.
        let unclaimed = waiting(&permits, "a");
        drop(held.pop());
        drop(unclaimed);
        drop((got, held));
        assert_eq!(permits.counts(), WriteCounts::default());
        assert!(permits.lock().queues.is_empty(), "no state is kept for canceled callers");
    }

    #[test]
    fn random_work_never_exceeds_a_bound_and_always_drains() {
        let seed = getrandom::u64().unwrap();
        let mut random = fastrand::Rng::with_seed(seed);
        let permits = FairPermits::new(limits());
        let mut held = Vec::new();
        let mut turns = Vec::new();
        for _ in 0..20_000 {
            let before: HashMap<Key, usize> = {
                let state = permits.lock();
                state.queues.iter().map(|(key, queue)| (key.clone(), queue.in_flight)).collect()
            };
            match random.u8(..3) {
                0 => match request_permit(&permits, ["a", "b", "c", "d"][random.usize(..4)]) {
                    Ok(PermitRequest::Granted(permit)) => held.push(permit),
                    Ok(PermitRequest::Queued(turn)) => turns.push(turn),
                    Err(_) => {}
                },
                1 if !held.is_empty() => drop(held.swap_remove(random.usize(..held.len()))),
                _ if !turns.is_empty() => {
                    let mut turn: oneshot::Receiver<WritePermit> =
                        turns.swap_remove(random.usize(..turns.len()));
                    match turn.try_recv() {
                        Ok(permit) => held.push(permit),
                        // Occasionally cancels; otherwise keeps waiting.
                        Err(_) if random.u8(..4) == 0 => drop(turn),
                        Err(_) => turns.push(turn),
                    }
                }
                _ => {}
            }
            let counts = permits.counts();
            assert!(counts.in_flight <= 8 && counts.waiting <= 50, "seed {seed}: {counts:?}");
            let state = permits.lock();
            let several = state.queues.len() > 1;
            for (key, queue) in &state.queues {
                let grew = queue.in_flight > before.get(key).copied().unwrap_or(0);
                let over = queue.in_flight > 6;
                assert!(
                    !(several && grew && over),
                    "seed {seed}: {key:?} took more than its share"
                );
            }
            let idle = state.counts.in_flight < 8 && !state.turns.is_empty();
            assert!(!idle, "seed {seed}: a permit is free while an eligible write is waiting");
        }
        drop(turns);
        drop(held);
        let counts = permits.counts();
        assert_eq!((counts.in_flight, counts.waiting), (0, 0));
        assert!(permits.lock().queues.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn write_that_waits_too_long_is_rejected_and_frees_its_turn() {
        let permits = FairPermits::new(limits());
        let _held: Vec<_> = (0..8).map(|_| given(&permits, "a")).collect();
        let deadline = Instant::now() + Duration::from_secs(1);
        let result = permits.acquire(org("a"), deadline).await;
        assert!(matches!(result, Err(ProposeError::Overloaded)));
        assert_eq!(permits.counts().rejected_full, 1);
    }
}
