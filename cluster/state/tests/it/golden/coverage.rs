//! Checks that every type that the sources encode has golden bytes.

use std::fs;

use peat_gateway_state::Command;
use peat_gateway_state::record::AuditAction;

use super::{crate_root, read_golden};

/// Returns the types in a source file that derive `Encode`, with the variants of each enum.
fn encoded_types(source: &str) -> Vec<(String, Vec<String>)> {
    let mut types: Vec<(String, Vec<String>)> = Vec::new();
    let mut encoded = false;
    let mut within_enum = false;
    for line in source.lines() {
        let word =
            |text: &str| -> String { text.chars().take_while(|c| c.is_alphanumeric()).collect() };
        if line.starts_with("#[derive(") {
            encoded = line.contains("Encode");
        } else if let Some(rest) = line.strip_prefix("pub struct ") {
            if encoded {
                types.push((word(rest), Vec::new()));
            }
        } else if let Some(rest) = line.strip_prefix("pub enum ") {
            within_enum = encoded;
            if encoded {
                types.push((word(rest), Vec::new()));
            }
        } else if line == "}" {
            encoded = false;
            within_enum = false;
        } else if within_enum
            && let Some(rest) = line.strip_prefix("    ")
            && rest.starts_with(|c: char| c.is_ascii_uppercase())
            && let Some((_, variants)) = types.last_mut()
        {
            variants.push(word(rest));
        }
    }
    types
}

#[test]
fn no_stored_type_or_variant_lacks_golden_bytes() {
    let source = crate_root().join("src");
    let mut files = vec![source.join("outcome.rs"), source.join("hash.rs")];
    for folder in ["record", "record/coverage", "command", "rejection"] {
        let entries = fs::read_dir(source.join(folder)).unwrap();
        files.extend(entries.map(|entry| entry.unwrap().path()).filter(|path| path.is_file()));
    }
    let mut seen = 0;
    for file in files {
        for (name, variants) in encoded_types(&fs::read_to_string(&file).unwrap()) {
            seen += 1;
            let golden = read_golden(&name);
            assert!(!golden.is_empty(), "{name} has no tests/golden/{name}.hex");
            for variant in variants {
                let label = format!("v1 {variant}");
                assert!(golden.contains_key(&label), "{name}::{variant} has no golden bytes");
            }
        }
    }
    assert_eq!(read_golden("EventKind").len(), 3, "presence is stored as a snapshot");
    let commands = [read_golden("Command"), read_golden("Extension")];
    for name in Command::NAMES {
        let is_present = commands.iter().any(|golden| golden.contains_key(&format!("v1 {name}")));
        assert!(is_present, "Command::{name} has no golden bytes");
    }
    let actions = read_golden("AuditAction");
    for action in (0..=u8::MAX).filter_map(AuditAction::from_code) {
        assert!(actions.contains_key(&format!("v1 {action:?}")), "{action:?} has no golden bytes");
    }
    assert!(seen > 50, "found only {seen} types; the source layout may have changed");
}
