//! Warns about a query that is valid but probably mistaken, such as one about a field that no document has.
//!
//! A scan starts with a lint for every field and comparison, and drops each lint at the first document that satisfies it.

use std::fmt;

use peat_gateway_api_types::QueryWarning;
use peat_gateway_scim::syntax::{Expression, Operator};
use serde_json::Value;

use super::compare::compare;
use super::filter::{self, Candidate, WHOLE_VALUE};
use super::{Query, order};

const NO_POSITION: &str =
    "no document has a position; name its fields with `formation policy update --position-fields`";

/// The lints that no examined document has satisfied yet. Those that remain after a scan become warnings.
#[derive(Debug)]
pub(super) struct PendingLints(Vec<Lint>);

#[derive(Debug)]
struct Lint {
    /// Its position among the query's lints, by which a cursor names it.
    number: usize,
    /// The query parameter that it is about.
    parameter: &'static str,
    subject: Subject,
    /// A path that differs only in case, or a value that couldn't be compared.
    evidence: Evidence,
}

#[derive(Debug, PartialEq)]
enum Subject {
    Collection(String),
    Position,
    Field(String, Use),
}

/// What a query needs of a field's values.
#[derive(Debug, PartialEq)]
enum Use {
    Read,
    Sort,
    Compare(Operator, Value),
}

#[derive(Debug)]
enum Evidence {
    None,
    Spelling(String),
    /// The field exists, but has had no value.
    Empty,
    Value(&'static str),
}

impl PendingLints {
    /// Starts with all of a query's lints, or with those that an earlier page has left.
    pub(super) fn new(query: &Query, left: Option<&[usize]>) -> Self {
        // With a prefix, the scan doesn't see the collection's other documents.
        let collection = query.collection.clone().filter(|name| *name == query.prefix);
        let mut conditions = Vec::new();
        query.filter.iter().for_each(|filter| add_conditions(&mut conditions, "", filter));
        let sorted = query.sort.iter().map(|field| Subject::Field(field.path.clone(), Use::Sort));
        let read = query.fields.0.iter().map(|path| Subject::Field(path.clone(), Use::Read));

        let mut lints = Vec::new();
        for (parameter, subjects) in [
            ("collection", Vec::from_iter(collection.map(Subject::Collection))),
            ("bbox", Vec::from_iter(query.bounds.map(|_| Subject::Position))),
            ("filter", conditions),
            ("sort", sorted.collect()),
            ("fields", read.collect()),
        ] {
            for subject in subjects {
                if !matches!(&subject, Subject::Field(path, _) if filter::is_metadata(path)) {
                    let number = lints.len();
                    lints.push(Lint { number, parameter, subject, evidence: Evidence::None });
                }
            }
        }
        lints.retain(|one| left.is_none_or(|left| left.contains(&one.number)));
        Self(lints)
    }

