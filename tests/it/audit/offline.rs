//! `audit verify` on files. The fixtures follow the algorithm in `docs/reference/audit.md` and were generated
//! without the gateway's code. The UI tests also use them.

use super::{detail, verify};
use crate::support::{self, cli};

const CHAIN: &str = include_str!("../../fixtures/audit/chain.jsonl");
/// The same chain with a different fourth entry, and all hashes recomputed.
const REWRITTEN: &str = include_str!("../../fixtures/audit/rewritten.jsonl");

fn lines(numbers: &[usize]) -> String {
    numbers
        .iter()
        .map(|number| CHAIN.split_inclusive('\n').nth(number - 1).expect("an entry"))
        .collect()
}

fn of_checkpoint(name: &str) -> String {
    detail(&serde_json::from_str(&lines(&[5])).expect("an entry"), name)
}

#[test]
fn the_vectors_verify_however_they_were_saved() {
    let windows = format!("\u{feff}{}\r\n", CHAIN.replace('\n', "\r\n"));
    let powershell: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let repeated = lines(&[1, 2, 3, 2, 3, 4, 5]);
    for export in [CHAIN.as_bytes(), windows.as_bytes(), &powershell, repeated.as_bytes()] {
        let reports =
            verify(export, &["--key", &of_checkpoint("public_key").to_uppercase()]).json();
        assert_eq!(
            ["entries", "signed_through", "unsigned"].map(|field| reports[0][field].clone()),
            [5, 4, 0]
        );
    }
    assert_eq!(verify(lines(&[3, 4, 5]), &[]).json()[0]["first"], 3);
}

#[test]
fn a_changed_truncated_or_rewritten_export_fails_and_reports_where() {
    let key = of_checkpoint("public_key");
    let other_key = "ab".repeat(32);
    let kept = support::root().join("tests/fixtures/audit/chain.jsonl");
    let rename = |text: &str| text.replacen(r#""chain":"acme""#, r#""chain":"beta""#, 1);
    let renamed_first = rename(CHAIN);
    for (export, options, expected) in [
        (CHAIN.replace("strict", "closed"), &[][..], "entry 3 was altered"),
        (CHAIN.replace("oidc", "saml"), &[], "entry 2 was altered"),
        (CHAIN.replace("delete_sink", "create_sink"), &[], "entry 2 was altered"),
        (lines(&[1, 2, 4, 5]), &[], "entry 4 follows entry 2"),
        (CHAIN.replace(r#""chain":"acme""#, r#""chain":"beta""#), &[], "invalid signature"),
        (renamed_first.clone(), &[], "`chain` of one of them was altered"),
        (renamed_first, &["--org", "acme"], "entry 2 follows an entry that names another chain"),
        (
            lines(&[1, 2]) + &rename(&lines(&[3])),
            &[],
            "entry 3 follows an entry that names another",
        ),
        (REWRITTEN.to_owned(), &[], "the chain was rewritten"),
        (CHAIN.to_owned(), &["--key", &other_key], "is signed by the key"),
        (lines(&[1, 2, 3]), &["--key", &key], "no checkpoint signs"),
        (lines(&[1, 2, 3]), &["--checkpoints", cli::text(&kept)], "was truncated"),
        (format!("{CHAIN}{{\"chain\""), &[], "line 6"),
        (CHAIN.to_owned(), &["--org", "beta"], "no entries of beta"),
        (String::new(), &[], "no entries"),
    ] {
        let stderr = verify(export, options).failed(1);
        assert!(stderr.contains(expected), "{expected}: {stderr}");
    }
}

#[test]
fn a_file_without_line_breaks_is_rejected_before_it_is_read() {
    let rejected = verify(vec![b'x'; 5 << 20], &[]).failed(2);
    assert!(rejected.contains("line 1 has more than"), "{rejected}");
}
