//! The registry of a node's alarms. The task that detects a problem raises the alarm, and clears it
//! when the problem is resolved.
//!
//! ```text
//!  watchdog ──disk_stalled──┐
//!  space ─────no_space──────┤           ┌─► ready: 503 with the reason
//!  quorum ────quorum_no_space├─► Health ─┼─► proposals, reads, leadership
//!  comparison, scrub ─damaged┤           └─► status: `GET /cluster`, metrics, other nodes
//!  clock ─────clock_wrong────┤
//!  others: `alarm_kinds` ────┘
//! ```

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use peat_gateway_host::problems::{Diagnosis, Problem, ProblemKind};
use tokio::sync::watch;

use crate::alarm_kinds::AlarmKind;

/// An alarm as reported to operators and other nodes. The code is a string, because another build may
/// define more codes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alarm {
    /// The kind of alarm, as returned by [`AlarmKind::name`].
    pub code: String,
    /// A human-readable description of the problem and what to do.
    pub detail: String,
}

impl fmt::Display for Alarm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code, self.detail)
    }
}

/// A node's alarms.
pub(crate) struct Health {
    /// One bit per raised kind, so that each request can check for alarms without a lock.
    raised: AtomicU32,
    /// Whether this node's disk is short enough of space for a trim. It is no alarm, because nothing fails yet.
    pub(crate) needs_space: AtomicBool,
    /// On the leader, whether that holds for any voter.
    pub(crate) voter_needs_space: AtomicBool,
    details: watch::Sender<BTreeMap<AlarmKind, Diagnosis>>,
}

impl Health {
    pub(crate) fn new() -> Self {
        Self {
            raised: AtomicU32::new(0),
            needs_space: AtomicBool::new(false),
            voter_needs_space: AtomicBool::new(false),
            details: watch::Sender::new(BTreeMap::new()),
        }
    }

    /// Raises an alarm, or updates its diagnosis.
    pub(crate) fn raise(&self, kind: AlarmKind, diagnosis: Diagnosis) {
        self.details.send_if_modified(|alarms| {
            self.raised.fetch_or(kind.bit(), Ordering::Release);
            let before = alarms.insert(kind, diagnosis.clone());
            if before.is_none() {
                let detail = diagnosis.to_string();
                tracing::error!(code = kind.name(), detail, "alarm raised");
            }
            before.as_ref() != Some(&diagnosis)
        });
    }

    /// Clears an alarm, if raised. `Damaged` is never cleared, because corruption is permanent.
    pub(crate) fn clear(&self, kind: AlarmKind) {
        if kind == AlarmKind::Damaged || !self.has(kind) {
            return;
        }
        self.details.send_if_modified(|alarms| {
            self.raised.fetch_and(!kind.bit(), Ordering::Release);
            let cleared = alarms.remove(&kind).is_some();
            if cleared {
                tracing::info!(code = kind.name(), "alarm cleared");
            }
            cleared
        });
    }

    /// Raises an alarm if there is a diagnosis, and clears it otherwise.
    pub(crate) fn set(&self, kind: AlarmKind, diagnosis: Option<Diagnosis>) {
        match diagnosis {
            Some(diagnosis) => self.raise(kind, diagnosis),
            None => self.clear(kind),
        }
    }

    /// Whether an alarm is raised.
    pub(crate) fn has(&self, kind: AlarmKind) -> bool {
        self.raised.load(Ordering::Acquire) & kind.bit() != 0
    }

    /// The detail of an alarm that is raised.
    pub(crate) fn detail(&self, kind: AlarmKind) -> Option<String> {
        self.has(kind).then(|| self.details.borrow().get(&kind).map(Diagnosis::to_string)).flatten()
    }

    /// Returns an alarm that keeps this node from leading and serving, if any.
    pub(crate) fn disabling_alarm(&self) -> Option<Alarm> {
        AlarmKind::DISABLING.into_iter().find_map(|kind| self.alarm(kind))
    }

    /// Returns an alarm that keeps this node from serving, if any.
    pub(crate) fn unready_alarm(&self) -> Option<Alarm> {
        self.disabling_alarm()
            .or_else(|| AlarmKind::UNREADY.into_iter().find_map(|kind| self.alarm(kind)))
    }

    fn alarm(&self, kind: AlarmKind) -> Option<Alarm> {
        let detail = self.detail(kind)?;
        Some(Alarm { code: kind.name().to_owned(), detail })
    }

    /// Returns the detail of [`Health::disabling_alarm`].
    pub(crate) fn unhealthy_reason(&self) -> Option<String> {
        self.disabling_alarm().map(|alarm| alarm.detail)
    }

    /// Whether this node may lead and campaign.
    pub(crate) fn may_lead(&self) -> bool {
        self.unhealthy_reason().is_none() && !self.has(AlarmKind::ClockWrong)
    }

    /// Returns the detail of a disk space alarm that blocks client writes, if any.
    pub(crate) fn no_space(&self) -> Option<String> {
        [AlarmKind::NoSpace, AlarmKind::QuorumNoSpace]
            .into_iter()
            .find_map(|kind| self.detail(kind))
    }

    /// All alarms, ordered by kind.
    pub(crate) fn alarms(&self) -> Vec<Alarm> {
        let alarms = self.details.borrow();
        let alarm = |(kind, diagnosis): (&AlarmKind, &Diagnosis)| Alarm {
            code: kind.name().to_owned(),
            detail: diagnosis.to_string(),
        };
        alarms.iter().map(alarm).collect()
    }

    /// Returns all alarms as problems, ordered by kind.
    pub(crate) fn problems(&self) -> Vec<Problem> {
        let problem = |(kind, diagnosis): (&AlarmKind, &Diagnosis)| {
            Problem::diagnosed(ProblemKind::ALARM, diagnosis.clone()).about(kind.name().to_owned())
        };
        self.details.borrow().iter().map(problem).collect()
    }

    /// Watches the alarms.
    pub(crate) fn changes(&self) -> watch::Receiver<BTreeMap<AlarmKind, Diagnosis>> {
        self.details.subscribe()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alarm_is_reported_until_cleared_and_corruption_is_never_cleared() {
        let health = Health::new();
        assert_eq!(health.unhealthy_reason(), None);
        health.raise(AlarmKind::DiskStalled, Diagnosis::of_cause("stuck"));
        health.raise(AlarmKind::NoSpace, Diagnosis::of_cause("full"));
        assert_eq!(health.unhealthy_reason().as_deref(), Some("stuck"));
        assert_eq!(health.no_space().as_deref(), Some("full"));
        health.clear(AlarmKind::DiskStalled);
        assert_eq!(health.unhealthy_reason(), None);
        assert!(health.may_lead());
        health.raise(AlarmKind::ClockWrong, Diagnosis::of_cause("an hour late"));
        assert!(!health.may_lead());
        assert_eq!(health.unhealthy_reason(), None, "the node still follows and serves");
        health.clear(AlarmKind::ClockWrong);
        health.raise(AlarmKind::Damaged, Diagnosis::of_cause("flipped"));
        health.clear(AlarmKind::Damaged);
        assert_eq!(health.unhealthy_reason().as_deref(), Some("flipped"));
        let codes: Vec<_> = health.alarms().into_iter().map(|alarm| alarm.code).collect();
        assert_eq!(codes, ["no_space", "damaged"]);
    }
}
