//! The settings that have routes of their own. One row declares how `export`, `diff` and `apply` treat each.
//!
//! `tests/it/as_code/settings.rs` fails if a `PUT` or `PATCH` of the OpenAPI document sets something that neither an export
//! has nor [`NOT_EXPORTED`] names.

use peat_gateway_api_types::{
    AuditRetentionBody, CredentialNames, FormationSettings, LinkBudget, PresenceUpdate,
    RenewalGrace, SecuritySettings, SettingsPatch, SinkDecoding, SinkType,
};
use peat_gateway_client::Request;
use peat_gateway_state::query::{OUTBOUND_ALLOW, PUBLIC_URL};
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use utoipa::ToSchema;

use super::secret::{References, SecretRef};

/// What can't be written to a file.
pub(super) const NOT_EXPORTED: [&str; 5] = [
    "roots of trust, certificates, enrollment tokens and API tokens",
    "the inventory, and the budgets, intervals, muting and retirement of single devices",
    "the muting of formations",
    "SCIM directories and their trust",
    "imported CRLs",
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

/// The secrets of a setting, which can be written but not read. The rules of [`super::secret_plan`] apply to them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Secrets {
    None,
    /// The setting is nothing but the secret in this field, so a file that omits the setting keeps it.
    Only(&'static str),
    /// `credentials` for the destination in `sink_type`.
    Credentials,
    /// `credentials` for the URL in this field, which is a secret too.
    CredentialsForUrl(&'static str),
}

impl Secrets {
    /// Returns the secret field that the setting can't exist without.
    pub(super) fn field(self) -> Option<&'static str> {
        match self {
            Self::Only(field) | Self::CredentialsForUrl(field) => Some(field),
            Self::None | Self::Credentials => None,
        }
    }

    /// Whether the setting has `credentials`. Its route then lists their names under `/credentials`, and its update
    /// accepts `keep_credentials`.
    pub(super) fn has_credentials(self) -> bool {
        match self {
            Self::Credentials | Self::CredentialsForUrl(_) => true,
            Self::None | Self::Only(_) => false,
        }
    }
}

/// One row of the table.
#[derive(Debug)]
pub(super) struct Declaration {
    /// The key in a file.
    pub(super) key: &'static str,
    pub(super) owner: Owner,
    /// The route, relative to its owner's.
    pub(super) path: &'static str,
    /// The method that sets it.
    pub(super) method: Method,
    /// The method that changes it once it is set.
    pub(super) update_method: Method,
    pub(super) shape: Shape,
    pub(super) secrets: Secrets,
    /// The permission to change it: in an organization, and for the platform.
    pub(super) permissions: [&'static str; 2],
    /// Returns an object with each readable field, and the value that resets it.
    pub(super) defaults: fn() -> Value,
}

macro_rules! settings {
    ($(
        $(#[$doc:meta])*
        $key:ident: $body:ty, of $owner:ident, $method:ident $update_method:ident $path:literal, $shape:expr,
            $secrets:expr, $permissions:expr, $defaults:expr;
    )*) => {
        /// Settings of the platform, of an organization, or of the formation or sink that the entry names. A setting that
        /// isn't listed has its default, which `--prune` restores, except that an `application_key`, the `public_url` and
        /// `outbound_allow` are kept.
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
            update_method: Method::$update_method,
            shape: $shape,
            secrets: $secrets,
            permissions: $permissions,
            defaults: || json!($defaults),
        },)*];
    };
}

settings! {
    /// The cluster's settings. An omitted one is not managed.
    cluster: SettingsPatch, of Platform, PATCH PATCH "settings", Shape::Patch, Secrets::None, ["settings:update"; 2],
        json!({ "idempotency_retention_ms": null, "journal_retention_ms": null, "upgrade": null });
    /// The idle timeouts of sessions, the sign-in notice, the classification banner, the FIPS requirement, the public URL
    /// and the outbound list. The last two keep their values if they are omitted.
    security: SecuritySettings, of Platform, PATCH PATCH "settings/security", Shape::Fields, Secrets::None,
        ["settings:update"; 2], security_defaults();
    /// Where the audit log is forwarded.
    audit_forwarding: AuditForwarding, of Either, PUT PATCH "audit/forwarding", Shape::Optional("forwarding"),
        Secrets::Credentials, ["audit:forward"; 2],
        json!({ "sink_type": null, "checkpoints_only": false, "all_chains": false });
    /// How long audit entries are kept.
    audit_retention: AuditRetentionBody, of Either, PUT PUT "audit/retention", Shape::Fields, Secrets::None,
        ["audit:forward"; 2], AuditRetentionBody::default();
    /// A webhook that is told about problems. Use one entry for each.
    notifier: Notifier, of Either, PUT PUT "notifiers", Shape::Named, Secrets::CredentialsForUrl("url"),
        ["organization:update", "settings:update"],
        json!({ "format": "json", "delay_ms": 30_000, "heartbeat_interval_ms": null, "selector": null });
    /// The key with which a formation's devices encrypt their documents.
    application_key: ApplicationKey, of Formation, PUT PUT "application-key", Shape::Optional("configured"),
        Secrets::Only("key"), ["formation:export-credentials"; 2], json!({});
    /// How long after its expiration a certificate of a formation can be renewed.
    renewal_grace: RenewalGrace, of Formation, PUT PUT "renewal-grace", Shape::Fields, Secrets::None,
        ["formation:update"; 2], RenewalGrace::default();
    /// The budget of each of a formation's devices that has none of its own. `device` isn't allowed.
    link_budget: LinkBudget, of Formation, PUT PUT "links/budget", Shape::Fields, Secrets::None,
        ["formation:update"; 2], LinkBudget::default();
    /// When a formation's devices count as silent. Only `interval_ms`, `selector_intervals_ms` and `heartbeat_collection` are allowed.
    presence: PresenceUpdate, of Formation, PATCH PATCH "presence", Shape::Fields, Secrets::None,
        ["formation:update"; 2], json!({ "interval_ms": 0, "selector_intervals_ms": {}, "heartbeat_collection": "" });
    /// A formation's further settings.
    options: FormationSettings, of Formation, PATCH PATCH "settings", Shape::Fields, Secrets::None,
        ["formation:update"; 2], FormationSettings::default();
    /// Which encoded content a sink receives as JSON.
    decoding: SinkDecoding, of Sink, PUT PUT "decoding", Shape::Fields, Secrets::None,
        ["sink:update"; 2], SinkDecoding::default();
}

