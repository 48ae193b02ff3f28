//! Builds and runs the Go program in `porcupine/`, which checks register histories with Porcupine.
//!
//! Porcupine is the linearizability checker of etcd's robustness tests, and an independent reference for the suite's own
//! search. The source is embedded, so the suite needs no checkout to build it.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::check::{self, Action, Finding, Step, Verdict};
use crate::harness::command;
use crate::history::{Event, Outcome};

const SOURCES: [(&str, &str); 3] = [
    ("go.mod", include_str!("../porcupine/go.mod")),
    ("go.sum", include_str!("../porcupine/go.sum")),
    ("main.go", include_str!("../porcupine/main.go")),
];

/// The built program.
pub struct Porcupine {
    program: PathBuf,
}

/// The result of [`Porcupine::build`].
pub enum PorcupineBuild {
    /// The program is in the cache.
    Built(Porcupine),
    /// This machine can't build it. The text is the line that reports this, with the reason.
    NotRun(String),
}

impl Porcupine {
    /// Returns the program if it has been built from the current source.
    pub(crate) fn cached() -> Option<Self> {
        Some(cache_path()).filter(|program| program.exists()).map(|program| Self { program })
    }

    /// Builds the program, once per version of its source.
    ///
    /// # Errors
    /// The source doesn't compile, or the cache can't be written.
    pub fn build() -> Result<PorcupineBuild> {
        if let Some(porcupine) = Self::cached() {
            return Ok(PorcupineBuild::Built(porcupine));
        }
        if !command::exists("go") {
            return Ok(not_run("Go is not on the PATH"));
        }
        let program = cache_path();
        // Another process may build the program at the same time. The last rename wins, with the same bytes.
        let directory = program.with_extension(std::process::id().to_string());
        let built = compile(&directory, &program);
        std::fs::remove_dir_all(&directory).ok();
        built.with_context(|| format!("build {}", program.display()))
    }

    /// Checks every register of a history, and compares the verdicts with those of the suite's own search.
    ///
    /// # Errors
    /// See [`Self::verdicts`].
    pub fn check(&self, events: &[Event]) -> Result<Finding> {
        let registers = check::porcupine::registers(events);
        let histories: Vec<_> = registers.values().map(Vec::as_slice).collect();
        Ok(check::porcupine::check(&registers, &self.verdicts(&histories)?))
    }

    /// Returns whether each history is linearizable.
    ///
    /// # Errors
    /// The program fails, or doesn't print one verdict per history.
    pub fn verdicts(&self, histories: &[&[Step]]) -> Result<Vec<Verdict>> {
        let line =
            |steps: &&[Step]| format!("{}\n", steps.iter().filter_map(input).collect::<Value>());
        let lines: String = histories.iter().map(line).collect();
        let output = command::feed(&self.program.to_string_lossy(), &[], &lines)?;
        let verdict = |line: &str| match line {
            "true" => Ok(Verdict::True),
            "false" => Ok(Verdict::False),
            "unknown" => Ok(Verdict::Unknown),
            _ => bail!("Porcupine printed {line:?} instead of a verdict"),
        };
        let verdicts = output.lines().map(verdict).collect::<Result<Vec<_>>>()?;
        ensure!(
            verdicts.len() == histories.len(),
            "Porcupine printed {} verdicts for {} histories",
            verdicts.len(),
            histories.len()
        );
        Ok(verdicts)
    }
}

fn cache_path() -> PathBuf {
    let mut hasher = Sha256::new();
    for (_, text) in SOURCES {
        hasher.update(text);
    }
    let version = hex::encode(&hasher.finalize()[..6]);
    let home = std::env::var("HOME").unwrap_or_else(|_| "/tmp".to_owned());
    let cache = std::env::var("XDG_CACHE_HOME").unwrap_or_else(|_| format!("{home}/.cache"));
    Path::new(&cache).join(format!("peat-gateway/tools/bin/porcupine-{version}"))
}

fn compile(directory: &Path, program: &Path) -> Result<PorcupineBuild> {
    std::fs::create_dir_all(directory)?;
    for (name, text) in SOURCES {
        std::fs::write(directory.join(name), text)?;
    }
    let go = |arguments: &[&str]| {
        // conda-forge's Go otherwise doesn't fetch the version that go.mod requires.
        Command::new("go")
            .env("GOTOOLCHAIN", "auto")
            .args(arguments)
            .current_dir(directory)
            .output()
    };
    // The library fails to build without a network or with an old Go, but an error in our own source is a bug.
    let library = go(&["build", "github.com/anishathalye/porcupine"])?;
    if !library.status.success() {
        let errors = String::from_utf8_lossy(&library.stderr);
        let reason = errors.lines().last().unwrap_or_default();
        return Ok(not_run(&format!("Go can't build it: {reason}")));
    }
    let own = go(&["build", "-buildvcs=false", "-o", "porcupine", "."])?;
    ensure!(own.status.success(), "{}", String::from_utf8_lossy(&own.stderr));
    std::fs::rename(directory.join("porcupine"), program)?;
    Ok(PorcupineBuild::Built(Porcupine { program: program.to_owned() }))
}

/// `.ci/lib/verdict` looks for this text.
fn not_run(reason: &str) -> PorcupineBuild {
    PorcupineBuild::NotRun(format!(
        "NOT RUN on this machine: the comparison with Porcupine ({reason})"
    ))
}

/// Returns an operation as the program reads it, or `None` if it was rejected or may be stale.
///
/// Unlike the suite's search, Porcupine also gets the writes with an unknown outcome that nobody read.
fn input(step: &Step) -> Option<Value> {
    if step.outcome == Outcome::Refused || step.stale {
        return None;
    }
    let (action, from, to) = match &step.action {
        Action::Create(value) => ("create", "", value.as_str()),
        Action::Write(value) => ("write", "", value.as_str()),
        Action::Cas(from, to) => ("cas", from.as_str(), to.as_str()),
        Action::Delete => ("delete", "", ""),
        Action::Read(value) => ("read", value.as_deref().unwrap_or_default(), ""),
    };
    let ended = (step.outcome == Outcome::Done).then_some(step.ended);
    Some(json!({ "began": step.began, "ended": ended, "action": action, "from": from, "to": to }))
}
