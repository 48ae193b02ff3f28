//! Decides when a notifier's next message is due, and which problems are open after it.

use std::collections::{BTreeMap, BTreeSet};

use peat_gateway_host::problems::ProblemKind;
use peat_gateway_state::record::{NOTIFIED_PROBLEMS_MAX, NotifiedProblem, Notifier};

/// How long a new leader waits before it resolves a problem that an earlier one raised. It finds some problems only
/// when the devices have returned.
const SETTLE_MS: u64 = 60_000;
/// The kind of the problem that stands for those beyond [`NOTIFIED_PROBLEMS_MAX`].
const OVERFLOW_KIND: &str = "more";

/// What distinguishes a problem from others while its message changes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Identity {
    org_id: Option<String>,
    kind: String,
    node: Option<String>,
    subject: String,
}

/// What one leader has seen of a notifier's problems. All times are Unix ms.
pub(super) struct Tracker {
    leading_since: u64,
    /// When each problem that isn't open yet appeared.
    appeared: BTreeMap<Identity, u64>,
    /// The open problems that this leader has raised.
    raised: BTreeSet<Identity>,
    /// When each open problem disappeared.
    disappeared: BTreeMap<Identity, u64>,
    /// When the last message about problems was due.
    changed_at: Option<u64>,
}

impl Tracker {
    pub(super) fn new(leading_since: u64) -> Self {
        Self {
            leading_since,
            appeared: BTreeMap::new(),
            raised: BTreeSet::new(),
            disappeared: BTreeMap::new(),
            changed_at: None,
        }
    }

    /// Takes note of the current problems. If a message is due, returns what to queue: the open problems, and those that
    /// have ended without a fix.
    pub(super) fn observe(
        &mut self,
        notifier: &Notifier,
        current: &[&NotifiedProblem],
        now: u64,
    ) -> Option<Vec<NotifiedProblem>> {
        let delay_ms = notifier.settings.delay_ms;
        let (current, endings): (Vec<&NotifiedProblem>, Vec<_>) =
            current.iter().partition(|one| one.ending.is_none());
        let ending = |problem: &NotifiedProblem| {
            let covers = |one: &&&NotifiedProblem| {
                (&one.org_id, &one.kind) == (&problem.org_id, &problem.kind)
                    && (one.subject == problem.subject
                        || (one.subject.ends_with('/')
                            && problem.subject.starts_with(&one.subject)))
            };
            endings.iter().find(covers).and_then(|one| one.ending.clone())
        };
        let mut ended = Vec::new();
        let mut new: BTreeMap<Identity, &NotifiedProblem> =
            current.iter().map(|one| (identity(one), *one)).collect();
        let down = current.iter().filter(|one| one.kind == ProblemKind::NODE_DOWN.name);
        let down: BTreeSet<&Option<String>> = down.map(|one| &one.node).collect();
        let mut open = Vec::new();
        let disappeared = std::mem::take(&mut self.disappeared);
        for problem in notifier.open.iter().filter(|problem| problem.kind != OVERFLOW_KIND) {
            let id = identity(problem);
            // A node that doesn't respond may still have its problems.
            if new.remove(&id).is_some() || down.contains(&problem.node) {
                open.push(problem.clone());
                continue;
            }
            let gone_at = disappeared.get(&id).copied().unwrap_or(now);
            let is_inherited = problem.since < self.leading_since && !self.raised.contains(&id);
            let is_unsettled = is_inherited && now < self.leading_since + SETTLE_MS;
            self.disappeared.insert(id, gone_at);
            let mut problem = problem.clone();
            match ending(&problem) {
                _ if now < gone_at + delay_ms || is_unsettled => open.push(problem),
                how @ Some(_) => {
                    problem.ending = how;
                    ended.push(problem);
                }
                None => {}
            }
        }
        self.appeared = new
            .keys()
            .map(|id| (id.clone(), self.appeared.get(id).copied().unwrap_or(now)))
            .collect();
        let lasting = new
            .into_values()
            .zip(self.appeared.values())
            .filter(|(_, since)| now >= **since + delay_ms);
        let mut lasting = lasting.map(|(problem, since)| {
            let mut problem = problem.clone();
            // A problem may know that it began before this leader saw it.
            if !(1..*since).contains(&problem.since) {
                problem.since = *since;
            }
            problem
        });
        open.extend(lasting.by_ref().take(NOTIFIED_PROBLEMS_MAX.saturating_sub(open.len())));
        let had_overflow = notifier.open.iter().find(|problem| problem.kind == OVERFLOW_KIND);
        // The summary is resolved together with the listed problems that disappeared with it.
        let is_full = open.len() + self.appeared.len() > NOTIFIED_PROBLEMS_MAX
            || (open.len() >= NOTIFIED_PROBLEMS_MAX && !self.disappeared.is_empty());
        if lasting.next().is_some() || (had_overflow.is_some() && is_full) {
            open.push(had_overflow.cloned().unwrap_or_else(|| overflow(now)));
        }
        if notifier.pending.is_some() {
            return None;
        }
        let identities =
            |all: &[NotifiedProblem]| all.iter().map(identity).collect::<BTreeSet<_>>();
        let before = identities(&notifier.open);
        let after = identities(&open);
        if after != before && self.changed_at.is_none_or(|at| now >= at + delay_ms) {
            self.raised.retain(|id| after.contains(id));
            self.raised.extend(after.difference(&before).cloned());
            self.changed_at = Some(now);
            return Some([open, ended].concat());
        }
        let is_overdue = |interval_ms| {
            notifier.delivered_at.is_none_or(|at| now >= at.saturating_add(interval_ms))
        };
        notifier
            .settings
            .heartbeat_interval_ms
            .is_some_and(is_overdue)
            .then(|| notifier.open.clone())
    }
}

