//! Finds documents by their content, now or at a time in the past. (ADR 0069)
//!
//! ```text
//!   head records ──► Source: JSON, through the cache or from the past ──► Query: filter, words, box
//!                └── Scan: the first matches in sort order ──► rows ──► a page, or an Export
//! ```
//!
//! There is no index, so a write costs nothing extra. A [`Scan`] advances in short steps, which lets the caller share
//! one thread between all queries. A replay may outlast a step, so it offers to yield the thread after each change.

pub(crate) mod compare;
pub(crate) mod device_table;
pub(crate) mod export;
mod fields;
mod filter;
mod lints;
mod order;
mod position;
mod scan;
mod selector;
mod source;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod turn;
pub(crate) mod units;

use std::collections::BTreeSet;

use peat_gateway_api_types::query::{AsOfQuery, ContentQuery};
use peat_gateway_scim::syntax::Expression;
use peat_gateway_state::ids::DocumentKey;

pub use export::{Export, Format};
pub use fields::Fields;
use order::SortField;
use position::BoundingBox;
pub use position::find as find_position;
pub use scan::{Extent, Scan};
pub use selector::{InvalidSelector, Selector, Subject};
pub use source::Source;

pub use crate::cache::ContentCache;
pub use crate::listing::{VersionCursor, VersionRange, Versions};
pub use crate::observed::Version;
pub use device_table::devices_csv;
pub use export::versions_file;
pub use turn::{Turn, YieldPoint};
pub use units::{UnitScan, device_id};

/// Maximum size of the words to search for, in bytes.
const WORDS_BYTES_MAX: usize = 1024;
/// Maximum number of fields to sort by.
const SORT_FIELDS_MAX: usize = 8;

/// A parameter is invalid.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the query parameter '{parameter}' {problem}")]
#[non_exhaustive]
pub struct InvalidQuery {
    /// The parameter's name.
    pub parameter: &'static str,
    /// Completes a sentence whose subject is the parameter.
    pub problem: String,
}

fn invalid(parameter: &'static str, problem: impl Into<String>) -> InvalidQuery {
    InvalidQuery { parameter, problem: problem.into() }
}

/// A validated query.
#[derive(Debug, Default)]
pub struct Query {
    collection: Option<String>,
    /// The prefix of the whole key.
    prefix: String,
    /// The IDs of the devices whose documents are wanted; `None` for all documents.
    devices: Option<BTreeSet<String>>,
    filter: Option<Expression>,
    /// In lowercase.
    words: Vec<String>,
    bounds: Option<BoundingBox>,
    fields: Fields,
    sort: Vec<SortField>,
    as_of: AsOfQuery,
}

impl Query {
    /// Validates the parameters. An empty one is the same as an absent one.
    ///
    /// # Errors
    /// The first invalid parameter.
    pub fn parse(parameters: &ContentQuery, as_of: AsOfQuery) -> Result<Self, InvalidQuery> {
        fn given(text: &Option<String>) -> Option<&str> {
            text.as_deref().map(str::trim).filter(|text| !text.is_empty())
        }
        let collection = parameters.collection.clone().filter(|name| !name.is_empty());
        let prefix = match (&collection, parameters.prefix.as_deref().unwrap_or_default()) {
            // A key without a colon is its own collection.
            (Some(collection), "") => collection.clone(),
            (Some(collection), prefix) => format!("{collection}:{prefix}"),
            (None, prefix) => prefix.to_owned(),
        };
        let words = given(&parameters.q).unwrap_or_default();
        if words.len() > WORDS_BYTES_MAX {
            return Err(invalid("q", format!("is longer than {WORDS_BYTES_MAX} bytes")));
        }
        let sort =
            given(&parameters.sort).into_iter().flat_map(|text| text.split(',')).map(|text| {
                let path = text.trim().trim_start_matches('-').trim_start();
                filter::check_path(path).map_err(|problem| invalid("sort", problem))?;
                Ok(SortField { path: path.to_owned(), is_descending: text.trim().starts_with('-') })
            });
        let sort = sort.take(SORT_FIELDS_MAX + 1).collect::<Result<Vec<_>, _>>()?;
        if sort.len() > SORT_FIELDS_MAX {
            return Err(invalid("sort", format!("has more than {SORT_FIELDS_MAX} fields")));
        }
        Ok(Self {
            collection,
            prefix,
            devices: None,
            filter: given(&parameters.filter).map(filter::parse).transpose()?,
            words: words.split_whitespace().map(str::to_lowercase).collect(),
            bounds: given(&parameters.bbox).map(BoundingBox::parse).transpose()?,
            fields: Fields::parse(parameters.fields.as_deref())?,
            sort,
            as_of,
        })
    }

    /// Narrows the query to the documents whose keys name a device with one of these IDs.
    #[must_use]
    pub fn of_devices(self, devices: Option<BTreeSet<String>>) -> Self {
        Self { devices, ..self }
    }

    fn is_of_wanted_device(&self, key: &DocumentKey) -> bool {
        self.devices.as_ref().is_none_or(|devices| {
            let id = key.as_str().split_once(':').map(|(_, id)| id);
            id.is_some_and(|id| devices.contains(id)) || devices.contains(device_id(key.as_str()))
        })
    }

    /// Whether the content decides if a document matches, or where it sorts.
    fn reads_content(&self) -> bool {
        self.filter.as_ref().is_some_and(filter::reads_content)
            || !self.words.is_empty()
            || self.bounds.is_some()
            || self.sort.iter().any(|field| !filter::is_metadata(&field.path))
    }
}
