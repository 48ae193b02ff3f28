//! The versions of a diverged document, and the devices that hold them.

use peat_gateway_api_types::DocumentVersion;
use peat_gateway_mesh::value_wrapper;
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::{ReadError, query};
use serde_json::value::RawValue;

use super::{LoadedDocument, texts};
use crate::Error;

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
            content: (!self.record.deleted)
                .then(|| raw(self.state.unwrapped_text()))
                .transpose()?,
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
        let org = &self.org;
        let app = &self.app;
        keys.iter().map(|key| query::device_name(self.reader, org, app, key)).collect()
    }
}
