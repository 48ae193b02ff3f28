//! Generated command sequences uphold the state machine's guarantees (INV-3 to 5, 9 to 11).

mod checks;
mod content;
mod enrolling;
mod sealing;
pub(crate) mod steps;

use std::collections::BTreeSet;

use peat_gateway_state::outcome::RejectionKind;
use peat_gateway_state::space::Space;
use peat_gateway_state::{Outcome, VERSION};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use self::checks::Checks;
use self::steps::{Step, steps};
use crate::support::{Cluster, Rows, Without, replay};

/// Rows that a rejected or retried command may change: the clock, purged idempotency records, its own
/// idempotency record and its audit entry. A rejected command also deletes its staged parts.
const TRACE: [Space; 5] =
    [Space::Cluster, Space::Audit, Space::AuditHead, Space::Idempotency, Space::IdempotencyExpiry];

/// Maximum number of runs within which every kind of command must succeed once.
const RUNS_MAX: usize = 4_000;

/// Applies steps. `check` receives the rows before each step, the result, and the cluster after it.
fn run(
    steps: &[Step],
    mut check: impl FnMut(&Rows, &peat_gateway_state::Envelope, &peat_gateway_state::Applied, &Cluster),
) -> Cluster {
    let mut cluster = Cluster::with_acme_at(match steps {
        [first, ..] => first.first_version(),
        [] => VERSION,
    });
    for step in steps {
        let envelope = step.envelope(&mut cluster);
        let before = cluster.rows.clone();
        let applied = cluster.send_envelope(&envelope);
        if let Outcome::EpochClaimed(epoch) = applied.outcome {
            cluster.epoch = Some(epoch);
        }
        check(&before, &envelope, &applied, &cluster);
    }
    cluster
}

fn cases(count: u32) -> ProptestConfig {
    ProptestConfig { cases: count, failure_persistence: None, ..ProptestConfig::default() }
}

proptest! {
    #![proptest_config(cases(96))]

    #[test]
    fn generated_commands_hold_every_invariant(steps in steps()) {
        let mut checks = Checks::default();
        run(&steps, |before, envelope, applied, cluster| {
            checks.after(before, envelope, applied, cluster);
            if let Outcome::Rejected(rejection) = &applied.outcome {
                let keeps_parts =
                    matches!(rejection.kind, RejectionKind::Fenced | RejectionKind::Unavailable);
                if keeps_parts {
                    assert_eq!(before.without(&TRACE), cluster.rows.without(&TRACE));
                } else {
                    let besides = [&TRACE[..], &[Space::ChangePart]].concat();
                    assert_eq!(before.without(&besides), cluster.rows.without(&besides));
                    let parts = before.of(Space::ChangePart);
                    assert!(cluster.rows.of(Space::ChangePart).iter().all(|part| parts.contains(part)));
                }
                if rejection.kind == RejectionKind::Fenced {
                    let audit = |rows: &Rows| rows.of(Space::Audit).len();
                    assert_eq!(audit(before), audit(&cluster.rows));
                }
            }
            if applied.index < cluster.next_index() - 1 {
                assert_eq!(before.without(&TRACE), cluster.rows.without(&TRACE));
            }
        });
    }

    #[test]
    fn same_log_twice_gives_the_same_bytes(
        steps in steps(),
        sizes in proptest::collection::vec(1usize..9, 1..4),
    ) {
        let cluster = run(&steps, |_, _, _, _| ());
        for sizes in [sizes, vec![usize::MAX]] {
            let (rows, hash) = replay(&cluster.log, &sizes);
            prop_assert_eq!(&rows, &cluster.rows);
            prop_assert_eq!(hash.digest(), cluster.hash.digest());
        }
    }
}

/// Without this, the other tests could pass vacuously.
#[test]
fn every_kind_of_command_succeeds_in_generated_steps() {
    // The cluster starts initialized, and the other commands here change only rows that any command
    // may change.
    let invisible = [
        "InitializeCluster",
        "UpdateSettings",
        "RecordRejections",
        "RaiseVersion",
        "BeginRewrap",
        "ExportCredentials",
    ];
    let mut missing: BTreeSet<String> = crate::samples::commands(Cluster::new().fence())
        .into_iter()
        .map(|(label, _)| label.split('-').next().unwrap_or(label).to_owned())
        .filter(|name| !invisible.contains(&name.as_str()))
        .collect();
    let mut runner = TestRunner::deterministic();
    // Most commands succeed within a few runs, but a denial needs a pending request.
    for _ in 0..RUNS_MAX {
        if missing.is_empty() {
            return;
        }
        let steps = steps().new_tree(&mut runner).unwrap().current();
        run(&steps, |before, envelope, applied, cluster| {
            let is_claim = matches!(applied.outcome, Outcome::EpochClaimed(_));
            if is_claim || before.without(&TRACE) != cluster.rows.without(&TRACE) {
                let name = format!("{:?}", envelope.command);
                missing.remove(name.split('(').next().unwrap_or_default());
            }
        });
    }
    assert!(missing.is_empty(), "never succeeded in {RUNS_MAX} runs: {missing:?}");
}
