//! The form in which files and cluster are compared: a flat list of resources, each with a key.

use std::collections::BTreeMap;
use std::fmt;

use peat_gateway_api_types::{
    FormationSpec, HistoryRetentionBody, ProviderKind, RuleBody, SinkType, SubjectKind,
};
use serde::Serialize;
use serde_json::{Value, json};

use super::format::{Organization, Policies, Provider, RoleBinding, Sink};
use super::secret::{CREDENTIALS_PREFIX, References, SecretRef};
use super::setting::Setting;
use super::settings::Owner;

/// A kind of resource. A resource refers only to kinds that precede its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Kind {
    Organization,
    Formation,
    CollectionPolicies,
    Provider,
    Rule,
    Sink,
    Setting,
    RoleBinding,
    HistoryRetention,
    TwoPersonRule,
}

impl Kind {
    /// The kinds that an organization owns.
    pub(super) const OF_ORGANIZATION: [Self; 9] = [
        Self::Formation,
        Self::CollectionPolicies,
        Self::Provider,
        Self::Rule,
        Self::Sink,
        Self::Setting,
        Self::RoleBinding,
        Self::HistoryRetention,
        Self::TwoPersonRule,
    ];
}

/// A kind of resource with its owner, which is an organization or, if `None`, the platform.
pub(super) type Scope = (Option<String>, Kind);

/// Identifies a resource in every cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    pub(super) scope: Scope,
    pub(super) name: String,
}

impl Key {
    pub(super) fn new(org: Option<&str>, kind: Kind, name: &str) -> Self {
        // The gateway compares the names of sinks in this way.
        let name = if kind == Kind::Sink { name.to_ascii_lowercase() } else { name.to_owned() };
        Self { scope: (org.map(str::to_owned), kind), name }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        describe(f, self.scope.0.as_deref(), self.scope.1, &self.name)
    }
}

fn describe(f: &mut fmt::Formatter<'_>, org: Option<&str>, kind: Kind, name: &str) -> fmt::Result {
    let noun = match kind {
        Kind::Organization => return write!(f, "organization {name}"),
        Kind::TwoPersonRule => return write!(f, "two-person rule of {}", org.unwrap_or_default()),
        Kind::HistoryRetention => {
            return write!(f, "history retention of {}", org.unwrap_or_default());
        }
        Kind::Formation => "formation",
        Kind::CollectionPolicies => "collection policies of",
        Kind::Provider => "provider",
        Kind::Rule => "rule",
        Kind::Sink => "sink",
        Kind::Setting => "setting",
        Kind::RoleBinding => "role binding",
    };
    match org {
        Some(org) => write!(f, "{noun} {org}/{name}"),
        None => write!(f, "platform {noun} {name}"),
    }
}

/// The settings of one resource.
#[derive(Clone, Debug)]
pub(super) enum Spec {
    /// Only the organization's own settings; the fields that other variants represent are `None`.
    Organization(Box<Organization>),
    Formation(Box<FormationSpec>),
    CollectionPolicies(Policies),
    Provider(Box<Provider>),
    Rule(Box<RuleBody>),
    Sink(Box<Sink>),
    Setting(Box<Setting>),
    RoleBinding(RoleBinding),
    /// Without any limit, all history is kept.
    HistoryRetention(HistoryRetentionBody),
    TwoPersonRule(bool),
}

/// A resource with its owner.
#[derive(Clone, Debug)]
pub(super) struct Resource {
    /// `None` for the platform, which also owns the organizations.
    pub(super) org: Option<String>,
    pub(super) spec: Spec,
}

/// A resource's values by dotted path. Secrets have the value [`SECRET`].
pub(super) type Fields = BTreeMap<String, Value>;

/// Stands for the value of a secret, of which only the presence is known.
const SECRET: &str = "(secret)";

/// The parts of a resource that concern its secrets.
#[derive(Default)]
struct SecretFields<'r> {
    /// A secret outside of `credentials`, with the name of its field.
    single: Option<(&'static str, &'r SecretRef)>,
    credentials: Option<&'r References>,
    destination: Option<&'r SinkType>,
    /// The settings besides `destination` that determine who receives the secrets.
    address: Value,
}

impl<'r> SecretFields<'r> {
    fn entries(self) -> impl Iterator<Item = (String, &'r SecretRef)> {
        let single = self.single.map(|(field, one)| (field.to_owned(), one));
        let credentials = self.credentials.into_iter().flatten();
        let credentials =
            credentials.map(|(name, one)| (format!("{CREDENTIALS_PREFIX}{}", name.0), one));
        single.into_iter().chain(credentials)
    }
}

impl Resource {
    pub(super) fn kind(&self) -> Kind {
        match self.spec {
            Spec::Organization(_) => Kind::Organization,
            Spec::Formation(_) => Kind::Formation,
            Spec::CollectionPolicies(_) => Kind::CollectionPolicies,
            Spec::Provider(_) => Kind::Provider,
            Spec::Rule(_) => Kind::Rule,
            Spec::Sink(_) => Kind::Sink,
            Spec::Setting(_) => Kind::Setting,
            Spec::RoleBinding(_) => Kind::RoleBinding,
            Spec::HistoryRetention(_) => Kind::HistoryRetention,
            Spec::TwoPersonRule(_) => Kind::TwoPersonRule,
        }
    }

