//! Compares Porcupine's verdict on each register with that of the suite's own search.

use super::linear::{Decision, search};
use super::registers::{self, RegisterHistories};
use super::{Finding, Verdict};
use crate::history::{Event, operations};

/// Returns the register histories that `linear` checks.
pub(crate) fn registers(events: &[Event]) -> RegisterHistories {
    registers::of(&operations(events))
}

/// `verdicts` has Porcupine's verdict for each register, in order.
pub(crate) fn check(registers: &RegisterHistories, verdicts: &[Verdict]) -> Finding {
    let mut finding = Finding::new("porcupine", "registers");
    for ((key, steps), verdict) in registers.iter().zip(verdicts) {
        finding.checked += 1;
        match (verdict, search(steps).decision) {
            (Verdict::True, Decision::Linearizable | Decision::GaveUp) => {}
            (Verdict::Unknown, _) => finding.unknown(format!("{key}: Porcupine timed out")),
            (Verdict::True, Decision::Not { stuck, .. }) => finding.violation(
                format!("{key}: Porcupine finds a linearization and `linear` doesn't, so one of the two has a bug"),
                &[stuck],
            ),
            (Verdict::False, Decision::Linearizable) => finding.violation(
                format!("{key}: `linear` finds a linearization and Porcupine doesn't, so one of the two has a bug"),
                &Vec::from_iter(steps.last().map(|step| step.event)),
            ),
            (Verdict::False, Decision::Not { stuck, .. }) => {
                finding.violation(format!("{key}: Porcupine finds no linearization either"), &[stuck]);
            }
            (Verdict::False, Decision::GaveUp) => {
                finding.violation(format!("{key}: Porcupine finds no linearization"), &[]);
            }
        }
    }
    finding.unknown_if_empty()
}

#[cfg(test)]
mod tests {
    use super::super::registers::{Action, Step};
    use super::*;
    use crate::history::Outcome;

    /// Returns the verdict on a register that was never written, and in which a read found `value`.
    fn verdict(value: Option<&str>, porcupine: Verdict) -> Verdict {
        let read = Step {
            event: 1,
            began: 0,
            ended: 1,
            outcome: Outcome::Done,
            action: Action::Read(value.map(str::to_owned)),
            log: None,
            revision: None,
            stale: false,
        };
        check(&RegisterHistories::from([("r".to_owned(), vec![read])]), &[porcupine]).verdict
    }

    #[test]
    fn register_passes_only_if_both_checkers_find_a_linearization() {
        assert_eq!(verdict(None, Verdict::True), Verdict::True);
        assert_eq!(verdict(None, Verdict::Unknown), Verdict::Unknown);
        assert_eq!(verdict(None, Verdict::False), Verdict::False);
        assert_eq!(verdict(Some("v"), Verdict::True), Verdict::False);
        assert_eq!(verdict(Some("v"), Verdict::False), Verdict::False);
    }
}
