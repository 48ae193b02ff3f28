//! A document's change history. It is read from the document itself, so it survives journal trimming and
//! compaction.

use std::collections::{BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use automerge::{ChangeHash, ChangeMetadata, ROOT, ReadDoc};
use peat_gateway_api_types::ChangeOrigin;
pub use peat_gateway_api_types::DocumentChange;
use peat_gateway_mesh::{json, patches, value_wrapper};
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::query;
use serde_json::value::RawValue;

use super::{Documents, LoadedDocument, texts};
use crate::{Call, Error, Reply};

/// Total patch size in bytes at which a page is cut short.
const PAGE_BYTES: usize = 4 << 20;
/// Time after which a page is cut short. Computing each change's patches takes a pass over the document.
const PAGE_TIME: Duration = Duration::from_secs(2);

impl Documents {
    /// Returns a document's changes with numbers less than `before`, newest first.
    pub async fn list_changes(
        &self,
        call: &Call,
        formation: (&str, &str),
        key: &str,
        before: Option<usize>,
        limit: usize,
    ) -> Result<Reply<Vec<DocumentChange>>, Error> {
        self.with_document(call, formation, key, move |loaded| {
            loaded.changes(before.unwrap_or(usize::MAX), limit)
        })
        .await
    }
}

impl LoadedDocument<'_> {
    fn changes(&self, before: usize, limit: usize) -> Result<Vec<DocumentChange>, Error> {
        let mut all = self.document.get_changes_meta(&[]);
        all.truncate(before.saturating_sub(1));
        let (mut heads, mut wanted) = (BTreeSet::new(), VecDeque::new());
        for (number, change) in (1..).zip(&all) {
            for dep in &change.deps {
                heads.remove(dep);
            }
            heads.insert(change.hash);
            if number + limit > all.len() {
                wanted.push_front((number, change, texts(&heads)));
            }
        }
        let stored_in = value_wrapper::stored_in(&self.document);
        let (mut page, mut bytes, began) = (Vec::new(), 0, Instant::now());
        for (number, change, heads) in wanted {
            let patches = match stored_in.and_then(|field| self.wrapped_at(field, &[change.hash])) {
                Some((content, writer)) if writer == change.hash => {
                    patches::replacing(&content, stored_in, "[]")
                }
                _ => patches::to_json(&self.document.diff(&change.deps, &[change.hash])),
            };
            bytes += patches.len();
            page.push(DocumentChange {
                number,
                origin: self.origin(change)?,
                message: change.message.as_deref().map(str::to_owned),
                deps: texts(&change.deps),
                heads,
                patches: RawValue::from_string(patches).map_err(Error::internal)?,
            });
            if bytes >= PAGE_BYTES || began.elapsed() >= PAGE_TIME {
                break;
            }
        }
        Ok(page)
    }

    pub(super) fn origin(&self, change: &ChangeMetadata<'_>) -> Result<ChangeOrigin, Error> {
        let (org, app) = (&self.scope.org, &self.scope.app);
        let arrival = query::arrival(self.reader, (org, app), &self.key, &Hash32(change.hash.0))?;
        let received_from = arrival
            .map(|arrival| query::device_name(self.reader, org, app, &arrival.sender))
            .transpose()?;
        Ok(ChangeOrigin {
            hash: change.hash.to_string(),
            actor_id: change.actor.to_hex_string(),
            received_from,
            observed_at: arrival.map(|arrival| arrival.at),
        })
    }

    /// Returns the JSON text that a wrapped document held at these heads, and the change that wrote that JSON.
    pub(super) fn wrapped_at(
        &self,
        field: &str,
        heads: &[ChangeHash],
    ) -> Option<(String, ChangeHash)> {
        let (value, id) = self.document.get_at(ROOT, field, heads).ok()??;
        Some((json::text_in(wrapped_bytes(&value)?)?, self.document.hash_for_opid(&id)?))
    }
}

/// Returns the JSON text in a wrapper's field: peat-protocol stores bytes, and peat-node a string.
pub(super) fn wrapped_bytes<'v>(value: &'v automerge::Value<'_>) -> Option<&'v [u8]> {
    value.as_bytes().or_else(|| value.as_str().map(str::as_bytes))
}