/// The fields of `security` that only `cluster settings` removes. A file that predates them must neither widen the
/// outbound policy nor break sign-in.
const KEPT_SECURITY_FIELDS: [&str; 2] = [OUTBOUND_ALLOW, PUBLIC_URL];

fn security_defaults() -> Value {
    let mut defaults = json!(SecuritySettings::default());
    for name in KEPT_SECURITY_FIELDS {
        defaults[name] = Value::Null;
    }
    defaults
}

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
    /// References to the destination's credentials. An omitted one is kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<BTreeMap<String, SecretRef>>)]
    credentials: Option<References>,
}

/// A webhook that is told about problems.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Notifier {
    /// The notifier's name, which identifies it.
    name: String,
    /// The webhook's URL. A new notifier needs it.
    #[serde(skip_serializing_if = "Option::is_none")]
    url: Option<SecretRef>,
    /// `json` (the default) or `slack`.
    #[serde(skip_serializing_if = "Option::is_none")]
    format: Option<String>,
    /// How long a problem must last before it is sent, in ms. Default: 30,000.
    #[serde(skip_serializing_if = "Option::is_none")]
    delay_ms: Option<u64>,
    /// Sends a heartbeat after this many ms without a message.
    #[serde(skip_serializing_if = "Option::is_none")]
    heartbeat_interval_ms: Option<u64>,
    /// Sends only the problems of the devices that match this selector.
    #[serde(skip_serializing_if = "Option::is_none")]
    selector: Option<String>,
    /// References to the webhook's credentials. An omitted one is kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<BTreeMap<String, SecretRef>>)]
    credentials: Option<References>,
}

/// An application key.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ApplicationKey {
    /// 32 bytes in base64, as in peat-node's `PEAT_NODE_ENCRYPTION_KEY`. Only `remove` deletes it.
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
        Request::new(method, &self.segments(org, id))
    }

    /// Returns the request for the names of the setting's credentials.
    pub(super) fn credential_names(
        &self,
        org: Option<&str>,
        id: Option<&str>,
    ) -> Request<CredentialNames> {
        let mut segments = self.segments(org, id);
        segments.push("credentials");
        Request::new(Method::GET, &segments)
    }

    fn segments<'s>(&self, org: Option<&'s str>, id: Option<&'s str>) -> Vec<&'s str> {
        let mut segments = org.map_or_else(|| vec!["cluster"], |org| vec!["orgs", org]);
        match self.owner {
            Owner::Formation => segments.extend(["formations"].into_iter().chain(id)),
            Owner::Sink => segments.extend(["sinks"].into_iter().chain(id)),
            Owner::Platform | Owner::Either => {}
        }
        let path: &'s str = self.path;
        segments.extend(path.split('/').chain(id.filter(|_| self.shape == Shape::Named)));
        segments
    }

    /// Whether `--prune` resets the setting if a file's list omits it.
    pub(super) fn is_prunable(&self) -> bool {
        // Not every role that can export can see whether a secret is set, and an export of 0.1.1 doesn't say so.
        self.shape != Shape::Patch && !matches!(self.secrets, Secrets::Only(_))
    }

    /// Whether a field keeps its value if a file omits it, or the whole setting.
    pub(super) fn keeps_omitted(&self, field: &str) -> bool {
        self.shape == Shape::Patch
            || (self.key == "security" && KEPT_SECURITY_FIELDS.contains(&field))
    }

    /// Returns the body that writes `values`, without the fields that are to keep theirs.
    pub(super) fn body(&self, mut values: Map<String, Value>) -> Map<String, Value> {
        values.retain(|name, value| !(value.is_null() && self.keeps_omitted(name)));
        values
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
