//! API types for collection policies, requests about single documents, and decoding.

use peat_gateway_state::record::{CollectionPolicy, Decoding, PEAT_PRESET};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::SecretText;

/// How the documents of some collections end, and how their versions are ordered.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct PolicyRule {
    /// A collection's name, in which `*` matches any text.
    pub collection: String,
    /// Deletes a document after this many ms without an update; at least 1000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expire_after_ms: Option<u64>,
    /// Deletes a document when no device holds it any more.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub expire_unheld: bool,
    /// Treats `_deleted: true` as a deletion.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub soft_delete: bool,
    /// Neither stores nor delivers the documents, and deletes those that are stored.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ignore: bool,
    /// Dotted paths of timestamps or counters. The first that both of two versions have decides which is newer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub version_fields: Vec<String>,
    /// How many ms a disconnected device still counts as holding its documents. Default: 24 hours.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub absence_ms: Option<u64>,
    /// Keeps each observed version for this many ms after it was superseded, for reads as of a time; at least 1000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_versions_ms: Option<u64>,
    /// The dotted path of the latitude, for documents whose position isn't found by the usual names. Requires
    /// `longitude_field`, and cluster version 10.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latitude_field: Option<String>,
    /// The dotted path of the longitude.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub longitude_field: Option<String>,
    /// The dotted path of the time at which the device wrote a version. With `peat_defaults`, the default is Peat's own
    /// field, such as `timestamp`. Requires cluster version 12.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_field: Option<String>,
}

impl PolicyRule {
    /// Returns a policy that changes nothing for these collections.
    pub fn new(collection: impl Into<String>) -> Self {
        Self { collection: collection.into(), ..Self::default() }
    }

    /// Returns the policies that follow Peat's own settings, including expiry.
    pub fn peat_preset() -> Vec<Self> {
        PEAT_PRESET.iter().cloned().map(Into::into).collect()
    }
}

impl From<PolicyRule> for CollectionPolicy {
    fn from(rule: PolicyRule) -> Self {
        let mut policy = Self::default();
        policy.collection = rule.collection;
        policy.version_fields = rule.version_fields;
        policy.expire_after_ms = rule.expire_after_ms;
        policy.absence_ms = rule.absence_ms;
        policy.keep_versions_ms = rule.keep_versions_ms;
        policy.latitude_field = rule.latitude_field;
        policy.longitude_field = rule.longitude_field;
        policy.time_field = rule.time_field;
        policy.expire_unheld = rule.expire_unheld;
        policy.soft_delete = rule.soft_delete;
        policy.ignore = rule.ignore;
        policy
    }
}

impl From<CollectionPolicy> for PolicyRule {
    fn from(policy: CollectionPolicy) -> Self {
        let CollectionPolicy {
            collection,
            expire_after_ms,
            expire_unheld,
            soft_delete,
            ignore,
            version_fields,
            absence_ms,
            keep_versions_ms,
            latitude_field,
            longitude_field,
            time_field,
            ..
        } = policy;
        Self {
            collection,
            expire_after_ms,
            expire_unheld,
            soft_delete,
            ignore,
            version_fields,
            absence_ms,
            keep_versions_ms,
            latitude_field,
            longitude_field,
            time_field,
        }
    }
}

/// A formation's collection policies. The first that matches a collection applies. Without one, nothing expires.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct PoliciesBody {
    /// The policies, in order.
    #[serde(default)]
    pub policies: Vec<PolicyRule>,
    /// Appends Peat's own policies, including expiry, except for the patterns that `policies` has.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub preset: bool,
    /// Whether Peat's version fields, time fields and `_deleted` apply beneath the policies. If omitted, this stays as it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peat_defaults: Option<bool>,
}

impl PoliciesBody {
    /// Creates the body.
    pub fn new(policies: Vec<PolicyRule>, preset: bool) -> Self {
        Self { policies, preset, peat_defaults: None }
    }

    /// Returns the policies to store. The error has the JSON pointer of the first invalid field, and what it must be.
    ///
    /// # Errors
    /// A policy is invalid or could never apply, or there are too many.
    pub fn to_policies(&self) -> Result<Vec<CollectionPolicy>, (String, String)> {
        let preset = PolicyRule::peat_preset().into_iter().filter(|_| self.preset);
        let added = preset.filter(|rule| {
            self.policies
                .iter()
                .all(|own| own.collection != rule.collection && own.collection != "*")
        });
        let max = peat_gateway_state::record::POLICIES_MAX;
        let all: Vec<CollectionPolicy> =
            self.policies.iter().cloned().chain(added).take(max + 1).map(Into::into).collect();
        if all.len() > max {
            return Err(("/policies".to_owned(), format!("must have at most {max} entries")));
        }
        for (at, policy) in all.iter().enumerate().take(self.policies.len()) {
            let shadow = all[..at].iter().find(|earlier| earlier.matches(&policy.collection));
            let shadowed = shadow.map(|earlier| {
                (
                    "collection",
                    format!("must come before `{}`, which matches first", earlier.collection),
                )
            });
            if let Some((field, rule)) = policy.problem().or(shadowed) {
                return Err((format!("/policies/{at}/{field}"), rule));
            }
        }
        Ok(all)
    }
}

