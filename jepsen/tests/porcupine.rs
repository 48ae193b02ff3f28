//! Compares the suite's linearizability search with Porcupine, the checker that etcd's own tests use.

#![expect(clippy::print_stdout, reason = "tests print their results, or why they were skipped")]

use std::io::Write;
use std::path::Path;

use peat_gateway_jepsen::check::{Action, Decision, Step, Verdict, search};
use peat_gateway_jepsen::history::{self, Outcome};
use peat_gateway_jepsen::random::Random;
use peat_gateway_jepsen::{Porcupine, PorcupineBuild};

/// The number of histories given to both checkers.
const HISTORIES: usize = 400;
/// Minimum number of linearizable histories, and of non-linearizable ones, for a meaningful
/// comparison.
const EACH_MIN: usize = 60;

#[test]
fn the_search_and_porcupine_agree_on_generated_histories() {
    let seed = std::env::var("PEAT_TEST_SEED").ok().and_then(|text| text.parse().ok());
    let seed = seed.unwrap_or_else(|| Random::fresh_seed().expect("random bytes"));
    println!("PEAT_TEST_SEED={seed}");
    let Some(porcupine) = porcupine() else { return };
    let mut random = Random::seeded(seed);
    let histories: Vec<_> = (0..HISTORIES).map(|_| generate(&mut random)).collect();
    let slices: Vec<_> = histories.iter().map(Vec::as_slice).collect();
    let theirs = porcupine.verdicts(&slices).expect("verdicts");
    let mut good = 0;
    let mut bad = 0;
    for (history, theirs) in histories.iter().zip(theirs) {
        let ours = search(history).decision;
        let same = match &ours {
            Decision::Linearizable => theirs == Verdict::True,
            Decision::Not { .. } => theirs == Verdict::False,
            Decision::GaveUp => false,
        };
        assert!(same, "our verdict is {ours:?}, Porcupine's is {theirs:?}: {history:#?}");
        if theirs == Verdict::True { good += 1 } else { bad += 1 }
    }
    println!("both checkers agree on {good} linearizable and {bad} non-linearizable histories");
    assert!(good >= EACH_MIN && bad >= EACH_MIN, "{good} good and {bad} bad are too few");
}

/// These take the same path as a run's history, with its rejected writes and stale reads.
#[test]
fn porcupine_returns_the_expected_verdict_for_stored_histories() {
    let Some(porcupine) = porcupine() else { return };
    let own = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets it when running tests");
    let finding = |name: &str| {
        let path = Path::new(&own).join(format!("histories/{name}.jsonl"));
        porcupine.check(&history::read(&path).expect("a history")).expect("a finding")
    };
    for name in ["linear/good-overlapping", "versions/good-stale-read"] {
        assert_eq!(finding(name).verdict, Verdict::True, "{name}");
    }
    for name in [
        "lost-update",
        "lost-write",
        "refused-write-appears",
        "stale-read",
        "written-after-deletion",
    ] {
        let finding = finding(&format!("linear/bad-{name}"));
        assert_eq!(finding.verdict, Verdict::False, "{name}");
        assert!(finding.problems[0].says.contains("finds no linearization"), "{finding:#?}");
    }
}

/// Builds the program, or reports why this machine can't.
fn porcupine() -> Option<Porcupine> {
    match Porcupine::build().expect("the program compiles") {
        PorcupineBuild::Built(porcupine) => Some(porcupine),
        PorcupineBuild::NotRun(line) => {
            writeln!(std::io::stderr(), "{line}").ok();
            None
        }
    }
}

/// Generates overlapping operations on a correct register, and sometimes falsifies a result.
fn generate(random: &mut Random) -> Vec<Step> {
    let count = random.between(8, 60);
    let clients = random.between(2, 7);
    let mut plans: Vec<(u64, u64, u64)> = Vec::new();
    for client in 0..clients {
        let mut now = client;
        for _ in 0..count / clients {
            // Timestamps include the client number, so no two are equal.
            let began = now + clients * random.between(1, 40);
            let happened = began + clients * random.between(1, 30);
            now = happened + clients * random.between(1, 30);
            plans.push((happened, began, now));
        }
    }
    plans.sort_unstable();
    let mut held: Option<String> = None;
    let mut steps = Vec::new();
    for (number, (_, began, ended)) in plans.into_iter().enumerate() {
        let value = format!("v{number}");
        let mut outcome = Outcome::Done;
        let (action, after) = match (random.below(10), held.clone()) {
            (0..5, now) => (Action::Read(now.clone()), now),
            (_, None) => (Action::Create(value.clone()), Some(value)),
            (9, Some(_)) => (Action::Delete, None),
            (7..9, Some(now)) => (Action::Cas(now, value.clone()), Some(value)),
            (_, Some(_)) => (Action::Write(value.clone()), Some(value)),
        };
        let is_read = matches!(action, Action::Read(_));
        let mut happens = true;
        if !is_read && random.percent(15) {
            outcome = Outcome::Unknown;
            happens = random.percent(50);
        }
        if happens {
            held = after;
        }
        let ended = if outcome == Outcome::Unknown { u64::MAX } else { ended };
        let log = None;
        let revision = None;
        let event = number as u64;
        steps.push(Step { event, began, ended, outcome, action, log, revision, stale: false });
    }
    if random.percent(60) {
        falsify(&mut steps, random);
    }
    steps.sort_by_key(|step| step.began);
    steps
}

/// Changes the result of one read, or drops one write.
fn falsify(steps: &mut Vec<Step>, random: &mut Random) {
    let at = usize::try_from(random.below(steps.len() as u64)).expect("a small number");
    if let Action::Read(value) = &mut steps[at].action {
        *value = random.percent(80).then(|| format!("v{}", random.below(at as u64 + 1)));
    } else {
        steps.remove(at);
    }
}
