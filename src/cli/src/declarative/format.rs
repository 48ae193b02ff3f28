//! The YAML format of configuration files, and its JSON Schema.
//!
//! Field names are the API's. A type of its own exists only if no request has exactly the fields that can be managed.

use std::collections::BTreeMap;

use peat_gateway_api_types::{
    BindingSubject, CertificateSettings, FormationSpec, HistoryRetentionBody, OidcSettings,
    PoliciesBody, PolicyRule, QuotasPatch, RuleBody, SamlSettings, SinkSpec, Spec as _, SpecUsage,
    UsedFor,
};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, json};
use serde_saphyr::Spanned;
use utoipa::{PartialSchema as _, ToSchema};

use super::secret::{References, SecretRef};
use super::settings::Settings;
use super::spellings::{self, EXTENSION_PREFIX};

/// A list of resources with their lines. `None` means that the file doesn't manage this kind of resource.
pub(super) type List<T> = Option<Vec<Spanned<T>>>;

/// A sink with references to its credentials.
pub(super) type Sink = SinkSpec<References>;

/// The configuration of a peat-gateway cluster, or a part of it, for `peat-gateway diff` and `peat-gateway apply`.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Document {
    /// The version of this format: 1.
    #[schema(minimum = 1, maximum = 1)]
    pub(super) version: u32,
    /// Whether the files list every organization of the cluster, so that `--prune` deletes the others.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) all_organizations: bool,
    /// The resources that belong to no organization.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) platform: Option<Platform>,
    /// The organizations, each with its resources.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<Organization>>)]
    pub(super) organizations: List<Organization>,
}

/// The resources that belong to no organization. An omitted list is not managed.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Platform {
    /// The platform's identity providers, except the one in the nodes' configuration.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<Provider>>)]
    pub(super) providers: List<Provider>,
    /// The bindings of platform roles.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<RoleBinding>>)]
    pub(super) role_bindings: List<RoleBinding>,
    /// The cluster's settings, its audit log's, and the platform's notifiers.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<Settings>>)]
    pub(super) settings: List<Settings>,
}

/// An organization. An omitted setting or list is not managed.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Organization {
    /// The organization's ID, which identifies it.
    pub(super) org_id: String,
    /// The organization's display name. A new organization defaults to its ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) display_name: Option<String>,
    /// The organization's quotas. A quota that is omitted here has its default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) quotas: Option<QuotasPatch>,
    /// The limits on the history of the organization's documents. With `{}`, all history is kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) history_retention: Option<HistoryRetentionBody>,
    /// Whether dangerous actions require a second person's approval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) two_person_rule: Option<bool>,
    /// The organization's formations.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<FormationSpec>>)]
    pub(super) formations: List<FormationSpec>,
    /// The collection policies of the organization's formations. Those of a formation without an entry are not managed.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<Policies>>)]
    pub(super) collection_policies: List<Policies>,
    /// The organization's identity providers.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<Provider>>)]
    pub(super) providers: List<Provider>,
    /// The organization's admission rules. Each is identified by its `label`, which is required.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<RuleBody>>)]
    pub(super) rules: List<RuleBody>,
    /// The organization's sinks.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<Sink>>)]
    pub(super) sinks: List<Sink>,
    /// The bindings of roles in the organization.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<RoleBinding>>)]
    pub(super) role_bindings: List<RoleBinding>,
    /// The notifiers, and the further settings of the organization, its formations and its sinks.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<Settings>>)]
    pub(super) settings: List<Settings>,
}

/// The collection policies of one formation.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Policies {
    /// The formation's ID.
    pub(super) app_id: String,
    /// The policies. The first that matches a collection applies.
    #[serde(default)]
    pub(super) policies: Vec<PolicyRule>,
    /// Appends Peat's own policies, including expiry, except for the patterns that `policies` has.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) preset: bool,
    /// Whether Peat's version fields and `_deleted` apply beneath the policies. If omitted, this stays as it is: on in
    /// a new formation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) peat_defaults: Option<bool>,
}

