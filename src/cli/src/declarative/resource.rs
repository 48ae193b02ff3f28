//! The form in which files and cluster are compared: a flat list of resources, each with a key.

use std::collections::BTreeMap;
use std::fmt;

use peat_gateway_api_types::{
    FormationSpec, HistoryRetentionBody, ProviderKind, RuleBody, SubjectKind,
};
use serde::Serialize;
use serde_json::{Value, json};

use super::format::{Organization, Policies, Provider, RoleBinding, Sink};
use super::secret::SecretRef;
use super::setting::Setting;
use super::settings::Shape;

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
            fields.retain(|name, _| {
                ![omitted, "renamed_from", "credentials", "client_secret"].contains(&&**name)
            });
        }
        let mut fields = flatten(value);
        fields.extend(self.secrets().into_iter().map(|(path, _)| (path, SECRET.into())));
        fields
    }

    /// Returns whether a field that the file omits keeps its value, instead of being reset.
    pub(super) fn keeps_omitted(&self, path: &str) -> bool {
        match (&self.spec, path) {
            (Spec::Organization(_), _)
            | (Spec::Formation(_), "enrollment.adopts_certificates")
            | (Spec::Sink(_), "credentials.signing_secret" | "credentials.hash_key") => true,
            (Spec::Setting(setting), _) => setting.declaration.shape == Shape::Patch,
            (Spec::Sink(sink), "credentials.previous_signing_secret") => {
                !has_credential(sink, "signing_secret")
            }
            _ => false,
        }
    }

    /// Returns the references to secrets, with the paths of their fields.
    pub(super) fn secrets(&self) -> Vec<(String, &SecretRef)> {
        match &self.spec {
            Spec::Provider(provider) => {
                provider.client_secret.iter().map(|one| ("client_secret".to_owned(), one)).collect()
            }
            Spec::Sink(sink) => (sink.credentials.iter().flatten())
                .map(|(name, one)| (format!("credentials.{}", name.0), one))
                .collect(),
            Spec::Setting(setting) => Vec::from_iter(
                setting.declaration.secret.map(str::to_owned).zip(setting.secret.as_ref()),
            ),
            _ => Vec::new(),
        }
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
    let (mut fields, mut pending) = (Fields::new(), vec![(String::new(), value)]);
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
    sink.credentials.iter().flatten().any(|(field, _)| field.0 == name)
}