fn identity(problem: &NotifiedProblem) -> Identity {
    Identity {
        org_id: problem.org_id.clone(),
        kind: problem.kind.clone(),
        node: problem.node.clone(),
        subject: problem.subject.clone(),
    }
}

fn overflow(now: u64) -> NotifiedProblem {
    let mut problem = NotifiedProblem::default();
    problem.kind = OVERFLOW_KIND.to_owned();
    problem.since = now;
    problem.message = format!(
        "there are more than {NOTIFIED_PROBLEMS_MAX} problems; `peat-gateway problems` lists all"
    );
    problem
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem(kind: &str, node: Option<&str>, subject: usize) -> NotifiedProblem {
        let mut problem = NotifiedProblem::default();
        problem.kind = kind.into();
        problem.node = node.map(Into::into);
        problem.subject = subject.to_string();
        problem
    }

    /// Observes each second, with a delay of 30 s and a new leader at each of `failovers`. Returns the second of each
    /// message, with the number of open problems after it.
    fn messages(
        seconds: u64,
        failovers: &[u64],
        heartbeat_interval_ms: Option<u64>,
        mut current: impl FnMut(u64) -> Vec<NotifiedProblem>,
    ) -> Vec<(u64, usize)> {
        let mut notifier = Notifier::default();
        let mut tracker = Tracker::new(0);
        let mut sent = Vec::new();
        notifier.settings.delay_ms = 30_000;
        notifier.settings.heartbeat_interval_ms = heartbeat_interval_ms;
        for second in 0..seconds {
            if failovers.contains(&second) {
                tracker = Tracker::new(second * 1000);
            }
            let current = current(second);
            if let Some(open) =
                tracker.observe(&notifier, &current.iter().collect::<Vec<_>>(), second * 1000)
            {
                sent.push((second, open.len()));
                notifier.open = open;
                notifier.delivered_at = Some(second * 1000);
            }
        }
        sent
    }

    #[test]
    fn problems_that_begin_one_by_one_are_grouped_and_brief_ones_are_not_sent() {
        let fleet = |second: u64| {
            (0..second.min(60) as usize).map(|n| problem("silent", None, n)).collect()
        };
        assert_eq!(messages(200, &[], None, fleet), [(31, 1), (61, 31), (91, 60)]);
        let flapping =
            |second: u64| Vec::from_iter((second % 40 < 20).then(|| problem("sinks", None, 0)));
        assert_eq!(messages(200, &[], None, flapping), []);
    }

    #[test]
    fn failover_neither_repeats_nor_resolves_a_problem_that_the_new_leader_finds_late() {
        for failover in 40..100 {
            let is_found =
                |second: u64| second < 300 && !(failover..failover + 55).contains(&second);
            let current =
                |second| Vec::from_iter(is_found(second).then(|| problem("completeness", None, 0)));
            assert_eq!(
                messages(400, &[failover], None, current),
                [(30, 1), (330, 0)],
                "at {failover}"
            );
        }
    }

    #[test]
    fn problems_of_a_node_stay_open_while_it_is_down() {
        let current = |second| match second {
            0..50 => vec![problem("alarm", Some("b"), 0)],
            50..200 => vec![problem(ProblemKind::NODE_DOWN.name, Some("b"), 0)],
            _ => Vec::new(),
        };
        assert_eq!(messages(300, &[], None, current), [(30, 1), (80, 2), (230, 0)]);
    }

    #[test]
    fn heartbeats_do_not_delay_problems_and_too_many_problems_are_summarized() {
        let current = |second| {
            (0..if second < 50 { 1000 } else { 0 }).map(|n| problem("silent", None, n)).collect()
        };
        let all = NOTIFIED_PROBLEMS_MAX + 1;
        assert_eq!(
            messages(101, &[], Some(20_000), current),
            [(0, 0), (20, 0), (30, all), (50, all), (70, all), (80, 0), (100, 0)]
        );
    }
}
