//! Runs the checkers on stored good and bad histories. Each checker must detect its kind of violation.
//!
//! `histories/<checker>/<verdict>-<what>.jsonl`; the second line of a bad history names the
//! expected finding.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use peat_gateway_jepsen::check::{self, Requirements, Verdict};
use peat_gateway_jepsen::history;

fn stored() -> Vec<(String, PathBuf)> {
    let own = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets it when running tests");
    let root = Path::new(&own).join("histories");
    let mut found = Vec::new();
    for checker in std::fs::read_dir(root).expect("the histories").flatten() {
        let name = checker.file_name().to_string_lossy().into_owned();
        for file in std::fs::read_dir(checker.path()).expect("a directory").flatten() {
            found.push((name.clone(), file.path()));
        }
    }
    found.sort();
    found
}

#[test]
fn every_checker_returns_the_expected_verdict_for_its_stored_histories() {
    let mut seen: BTreeMap<String, [usize; 3]> = BTreeMap::new();
    for (checker, path) in stored() {
        let events = history::read(&path).expect("a history");
        let text = std::fs::read_to_string(&path).expect("a readable file");
        let demands = Requirements { faults: vec!["kill".to_owned()] };
        let findings = check::all(&events, &demands);
        let finding = findings.iter().find(|finding| finding.checker == checker);
        let finding = finding.unwrap_or_else(|| panic!("there is no checker {checker}"));
        let name = path.file_name().expect("a name").to_string_lossy().into_owned();
        let (expected, kind) = match name.split('-').next() {
            Some("good") => (Verdict::True, 0),
            Some("bad") => (Verdict::False, 1),
            Some("unknown") => (Verdict::Unknown, 2),
            _ => panic!("{name} doesn't start with good, bad or unknown"),
        };
        assert_eq!(finding.verdict, expected, "{checker}/{name}: {finding:#?}");
        if expected == Verdict::False {
            let expected_text = text.lines().find_map(|line| line.strip_prefix("# finds: "));
            let expected_text = expected_text.expect("a bad history names its expected finding");
            let found = finding.problems.iter().any(|problem| problem.says.contains(expected_text));
            assert!(found, "{checker}/{name}: no problem contains {expected_text:?}: {finding:#?}");
        }
        seen.entry(checker).or_default()[kind] += 1;
    }
    for finding in check::all(&[], &Requirements::default()) {
        let [good, bad, unknown] = seen.get(&finding.checker).copied().unwrap_or_default();
        let enough = good > 0 && bad + usize::from(finding.checker == "coverage") * unknown > 0;
        assert!(enough, "{} lacks good or bad histories", finding.checker);
    }
}

#[test]
fn every_property_of_the_streams_has_good_and_bad_histories() {
    let stored = stored();
    let shared = ["ordered", "unique", "reliable", "resumable", "bookmarkable", "authentic"];
    // A message of the journal stream has only one event, so there is nothing that it could split.
    let properties =
        shared.iter().flat_map(|property| [("watch", *property), ("journal", *property)]);
    for (checker, property) in properties.chain([("watch", "atomic")]) {
        for verdict in ["good", "bad"] {
            let prefix = format!("histories/{checker}/{verdict}-{property}");
            let exists = stored.iter().any(|(_, path)| path.to_string_lossy().contains(&prefix));
            assert!(exists, "{prefix}*.jsonl is missing");
        }
    }
}

#[test]
fn empty_history_has_an_unknown_verdict() {
    let findings = check::all(&[], &Requirements::default());
    assert_eq!(check::verdict(&findings), Verdict::Unknown);
}