/// A formation's stored collection policies.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct PoliciesView {
    /// The policies, in order. The first that matches a collection applies.
    pub policies: Vec<PolicyRule>,
    /// Whether Peat's version fields, time fields and `_deleted` apply beneath the policies. They do in a new formation.
    #[serde(default)]
    pub peat_defaults: bool,
    /// The revision of the policies, also sent as `ETag`, for `If-Match`.
    pub revision: u64,
    /// What the request would do. Returned only by a dry run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub effects: Option<Vec<crate::Effect>>,
}

/// How many documents a formation has.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct DocumentTotalsView {
    /// The organization's ID.
    pub org_id: String,
    /// The formation's ID.
    pub app_id: String,
    /// The documents that aren't deleted.
    pub live: u64,
    /// The maximum number of live documents: `max_documents_per_formation`.
    pub quota: u64,
    /// Whether at least 80 % of the quota is used.
    pub near_quota: bool,
    /// The deleted documents that are still remembered.
    pub deleted: u64,
    /// The documents of which devices hold conflicting versions.
    pub diverged: u64,
}

/// Why a document is deleted, and what is still being done to it.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct DocumentStatus {
    /// Whether the document is deleted.
    pub deleted: bool,
    /// Why it is deleted: `tombstone`, `expired`, `unheld`, `soft_deleted`, `ignored` or `erased`. Null if it isn't, or
    /// was deleted before cluster version 9.
    pub reason: Option<String>,
    /// Whether devices hold conflicting versions of the document.
    pub diverged: bool,
    /// Whether an erasure has yet to remove the content from the state, the journal and the dead letters.
    pub erasing: bool,
    /// Whether a resolution has yet to take effect. One that chooses another version waits for a device that holds it.
    pub resolving: bool,
    /// Unix time in ms of the latest erasure; null if there was none. No read returns the erased content from then on.
    #[serde(default)]
    pub erased_at: Option<u64>,
    /// The heads of the versions that devices hold, and whose content is withheld because they may precede the erasure.
    #[serde(default)]
    pub withheld: Vec<Vec<String>>,
    /// What the latest erasure does to each sink's copies. Absent if there was none, or without `sink:read`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sinks: Option<Vec<SinkErasure>>,
}

/// What an erasure does to the copies that one sink has delivered.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct SinkErasure {
    /// The sink's ID. The sink may have been deleted.
    pub sink_id: String,
    /// The sink's name, or else its ID.
    pub name: String,
    /// `removed` or `never_delivered` if the sink is done, `pending` while it is on its way to the deletion, `blocked` if it
    /// needs an operator to get there, and `retained` if an operator has to remove a copy that may remain.
    pub state: String,
    /// The reason, and what to do.
    pub explanation: String,
}

/// The version with which a divergence ends.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Resolution {
    /// The heads of one of the document's `versions`. Default: the current version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heads: Option<Vec<String>>,
}

/// The key with which a formation's devices encrypt their documents.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ApplicationKeyBody {
    /// 32 bytes in base64, as in peat-node's `PEAT_NODE_ENCRYPTION_KEY`.
    #[schema(value_type = String, write_only)]
    pub key: SecretText,
}

impl ApplicationKeyBody {
    /// Creates the body.
    pub fn new(key: SecretText) -> Self {
        Self { key }
    }
}

/// Whether a formation has an application key, and whether it fits. The key itself can't be read.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ApplicationKeyView {
    /// Whether a key is stored.
    pub configured: bool,
    /// How many encrypted documents the key decrypts, among the 200 most recently changed documents.
    pub readable: u64,
    /// How many of them it doesn't decrypt.
    pub unreadable: u64,
}

/// Which encoded content a sink receives as JSON.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct SinkDecoding {
    /// Attachment records, and the payloads of peat-node's NATS bridge.
    #[serde(default)]
    #[schema(required = true)]
    pub records: bool,
    /// `ENC:v1:` values, with the application key of their formation. Redaction applies to the plaintext.
    #[serde(default)]
    #[schema(required = true)]
    pub decrypt: bool,
}

impl From<Decoding> for SinkDecoding {
    fn from(decoding: Decoding) -> Self {
        Self { records: decoding.records, decrypt: decoding.decrypt }
    }
}

impl From<SinkDecoding> for Decoding {
    fn from(decoding: SinkDecoding) -> Self {
        Self::new(decoding.records, decoding.decrypt)
    }
}

/// How long an audit chain's entries are kept.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct AuditRetentionBody {
    /// The age in ms at which an entry is removed, once it has been forwarded; at least 10000. Null keeps all entries.
    pub max_age_ms: Option<u64>,
}

/// An audit chain's retention, and what it has removed.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct AuditRetentionView {
    /// The age in ms at which an entry is removed, once it has been forwarded; null if all are kept.
    pub max_age_ms: Option<u64>,
    /// The number of the last removed entry; 0 if none has been removed.
    pub removed_through: u64,
    /// That entry's hash, which the first remaining entry references.
    pub removed_hash: Option<String>,
}
