//! Reads the first items of a list from as many pages as that takes.

use serde_json::Value;

use super::{Call, CallError, Client};

/// Most items that a node shows at once.
const PAGE_ITEMS_MAX: usize = 1000;

/// Returns at most `lines` items. `position` is the query parameter with which the list's next page is asked for.
pub(super) async fn newest(
    client: &Client,
    list: Call,
    position: &str,
    lines: usize,
) -> Result<Vec<Value>, CallError> {
    let (mut items, mut next) = (Vec::new(), None);
    loop {
        let limit = (lines - items.len()).min(PAGE_ITEMS_MAX);
        let (found, answer) =
            client.page(list.clone().query("limit", limit).query_if(position, next)).await?;
        items.extend(found);
        next = answer.next_parameter(position);
        if next.is_none() || items.len() >= lines {
            return Ok(items);
        }
    }
}
