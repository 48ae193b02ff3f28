//! The settings that have routes of their own. One row declares how `export`, `diff` and `apply` treat each.
//!
//! `tests/it/as_code/settings.rs` fails if a `PUT` or `PATCH` of the OpenAPI document sets something that neither an export
//! has nor [`NOT_EXPORTED`] names.

use std::collections::BTreeMap;

use peat_gateway_api_types::{
    AuditRetentionBody, FormationSettings, LinkBudget, PresenceUpdate, RenewalGrace, SettingsPatch,
    SinkDecoding, SinkType,
};
use peat_gateway_client::Request;
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use utoipa::ToSchema;

use super::secret::{CredentialName, SecretRef};

/// What can't be written to a file.
pub(super) const NOT_EXPORTED: [&str; 6] = [
    "roots of trust, certificates, enrollment tokens and API tokens",
    "the budgets, intervals, muting and retirement of single devices",
    "the muting of formations",
    "SCIM directories and their trust",
    "imported CRLs",
    "the credentials of notifiers and of audit forwarding, which you can add as `credentials`",
];

/// What a setting belongs to, and is deleted with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Owner {
    Platform,
    /// An organization, or the platform under `/cluster`.
    Either,
    Formation,
    Sink,
}

/// How a setting is read, which also says whether it is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    /// The response has the fields. It is set if they differ from [`Declaration::defaults`].
    Fields,
    /// The response has the fields, and an omitted one isn't managed.
    Patch,
    /// The response's field with this name is null or false unless it is set. It has the fields, if it is an object.
    Optional(&'static str),
    /// The response lists one item for each `name`.
    Named,
}

