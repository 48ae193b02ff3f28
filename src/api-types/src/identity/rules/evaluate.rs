//! Evaluates conditions against claims.

use std::borrow::Cow;
use std::collections::BTreeSet;

use serde_json::Value;

use super::{Condition, Node, Test};
use crate::identity::{Claims, withheld};

/// The result of a condition. With this ordering, `all` is the minimum of its parts and `any` is the maximum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Truth {
    /// The claims contradict the condition.
    False,
    /// The result depends on a claim that is missing, withheld, or of a type that can't be compared.
    Unknown,
    /// The claims meet the condition.
    True,
}

impl Condition {
    /// Returns whether the claims meet the condition.
    pub fn evaluate(&self, claims: &Claims) -> Truth {
        self.0.evaluate(claims, &mut |_| {})
    }

    /// Returns the paths of the tested claims that are missing or can't be compared, sorted.
    pub fn missing_claims(&self, claims: &Claims) -> Vec<String> {
        let mut paths = BTreeSet::new();
        self.0.evaluate(claims, &mut |path| {
            paths.insert(path.to_owned());
        });
        paths.into_iter().collect()
    }

    /// Returns a tested claim that the provider withheld, if the result is unknown.
    pub fn withheld_claim(&self, claims: &Claims) -> Option<String> {
        self.unknown_claim(claims, |path| withheld::contains(claims, path))
    }

    /// Returns a tested claim that has a value which can't be used, if the result is unknown. Such a value is of a
    /// type that can't be compared, or is an unverified email address.
    pub fn unusable_claim(&self, claims: &Claims) -> Option<String> {
        self.unknown_claim(claims, |path| {
            find(claims, path).is_some_and(|value| !value.is_null())
                || (path == "email" && claims.contains_key("unverified_email"))
        })
    }

    fn unknown_claim(&self, claims: &Claims, is_wanted: impl Fn(&str) -> bool) -> Option<String> {
        let mut found = None;
        let truth = self.0.evaluate(claims, &mut |path| {
            if found.is_none() && is_wanted(path) {
                found = Some(path.to_owned());
            }
        });
        found.filter(|_| truth == Truth::Unknown)
    }
}

impl Node {
    fn evaluate(&self, claims: &Claims, on_missing: &mut dyn FnMut(&str)) -> Truth {
        let mut of = |part: &Node| part.evaluate(claims, on_missing);
        match self {
            Node::All(parts) => parts.iter().map(of).fold(Truth::True, Truth::min),
            Node::Any(parts) => parts.iter().map(of).fold(Truth::False, Truth::max),
            Node::Not(inner) => match of(inner) {
                Truth::False => Truth::True,
                Truth::Unknown => Truth::Unknown,
                Truth::True => Truth::False,
            },
            Node::Claim { path, test } => {
                let mut truth =
                    find(claims, path).map_or(Truth::Unknown, |value| test.evaluate(value));
                // The credential may have only some of the values.
                if truth == Truth::False && withheld::contains(claims, path) {
                    truth = Truth::Unknown;
                }
                if truth == Truth::Unknown {
                    on_missing(path);
                }
                truth
            }
        }
    }
}

impl Test {
    fn evaluate(&self, value: &Value) -> Truth {
        if let Value::Array(values) = value {
            return values.iter().map(|value| self.evaluate(value)).fold(Truth::False, Truth::max);
        }
        let number = || text(value)?.parse::<f64>().ok().filter(|number| number.is_finite());
        let holds = match self {
            Test::OneOf(wanted) => text(value).map(|text| wanted.iter().any(|one| *one == text)),
            Test::StartsWith(start) => text(value).map(|text| text.starts_with(start)),
            Test::EndsWith(end) => text(value).map(|text| text.ends_with(end)),
            Test::AtLeast(bound) => number().map(|number| number >= *bound),
            Test::AtMost(bound) => number().map(|number| number <= *bound),
            Test::Present => (!value.is_null()).then_some(true),
        };
        holds.map_or(Truth::Unknown, |holds| if holds { Truth::True } else { Truth::False })
    }
}

/// Looks up a dotted path. Names may contain dots, as in URLs and SAML's `urn:oid:2.5.4.3`, so longer names are
/// tried first.
fn find<'a>(claims: &'a Claims, path: &str) -> Option<&'a Value> {
    claims.get(path).or_else(|| {
        path.rmatch_indices('.').find_map(|(dot, _)| {
            find(claims.get(path.get(..dot)?)?.as_object()?, path.get(dot + 1..)?)
        })
    })
}

/// Values are compared as strings, because SAML has no other type: `true` equals `"true"`.
pub(super) fn text(value: &Value) -> Option<Cow<'_, str>> {
    match value {
        Value::String(text) => Some(text.into()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string().into()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}
