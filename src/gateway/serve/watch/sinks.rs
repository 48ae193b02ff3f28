//! Publishes sink states in every node's metrics and `/health`. `/health` is public, so it names no organization.

use std::collections::BTreeMap;
use std::time::Duration;

use peat_gateway_api_types::SinkSettings;
use peat_gateway_cdc::SinkState;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_host::metrics::{Series, catalog};
use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{Diagnosis, Problem, ProblemKind, TenantProblem};
use peat_gateway_state::record::{Cursor, Sink, without_response};
use peat_gateway_state::{ReadError, Reader, query};

use super::Context;

/// Interval between sink state checks.
const INTERVAL: Duration = Duration::from_secs(2);
/// A destination that has been failing for this long (five minutes) is reported in `/health`.
const FAILING_NOTICE_MS: u64 = 300_000;
/// All states, each of which has a total even while no sink is in it.
const STATES: [SinkState; 6] = [
    SinkState::Running,
    SinkState::Refusing,
    SinkState::Waiting,
    SinkState::Paused,
    SinkState::Suspended,
    SinkState::Off,
];

/// What is known about a sink at one time.
struct SinkSample {
    sink: Sink,
    cursor: Cursor,
    lag_events: u64,
    first_warning: Option<String>,
}

/// Keeps metrics and problems up to date for as long as it is polled.
pub(super) async fn watch(Context { registry, problems, handle, .. }: Context) {
    let mut names = Series::register(&registry, &catalog::SINK_INFO);
    let mut destinations = Series::register(&registry, &catalog::SINK_DESTINATION);
    let mut states = Series::register(&registry, &catalog::SINK_STATE);
    let mut totals = Series::register(&registry, &catalog::SINKS_BY_STATE);
    let mut behind = Series::register(&registry, &catalog::SINK_BEHIND_EVENTS);
    let mut letters = Series::register(&registry, &catalog::SINK_DEAD_LETTERS);
    let ids = |sink: &Sink| [sink.org_id.as_str(), sink.sink_id.as_str()].map(str::to_owned);
    let refresh = async move || {
        let sinks = handle.query_local(read).await?;
        names.replace(sinks.iter().map(|SinkSample { sink, .. }| {
            let [org, id] = ids(sink);
            let name = sink.name.as_ref().unwrap_or(&id).clone();
            ([org, id, name, sink.sink_type.name().to_owned()], 1)
        }));
        destinations.replace(sinks.iter().map(|SinkSample { sink, .. }| {
            let [org, id] = ids(sink);
            ([org, id, SinkSettings::kind_of(&sink.sink_type)], 1)
        }));
        states.replace(sinks.iter().map(|SinkSample { sink, cursor, .. }| {
            let [org, id] = ids(sink);
            ([org, id, SinkState::of(sink, cursor).as_str().to_owned()], 1)
        }));
        totals.replace(STATES.into_iter().map(|state| {
            let found = sinks
                .iter()
                .filter(|SinkSample { sink, cursor, .. }| SinkState::of(sink, cursor) == state);
            ([state.as_str().to_owned()], found.count() as u64)
        }));
        behind.replace(sinks.iter().map(|sample| (ids(&sample.sink), sample.lag_events)));
        letters.replace(sinks.iter().map(|SinkSample { sink, cursor, .. }| {
            (ids(sink), cursor.letters.unwrap_or_default().letters)
        }));
        let states = sinks.iter().map(|SinkSample { sink, cursor, first_warning, .. }| {
            (SinkState::of(sink, cursor), cursor, first_warning.is_some())
        });
        problems.diagnose(ProblemKind::SINKS, problem(states, unix_ms()));
        let of_tenants = sinks.iter().flat_map(tenant_problems);
        problems.report_of_tenants(ProblemKind::SINKS, of_tenants.collect());
        Ok(())
    };
    Periodic::new("read sink states", INTERVAL).run(refresh).await;
}

fn read(view: &dyn Reader) -> Result<Vec<SinkSample>, ReadError> {
    let seen = |sink: Sink| {
        let cursor = query::cursor(view, &sink.org_id, &sink.sink_id)?.unwrap_or_default();
        let lag_events = query::cursor_lag(view, &sink.org_id, &cursor)?;
        let warnings = peat_gateway_cdc::sink_warnings(view, &sink)?;
        let first_warning = warnings.into_iter().next();
        Ok(SinkSample { sink, cursor, lag_events, first_warning })
    };
    query::all_sinks(view)?.into_iter().map(seen).collect()
}

/// Why a sink needs an operator. A sink that gets worse has a new problem, which notifiers then send.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Condition {
    Disabled,
    Failing,
    Suspended,
    DeadLetters,
    Warnings,
}

impl Condition {
    /// Returns the condition that has lasted long enough to be reported in `/health`, if any.
    fn lasting(state: SinkState, cursor: &Cursor, has_warnings: bool, now_ms: u64) -> Option<Self> {
        let fails_for_long = cursor
            .last_failure
            .as_ref()
            .is_some_and(|last_failure| last_failure.since + FAILING_NOTICE_MS <= now_ms);
        Some(match state {
            SinkState::Suspended => Self::Suspended,
            SinkState::Off => Self::Disabled,
            SinkState::Waiting if fails_for_long => Self::Failing,
            SinkState::Waiting | SinkState::Refusing if cursor.letters.is_some() => {
                Self::DeadLetters
            }
            SinkState::Running | SinkState::Waiting | SinkState::Paused if has_warnings => {
                Self::Warnings
            }
            _ => return None,
        })
    }

