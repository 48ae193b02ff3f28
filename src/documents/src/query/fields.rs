//! Picks fields out of a document's JSON text. Values are copied as text, so numbers keep all their digits.

use std::collections::BTreeMap;

use serde_json::value::RawValue;

use super::filter::{Candidate, WHOLE_VALUE, is_metadata, splits};
use super::{InvalidQuery, invalid};

/// Maximum number of chosen fields, and of the columns of a CSV file.
pub(super) const COLUMNS_MAX: usize = 256;

pub(super) type Members<'j> = BTreeMap<String, &'j RawValue>;

/// The dotted paths to return; empty for the whole content.
#[derive(Clone, Debug, Default)]
pub struct Fields(pub(super) Vec<String>);

impl Fields {
    /// Parses comma-separated paths.
    ///
    /// # Errors
    /// There are too many.
    pub fn parse(text: Option<&str>) -> Result<Self, InvalidQuery> {
        let mut paths: Vec<String> = Vec::new();
        for path in text.unwrap_or_default().split(',').map(str::trim) {
            if !path.is_empty() && !paths.iter().any(|known| known == path) {
                paths.push(path.to_owned());
            }
            if paths.len() > COLUMNS_MAX {
                return Err(invalid("fields", format!("has more than {COLUMNS_MAX} paths")));
            }
        }
        Ok(Self(paths))
    }

    /// Returns an object of the fields that a document has, or else its whole content.
    pub(super) fn project(&self, content: &RawValue, document: &Candidate<'_>) -> String {
        if self.0.is_empty() {
            return content.get().to_owned();
        }
        let members = members(content);
        let found = self.0.iter().filter_map(|path| {
            let mut json = at(&members, path);
            if json.is_none() && is_metadata(path) {
                document.any(path, &mut |value| json.replace(value.to_string()).is_none());
            }
            Some(format!("{}:{}", serde_json::Value::from(path.as_str()), json?))
        });
        format!("{{{}}}", found.collect::<Vec<_>>().join(","))
    }
}

/// Returns an object's members. Any other content is the only member.
pub(super) fn members(content: &RawValue) -> Members<'_> {
    serde_json::from_str(content.get())
        .unwrap_or_else(|_| [(WHOLE_VALUE.to_owned(), content)].into())
}

/// Returns the JSON at a dotted path. A path that passes through a list gives a list.
pub(super) fn at(members: &Members<'_>, path: &str) -> Option<String> {
    if let Some(value) = members.get(path) {
        return Some(value.get().to_owned());
    }
    let (inner, rest) = splits(path).find_map(|(name, rest)| Some((*members.get(name)?, rest)))?;
    let within = |value: &RawValue| at(&serde_json::from_str(value.get()).ok()?, rest);
    match serde_json::from_str::<Vec<&RawValue>>(inner.get()) {
        Ok(items) => Some(format!(
            "[{}]",
            items.into_iter().filter_map(within).collect::<Vec<_>>().join(",")
        )),
        Err(_) => within(inner),
    }
}
