//! The orders of a document listing. A formation has too many documents to read them all for each page.

use std::cmp::Reverse;

use peat_gateway_api_types::SummaryView;
use peat_gateway_control::Error;
use peat_gateway_control::documents::sorted_listing::Order;
use serde_json::json;

use super::{Position, Selection};
use crate::query::invalid_parameter;

/// Sorts by modification time, then by key, both descending.
pub(crate) struct NewestFirst {
    after: Option<(u64, String)>,
}

/// A position in either direction.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Directed {
    Ascending(Position),
    Descending(Reverse<Position>),
}

impl NewestFirst {
    pub(crate) fn parse(position: Option<&str>) -> Result<Self, Error> {
        let after = position.map(|position| {
            let parts = position.split_once(' ');
            let read = parts.and_then(|(time, key)| Some((time.parse().ok()?, key.to_owned())));
            read.ok_or_else(|| invalid_parameter("cursor", "belongs to a different sort order"))
        });
        Ok(Self { after: after.transpose()? })
    }
}

impl Order for NewestFirst {
    type Rank = Reverse<(u64, String)>;

    fn description(&self) -> String {
        "newest".to_owned()
    }

    fn rank(&self, document: &SummaryView) -> Option<Self::Rank> {
        Some(Reverse((document.last_modified, document.doc_id.clone())))
    }

    fn previous(&self) -> Option<Self::Rank> {
        self.after.clone().map(Reverse)
    }

    fn position_after(&self, document: &SummaryView) -> String {
        format!("{} {}", document.last_modified, document.doc_id)
    }
}

impl Selection<SummaryView> {
    fn directed(&self, position: Position) -> Directed {
        if self.is_descending {
            Directed::Descending(Reverse(position))
        } else {
            Directed::Ascending(position)
        }
    }
}

impl Order for Selection<SummaryView> {
    type Rank = Directed;

    fn description(&self) -> String {
        let filters = Vec::from_iter(self.filters.iter().map(|(field, value)| (field.name, value)));
        json!([self.words, filters, self.sort.name, self.is_descending]).to_string()
    }

    fn rank(&self, document: &SummaryView) -> Option<Directed> {
        self.matches(document).then(|| self.directed(self.position(document)))
    }

    fn previous(&self) -> Option<Directed> {
        self.after.clone().map(|position| self.directed(position))
    }

    fn position_after(&self, document: &SummaryView) -> String {
        self.cursor(&self.position(document))
    }
}
