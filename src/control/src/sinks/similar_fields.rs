//! Rejects a redaction that nearly matches stored fields, unless the request accepts that.

use peat_gateway_cdc::content;
use peat_gateway_cdc::redaction::similar::SimilarFields;
use peat_gateway_cdc::sinks::Settings;
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId};
use peat_gateway_state::record::{Redaction, SinkFilter};
use peat_gateway_state::{ReadError, Reader, query};

use super::Sinks;
use super::encryption::invalid_field;
use super::request::SinkRequest;
use crate::{Call, Error};

/// Maximum number of documents that are examined in one collection of a formation. Later keys are left out.
const COLLECTION_DOCUMENTS_MAX: usize = 500;
/// Maximum total size in bytes of those documents, after which the collection's later keys are left out too.
const COLLECTION_BYTES_MAX: usize = 4 << 20;

/// What a sink will deliver.
pub(super) struct Selection {
    pub(super) filter: SinkFilter,
    pub(super) keep: Vec<String>,
    pub(super) redaction: Redaction,
}

impl Selection {
    /// Returns what a new sink will deliver, if it redacts fields and doesn't accept similar ones.
    pub(super) fn unaccepted(new: &SinkRequest, settings: &Settings) -> Option<Self> {
        let redaction =
            new.spec.redact.clone().filter(|_| new.spec.accept_similar_fields != Some(true))?;
        Some(Self {
            filter: new.filter.clone().unwrap_or_default(),
            keep: settings.events.keep_fields.clone(),
            redaction: redaction.into(),
        })
    }
}

impl Sinks {
    /// Checks the dropped and hashed fields that the `old` redaction doesn't have.
    ///
    /// # Errors
    /// `similar_fields`.
    pub(super) async fn check_similar_fields(
        &self,
        call: &Call,
        org: &OrgId,
        new: Selection,
        old: Option<&Redaction>,
    ) -> Result<(), Error> {
        let is_added = |field: &String| {
            old.is_none_or(|old| !old.drop.contains(field) && !old.hash.contains(field))
        };
        if !new.redaction.drop.iter().chain(&new.redaction.hash).any(is_added) {
            return Ok(());
        }
        let similar = SimilarFields::new(&new.keep, &new.redaction);
        let mut similar = similar.map_err(|why| invalid_field("invalid_redaction", "", why))?;
        let org = org.clone();
        let examined = self.store.read_blocking(call, move |reader, _| {
            for formation in query::formations(reader, &org, None, usize::MAX)? {
                if new.filter.has_formation(&formation.app_id) {
                    examine(reader, &org, &formation.app_id, &new.filter, &mut similar)?;
                }
            }
            Ok(similar)
        });
        let found = examined.await?.value.found().filter(|(field, _)| is_added(field));
        let phrases = Vec::from_iter(found.map(|(field, paths)| {
            format!("'{field}' doesn't cover '{}'", Vec::from_iter(paths).join("', '"))
        }));
        if phrases.is_empty() {
            return Ok(());
        }
        let detail = format!(
            "the sink would deliver stored fields that resemble redacted ones: {}; redact them too, or accept that",
            phrases.join(", and ")
        );
        Err(Error::field("similar_fields", "/accept_similar_fields", detail))
    }
}

/// Examines the first documents of each collection that the filter selects.
fn examine(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    filter: &SinkFilter,
    similar: &mut SimilarFields,
) -> Result<(), ReadError> {
    let mut collections: Vec<Vec<DocumentKey>> = Vec::new();
    query::scan_documents(reader, (org, app), "", None, &mut |key, head| {
        if !head.deleted && filter.has_document(&key) {
            match collections.last_mut().filter(|keys| keys[0].collection() == key.collection()) {
                Some(keys) if keys.len() >= COLLECTION_DOCUMENTS_MAX => {}
                Some(keys) => keys.push(key),
                None => collections.push(vec![key]),
            }
        }
        true
    })?;
    for keys in collections {
        let mut bytes = 0;
        for key in keys {
            let Some(stored) = query::document_state(reader, org, app, &key)? else { continue };
            let text = content::state(&stored)?.unwrapped_text();
            similar.add(&serde_json::from_str(&text).unwrap_or_default());
            bytes += text.len();
            if bytes > COLLECTION_BYTES_MAX {
                break;
            }
        }
    }
    Ok(())
}