    pub(super) fn name(&self) -> String {
        match &self.spec {
            Spec::Organization(organization) => organization.org_id.clone(),
            Spec::Formation(formation) => formation.app_id.clone().unwrap_or_default(),
            Spec::CollectionPolicies(policies) => policies.app_id.clone(),
            Spec::Provider(provider) => provider.idp_id.clone(),
            Spec::Rule(rule) => rule.label.clone(),
            Spec::Sink(sink) => sink.name.clone().unwrap_or_default(),
            Spec::Setting(setting) => setting.name(),
            Spec::RoleBinding(RoleBinding { role, subject, app_id }) => {
                let kind = if subject.kind == SubjectKind::Group { "group" } else { "person" };
                let scope = app_id.as_ref().map(|app| format!(" in {app}")).unwrap_or_default();
                format!("{role}{scope} for {kind} {} ({})", subject.name, subject.provider)
            }
            Spec::HistoryRetention(_) | Spec::TwoPersonRule(_) => String::new(),
        }
    }

    pub(super) fn key(&self) -> Key {
        Key::new(self.org.as_deref(), self.kind(), &self.name())
    }

    /// Returns the values that are compared.
    pub(super) fn fields(&self) -> Fields {
        let (mut value, omitted) = match &self.spec {
            Spec::Organization(organization) => (json!(organization), "org_id"),
            Spec::Formation(formation) => (json!(formation), "app_id"),
            Spec::CollectionPolicies(policies) => (json!(policies), "app_id"),
            Spec::Provider(provider) => (json!(provider), "idp_id"),
            Spec::Rule(rule) => (json!(rule), "label"),
            Spec::Sink(sink) => (json!(sink), "start"),
            Spec::Setting(setting) => (json!(setting.values), ""),
            Spec::RoleBinding(_) => return Fields::new(),
            Spec::HistoryRetention(limits) => (json!(limits), ""),
            Spec::TwoPersonRule(enabled) => (json!({ "enabled": enabled }), ""),
        };
        if let Some(fields) = value.as_object_mut() {
            let uncompared = [omitted, "renamed_from", "mesh_port", "credentials", "client_secret"];
            fields.retain(|name, _| !uncompared.contains(&name.as_str()));
        }
        let mut fields = flatten(value);
        fields.extend(self.secrets().into_iter().map(|(path, _)| (path, SECRET.into())));
        fields
    }

    /// Returns whether a field that the file omits keeps its value, instead of being reset. For secrets, see
    /// [`super::secret_plan`].
    pub(super) fn keeps_omitted(&self, path: &str) -> bool {
        match (&self.spec, path) {
            (Spec::Organization(_), _)
            | (Spec::Formation(_), "enrollment.adopts_certificates")
            | (Spec::Provider(_), "used_for") => true,
            (Spec::Setting(setting), _) => setting.declaration.keeps_omitted(path),
            _ => false,
        }
    }

