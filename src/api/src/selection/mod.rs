//! Search, filters, sorting and totals for listings.
//!
//! A listing without these parameters reads only one page, in key order. With any of them, its handler reads all
//! rows and passes them to a [`Selection`]. Indexes would cost more rows in every write, and couldn't serve a
//! substring search. Each row type declares what can be searched, filtered and sorted in [`rows`].

pub(super) mod documents;
mod rows;

use std::collections::BTreeMap;

use axum::http::Uri;
use peat_gateway_api_types::query::ListQuery;
use peat_gateway_control::{Error, Kind, Page, Reply};
use peat_gateway_host::blocking::spawn_blocking;
use serde::{Deserialize, Serialize};

use super::paging::{cursor_after, next_page_url};
use super::query::invalid_parameter;
use super::response::{ApiResponse, HandlerResult};
pub(super) use rows::SinkRow;

/// Maximum number of rows that a selection reads. A larger listing is rejected, because its total and order would
/// be wrong.
pub(super) const ROWS_MAX: usize = 100_000;

/// A row of a listing.
pub(super) trait Row: Send + Sized + 'static {
    /// The fields that `sort` accepts. The first is the default.
    const FIELDS: &'static [Field<Self>];

    /// Returns an ID that is unique in the listing, and that orders rows whose default field is equal too.
    fn id(&self) -> String;

    /// Returns the texts that `q` searches.
    fn texts(&self) -> Vec<&str>;
}

/// A field that a listing can be sorted or filtered by.
pub(super) struct Field<R> {
    name: &'static str,
    /// The values that `filter` accepts. Empty if the field can only be sorted by.
    filter_values: &'static [&'static str],
    read: fn(&R) -> Key,
}

impl<R> Field<R> {
    const fn new(
        name: &'static str,
        filter_values: &'static [&'static str],
        read: fn(&R) -> Key,
    ) -> Self {
        Self { name, filter_values, read }
    }
}

/// A field's value, as it is compared.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(untagged)]
pub(super) enum Key {
    Number(u64),
    /// In lowercase, with its numbers encoded so that they sort by value.
    Text(String),
}

/// A row's values of the sort field and of the default one, and its ID.
type Position = (Key, Key, String);

/// The validated search, filters, order and page of a request.
pub(super) struct Selection<R: Row> {
    words: Vec<String>,
    filters: Vec<(&'static Field<R>, Key)>,
    sort: &'static Field<R>,
    is_descending: bool,
    after: Option<Position>,
    limit: usize,
}

/// One page of the rows that match a [`Selection`].
struct SelectedPage<R> {
    rows: Vec<R>,
    /// The number of matches on all pages.
    total: usize,
    next_cursor: Option<String>,
}

impl<R: Row> Selection<R> {
    /// Validates the parameters. Returns `None` if the request has none of them.
    pub(super) fn parse(
        query: ListQuery,
        cursor: Option<&str>,
        limit: usize,
    ) -> Result<Option<Self>, Error> {
        query.is_given().then(|| Self::new(query, cursor, limit)).transpose()
    }

    /// Validates the parameters, and applies their defaults.
    pub(super) fn new(query: ListQuery, cursor: Option<&str>, limit: usize) -> Result<Self, Error> {
        let [q, filter, sort] =
            [query.q, query.filter, query.sort].map(|text| text.unwrap_or_default().to_lowercase());
        let is_descending = sort.trim().starts_with('-');
        let name = sort.trim().trim_start_matches('-');
        let sort = R::FIELDS.iter().find(|field| name.is_empty() || field.name == name);
        let sort = sort.ok_or_else(|| {
            let names: Vec<_> = R::FIELDS.iter().map(|field| field.name).collect();
            let problem = format!("must be one of {}, with an optional '-'", names.join(", "));
            invalid_parameter("sort", &problem)
        })?;
        let conditions = filter.split(',').filter(|condition| !condition.trim().is_empty());
        let after = cursor.map(|cursor| {
            let parsed = serde_json::from_str::<(String, bool, Position)>(cursor).ok();
            parsed
                .filter(|(name, descending, _)| name == sort.name && *descending == is_descending)
                .map(|(_, _, position)| position)
                .ok_or_else(|| invalid_parameter("cursor", "belongs to a different sort order"))
        });
        Ok(Self {
            words: q.split_whitespace().map(str::to_owned).collect(),
            filters: conditions.map(condition::<R>).collect::<Result<_, _>>()?,
            sort,
            is_descending,
            after: after.transpose()?,
            limit,
        })
    }

