//! Tests of the pages, including the published ones.

use std::path::PathBuf;

use serde_json::json;

use super::section::number;
use super::*;

fn docs() -> PathBuf {
    Path::new(&std::env::var("CARGO_MANIFEST_DIR").unwrap()).join("../../docs/benchmarks")
}

/// Run with `UPDATE=1` to rewrite the pages.
#[test]
fn published_pages_match_published_results() {
    for (name, text) in render(&docs()).unwrap() {
        if std::env::var_os("UPDATE").is_some() {
            write_file(&docs().join(name), &text).unwrap();
        }
        let is_current = text == std::fs::read_to_string(docs().join(name)).unwrap();
        assert!(is_current, "{name} is out of date; run this test with UPDATE=1");
    }
}

#[test]
fn every_section_is_published_once_with_all_its_rows_from_one_commit_and_machine() {
    let results = Results::read(&docs()).unwrap();
    let pages = PAGES.map(|page| std::fs::read_to_string(docs().join(page)).unwrap()).concat();
    for section in layout::SECTIONS {
        let marker = format!("{BEGIN_PREFIX}{}{BEGIN_SUFFIX}", section.name);
        assert_eq!(pages.matches(&marker).count(), 1, "{marker}");
        for (_, row) in section.tables.iter().flat_map(|table| table.lines) {
            assert!(results.get(row).is_some(), "{row} is missing");
        }
        let text = section.render(&results).unwrap();
        assert_eq!(text.matches("commit `").count(), 1, "{text}");
    }
}

#[test]
fn a_partial_run_keeps_the_other_rows_with_their_commit_and_reports_losses() {
    let directory = tempfile::tempdir().unwrap();
    let page = directory.path().join("README.md");
    let markers = "<!-- bench: api -->\nold\n<!-- bench: end -->\n";
    std::fs::write(&page, format!("a\n{markers}b\n{}c\n", markers.replace("api", "relays")))
        .unwrap();
    let run = |commit, rows| json!({ "commit": commit, "machine": { "processors": 2, "processor": "X" }, "rows": rows });
    let row = |name, ours| json!({ "name": name, "ours": ours });
    let first = json!([row("write/1-client", 1), row("fleet/relays/polling", 2)]);
    publish(directory.path(), "core", &run("first", first)).unwrap();
    let lossy = json!({ "name": "write/1-client", "ours": 7693.4, "failed": 3 });
    publish(directory.path(), "core", &run("second", json!([lossy]))).unwrap();

    let text = std::fs::read_to_string(&page).unwrap();
    let (api, relays) = text.split_once("\nb\n").unwrap();
    assert!(
        api.starts_with("a\n") && relays.ends_with("-->\nc\n") && !text.contains("old"),
        "{text}"
    );
    assert!(api.contains("| Writes, 1 client | 7,690 | – | – | – |\n"), "{api}");
    assert!(api.contains("3 operations failed") && api.contains("`second` on 2 cores"), "{api}");
    assert!(relays.contains("| 2 | – |\n") && relays.contains("`first`"), "{relays}");

    std::fs::write(&page, markers.replace("api", "apis")).unwrap();
    assert!(format!("{:#}", render(directory.path()).unwrap_err()).contains("names no section"));
}

#[test]
fn numbers_have_two_or_three_significant_digits() {
    let numbers = [66_981.0, 999.6, 235.2, 99.7, 32.2, 9.97, 8.27, 7.0, 0.997, 0.382, 0.0];
    let expected = ["67,000", "1,000", "235", "100", "32", "10", "8.3", "7", "1.0", "0.38", "0"];
    assert_eq!(numbers.map(|value| number(Some(value))), expected);
}
