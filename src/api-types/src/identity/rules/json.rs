//! The JSON representation of conditions.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::evaluate::text;
use super::{Condition, Node, Test};

/// Maximum nesting depth of a condition. Deeper conditions are rejected.
const DEPTH_MAX: usize = 8;
/// Maximum length of a claim path in bytes. Longer paths are rejected.
const PATH_BYTES_MAX: usize = 256;

/// A condition on claims: one of `all`, `any` and `not`, or `claim` with one test.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = RuleCondition, no_recursion)]
pub struct RuleCondition {
    /// True if all of these conditions are true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub all: Option<Vec<RuleCondition>>,
    /// True if at least one of these conditions is true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub any: Option<Vec<RuleCondition>>,
    /// True if this condition is false. A test of a missing claim is neither true nor false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not: Option<Box<RuleCondition>>,
    /// The claim to test, such as `realm_access.roles`. A list passes if one of its values does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub claim: Option<String>,
    /// The claim equals this string, number or boolean. Case-sensitive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub equals: Option<Value>,
    /// The claim is one of these values.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub one_of: Option<Vec<Value>>,
    /// The claim starts with this string.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub starts_with: Option<String>,
    /// The claim ends with this string.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ends_with: Option<String>,
    /// The claim is greater than or equal to this number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at_least: Option<f64>,
    /// The claim is less than or equal to this number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at_most: Option<f64>,
    /// The claim has any value. Only `true` is allowed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub present: Option<bool>,
}

/// Why a condition is malformed. The message locates the malformed part, as in `all[1]: …`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConditionError {
    /// The condition exceeds the maximum nesting depth.
    #[error("conditions may be nested at most {DEPTH_MAX} levels deep")]
    TooDeep,
    /// A list of conditions is empty.
    #[error("`{operator}` needs at least one condition")]
    EmptyList {
        /// `all` or `any`.
        operator: &'static str,
    },
    /// A condition in a list is malformed.
    #[error("{operator}[{index}]: {error}")]
    InList {
        /// `all` or `any`.
        operator: &'static str,
        /// The zero-based position in the list.
        index: usize,
        /// The error in that condition.
        error: Box<ConditionError>,
    },
    /// The condition inside `not` is malformed.
    #[error("not: {0}")]
    InNot(Box<ConditionError>),
    /// The claim's path is empty or too long.
    #[error("the name of a claim must be 1 to {PATH_BYTES_MAX} bytes")]
    ClaimLength,
    /// The condition has no operator, or more than one.
    #[error(
        "expected one of `all`, `any` and `not`, or `claim` with one of `equals`, `one_of`, \
         `starts_with`, `ends_with`, `at_least`, `at_most` and `present`"
    )]
    NotOneOperator,
    /// `present` is `false`.
    #[error("`present` must be true: a missing claim never meets a condition")]
    PresentIsFalse,
    /// A claim is compared with a blank or non-scalar value, or with an empty list.
    #[error("a claim must be compared with a number, a boolean or a non-blank string")]
    InvalidOperand,
}

impl RuleCondition {
    /// Returns the condition that a claim equals a value.
    pub fn equality(claim: String, value: String) -> Self {
        Self { claim: Some(claim), equals: Some(value.into()), ..Self::default() }
    }

    /// Returns the claim and the value, if the condition is a single equality.
    pub fn as_equality(&self) -> Option<(String, String)> {
        Some((self.claim.clone()?, text(self.equals.as_ref()?)?.into_owned()))
    }

    /// Validates the written condition, and converts it for evaluation.
    ///
    /// # Errors
    /// See [`ConditionError`].
    pub fn compile(&self) -> Result<Condition, ConditionError> {
        self.node(1).map(Condition)
    }

    fn node(&self, depth: usize) -> Result<Node, ConditionError> {
        if depth > DEPTH_MAX {
            return Err(ConditionError::TooDeep);
        }
        let parts = |operator: &'static str, parts: &[RuleCondition]| {
            if parts.is_empty() {
                return Err(ConditionError::EmptyList { operator });
            }
            let nodes = parts.iter().enumerate().map(|(index, part)| {
                let node = part.node(depth + 1).map_err(Box::new);
                node.map_err(|error| ConditionError::InList { operator, index, error })
            });
            nodes.collect()
        };
        match (
            &self.all,
            &self.any,
            &self.not,
            self.claim.as_deref().map(str::trim),
            &self.tests()?[..],
        ) {
            (Some(all), None, None, None, []) => parts("all", all).map(Node::All),
            (None, Some(any), None, None, []) => parts("any", any).map(Node::Any),
            (None, None, Some(inner), None, []) => {
                let node = inner.node(depth + 1).map_err(Box::new);
                Ok(Node::Not(Box::new(node.map_err(ConditionError::InNot)?)))
            }
            (None, None, None, Some(path), [test]) => {
                if path.is_empty() || path.len() > PATH_BYTES_MAX {
                    return Err(ConditionError::ClaimLength);
                }
                Ok(Node::Claim { path: path.to_owned(), test: test.clone() })
            }
            _ => Err(ConditionError::NotOneOperator),
        }
    }

    fn tests(&self) -> Result<Vec<Test>, ConditionError> {
        if self.present == Some(false) {
            return Err(ConditionError::PresentIsFalse);
        }
        let filled = |text: &str| (!text.trim().is_empty()).then(|| text.to_owned());
        let one_of = |values: &[Value]| {
            let texts: Option<Vec<_>> = values.iter().map(|value| filled(&text(value)?)).collect();
            texts.filter(|texts| !texts.is_empty()).map(Test::OneOf)
        };
        let compared = [
            self.equals.as_ref().map(std::slice::from_ref).map(one_of),
            self.one_of.as_deref().map(one_of),
            self.starts_with.as_deref().map(|start| filled(start).map(Test::StartsWith)),
            self.ends_with.as_deref().map(|end| filled(end).map(Test::EndsWith)),
        ];
        let tests: Option<Vec<_>> = compared.into_iter().flatten().collect();
        let mut tests = tests.ok_or(ConditionError::InvalidOperand)?;
        tests.extend(self.at_least.map(Test::AtLeast));
        tests.extend(self.at_most.map(Test::AtMost));
        tests.extend(self.present.map(|_| Test::Present));
        Ok(tests)
    }
}