    /// Returns the end of the problem's `subject`. Notifiers store it, so it never changes.
    fn name(self) -> &'static str {
        match self {
            Self::Disabled => "disabled",
            Self::Failing => "failing",
            Self::Suspended => "suspended",
            Self::DeadLetters => "dead_letters",
            Self::Warnings => "warnings",
        }
    }

    /// Returns the words that follow a sink's name.
    fn predicate(self) -> &'static str {
        match self {
            Self::Disabled => "is disabled",
            Self::Failing => "is failing",
            Self::Suspended => "is suspended",
            Self::DeadLetters => "has dead letters",
            Self::Warnings => "has warnings",
        }
    }

    /// Returns the words that follow a number of sinks.
    fn summary(self) -> &'static str {
        match self {
            Self::Disabled => "disabled",
            Self::Failing => "failing (disabled after five days)",
            Self::Suspended => "suspended",
            Self::DeadLetters => "with dead letters",
            Self::Warnings => "with warnings",
        }
    }
}

/// Returns a sink's problem, and how its other ones have ended unless it has recovered.
fn tenant_problems(sample: &SinkSample) -> Vec<TenantProblem> {
    let SinkSample { sink, cursor, first_warning: warning, .. } = sample;
    let state = SinkState::of(sink, cursor);
    let Sink { org_id: org, sink_id: id, .. } = sink;
    let name = sink.name.as_deref().unwrap_or(id.as_str());
    let lasting = Condition::lasting(state, cursor, warning.is_some(), unix_ms());
    let failure = cursor.last_failure.as_ref();
    // The list shows a failure immediately, and each notifier waits for its own delay.
    let condition = lasting.or_else(|| (state == SinkState::Waiting).then_some(Condition::Failing));
    let mut ending = Problem::new(ProblemKind::SINKS, String::new()).about(format!("{id}/"));
    ending.details.ending =
        if state == SinkState::Paused { Some("paused") } else { condition.map(|_| "changed") };
    let problem = condition.map(|condition| {
        let reason =
            failure.map(|failure| without_response(&failure.reason)).or(warning.as_deref());
        let cause = match sink.halt.map(|halt| halt.cause.word()).or(reason) {
            Some(reason) => format!("sink {name} {}: {reason}", condition.predicate()),
            None => format!("sink {name} {}", condition.predicate()),
        };
        let diagnosis = Diagnosis::new(cause, format!("see `peat-gateway sink status {id}`"));
        let subject = format!("{id}/{}", condition.name());
        let mut problem = Problem::diagnosed(ProblemKind::SINKS, diagnosis).about(subject);
        let headline = if state == SinkState::Refusing { Condition::Failing } else { condition };
        problem.details.title = Some(format!("Sink {name} ({org}) {}", headline.predicate()));
        let has_dead_letters = state == SinkState::Refusing || cursor.letters.is_some();
        let tab = if has_dead_letters { "/dead-letters" } else { "" };
        problem.details.page = Some(format!("/orgs/{org}/sinks/{id}{tab}"));
        problem.details.since =
            sink.halt.map(|halt| halt.since).or_else(|| failure.map(|failure| failure.since));
        problem.details.is_critical = matches!(state, SinkState::Suspended | SinkState::Off);
        problem
    });
    let ending = Some(ending).filter(|ending| ending.details.ending.is_some());
    problem.into_iter().chain(ending).map(|one| one.of_tenant(org.as_str(), None)).collect()
}

/// Summarizes how many sinks need an operator; `None` if none do.
fn problem<'c>(
    sinks: impl Iterator<Item = (SinkState, &'c Cursor, bool)>,
    now_ms: u64,
) -> Option<Diagnosis> {
    let mut counts = BTreeMap::<Condition, usize>::new();
    for (state, cursor, has_warnings) in sinks {
        if let Some(condition) = Condition::lasting(state, cursor, has_warnings, now_ms) {
            *counts.entry(condition).or_default() += 1;
        }
    }
    let parts: Vec<String> = counts
        .iter()
        .map(|(condition, count)| format!("{count} {}", condition.summary()))
        .collect();
    (!parts.is_empty()).then(|| Diagnosis::new(parts.join(", "), "see `peat-gateway sink status`"))
}

#[cfg(test)]
mod tests {
    use peat_gateway_state::record::DeliveryFailure;

    use super::*;

    #[test]
    fn failing_sink_is_reported_long_before_it_is_disabled() {
        let last_failure =
            DeliveryFailure { since: 1, status: None, reason: "down".into(), next_try_at: 2 };
        let cursor = Cursor { last_failure: Some(last_failure), ..Cursor::default() };
        let at = |now_ms| {
            problem(
                [(SinkState::Waiting, &cursor, false), (SinkState::Paused, &cursor, false)]
                    .into_iter(),
                now_ms,
            )
        };
        assert_eq!(at(FAILING_NOTICE_MS), None);
        assert_eq!(
            at(FAILING_NOTICE_MS + 1).unwrap().cause,
            "1 failing (disabled after five days)"
        );
    }

    #[test]
    fn warnings_are_reported_even_if_the_sink_is_paused() {
        let cursor = Cursor::default();
        let sinks = [SinkState::Running, SinkState::Paused].map(|state| (state, &cursor, true));
        assert_eq!(problem(sinks.into_iter(), 0).unwrap().cause, "2 with warnings");
    }

    #[test]
    fn subjects_are_the_released_ones() {
        use Condition::{DeadLetters, Disabled, Failing, Suspended, Warnings};
        assert_eq!(
            [Disabled, Failing, Suspended, DeadLetters, Warnings].map(Condition::name),
            ["disabled", "failing", "suspended", "dead_letters", "warnings"]
        );
    }
}
