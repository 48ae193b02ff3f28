//! Checks that a formation is `complete` only if that is true.
//!
//! A device writes its documents in bursts. Once it has pushed part of a burst and that is stored, the gateway can
//! know of the rest, so the formation mustn't be `complete` without it. A device that is blocked on a dead leader's
//! connection pushes nothing, and a check that runs meanwhile finds only what it has written so far.

use super::Finding;
use crate::history::{CompletenessSeen, Event, Extension, Payload};

/// How old a status may be: a round of the leader, and the time for which other nodes cache its report.
const STATUS_AGE_MAX_NS: u64 = 7_000_000_000;
/// The stored documents from which a burst can be told from single writes.
const NOTICED_DOCUMENTS_MIN: u64 = 30;

/// Returns `None` for a history without samples, which an earlier build has recorded.
pub(super) fn check(events: &[Event]) -> Option<Finding> {
    let samples: Vec<(&Event, &CompletenessSeen)> = (events.iter())
        .filter_map(|event| match &event.what {
            Payload::Extension(Extension::Completeness(seen)) => Some((event, seen)),
            _ => None,
        })
        .collect();
    samples.first()?;
    let mut finding = Finding::new("completeness", "samples with the status complete");
    for (event, seen) in samples.iter().filter(|(_, seen)| seen.status == "complete") {
        finding.checked += 1;
        let older = samples.partition_point(|(old, _)| old.time + STATUS_AGE_MAX_NS <= event.time);
        let Some((old, before)) = samples[..older].last() else { continue };
        let noticed = before.documents.saturating_sub(NOTICED_DOCUMENTS_MIN - 1);
        let written = noticed.next_multiple_of(seen.burst.max(1));
        let is_announced = before.pushed.is_none_or(|frames| frames >= NOTICED_DOCUMENTS_MIN);
        if is_announced && seen.documents < written {
            let message = format!(
                "the formation was complete with {} of {written} documents",
                seen.documents
            );
            finding.violation(message, &[old.index, event.index]);
        }
    }
    Some(finding.unknown_if_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::Verdict;
    use crate::history::Kind;

    fn verdict(samples: &[(u64, &str, u64)]) -> Verdict {
        verdict_with(None, samples)
    }

    fn verdict_with(pushed: Option<u64>, samples: &[(u64, &str, u64)]) -> Verdict {
        let events = (0..).zip(samples).map(|(index, (second, status, documents))| {
            let seen = CompletenessSeen {
                status: (*status).to_owned(),
                documents: *documents,
                burst: 150,
                pushed,
            };
            let what = Payload::Extension(Extension::Completeness(seen));
            let event = Event {
                index,
                time: second * 1_000_000_000,
                kind: Kind::Info,
                process: String::new(),
                what,
            };
            serde_json::from_str(&serde_json::to_string(&event).unwrap()).unwrap()
        });
        check(&events.collect::<Vec<Event>>()).unwrap().verdict
    }

    #[test]
    fn complete_with_part_of_a_burst_is_a_violation_once_the_gateway_could_know() {
        assert_eq!(verdict(&[(0, "catching_up", 195), (9, "complete", 195)]), Verdict::False);
        assert_eq!(verdict(&[(0, "catching_up", 195), (9, "complete", 300)]), Verdict::True);
        assert_eq!(verdict(&[(0, "complete", 195), (2, "complete", 250)]), Verdict::True);
        assert_eq!(verdict(&[(0, "complete", 153), (9, "complete", 153)]), Verdict::True);
        assert_eq!(verdict(&[(0, "catching_up", 195)]), Verdict::Unknown);
    }

    #[test]
    fn part_of_a_burst_announces_the_rest_only_if_the_device_pushed_it() {
        let samples = [(0, "catching_up", 195), (9, "complete", 195)];
        assert_eq!(verdict_with(Some(45), &samples), Verdict::False);
        assert_eq!(verdict_with(Some(2), &samples), Verdict::True);
    }
}