    pub(super) fn numbers(&self) -> Vec<usize> {
        self.0.iter().map(|one| one.number).collect()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a lint is about the content.
    pub(super) fn need_content(&self) -> bool {
        self.0.iter().any(|one| !matches!(one.subject, Subject::Collection(_)))
    }

    /// Notes that the collection has a document, even if it is deleted or unknown.
    pub(super) fn see_collection(&mut self) {
        self.0.retain(|one| !matches!(one.subject, Subject::Collection(_)));
    }

    /// Drops the lints that a document satisfies.
    pub(super) fn see(&mut self, candidate: &Candidate<'_>, has_position: bool) {
        self.0.retain_mut(|Lint { subject, evidence, .. }| match subject {
            Subject::Collection(_) => false,
            Subject::Position => !has_position,
            Subject::Field(path, usage) => {
                let is_satisfied = candidate.any(path, &mut |value| {
                    match evidence {
                        Evidence::Value(_) if value.is_null() => {}
                        _ if value.is_null() => *evidence = Evidence::Empty,
                        _ => *evidence = Evidence::Value(kind(value)),
                    }
                    match usage {
                        Use::Read => true,
                        Use::Sort => order::scalar(value).is_some(),
                        Use::Compare(operator, wanted) => {
                            compare(value, *operator, wanted).is_some()
                        }
                    }
                });
                if !is_satisfied && matches!(evidence, Evidence::None | Evidence::Spelling(_)) {
                    match spelling(candidate.content, path) {
                        // The field is an empty list.
                        Some(found) if found == *path => return false,
                        Some(found) => *evidence = Evidence::Spelling(found),
                        None => {}
                    }
                }
                !is_satisfied
            }
        });
    }

    /// Removes the lints, and describes them. Those about content need a document that could have satisfied them.
    pub(super) fn take_warnings(
        &mut self,
        has_read_content: bool,
        is_continued: bool,
    ) -> Vec<QueryWarning> {
        let mut warnings = Vec::<QueryWarning>::new();
        for Lint { parameter, subject, evidence, .. } in std::mem::take(&mut self.0) {
            let message = match (subject, evidence) {
                // It is the first lint, and explains all others.
                (Subject::Collection(name), _) => {
                    let message = format!("no document is in the collection {name:?}");
                    return vec![QueryWarning::new(message, Some(parameter))];
                }
                (_, Evidence::Empty) if !is_continued => continue,
                _ if !has_read_content && !is_continued => continue,
                (Subject::Position, _) => NO_POSITION.to_owned(),
                (Subject::Field(path, usage), Evidence::Value(kind)) => {
                    format!("the field {path:?} holds {kind}, which can't be {usage}")
                }
                (Subject::Field(path, _), Evidence::Spelling(other)) => {
                    format!("no document has the field {path:?}; did you mean {other:?}?")
                }
                // A cursor doesn't carry the evidence of earlier pages.
                (Subject::Field(path, usage), _) if is_continued => {
                    format!("no document has a field {path:?} that can be {usage}")
                }
                (Subject::Field(path, _), _) => format!("no document has the field {path:?}"),
            };
            if warnings.iter().all(|earlier| earlier.message != message) {
                warnings.push(QueryWarning::new(message, Some(parameter)));
            }
        }
        warnings
    }
}

impl fmt::Display for Use {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Read => f.write_str("read"),
            Self::Sort => f.write_str("sorted"),
            Self::Compare(_, wanted) => write!(f, "compared with {wanted}"),
        }
    }
}

fn add_conditions(all: &mut Vec<Subject>, within: &str, filter: &Expression) {
    let whole = |path: &str| match (within, path) {
        ("", _) => path.to_owned(),
        _ if filter::is_metadata(path) => path.to_owned(),
        // Within a list of plain values, this names the item.
        (_, WHOLE_VALUE) => within.to_owned(),
        _ => format!("{within}.{path}"),
    };
    match filter {
        Expression::Any(inner) | Expression::All(inner) => {
            inner.iter().for_each(|one| add_conditions(all, within, one))
        }
        Expression::Not(inner) => add_conditions(all, within, inner),
        Expression::Within(path, inner) => add_conditions(all, &whole(path), inner),
        Expression::Present(path) => all.push(Subject::Field(whole(path), Use::Read)),
        Expression::Compare(path, operator, value) => {
            let is_checked = !value.is_null() && (within.is_empty() || path != WHOLE_VALUE);
            all.push(Subject::Field(
                whole(path),
                if is_checked { Use::Compare(*operator, value.clone()) } else { Use::Read },
            ));
        }
        _ => {}
    }
}

/// Returns the path that a value has and that equals this one if case is ignored.
fn spelling(value: &Value, path: &str) -> Option<String> {
    match value {
        Value::Array(items) => items.iter().find_map(|item| spelling(item, path)),
        Value::Object(members) => members.iter().find_map(|(name, inner)| {
            let (first, rest) = path.split_at_checked(name.len())?;
            match rest.strip_prefix('.') {
                _ if !first.eq_ignore_ascii_case(name) => None,
                Some(rest) => Some(format!("{name}.{}", spelling(inner, rest)?)),
                None => rest.is_empty().then(|| name.clone()),
            }
        }),
        _ => None,
    }
}

fn kind(value: &Value) -> &'static str {
    match value {
        _ if super::compare::written_time(value).is_some() => "a time",
        Value::Number(_) => "a number",
        Value::String(_) => "text",
        Value::Bool(_) => "true or false",
        _ => "an object",
    }
}
