//! Chooses devices by their labels, in the syntax of filters. (ADR 0079)

use std::collections::BTreeSet;

use peat_gateway_api_types::labels;
use peat_gateway_scim::syntax::Expression;
use peat_gateway_state::ids::DocumentKey;
use peat_gateway_state::record::Labels;
use serde_json::Value;

use super::filter::{self, Candidate};

// A filter's paths with `@` describe documents, so these are renamed to something that no label can be called.
const NAME: &str = "#name";
const FORMATION: &str = "#formation";
const STATE: &str = "#state";

/// A validated condition on a device. Two are equal if they differ only in spacing, letter case or how operators are spelled.
#[derive(Clone, Debug, PartialEq)]
pub struct Selector {
    condition: Expression,
    /// The paths that the condition reads.
    paths: BTreeSet<String>,
}

/// What a selector can ask about a device.
#[derive(Clone, Copy, Debug)]
pub struct Subject<'s> {
    /// Its node ID, or else its endpoint ID.
    pub name: &'s str,
    /// Its formation's ID.
    pub formation: &'s str,
    /// `None` for a [standing](Selector::parse_standing) selector.
    pub state: Option<&'s str>,
    /// Its labels.
    pub labels: &'s Labels,
}

/// Why a text is not a selector. It completes a sentence whose subject is the selector.
#[derive(Debug, thiserror::Error)]
#[error("is invalid: {0} (an example: team = \"north\" and type = \"truck\")")]
pub struct InvalidSelector(String);

impl Selector {
    /// Parses a selector for a listing.
    ///
    /// # Errors
    /// What is wrong with the text.
    pub fn parse(text: &str) -> Result<Self, InvalidSelector> {
        let mut condition = Expression::parse_with_symbols(text)
            .map_err(|error| InvalidSelector(error.to_string()))?;
        let mut paths = BTreeSet::new();
        normalize(&mut condition, &mut paths)?;
        filter::prepare(&mut condition).map_err(InvalidSelector)?;
        Ok(Self { condition, paths })
    }

    /// Parses a selector that is stored. It can't ask for the state, which depends on the intervals of stored selectors.
    ///
    /// # Errors
    /// What is wrong with the text.
    pub fn parse_standing(text: &str) -> Result<Self, InvalidSelector> {
        let selector = Self::parse(text)?;
        if selector.paths.contains(STATE) {
            let why = "only lists and queries can select by `@state`";
            return Err(InvalidSelector(why.to_owned()));
        }
        Ok(selector)
    }

    /// Whether the condition holds for a device.
    pub fn matches(&self, device: Subject<'_>) -> bool {
        let member = |path: &String| {
            let value = match path.as_str() {
                NAME => device.name,
                FORMATION => device.formation,
                STATE => device.state?,
                label => device.labels.get(label)?,
            };
            Some((path.clone(), Value::from(value)))
        };
        let content = Value::from_iter(self.paths.iter().filter_map(member));
        let key = DocumentKey::from_trusted("");
        Candidate::of(&key, &content).matches(&self.condition)
    }
}

/// Spells each path as labels are stored, and collects the paths.
fn normalize(
    condition: &mut Expression,
    paths: &mut BTreeSet<String>,
) -> Result<(), InvalidSelector> {
    match condition {
        Expression::Any(all) | Expression::All(all) => {
            all.iter_mut().try_for_each(|one| normalize(one, paths))
        }
        Expression::Not(inner) => normalize(inner, paths),
        Expression::Present(path) | Expression::Compare(path, ..) => {
            *path = match path.to_lowercase().as_str() {
                "@name" => NAME.to_owned(),
                "@formation" => FORMATION.to_owned(),
                "@state" => STATE.to_owned(),
                other if other.starts_with('@') => {
                    let why = "the names with `@` are @name, @formation and @state";
                    return Err(InvalidSelector(why.to_owned()));
                }
                // The columns of an exported inventory have this prefix.
                label => labels::normalized(
                    label.strip_prefix(labels::LABEL_HEADING_PREFIX).unwrap_or(label),
                ),
            };
            paths.insert(path.clone());
            Ok(())
        }
        _ => Err(InvalidSelector("a label is a text, so it can't be followed by `[`".to_owned())),
    }
}