    /// Builds the response from the first [`ROWS_MAX`] records of the listing.
    pub(super) async fn respond<T: Send + 'static>(
        self,
        uri: &Uri,
        all: Reply<Page<T>>,
        to_view: impl Fn(T) -> R + Send + 'static,
    ) -> HandlerResult<Vec<R>> {
        let Reply { value: Page { items, more }, index } = all;
        if more {
            let detail = format!(
                "failed to search, filter, sort or count this listing, because it has more than {ROWS_MAX} \
                 rows; narrow it with its other parameters, or omit q, filter, sort and total"
            );
            return Err(Error::new(Kind::Invalid, "invalid_query", detail).into());
        }
        let select = move || self.select(items.into_iter().map(to_view));
        let SelectedPage { rows, total, next_cursor } =
            spawn_blocking(select).await.map_err(Error::internal)?;
        let next = next_cursor.map(|cursor| next_page_url(uri, "cursor", cursor_after(&cursor)));
        let response = ApiResponse::of(Reply { value: rows, index }, |rows| rows);
        Ok(response.with_next_page(next).with_total(total))
    }

    /// Returns the rows of the requested page, in order.
    pub(super) fn rows(&self, all: Vec<R>) -> Vec<R> {
        self.select(all.into_iter()).rows
    }

    /// Filters and sorts the rows, and returns the requested page.
    fn select(&self, rows: impl Iterator<Item = R>) -> SelectedPage<R> {
        let mut page = BTreeMap::new();
        let mut total = 0;
        let mut has_more = false;
        for row in rows.filter(|row| self.matches(row)) {
            total += 1;
            let position = self.position(&row);
            let follows = |after: &Position| {
                if self.is_descending { position < *after } else { position > *after }
            };
            if self.after.as_ref().is_none_or(follows) {
                page.insert(position, row);
            }
            if page.len() > self.limit {
                drop(if self.is_descending { page.pop_first() } else { page.pop_last() });
                has_more = true;
            }
        }
        let mut page: Vec<_> = page.into_iter().collect();
        if self.is_descending {
            page.reverse();
        }
        let next_cursor = page.last().filter(|_| has_more).map(|(last, _)| self.cursor(last));
        let rows = page.into_iter().map(|(_, row)| row).collect();
        SelectedPage { rows, total, next_cursor }
    }

    fn position(&self, row: &R) -> Position {
        ((self.sort.read)(row), (R::FIELDS[0].read)(row), row.id())
    }

    fn cursor(&self, last: &Position) -> String {
        serde_json::json!([self.sort.name, self.is_descending, last]).to_string()
    }

    fn matches(&self, row: &R) -> bool {
        let has_words = || {
            let text = row.texts().join("\n").to_lowercase();
            self.words.iter().all(|word| text.contains(word.as_str()))
        };
        self.filters.iter().all(|(field, wanted)| (field.read)(row) == *wanted)
            && (self.words.is_empty() || has_words())
    }
}

/// Parses a filter's `field:value`.
fn condition<R: Row>(text: &str) -> Result<(&'static Field<R>, Key), Error> {
    let (name, value) = text.split_once(':').unwrap_or((text, ""));
    let name = name.trim();
    let value = value.trim();
    let field =
        R::FIELDS.iter().find(|field| field.name == name && field.filter_values.contains(&value));
    field.map(|field| (field, Key::Text(value.to_owned()))).ok_or_else(|| {
        let fields = R::FIELDS.iter().filter(|field| !field.filter_values.is_empty());
        let known: Vec<_> = fields
            .map(|field| format!("{}:{}", field.name, field.filter_values.join("|")))
            .collect();
        if known.is_empty() {
            invalid_parameter("filter", "has no fields in this listing; search with 'q'")
        } else {
            invalid_parameter("filter", &format!("must be one of {}", known.join(", ")))
        }
    })
}
