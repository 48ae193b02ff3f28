//! The versions of a diverged document, and the devices that hold them.

use peat_gateway_mesh::value_wrapper;
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::{ReadError, query};
use serde::Serialize;
use serde_json::value::RawValue;
use utoipa::ToSchema;

use super::{LoadedDocument, texts};
use crate::Error;

/// One version of a diverged document.
#[derive(Debug, Serialize, ToSchema)]
pub struct DocumentVersion {
    /// The version's Automerge heads, hexadecimal.
    heads: Vec<String>,
    /// Whether the gateway serves this version as the document's content.
    current: bool,
    /// The devices that hold this version: the node ID of each one's certificate, or else its key.
    held_by: Vec<String>,
    /// The version's content as JSON; null for a version that is not current and exceeds 64 KiB.
    #[schema(value_type = Object, nullable, required)]
    content: Option<Box<RawValue>>,
}

impl LoadedDocument<'_> {
    /// Returns all versions, the current one first, or `None` if the document is not diverged.
    pub(super) fn versions(&self) -> Result<Option<Vec<DocumentVersion>>, Error> {
        let Some(divergence) = &self.record.divergence else { return Ok(None) };
        let raw = |text| RawValue::from_string(text).map_err(Error::internal);
        let unwrapped = |text: &str| {
            value_wrapper::unwrap_content(text.as_bytes()).unwrap_or_else(|| text.to_owned())
        };
        let mut versions = vec![DocumentVersion {
            heads: texts(&self.record.heads),
            current: true,
            held_by: self.device_names(&divergence.holders)?,
            content: Some(raw(value_wrapper::content_text(&self.document))?),
        }];
        for alternative in &divergence.alternatives {
            versions.push(DocumentVersion {
                heads: texts(&alternative.heads),
                current: false,
                held_by: self.device_names(&alternative.holders)?,
                content: alternative.content.as_deref().map(unwrapped).map(raw).transpose()?,
            });
        }
        Ok(Some(versions))
    }

    fn device_names(&self, keys: &[PublicKey]) -> Result<Vec<String>, ReadError> {
        let (org, app) = (&self.place.org, &self.place.app);
        keys.iter().map(|key| query::device_name(self.reader, org, app, key)).collect()
    }
}
