//! Parses the options that state a rule's condition.

use peat_gateway_api_types::RuleCondition;
use serde_json::{Map, Value};

use crate::Failure;
use crate::input::from_json;

/// Combines `--claim` and `--when`.
pub(super) fn condition(
    mut conditions: Vec<RuleCondition>,
    when: Option<Map<String, Value>>,
) -> Result<RuleCondition, Failure> {
    if let Some(when) = when {
        conditions.push(from_json("--when", when.into())?);
    }
    Ok(match <[RuleCondition; 1]>::try_from(conditions) {
        Ok([only]) => only,
        Err(all) => RuleCondition { all: Some(all), ..Default::default() },
    })
}

pub(super) fn equality(text: &str) -> Result<RuleCondition, &'static str> {
    let (claim, value) =
        text.split_once('=').ok_or("expected PATH=VALUE, such as groups=pilots")?;
    if claim.ends_with(['!', '<', '>', '~']) || value.starts_with('=') {
        return Err("only a single = is supported here; use --when for other comparisons");
    }
    let claim = Some(claim.trim().into());
    let equals = Some(value.trim().into());
    Ok(RuleCondition { claim, equals, ..Default::default() })
}

pub(super) fn object(text: &str) -> Result<Map<String, Value>, String> {
    serde_json::from_str(text).map_err(|error| format!("expected a JSON object: {error}"))
}
