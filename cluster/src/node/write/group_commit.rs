//! Schedules background writes so that they share Raft rounds (ADR 0046).
//!
//! A round costs a sync and several thread wakeups on every node, however few entries it has. Writers that no
//! client waits for therefore propose at common times. A token bucket limits how many such times there are:
//! occasional writes start at once, and sustained writes are grouped.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// The interval between group commits under sustained load, and so the longest delay.
const INTERVAL: Duration = Duration::from_millis(50);
/// The number of group commits that may start without delay after a quiet period.
const BURST: u32 = 20;
/// How long after its start a group commit waits for the commands of its members.
const GATHERING_TIME_MAX: Duration = Duration::from_millis(5);

/// Assigns writers to group commits.
#[derive(Default)]
pub(crate) struct GroupCommits(Mutex<Groups>);

#[derive(Default)]
struct Groups {
    /// Its members may still be encoding their commands when the first writer joins the next one.
    previous: Option<Group>,
    latest: Option<Group>,
    /// When the token bucket is full again.
    refilled_at: Option<Instant>,
}

#[derive(Clone, Copy)]
struct Group {
    starts_at: Instant,
    /// Whether the token bucket was empty, so that another group commit probably follows.
    is_delayed: bool,
    /// The number of members whose commands haven't arrived.
    missing: usize,
}

impl Group {
    fn is_gathering(&self, now: Instant) -> bool {
        self.missing > 0 && (self.starts_at..self.starts_at + GATHERING_TIME_MAX).contains(&now)
    }
}

impl GroupCommits {
    /// Joins the group commit that hasn't started yet, or schedules one. Returns its start.
    pub(crate) fn join(&self, now: Instant) -> Instant {
        let mut groups = self.lock();
        if let Some(pending) = groups.latest.as_mut().filter(|group| group.starts_at > now) {
            pending.missing += 1;
            return pending.starts_at;
        }
        let refilled_at = groups.refilled_at.map_or(now, |at| at.max(now));
        let starts_at = now + (refilled_at - now).saturating_sub(INTERVAL * (BURST - 1));
        groups.refilled_at = Some(refilled_at + INTERVAL);
        groups.previous =
            groups.latest.replace(Group { starts_at, is_delayed: starts_at > now, missing: 1 });
        starts_at
    }

    /// Records the arrival of commands. Returns until when to wait for the rest of their group commit, if any are missing.
    ///
    /// A member that proposes early, or a command of a writer that hasn't joined, only ends a wait sooner.
    pub(super) fn record_arrivals(&self, commands: usize, now: Instant) -> Option<Instant> {
        let Groups { previous, latest, .. } = &mut *self.lock();
        let group = previous.as_mut().filter(|group| group.is_gathering(now)).or(latest.as_mut())?;
        group.missing = group.missing.saturating_sub(commands);
        group.is_gathering(now).then(|| group.starts_at + GATHERING_TIME_MAX)
    }

    /// Returns by when the next group commit's entries are expected; `None` unless the load is sustained.
    pub(super) fn next_entries_by(&self, now: Instant) -> Option<Instant> {
        let Group { starts_at, .. } = self.lock().latest.filter(|group| group.is_delayed)?;
        let next = if starts_at > now { starts_at } else { starts_at + INTERVAL };
        Some(next + GATHERING_TIME_MAX)
    }

    fn lock(&self) -> MutexGuard<'_, Groups> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn occasional_writes_are_never_delayed() {
        let commits = GroupCommits::default();
        let start = Instant::now();
        for now in (0..1000).map(|number| start + INTERVAL * number) {
            assert_eq!(commits.join(now), now);
        }
    }

    /// Returns the commits after a burst that has emptied the bucket.
    fn exhausted(now: Instant) -> GroupCommits {
        let commits = GroupCommits::default();
        for _ in 0..BURST {
            assert_eq!(commits.join(now), now);
            assert_eq!(commits.record_arrivals(1, now), None, "a lone writer waits for nobody");
            assert_eq!(commits.next_entries_by(now), None);
        }
        commits
    }

    #[test]
    fn group_commit_waits_for_its_members_even_if_the_next_one_has_been_joined() {
        let now = Instant::now();
        let commits = exhausted(now);
        let start = [(); 4].map(|()| commits.join(now))[0];
        assert_eq!(commits.record_arrivals(1, now), None, "a full command doesn't wait");
        let deadline = Some(start + GATHERING_TIME_MAX);
        assert_eq!(commits.record_arrivals(1, start), deadline);
        let next = commits.join(start);
        assert_eq!(commits.record_arrivals(1, start), deadline);
        assert_eq!(commits.record_arrivals(1, start), None);
        assert_eq!(commits.next_entries_by(start), Some(next + GATHERING_TIME_MAX));
    }

    #[test]
    fn member_that_never_proposes_delays_only_its_own_group_commit_and_briefly() {
        let now = Instant::now();
        let commits = exhausted(now);
        let start = [(); 3].map(|()| commits.join(now))[0];
        assert!(commits.record_arrivals(1, start).is_some());
        assert_eq!(commits.record_arrivals(1, start + GATHERING_TIME_MAX), None);
        let next = commits.join(start + GATHERING_TIME_MAX);
        assert_eq!(commits.record_arrivals(1, next), None);
    }

    #[test]
    fn sustained_writes_share_commits_until_the_next_quiet_period() {
        let commits = GroupCommits::default();
        let start = Instant::now();
        let mut starts = BTreeSet::new();
        for now in (0..10_000).map(|ms| start + Duration::from_millis(ms)) {
            let starts_at = commits.join(now);
            assert!((now..=now + INTERVAL).contains(&starts_at));
            starts.insert(starts_at);
        }
        assert_eq!(starts.len(), 200 + BURST as usize);

        let later = *starts.last().unwrap() + INTERVAL * BURST;
        assert!((0..BURST).all(|_| commits.join(later) == later));
        assert_eq!(commits.join(later), later + INTERVAL);
    }
}