/// One row of the table.
#[derive(Debug)]
pub(super) struct Declaration {
    /// The key in a file.
    pub(super) key: &'static str,
    pub(super) owner: Owner,
    /// The route, relative to its owner's.
    pub(super) path: &'static str,
    pub(super) method: Method,
    pub(super) shape: Shape,
    /// The field that is a secret, and so can't be read.
    pub(super) secret: Option<&'static str>,
    /// The permission to change it: in an organization, and for the platform.
    pub(super) permissions: [&'static str; 2],
    /// Returns an object with each readable field, and the value that resets it.
    pub(super) defaults: fn() -> Value,
}

macro_rules! settings {
    ($(
        $(#[$doc:meta])*
        $key:ident: $body:ty, of $owner:ident, $method:ident $path:literal, $shape:expr, secret $secret:expr,
            $permissions:expr, $defaults:expr;
    )*) => {
        /// Settings of the platform, of an organization, or of the formation or sink that the entry names. A setting that
        /// isn't listed has its default, which `--prune` restores.
        #[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
        #[serde(deny_unknown_fields)]
        pub(super) struct Settings {
            /// The ID of the formation that the settings belong to.
            #[serde(skip_serializing_if = "Option::is_none")]
            pub(super) formation: Option<String>,
            /// The name of the sink that the settings belong to.
            #[serde(skip_serializing_if = "Option::is_none")]
            pub(super) sink: Option<String>,
            $(
                $(#[$doc])*
                #[serde(skip_serializing_if = "Option::is_none")]
                $key: Option<$body>,
            )*
        }

        pub(super) static DECLARATIONS: &[Declaration] = &[$(Declaration {
            key: stringify!($key),
            owner: Owner::$owner,
            path: $path,
            method: Method::$method,
            shape: $shape,
            secret: $secret,
            permissions: $permissions,
            defaults: || json!($defaults),
        },)*];
    };
}

settings! {
    /// The cluster's settings. An omitted one is not managed.
    cluster: SettingsPatch, of Platform, PATCH "settings", Shape::Patch, secret None, ["settings:update"; 2],
        json!({ "idempotency_retention_ms": null, "journal_retention_ms": null, "upgrade": null });
    /// Where the audit log is forwarded.
    audit_forwarding: AuditForwarding, of Either, PUT "audit/forwarding", Shape::Optional("forwarding"), secret None,
        ["audit:forward"; 2], json!({ "sink_type": null, "checkpoints_only": false, "all_chains": false });
    /// How long audit entries are kept.
    audit_retention: AuditRetentionBody, of Either, PUT "audit/retention", Shape::Fields, secret None,
        ["audit:forward"; 2], AuditRetentionBody::default();
    /// A webhook that is told about problems. Use one entry for each.
    notifier: Notifier, of Either, PUT "notifiers", Shape::Named, secret Some("url"),
        ["organization:update", "settings:update"],
        json!({ "format": "json", "delay_ms": 30_000, "heartbeat_interval_ms": null });
    /// The key with which a formation's devices encrypt their documents.
    application_key: ApplicationKey, of Formation, PUT "application-key", Shape::Optional("configured"),
        secret Some("key"), ["formation:export-credentials"; 2], json!({});
    /// How long after its expiration a certificate of a formation can be renewed.
    renewal_grace: RenewalGrace, of Formation, PUT "renewal-grace", Shape::Fields, secret None,
        ["formation:update"; 2], RenewalGrace::default();
    /// The budget of each of a formation's devices that has none of its own. `device` isn't allowed.
    link_budget: LinkBudget, of Formation, PUT "links/budget", Shape::Fields, secret None,
        ["formation:update"; 2], LinkBudget::default();
    /// When a formation's devices count as silent. Only `interval_ms` and `heartbeat_collection` are allowed.
    presence: PresenceUpdate, of Formation, PATCH "presence", Shape::Fields, secret None,
        ["formation:update"; 2], json!({ "interval_ms": 0, "heartbeat_collection": "" });
    /// A formation's further settings.
    options: FormationSettings, of Formation, PATCH "settings", Shape::Fields, secret None,
        ["formation:update"; 2], FormationSettings::default();
    /// Which encoded content a sink receives as JSON.
    decoding: SinkDecoding, of Sink, PUT "decoding", Shape::Fields, secret None,
        ["sink:update"; 2], SinkDecoding::default();
}

type References = Option<BTreeMap<CredentialName, SecretRef>>;

/// The forwarding of an audit log.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct AuditForwarding {
    /// The destination, in the same format as for a sink.
    sink_type: SinkType,
    /// Whether only checkpoints are forwarded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    checkpoints_only: bool,
    /// For the platform: also forwards the logs of all organizations.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    all_chains: bool,
    /// References to the destination's credentials. They are sent with every change, but never compared.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<BTreeMap<String, SecretRef>>)]
    credentials: References,
}

/// A webhook that is told about problems.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Notifier {
    /// The notifier's name, which identifies it.
    name: String,
    /// The webhook's URL.
    url: SecretRef,
    /// `json` (the default) or `slack`.
    #[serde(skip_serializing_if = "Option::is_none")]
    format: Option<String>,
    /// How long a problem must last before it is sent, in ms. Default: 30,000.
    #[serde(skip_serializing_if = "Option::is_none")]
    delay_ms: Option<u64>,
    /// Sends a heartbeat after this many ms without a message.
    #[serde(skip_serializing_if = "Option::is_none")]
    heartbeat_interval_ms: Option<u64>,
    /// References to the webhook's credentials. They are sent together with the URL, but never compared.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<BTreeMap<String, SecretRef>>)]
    credentials: References,
}

/// An application key.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ApplicationKey {
    /// 32 bytes in base64, as in peat-node's `PEAT_NODE_ENCRYPTION_KEY`.
    key: SecretRef,
}

impl Declaration {
    /// Returns a request to the setting's route. `id` is that of its formation or sink, or its own name.
    pub(super) fn request(
        &self,
        method: Method,
        org: Option<&str>,
        id: Option<&str>,
    ) -> Request<Value> {
        let mut segments = org.map_or_else(|| vec!["cluster"], |org| vec!["orgs", org]);
        match self.owner {
            Owner::Formation => segments.extend(["formations"].into_iter().chain(id)),
            Owner::Sink => segments.extend(["sinks"].into_iter().chain(id)),
            Owner::Platform | Owner::Either => {}
        }
        segments.extend(self.path.split('/').chain(id.filter(|_| self.shape == Shape::Named)));
        Request::new(method, &segments)
    }

    /// Whether the platform, for `None`, or an organization or its resources can have the setting.
    pub(super) fn exists_in(&self, org: Option<&str>) -> bool {
        self.owner == Owner::Either || org.is_none() == (self.owner == Owner::Platform)
    }

    /// Returns each readable field with its value in `given`, or else its default.
    pub(super) fn values(&self, given: &Value) -> Map<String, Value> {
        let Value::Object(mut values) = (self.defaults)() else { return Map::new() };
        for (name, value) in &mut values {
            if !given[name].is_null() {
                *value = given[name].clone();
            }
        }
        values
    }
}
