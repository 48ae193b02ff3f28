//! One setting of one owner: how it is taken from a file, read from the cluster, written and exported.

use std::collections::BTreeMap;
use std::path::Path;

use peat_gateway_client::{Client, Error, Request, requests};
use reqwest::Method;
use serde::Deserialize as _;
use serde_json::{Map, Value, json};

use super::resource::{Key, Kind};
use super::secret::{CredentialName, SecretRef, read_credentials};
use super::settings::{DECLARATIONS, Declaration, Owner, Settings, Shape};

/// The value of a setting.
#[derive(Clone, Debug)]
pub(super) struct Setting {
    pub(super) declaration: &'static Declaration,
    /// The ID of its formation, the name of its sink or its own name, if it needs one.
    pub(super) of: Option<String>,
    /// Every readable field.
    pub(super) values: Map<String, Value>,
    pub(super) secret: Option<SecretRef>,
    credentials: BTreeMap<CredentialName, SecretRef>,
    /// What is wrong with the entry in the file.
    pub(super) problem: Option<String>,
}

impl Setting {
    /// Returns the settings in one entry of a file.
    pub(super) fn all_in(org: Option<&str>, entry: &Settings) -> Vec<Self> {
        let all = json!(entry);
        let given = DECLARATIONS.iter().filter_map(|one| Some((one, all.get(one.key)?)));
        let setting = |(declaration, given): (&'static Declaration, &Value)| {
            let (of, place) = match (declaration.owner, &entry.formation, &entry.sink) {
                (Owner::Formation, of, None) => (of.clone().map(Some), "an entry with `formation`"),
                (Owner::Sink, None, of) => (of.clone().map(Some), "an entry with `sink`"),
                (_, None, None) => (Some(given["name"].as_str().map(str::to_lowercase)), ""),
                (Owner::Formation, ..) => (None, "an entry with `formation`"),
                (Owner::Sink, ..) => (None, "an entry with `sink`"),
                _ => (None, "an entry without `formation` and `sink`"),
            };
            let values = declaration.values(given);
            let is_known = |name: &&String| {
                values.contains_key(*name)
                    || [Some("name"), Some("credentials"), declaration.secret].contains(&Some(name))
            };
            let unknown =
                given.as_object().into_iter().flat_map(Map::keys).find(|name| !is_known(name));
            let problem = match (declaration.exists_in(org), &of, unknown) {
                (false, ..) if org.is_some() => {
                    Some("move it to the settings of `platform`".to_owned())
                }
                (false, ..) => Some("move it to the settings of an organization".to_owned()),
                (true, None, _) => Some(format!("it belongs in {place}")),
                (true, _, unknown) => {
                    unknown.map(|name| format!("`{name}` can't be managed in a file"))
                }
            };
            Self {
                declaration,
                of: of.flatten().map(|of| of.trim().to_owned()),
                secret: declaration
                    .secret
                    .and_then(|name| SecretRef::deserialize(&given[name]).ok()),
                credentials: BTreeMap::deserialize(&given["credentials"]).unwrap_or_default(),
                values,
                problem,
            }
        };
        given.map(setting).collect()
    }

    /// Returns the settings in the response of a declaration's route, without those that aren't set.
    pub(super) fn all_stored(
        declaration: &'static Declaration,
        (org, of): (Option<&str>, Option<&str>),
        response: &Value,
    ) -> Vec<Self> {
        let found = match declaration.shape {
            Shape::Fields | Shape::Patch => vec![(of, response)],
            Shape::Optional(field)
                if matches!(response[field], Value::Null | Value::Bool(false)) =>
            {
                Vec::new()
            }
            Shape::Optional(field) => vec![(of, &response[field])],
            Shape::Named => response
                .as_array()
                .into_iter()
                .flatten()
                .map(|one| (one["name"].as_str(), one))
                .collect(),
        };
        let setting = |(of, stored): (Option<&str>, &Value)| Self {
            declaration,
            of: of.map(str::to_owned),
            values: declaration.values(stored),
            secret: declaration.secret.map(|field| {
                let noun = if declaration.owner == Owner::Formation {
                    "formation"
                } else {
                    declaration.key
                };
                let field = if noun == declaration.key { field } else { declaration.key };
                SecretRef::exported(org, noun, of.unwrap_or_default(), field)
            }),
            credentials: BTreeMap::new(),
            problem: None,
        };
        found.into_iter().map(setting).filter(|one| !one.is_default()).collect()
    }

