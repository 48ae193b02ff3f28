//! Filters (RFC 7644 §3.4.2.2), resolved against a schema.

use serde_json::Value;

use crate::path::{self, Path};
use crate::schema::{Type, find};
use crate::syntax::{Expression, Operator};
use crate::{Error, quoted};

/// Resolves the attribute paths of a filter.
pub(crate) type Resolver<'r> = &'r dyn Fn(&str) -> Option<Path>;

/// A parsed filter.
#[derive(Clone, Debug)]
pub(crate) enum Filter {
    Any(Vec<Filter>),
    All(Vec<Filter>),
    Not(Box<Filter>),
    Present(Path),
    Compare(Path, Operator, Value),
    /// At least one value of a complex attribute matches.
    Within(Path, Box<Filter>),
}

impl Filter {
    pub(crate) fn parse(text: &str, resolve: Resolver<'_>) -> Result<Self, Error> {
        Self::resolve(Expression::parse(text).map_err(invalid)?, resolve)
    }

    fn resolve(expression: Expression, resolve: Resolver<'_>) -> Result<Self, Error> {
        let each = |all: Vec<_>| {
            all.into_iter().map(|one| Self::resolve(one, resolve)).collect::<Result<_, _>>()
        };
        Ok(match expression {
            Expression::Any(all) => Self::Any(each(all)?),
            Expression::All(all) => Self::All(each(all)?),
            Expression::Not(inner) => Self::Not(Self::resolve(*inner, resolve)?.into()),
            Expression::Present(name) => Self::Present(attribute(&name, resolve)?),
            Expression::Compare(name, operator, value) => {
                comparison(attribute(&name, resolve)?, operator, value)?
            }
            Expression::Within(name, inner) => {
                let at = attribute(&name, resolve)?;
                let children = at.last().map_or(&[][..], |attribute| attribute.children());
                let within = |text: &str| path::resolve_among(children, text);
                Self::Within(at, Self::resolve(*inner, &within)?.into())
            }
        })
    }

    pub(crate) fn matches(&self, resource: &Value) -> bool {
        match self {
            Self::Any(filters) => filters.iter().any(|filter| filter.matches(resource)),
            Self::All(filters) => filters.iter().all(|filter| filter.matches(resource)),
            Self::Not(filter) => !filter.matches(resource),
            Self::Present(at) => path::values(resource, at).into_iter().any(|value| value != ""),
            Self::Within(at, filter) => {
                path::values(resource, at).into_iter().any(|value| filter.matches(value))
            }
            Self::Compare(at, operator, wanted) => {
                let is_exact = at.last().is_some_and(|attribute| attribute.is_case_exact);
                let mut values = path::values(resource, at).into_iter();
                values.any(|value| compare(value, *operator, wanted, is_exact))
            }
        }
    }

    /// Returns the top-level attributes with the value that each must have for the filter to match.
    pub(crate) fn equalities(&self) -> Vec<(&'static str, &Value)> {
        match self {
            Self::All(filters) => filters.iter().flat_map(Self::equalities).collect(),
            Self::Compare(at, Operator::Equal, value) => match at.as_slice() {
                [attribute] => vec![(attribute.name, value)],
                _ => Vec::new(),
            },
            _ => Vec::new(),
        }
    }

    /// Whether the filter reads this top-level attribute.
    pub(crate) fn reads(&self, name: &str) -> bool {
        match self {
            Self::Any(filters) | Self::All(filters) => filters.iter().any(|one| one.reads(name)),
            Self::Not(filter) => filter.reads(name),
            Self::Present(at) | Self::Compare(at, ..) | Self::Within(at, _) => {
                at.first().is_some_and(|attribute| attribute.name == name)
            }
        }
    }
}

fn compare(value: &Value, operator: Operator, wanted: &Value, is_exact: bool) -> bool {
    let Some((value, wanted)) = value.as_str().zip(wanted.as_str()) else {
        return value == wanted;
    };
    // Only ASCII is folded, as in the indexes of the store.
    let [value, wanted] =
        [value, wanted].map(|text| if is_exact { text.into() } else { text.to_ascii_lowercase() });
    operator.holds_for_text(&value, &wanted)
}

fn comparison(mut at: Path, operator: Operator, value: Value) -> Result<Filter, Error> {
    // A complex attribute is compared by its sub-attribute `value`.
    at.extend(at.last().and_then(|attribute| find(attribute.children(), "value")));
    match (at.last().map(|attribute| attribute.kind), operator, value) {
        (_, Operator::Equal, Value::Null) => Ok(Filter::Not(Filter::Present(at).into())),
        (Some(Type::Boolean), Operator::Equal, value) => {
            let flag = crate::resource::boolean(&value);
            let flag = flag.ok_or_else(|| invalid("a Boolean must be true or false"))?;
            Ok(Filter::Compare(at, operator, flag.into()))
        }
        (Some(Type::Text | Type::Reference(_)), _, value @ Value::String(_)) => {
            Ok(Filter::Compare(at, operator, value))
        }
        _ => Err(invalid("the operator can't compare this attribute and value")),
    }
}

fn attribute(name: &str, resolve: Resolver<'_>) -> Result<Path, Error> {
    resolve(name).ok_or_else(|| invalid(format!("{} is not an attribute", quoted(name))))
}

fn invalid(why: impl std::fmt::Display) -> Error {
    Error::new("invalidFilter", format!("failed to parse the filter: {why}"))
}
