//! Finds the fields that a redaction was probably meant to cover, but delivers.
//!
//! A path is exact, so `ssn` covers neither `SSN` nor `owner.ssn`, and nothing at delivery can tell that it should.

use std::collections::BTreeSet;

use peat_gateway_state::record::Redaction;
use serde_json::Value;

use super::fields::{Fields, Position, Rule, Segment};
use crate::sinks::Invalid;

/// Maximum number of paths that are remembered for a field, with each kind of similarity. Further ones aren't reported.
const PATHS_MAX: usize = 5;

/// Compares a redaction with documents.
pub struct SimilarFields {
    fields: Fields,
    /// One for each dropped or hashed field.
    findings: Vec<Finding>,
}

#[derive(Default)]
struct Finding {
    field: String,
    has_match: bool,
    /// Delivered paths that end with the field's whole path, if letter case is ignored.
    with_path: BTreeSet<String>,
    /// Delivered paths that only have its last key. They count only if the field matches nothing: whoever drops an existing
    /// `owner.name` doesn't mean `name`.
    with_key: BTreeSet<String>,
}

impl SimilarFields {
    /// Starts a comparison.
    ///
    /// # Errors
    /// A field is malformed.
    pub fn new(keep: &[String], redaction: &Redaction) -> Result<Self, Invalid> {
        let hidden = redaction.drop.iter().chain(&redaction.hash);
        let findings = hidden.map(|field| Finding { field: field.clone(), ..Finding::default() });
        Ok(Self { fields: Fields::parse(keep, redaction)?, findings: findings.collect() })
    }

    /// Examines an unwrapped document.
    pub fn add(&mut self, document: &Value) {
        self.visit(document, self.fields.root(), &mut Vec::new());
    }

    /// Returns each dropped or hashed field that has similar ones, with their paths.
    pub fn found(self) -> impl Iterator<Item = (String, BTreeSet<String>)> {
        self.findings.into_iter().filter_map(|mut finding| {
            if !finding.has_match {
                finding.with_path.extend(finding.with_key);
            }
            (!finding.with_path.is_empty()).then_some((finding.field, finding.with_path))
        })
    }

    fn visit<'d>(&mut self, value: &'d Value, position: Position, path: &mut Vec<&'d str>) {
        match value {
            Value::Array(items) => items.iter().for_each(|item| self.visit(item, position, path)),
            Value::Object(members) => {
                for (key, inner) in members {
                    path.push(key);
                    match self.fields.rule(position, key) {
                        Rule::Drop | Rule::Hash => self.compare(path, false),
                        Rule::Descend(below) => {
                            self.compare(path, true);
                            self.visit(inner, below, path);
                        }
                    }
                    path.pop();
                }
            }
            _ => {}
        }
    }

    fn compare(&mut self, path: &[&str], is_delivered: bool) {
        for (field, finding) in self.fields.hidden().zip(&mut self.findings) {
            let pairs = field.iter().rev().zip(path.iter().rev());
            let shared = pairs.take_while(|(segment, key)| resembles(segment, key)).count();
            let paths = if !is_delivered {
                finding.has_match |= shared == field.len() && shared == path.len();
                continue;
            } else if shared == field.len() {
                &mut finding.with_path
            } else if shared > 0 && field.last() != Some(&Segment::Any) {
                &mut finding.with_key
            } else {
                continue;
            };
            if paths.len() < PATHS_MAX {
                paths.insert(path.join("."));
            }
        }
    }
}

fn resembles(segment: &Segment, key: &str) -> bool {
    match segment {
        Segment::Any => true,
        Segment::Key(name) => {
            name.chars().flat_map(char::to_lowercase).eq(key.chars().flat_map(char::to_lowercase))
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_delivered_field_is_similar_by_letter_case_or_nesting() {
        for (drop, keep, document, expected) in [
            ("ssn", "", json!({"SSN": 1, "owner": {"ssn": 2}}), "SSN owner.ssn"),
            ("ssn", "", json!({"ssn": 1, "crew": [{"Ssn": 2}]}), "crew.Ssn"),
            ("größe", "", json!({"GRÖßE": 1}), "GRÖßE"),
            ("owner.ssn", "", json!({"ssn": 1, "person": {"ssn": 2}}), "person.ssn ssn"),
            ("crew.*.name", "", json!({"Crew": {"a": {"name": 1}}}), "Crew.a.name"),
            ("owner.name", "", json!({"name": 1, "owner": {"name": 2}}), ""),
            ("ssn SSN owner", "", json!({"SSN": 1, "owner": {"ssn": 2}}), ""),
            ("ssn", "id", json!({"SSN": 1, "id": 2}), ""),
            ("crew.*", "", json!({"id": 1}), ""),
        ] {
            let list = |text: &str| Vec::from_iter(text.split_whitespace().map(str::to_owned));
            let redaction = Redaction { drop: list(drop), hash: Vec::new() };
            let mut similar = SimilarFields::new(&list(keep), &redaction).unwrap();
            similar.add(&document);
            let found = Vec::from_iter(similar.found().flat_map(|(_, paths)| paths));
            assert_eq!(found.join(" "), expected, "{drop} in {document}");
        }
    }
}
