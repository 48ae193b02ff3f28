//! Compares the suite's linearizability search with Porcupine, the checker that etcd's own tests use.

#![expect(clippy::print_stdout, reason = "tests print their results, or why they were skipped")]

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use peat_gateway_jepsen::check::{Action, Decision, Step, search};
use peat_gateway_jepsen::history::Outcome;
use peat_gateway_jepsen::random::Random;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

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
    let program = match porcupine() {
        Ok(program) => program,
        Err(reason) => {
            writeln!(
                std::io::stderr(),
                "NOT RUN on this machine: the comparison with Porcupine ({reason})"
            )
            .ok();
            return;
        }
    };
    let mut random = Random::seeded(seed);
    let histories: Vec<_> = (0..HISTORIES).map(|_| generate(&mut random)).collect();
    let theirs = run_porcupine(&program, &histories);
    let mut good = 0;
    let mut bad = 0;
    for (history, theirs) in histories.iter().zip(theirs) {
        let ours = search(history).decision;
        let same = match &ours {
            Decision::Linearizable => theirs == "true",
            Decision::Not { .. } => theirs == "false",
            Decision::GaveUp => false,
        };
        assert!(same, "our verdict is {ours:?}, Porcupine's is {theirs}: {history:#?}");
        if theirs == "true" { good += 1 } else { bad += 1 }
    }
    println!("both checkers agree on {good} linearizable and {bad} non-linearizable histories");
    assert!(good >= EACH_MIN && bad >= EACH_MIN, "{good} good and {bad} bad are too few");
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

/// Returns Porcupine's verdict for each history.
fn run_porcupine(program: &Path, histories: &[Vec<Step>]) -> Vec<String> {
    let mut child = Command::new(program)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("the program that was just built starts");
    let mut stdin = child.stdin.take().expect("a pipe");
    let lines: String = histories.iter().map(|steps| format!("{}\n", form(steps))).collect();
    let writer = std::thread::spawn(move || stdin.write_all(lines.as_bytes()));
    let output = child.wait_with_output().expect("Porcupine exits");
    writer.join().expect("no panic").expect("Porcupine reads all input");
    assert!(output.status.success(), "{}", output.status);
    let verdicts: Vec<_> =
        String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect();
    assert_eq!(verdicts.len(), histories.len());
    verdicts
}

fn form(steps: &[Step]) -> Value {
    let form = |step: &Step| {
        let (action, from, to) = match &step.action {
            Action::Create(value) => ("create", "", value.as_str()),
            Action::Write(value) => ("write", "", value.as_str()),
            Action::Cas(from, to) => ("cas", from.as_str(), to.as_str()),
            Action::Delete => ("delete", "", ""),
            Action::Read(value) => ("read", value.as_deref().unwrap_or_default(), ""),
        };
        let ended = (step.outcome == Outcome::Done).then_some(step.ended);
        json!({ "began": step.began, "ended": ended, "action": action, "from": from, "to": to })
    };
    steps.iter().map(form).collect()
}

/// Builds the program once per version of its source. Returns the reason if it can't be built.
fn porcupine() -> Result<PathBuf, String> {
    let own = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets it when running tests");
    let source = Path::new(&own).join("porcupine");
    let mut hasher = Sha256::new();
    for file in ["go.mod", "go.sum", "main.go"] {
        hasher.update(std::fs::read(source.join(file)).expect("the program's source"));
    }
    let version = hex::encode(&hasher.finalize()[..6]);
    let home = std::env::var("HOME").unwrap_or_else(|_| "/tmp".to_owned());
    let cache = std::env::var("XDG_CACHE_HOME").unwrap_or_else(|_| format!("{home}/.cache"));
    let program = Path::new(&cache).join(format!("peat-gateway/tools/bin/porcupine-{version}"));
    if program.exists() {
        return Ok(program);
    }
    // Another test run may build the program at the same time; the last rename wins, with the same
    // bytes.
    let unfinished = program.with_extension(std::process::id().to_string());
    let output = Command::new("go")
        .args(["build", "-o"])
        .arg(&unfinished)
        .arg(".")
        .current_dir(source)
        .output()
        .map_err(|error| format!("Go can't be run: {error}"))?;
    if !output.status.success() {
        let output_text = String::from_utf8_lossy(&output.stderr).into_owned();
        // The module can't be downloaded without a network, but a compile error is a test failure.
        assert!(!output_text.contains("main.go:"), "{output_text}");
        return Err(format!("the build failed: {}", output_text.trim()));
    }
    std::fs::rename(&unfinished, &program).expect("the finished program");
    Ok(program)
}
