//! Finds where a document was, for a destination that has columns for that. (ADR 0081)

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use peat_gateway_api_types::GeoPosition;
use peat_gateway_cluster::Changes;
use peat_gateway_documents::query::find_position;
use peat_gateway_mesh::value_wrapper;
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId};
use peat_gateway_state::record::CollectionPolicies;
use peat_gateway_state::{ReadError, Reader, query};
use serde_json::json;
use tokio::sync::watch;

/// Provides the current [`PositionRules`] of one organization.
pub struct Locator {
    org: OrgId,
    view: Box<dyn Fn() -> Box<dyn Reader + Send> + Send + Sync>,
    changes: watch::Receiver<Changes>,
    cache: Mutex<Option<Arc<PositionRules>>>,
}

/// Recognizes positions as queries and the map do.
pub(crate) struct PositionRules {
    /// The value of [`Changes::formations`] before the policies were read.
    changed_at: u64,
    /// The policies of the formations in which one names the fields of a position.
    policies: BTreeMap<AppId, CollectionPolicies>,
}

impl Locator {
    pub(crate) fn new(
        org: OrgId,
        view: impl Fn() -> Box<dyn Reader + Send> + Send + Sync + 'static,
        changes: watch::Receiver<Changes>,
    ) -> Self {
        Self { org, view: Box::new(view), changes, cache: Mutex::default() }
    }

    /// Blocks the calling thread if a formation has changed since the last call.
    pub(crate) fn rules(&self) -> Result<Arc<PositionRules>, ReadError> {
        // The counter is read before the view, so the view has every change that it counts.
        let changed_at = self.changes.borrow().formations;
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(rules) = cache.as_ref().filter(|rules| rules.changed_at >= changed_at) {
            return Ok(Arc::clone(rules));
        }
        let view = (self.view)();
        let mut policies = BTreeMap::new();
        for formation in query::formations(view.as_ref(), &self.org, None, usize::MAX)? {
            let own = query::collection_policies(view.as_ref(), &self.org, &formation.app_id)?;
            if own.policies.iter().any(|policy| policy.latitude_field.is_some()) {
                policies.insert(formation.app_id, own);
            }
        }
        Ok(Arc::clone(cache.insert(Arc::new(PositionRules { changed_at, policies }))))
    }
}

impl PositionRules {
    /// Returns the position in a document's JSON, which must already be redacted.
    pub(crate) fn position(
        &self,
        app: &AppId,
        key: &DocumentKey,
        content: &[u8],
    ) -> Option<GeoPosition> {
        let unwrapped = value_wrapper::unwrap_content(content);
        let content = unwrapped.as_ref().map_or(content, String::as_bytes);
        let policy = self.policies.get(app).and_then(|policies| policies.of(key));
        find_position(&serde_json::from_slice(content).ok()?, policy)
    }

    /// Returns a text that changes whenever some document's position may, or `None` if no policy names its fields.
    #[cfg_attr(not(feature = "postgres"), expect(dead_code, reason = "only that sink stores it"))]
    pub(crate) fn summary(&self) -> Option<String> {
        let rules = self.policies.iter().flat_map(|(app, own)| {
            let policies = own.policies.iter();
            policies.map(move |one| {
                json!([app, one.collection, one.latitude_field, one.longitude_field])
            })
        });
        (!self.policies.is_empty()).then(|| json!(Vec::from_iter(rules)).to_string())
    }
}
