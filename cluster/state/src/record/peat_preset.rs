//! The policies of Peat's own collections. (ADR 0062)

use std::borrow::Cow;
use std::sync::LazyLock;

use super::{CollectionPolicies, CollectionPolicy};
use crate::ids::DocumentKey;

const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;

/// Peat gives some collections a time to live. Others expire only on devices that run its optional timer, so their
/// documents stay for as long as any device holds them. The version fields are those of Peat's types.
pub static PEAT_PRESET: LazyLock<Vec<CollectionPolicy>> = LazyLock::new(|| {
    let policy =
        |collection: &str, expire_after_ms, expire_unheld, fields: &[&str]| CollectionPolicy {
            collection: collection.to_owned(),
            expire_after_ms,
            expire_unheld,
            soft_delete: true,
            version_fields: fields.iter().map(|field| (*field).to_owned()).collect(),
            ..CollectionPolicy::default()
        };
    vec![
        policy("beacons", Some(HOUR_MS), false, &["timestamp"]),
        policy("platforms", Some(HOUR_MS), false, &["last_heartbeat", "timestamp"]),
        policy("node*positions", Some(10 * MINUTE_MS), false, &["timestamp"]),
        policy("fleet/*/position", Some(HOUR_MS), false, &["timestamp"]),
        policy("fleet/*/heartbeat", Some(HOUR_MS), false, &["timestamp"]),
        policy("fleet/*/task-state", Some(HOUR_MS), false, &["timestamp"]),
        policy("capabilities", None, true, &[]),
        policy("cells", None, true, &["last_update", "timestamp"]),
        policy("nodes", None, false, &["last_heartbeat", "last_seen", "timestamp"]),
        policy("tracks", None, false, &["last_update", "last_seen", "timestamp"]),
        policy("commands", None, false, &["last_update"]),
        policy("node*states", None, false, &["timestamp"]),
        policy("cell*states", None, false, &["timestamp"]),
        policy("*", None, false, &[]),
    ]
});

/// The fields in which Peat's types have the time of a write.
const PEAT_TIME_FIELDS: [&str; 4] = ["timestamp", "last_update", "last_heartbeat", "last_seen"];

/// The time fields of each policy of [`PEAT_PRESET`]: its version fields, and then those of Peat's other types.
static PRESET_TIME_FIELDS: LazyLock<Vec<Vec<String>>> = LazyLock::new(|| {
    let of_policy = |policy: &CollectionPolicy| {
        let own = &policy.version_fields;
        let others = PEAT_TIME_FIELDS.map(str::to_owned).into_iter();
        own.iter().cloned().chain(others.filter(|field| !own.contains(field))).collect()
    };
    PEAT_PRESET.iter().map(of_policy).collect()
});

impl CollectionPolicies {
    /// Returns the dotted paths of which the first with a value has the device's time; empty if the document's collection
    /// has no time field.
    pub fn time_fields(&self, document: &DocumentKey) -> Cow<'static, [String]> {
        if let Some(field) = self.of(document).and_then(|policy| policy.time_field.clone()) {
            return vec![field].into();
        }
        let preset = PEAT_PRESET.iter().zip(PRESET_TIME_FIELDS.iter());
        let mut preset = preset.take_while(|_| self.has_peat_defaults());
        let found = preset.find(|(policy, _)| policy.matches(document.collection()));
        found.map(|(_, fields)| fields.into()).unwrap_or_default()
    }

    /// Returns the version fields that apply to a document where those of its policy decide nothing.
    pub fn default_version_fields(&self, document: &DocumentKey) -> &'static [String] {
        let mut preset = PEAT_PRESET.iter().take_while(|_| self.has_peat_defaults());
        let policy = preset.find(|policy| policy.matches(document.collection()));
        policy.map_or(&[], |policy| &policy.version_fields)
    }
}
