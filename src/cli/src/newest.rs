//! Fetches the first items of a list, across as many pages as needed.

use peat_gateway_api_types::exact_json::ExactJson;
use serde_json::Value;

use super::client::Answer;
use super::{Call, CallError, Client};

/// Maximum number of items that a node returns per page.
const PAGE_ITEMS_MAX: usize = 1000;

/// Returns at most `lines` items. `position` is the query parameter that requests the next page.
pub(super) async fn newest(
    client: &Client,
    list: Call,
    position: &str,
    lines: usize,
) -> Result<Vec<Value>, CallError> {
    collect(client, list, position, lines, |items, _| items).await
}

/// Like [`newest`] for a list whose pages are arrays, with numbers exactly as received.
pub(super) async fn newest_exact(
    client: &Client,
    list: Call,
    position: &str,
    lines: usize,
) -> Result<ExactJson, CallError> {
    let items = collect(client, list, position, lines, |_, page| page.exact().into_items());
    items.await.map(ExactJson::Array)
}

async fn collect<T>(
    client: &Client,
    list: Call,
    position: &str,
    lines: usize,
    items_of: impl Fn(Vec<Value>, &Answer) -> Vec<T>,
) -> Result<Vec<T>, CallError> {
    let (mut items, mut next) = (Vec::new(), None);
    loop {
        let limit = (lines - items.len()).min(PAGE_ITEMS_MAX);
        let (found, answer) =
            client.page(list.clone().query("limit", limit).query_if(position, next)).await?;
        items.extend(items_of(found, &answer));
        next = answer.next_parameter(position);
        if next.is_none() || items.len() >= lines {
            return Ok(items);
        }
    }
}