impl Policies {
    pub(super) fn body(&self) -> PoliciesBody {
        let mut body = PoliciesBody::new(self.policies.clone(), self.preset);
        body.peat_defaults = self.peat_defaults;
        body
    }
}

/// An identity provider, with exactly one of `oidc`, `saml` and `certificate`. An omitted field has its default.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Provider {
    /// The provider's ID, which identifies it.
    pub(super) idp_id: String,
    /// The provider's name on the sign-in page. Default: the ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) display_name: Option<String>,
    /// Whether the provider's credentials are accepted. Default: true.
    #[serde(default = "yes")]
    pub(super) enabled: bool,
    /// Whom the provider authenticates. If it is omitted, a new provider serves people, and a stored one is unchanged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) used_for: Option<Vec<UsedFor>>,
    /// The settings of an OpenID Connect provider.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) oidc: Option<OidcSettings>,
    /// The settings of a SAML 2.0 provider.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) saml: Option<SamlSettings>,
    /// The settings for client certificates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) certificate: Option<CertificateSettings>,
    /// The OpenID Connect client secret. If it is omitted, the stored one is kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) client_secret: Option<SecretRef>,
}

/// A role granted to a user or a group. All fields together identify it.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct RoleBinding {
    /// The role name, as listed by `GET /access/roles`.
    pub(super) role: String,
    /// The user or group.
    pub(super) subject: BindingSubject,
    /// Restricts the role to this formation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) app_id: Option<String>,
}

/// Reads a key without a value as an empty list, which is what remains after its last item is removed.
fn list<'de, D: Deserializer<'de>, T: Deserialize<'de>>(from: D) -> Result<List<T>, D::Error> {
    Ok(Some(List::<T>::deserialize(from)?.unwrap_or_default()))
}

fn yes() -> bool {
    true
}

/// Returns the JSON Schema of a [`Document`].
pub(super) fn schema() -> String {
    let mut referenced = Vec::new();
    Document::schemas(&mut referenced);
    let mut definitions = json!(referenced.into_iter().collect::<BTreeMap<_, _>>());
    definitions["Formation"] = json!(FormationSpec::schema_for(SpecUsage::File));
    definitions["Sink"] = json!(Sink::schema_for(SpecUsage::File));
    // The API's `Credentials` provides the names, but a file holds references instead of values.
    let credentials = definitions["Credentials"]["properties"].as_object_mut();
    for field in credentials.into_iter().flat_map(|fields| fields.values_mut()) {
        let description = field["description"].take();
        *field = json!({ "$ref": "#/$defs/SecretRef", "description": description });
    }
    definitions["RuleBody"]["required"] = json!(["label"]);
    // These descriptions are about requests, in which omitting a field means something else.
    for (name, description) in [
        ("Credentials", "References to a sink's credentials. An omitted one is kept."),
        ("EnrollmentBody", "Settings for certificates and mesh access."),
        ("HistoryRetentionBody", "Limits on document history, beyond which it is deleted."),
        ("QuotasPatch", "An organization's quotas."),
    ] {
        definitions[name]["description"] = description.into();
    }
    for definition in definitions.as_object_mut().into_iter().flat_map(|all| all.values_mut()) {
        spellings::add_to_schema(definition);
        if definition.get("properties").is_some()
            && definition.get("additionalProperties").is_none()
        {
            definition["additionalProperties"] = false.into();
        }
    }
    let mut schema: Value = json!(Document::schema());
    schema["patternProperties"][format!("^{EXTENSION_PREFIX}")] =
        json!({ "description": "Ignored, so that it can hold YAML anchors." });
    schema["$schema"] = "https://json-schema.org/draft/2020-12/schema".into();
    schema["title"] = "peat-gateway configuration".into();
    schema["$defs"] = definitions;
    format!("{schema:#}\n").replace("#/components/schemas/", "#/$defs/")
}
