//! Conditions on claims, used by admission rules.
//!
//! A condition is true, false or unknown, as in SQL. A test of a missing claim is unknown, `not` leaves it unknown,
//! and only a true condition matches. A credential therefore can't satisfy a condition by omitting a claim.

mod evaluate;
mod json;

use std::fmt;

pub use evaluate::Truth;
pub use json::{ConditionError, RuleCondition};

/// A validated condition. It is built from [`RuleCondition`], and displays as human-readable text.
#[derive(Clone, Debug, PartialEq)]
pub struct Condition(Node);

#[derive(Clone, Debug, PartialEq)]
enum Node {
    All(Vec<Node>),
    Any(Vec<Node>),
    Not(Box<Node>),
    Claim { path: String, test: Test },
}

#[derive(Clone, Debug, PartialEq)]
enum Test {
    OneOf(Vec<String>),
    StartsWith(String),
    EndsWith(String),
    AtLeast(f64),
    AtMost(f64),
    Present,
}

impl fmt::Display for Condition {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0.describe())
    }
}

impl Node {
    fn describe(&self) -> String {
        let joined = |parts: &[Node], word: &str| {
            let words = parts.iter().map(|part| match part {
                Node::All(_) | Node::Any(_) => format!("({})", part.describe()),
                _ => part.describe(),
            });
            words.collect::<Vec<_>>().join(word)
        };
        match self {
            Node::All(parts) => joined(parts, " and "),
            Node::Any(parts) => joined(parts, " or "),
            Node::Not(inner) => format!("not ({})", inner.describe()),
            Node::Claim { path, test } => match test {
                Test::OneOf(values) if values.len() == 1 => format!("{path} is {:?}", values[0]),
                Test::OneOf(values) => format!("{path} is one of {values:?}"),
                Test::StartsWith(start) => format!("{path} starts with {start:?}"),
                Test::EndsWith(end) => format!("{path} ends with {end:?}"),
                Test::AtLeast(bound) => format!("{path} is at least {bound}"),
                Test::AtMost(bound) => format!("{path} is at most {bound}"),
                Test::Present => format!("{path} is present"),
            },
        }
    }
}