    /// Returns the name that identifies the setting among those of its organization. Those of one owner are adjacent.
    pub(super) fn name(&self) -> String {
        let (key, of) = (self.declaration.key, self.of.as_deref().unwrap_or_default());
        match self.declaration.owner {
            Owner::Formation => format!("formations/{of}/{key}"),
            Owner::Sink => format!("sinks/{}/{key}", of.to_ascii_lowercase()),
            Owner::Platform | Owner::Either if of.is_empty() => key.to_owned(),
            Owner::Platform | Owner::Either => format!("{key}/{of}"),
        }
    }

    /// Returns the formation or sink that has the setting.
    pub(super) fn owner(&self, org: Option<&str>) -> Option<Key> {
        let kind = match self.declaration.owner {
            Owner::Formation => Kind::Formation,
            Owner::Sink => Kind::Sink,
            Owner::Platform | Owner::Either => return None,
        };
        Some(Key::new(org, kind, self.of.as_deref()?))
    }

    /// Whether a new owner starts with this value.
    pub(super) fn is_default(&self) -> bool {
        self.declaration.shape == Shape::Fields
            && self.values == self.declaration.values(&Value::Null)
    }

    /// Whether every change needs the secrets again.
    pub(super) fn has_credentials(&self) -> bool {
        !self.credentials.is_empty()
    }

    /// Returns the fields that differ from their defaults.
    pub(super) fn changed_values(&self) -> Map<String, Value> {
        let (mut fields, defaults) = (self.values.clone(), self.declaration.values(&Value::Null));
        fields.retain(|name, value| defaults[name] != *value);
        fields
    }

    /// Returns the setting as the fields of an entry in a file.
    pub(super) fn entry(&self) -> Map<String, Value> {
        let mut fields = self.changed_values();
        fields.extend(self.declaration.secret.map(|field| (field.to_owned(), json!(self.secret))));
        let mut entry = Map::new();
        match self.declaration.owner {
            Owner::Formation => entry.insert("formation".to_owned(), json!(self.of)),
            Owner::Sink => entry.insert("sink".to_owned(), json!(self.of)),
            _ if self.of.is_some() => fields.insert("name".to_owned(), json!(self.of)),
            Owner::Platform | Owner::Either => None,
        };
        entry.insert(self.declaration.key.to_owned(), fields.into());
        entry
    }

    /// Reads the secrets as fields of a request, or returns one problem for each that can't be read.
    pub(super) fn read_secrets(&self, directory: &Path) -> Result<Map<String, Value>, Vec<String>> {
        let mut fields = Map::new();
        if let Some((field, secret)) = self.declaration.secret.zip(self.secret.as_ref()) {
            let secret = secret.read(directory).map_err(|why| vec![format!("{field}: {why}")])?;
            fields.insert(field.to_owned(), secret.as_str().into());
        }
        if self.has_credentials() {
            fields.insert(
                "credentials".to_owned(),
                json!(read_credentials(&self.credentials, directory)?),
            );
        }
        Ok(fields)
    }

    /// Writes the setting with these secrets or, without any, resets it.
    pub(super) async fn write(
        &self,
        client: &Client,
        org: Option<&str>,
        secrets: Option<&Map<String, Value>>,
    ) -> Result<(), Error> {
        let Declaration { method, shape, .. } = self.declaration;
        let body = match (secrets, shape) {
            (Some(secrets), _) => {
                Some(self.values.clone().into_iter().chain(secrets.clone()).collect())
            }
            (None, Shape::Fields | Shape::Patch) => Some(self.declaration.values(&Value::Null)),
            (None, Shape::Optional(_) | Shape::Named) => None,
        };
        let id = self.id(client, org).await?;
        let request =
            |method| -> Request<Value> { self.declaration.request(method, org, id.as_deref()) };
        let request = body
            .map_or_else(|| request(Method::DELETE), |body| request(method.clone()).body(&body));
        client.send(request).await.map(drop)
    }

    /// Returns the ID in the setting's URL. A sink's is generated, perhaps earlier in the same run.
    async fn id(&self, client: &Client, org: Option<&str>) -> Result<Option<String>, Error> {
        let (Owner::Sink, Some(org), Some(name)) = (self.declaration.owner, org, &self.of) else {
            return Ok(self.of.clone());
        };
        let sinks = client.list(requests::specs::list_sinks(org)).await?.decode()?;
        let found = sinks.into_iter().find(|sink| {
            peat_gateway_api_types::derived_names::sink_name(
                sink.spec.name.as_deref(),
                &sink.sink_id,
            )
            .eq_ignore_ascii_case(name)
        });
        Ok(Some(found.map_or_else(|| name.clone(), |sink| sink.sink_id)))
    }
}
