//! The settings of a formation that are declared only here.
//!
//! Storage, the audit log, the routes and their schemas, `formation settings`, `export`, `diff`, `apply` and the removal
//! with the formation all follow from a field of [`FormationSettings`].

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// Further settings of a formation. Null stands for the default. An update keeps the omitted ones, and requires cluster
/// version 10.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[non_exhaustive]
pub struct FormationSettings {
    /// How long before its expiration a device certificate that hasn't been renewed is a problem, in ms. It never is in the
    /// first three quarters of its life. 0 turns the problem off. Default: 7 days.
    #[schema(maximum = 31_536_000_000_u64)]
    pub certificate_warning_ms: Option<u64>,
}

impl FormationSettings {
    /// Decodes the stored settings, which are JSON by name. Ignores those that a later release has written.
    pub fn from_stored(stored: &BTreeMap<String, String>) -> Self {
        decode_stored(stored)
    }
}

pub(super) fn decode_stored<T: DeserializeOwned + Default>(stored: &BTreeMap<String, String>) -> T {
    let value = |(name, json): (&String, &String)| {
        Some((name.clone(), serde_json::from_str::<Value>(json).ok()?))
    };
    T::deserialize(Value::from_iter(stored.iter().filter_map(value))).unwrap_or_default()
}
