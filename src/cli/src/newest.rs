//! Fetches the first items of a list, across as many pages as needed.

use std::str::FromStr;

use peat_gateway_api_types::exact_json::ExactJson;
use peat_gateway_client::{Client, Error, Request, Response};
use serde_json::Value;

use super::fields::{Field, items};

/// Maximum number of items that a node returns per page.
pub(super) const PAGE_ITEMS_MAX: usize = 1000;

/// The pages that hold the first items of a list.
pub(super) struct Pages<T>(Vec<Response<Vec<T>>>);

impl<T> Pages<T> {
    /// Fetches at most `lines` items, and says if there are more. `position` is the query parameter that selects a page, and `request` builds a
    /// page's request from its limit and its position.
    pub(super) async fn fetch<P: FromStr>(
        client: &Client,
        lines: usize,
        position: Field<Option<P>>,
        request: impl Fn(Option<usize>, Option<P>) -> Request<Vec<T>>,
    ) -> Result<Self, Error> {
        let mut pages = Vec::new();
        let mut count = 0;
        let mut next = None;
        loop {
            let limit = (lines - count).min(PAGE_ITEMS_MAX);
            let page = fetch_page(client, request(Some(limit), next)).await?;
            count += items(page.json()).len();
            next = page.next_parameter(position.name()).and_then(|text| text.parse().ok());
            pages.push(page);
            if next.is_none() {
                return Ok(Self(pages));
            }
            if count >= lines {
                note_cut_short(lines);
                return Ok(Self(pages));
            }
        }
    }

    /// Returns the last item if it is the last of the whole list.
    pub(super) fn end(&self) -> Option<&Value> {
        items(self.0.last().filter(|page| page.next().is_none())?.json()).last()
    }

    /// Returns the items.
    pub(super) fn into_rows(self) -> Vec<Value> {
        let rows = |page: Response<Vec<T>>| page.into_json().as_array_mut().map(std::mem::take);
        self.0.into_iter().filter_map(rows).flatten().collect()
    }

    /// Returns the items as one array, with numbers exactly as received.
    pub(super) fn exact(&self) -> ExactJson {
        ExactJson::Array(self.0.iter().flat_map(|page| page.exact().into_items()).collect())
    }
}

/// Says that a list may have more than the items that are printed. It goes to stderr, so that JSON stays valid.
pub(super) fn note_cut_short(lines: usize) {
    eprintln!("note: the list is cut short after {lines}; raise --lines (-n) for more");
}

/// Fetches one page of a list, and checks that it is a list, so that another response can't pass for an empty page.
pub(super) async fn fetch_page<T>(
    client: &Client,
    request: Request<Vec<T>>,
) -> Result<Response<Vec<T>>, Error> {
    let page = client.send(request).await?;
    if page.json().is_array() {
        return Ok(page);
    }
    let url = client.urls().first().map(ToString::to_string).unwrap_or_default();
    Err(Error::Unexpected { url, reason: "expected a list".into() })
}