    /// Returns the resource's secret fields, and the settings that determine who receives them. Every rule about
    /// secrets is derived from this.
    #[deny(clippy::wildcard_enum_match_arm)]
    fn secret_fields(&self) -> SecretFields<'_> {
        match &self.spec {
            Spec::Provider(provider) => SecretFields {
                single: provider.client_secret.as_ref().map(|one| ("client_secret", one)),
                address: json!(provider.oidc.as_ref().map(|oidc| {
                    let signs = json!(oidc.client_auth) == "private_key_jwt";
                    json!([oidc.issuer_url, oidc.ca_pem, signs])
                })),
                ..SecretFields::default()
            },
            Spec::Sink(sink) => {
                let options = sink.options.clone().unwrap_or_default();
                let kafka = options.kafka.unwrap_or_default();
                SecretFields {
                    credentials: sink.credentials.as_ref(),
                    destination: sink.sink_type.as_ref(),
                    address: json!([
                        options.s3.map(|s3| json!([s3.url, s3.endpoint, s3.region])),
                        kafka.oauth_token_url,
                        kafka.msk_iam_region,
                        options.aws_node_identity,
                    ]),
                    ..SecretFields::default()
                }
            }
            // The gateway compares a secret URL, which can't be read.
            Spec::Setting(setting) => SecretFields {
                single: setting.declaration.secrets.field().zip(setting.secret.as_ref()),
                credentials: Some(&setting.credentials),
                destination: setting.destination.as_ref(),
                address: Value::Null,
            },
            // A formation's root of trust can't be written in a file, and no update changes it.
            Spec::Formation(_)
            | Spec::Organization(_)
            | Spec::CollectionPolicies(_)
            | Spec::Rule(_)
            | Spec::RoleBinding(_)
            | Spec::HistoryRetention(_)
            | Spec::TwoPersonRule(_) => SecretFields::default(),
        }
    }

    /// Returns the references to secrets, with the paths of their fields.
    pub(super) fn secrets(&self) -> Vec<(String, &SecretRef)> {
        self.secret_fields().entries().filter(|(_, one)| one.has_value()).collect()
    }

    /// Returns the paths of the secrets that are set to `remove`.
    pub(super) fn removed_secrets(&self) -> Vec<String> {
        let removed = self.secret_fields().entries().filter(|(_, one)| !one.has_value());
        removed.map(|(path, _)| path).collect()
    }

    /// Returns the secret field that the resource can't exist without.
    pub(super) fn required_secret(&self) -> Option<&'static str> {
        let Spec::Setting(setting) = &self.spec else { return None };
        setting.declaration.secrets.field()
    }

    /// Returns the destination that the resource's credentials are for, if it can be read.
    pub(super) fn destination(&self) -> Option<&SinkType> {
        self.secret_fields().destination
    }

    /// Returns everything that determines who receives the secrets, and over which kind of connection. The gateway
    /// enforces the same rule; this finds a violation before the first write.
    pub(super) fn address(&self) -> Value {
        let SecretFields { destination, address, .. } = self.secret_fields();
        let server = destination.map(|destination| match destination {
            SinkType::Webhook(webhook) => json!(webhook.url),
            SinkType::Nats(nats) => json!(nats.url),
            SinkType::Mqtt(mqtt) => json!(mqtt.url),
            SinkType::Redis(redis) => json!(redis.url),
            SinkType::Postgres(postgres) => json!(postgres.url),
            SinkType::Kafka(kafka) => json!([kafka.brokers, kafka.uses_tls(), kafka.sasl]),
            SinkType::File(_) => Value::Null,
        });
        json!([server, address])
    }

    /// Returns the formations, sinks and providers that this resource refers to.
    pub(super) fn references(&self) -> Vec<Key> {
        let org = self.org.as_deref();
        let (formations, provider) = match &self.spec {
            Spec::CollectionPolicies(policies) => (std::slice::from_ref(&policies.app_id), None),
            Spec::Rule(rule) => {
                (rule.app_id.as_slice(), rule.idp_id.as_deref().map(|id| (org, id)))
            }
            Spec::Sink(sink) => {
                (sink.filter.as_ref().map_or(&[][..], |filter| &filter.app_ids), None)
            }
            Spec::RoleBinding(RoleBinding { subject, app_id, .. }) => {
                (app_id.as_slice(), Some(provider_of(&subject.provider)))
            }
            Spec::Setting(setting) => return Vec::from_iter(setting.owner(org)),
            _ => return Vec::new(),
        };
        let formations = formations.iter().map(|app| Key::new(org, Kind::Formation, app));
        formations.chain(provider.map(|(org, id)| Key::new(org, Kind::Provider, id))).collect()
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        describe(f, self.org.as_deref(), self.kind(), &self.name())
    }
}

/// Splits `ORG:ID` or `ID` into a provider's owner and ID.
pub(super) fn provider_of(name: &str) -> (Option<&str>, &str) {
    name.split_once(':').map_or((None, name), |(org, id)| (Some(org), id))
}

/// Returns the leaves of an object by dotted path. A list is one leaf, and empty leaves are omitted.
pub(super) fn flatten(value: Value) -> Fields {
    let mut fields = Fields::new();
    let mut pending = vec![(String::new(), value)];
    while let Some((path, value)) = pending.pop() {
        match value {
            Value::Object(members) => {
                let prefix = if path.is_empty() { path } else { format!("{path}.") };
                pending
                    .extend(members.into_iter().map(|(key, one)| (format!("{prefix}{key}"), one)));
            }
            Value::Null => {}
            Value::Array(items) if items.is_empty() => {}
            Value::String(text) if text.is_empty() => {}
            leaf => drop(fields.insert(path, leaf)),
        }
    }
    fields
}

impl Provider {
    /// Returns the provider's kind with the settings of that kind.
    pub(super) fn settings(&self) -> (ProviderKind, BTreeMap<String, Value>) {
        let (kind, settings) = match (&self.oidc, &self.saml) {
            (Some(oidc), _) => (ProviderKind::Oidc, json!(oidc)),
            (None, Some(saml)) => (ProviderKind::Saml, json!(saml)),
            (None, None) => (ProviderKind::Certificate, json!(self.certificate)),
        };
        (kind, serde_json::from_value(settings).unwrap_or_default())
    }
}

pub(super) fn has_credential(sink: &Sink, name: &str) -> bool {
    sink.credentials.iter().flatten().any(|(field, one)| field.0 == name && one.has_value())
}

impl Setting {
    /// Returns the formation or sink that has the setting.
    pub(super) fn owner(&self, org: Option<&str>) -> Option<Key> {
        let kind = match self.declaration.owner {
            Owner::Formation => Kind::Formation,
            Owner::Sink => Kind::Sink,
            Owner::Platform | Owner::Either => return None,
        };
        Some(Key::new(org, kind, self.of.as_deref()?))
    }
}
