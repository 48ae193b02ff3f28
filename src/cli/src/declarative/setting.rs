//! One setting of one owner: how it is taken from a file, read from the cluster, written and exported.

use peat_gateway_api_types::SinkType;
use peat_gateway_client::{Client, Error, Request, requests};
use reqwest::Method;
use serde::Deserialize as _;
use serde_json::{Map, Value, json};

use super::secret::{References, SecretRef, exported_credentials};
use super::settings::{DECLARATIONS, Declaration, Owner, Secrets, Settings, Shape};

/// The value of a setting.
#[derive(Clone, Debug)]
pub(super) struct Setting {
    pub(super) declaration: &'static Declaration,
    /// The ID of its formation, the name of its sink or its own name, if it needs one.
    pub(super) of: Option<String>,
    /// Every readable field.
    pub(super) values: Map<String, Value>,
    /// The reference in [`Secrets::field`].
    pub(super) secret: Option<SecretRef>,
    pub(super) credentials: References,
    /// The parsed `sink_type`, if the setting has one.
    pub(super) destination: Option<SinkType>,
    /// The revision of a stored setting with credentials, so that one that is added concurrently isn't dropped.
    pub(super) revision: Option<u64>,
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
            let secret_field = declaration.secrets.field();
            let credentials_field = declaration.secrets.has_credentials().then_some("credentials");
            let is_known = |name: &&String| {
                values.contains_key(*name)
                    || [Some("name"), credentials_field, secret_field].contains(&Some(name))
            };
            let unknown =
                given.as_object().into_iter().flat_map(Map::keys).find(|name| !is_known(name));
            let empty = values.iter().find(|(name, value)| {
                declaration.keeps_omitted(name) && (**value == json!([]) || **value == "")
            });
            let problem = match (declaration.exists_in(org), &of, unknown) {
                (false, ..) if org.is_some() => {
                    Some("move it to the settings of `platform`".to_owned())
                }
                (false, ..) => Some("move it to the settings of an organization".to_owned()),
                (true, None, _) => Some(format!("it belongs in {place}")),
                (true, _, Some(name)) => Some(format!("`{name}` can't be managed in a file")),
                (true, _, None) => empty.map(|(name, _)| {
                    format!("`{name}` must not be empty; omit it to keep it, or remove it with `cluster settings`")
                }),
            };
            Self {
                declaration,
                of: of.flatten().map(|of| of.trim().to_owned()),
                secret: secret_field.and_then(|name| SecretRef::deserialize(&given[name]).ok()),
                credentials: References::deserialize(&given["credentials"]).unwrap_or_default(),
                destination: SinkType::deserialize(&given["sink_type"]).ok(),
                revision: None,
                values,
                problem,
            }
        };
        given.map(setting).collect()
    }

    /// Returns the settings in the response of a declaration's route, without those that aren't set.
    pub(super) fn all_stored(
        declaration: &'static Declaration,
        org: Option<&str>,
        of: Option<&str>,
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
            secret: declaration.secrets.field().map(|field| {
                let noun = if declaration.owner == Owner::Formation {
                    "formation"
                } else {
                    declaration.key
                };
                let field = if noun == declaration.key { field } else { declaration.key };
                SecretRef::exported(org, noun, of.unwrap_or_default(), field)
            }),
            credentials: References::new(),
            destination: SinkType::deserialize(&stored["sink_type"]).ok(),
            revision: stored["revision"].as_u64().filter(|_| declaration.secrets.has_credentials()),
            problem: None,
        };
        found.into_iter().map(setting).filter(|one| !one.is_default()).collect()
    }

    /// Adds a reference for each credential that a stored setting has.
    pub(super) async fn list_credentials(
        &mut self,
        client: &Client,
        org: Option<&str>,
    ) -> Result<(), Error> {
        if !self.declaration.secrets.has_credentials() {
            return Ok(());
        }
        let of = self.of.as_deref();
        let names = client.call(self.declaration.credential_names(org, of)).await?;
        let key = self.declaration.key;
        // The variables of `audit_forwarding` have AUDIT__FORWARDING where others have a noun and a name.
        let unnamed = key.split_once('_').unwrap_or((key, key));
        let (noun, name) = of.map_or(unnamed, |name| (key, name));
        self.credentials = exported_credentials(org, noun, name, names.fields);
        Ok(())
    }

    /// Returns the name that identifies the setting among those of its organization. Those of one owner are adjacent.
    pub(super) fn name(&self) -> String {
        let key = self.declaration.key;
        let of = self.of.as_deref().unwrap_or_default();
        match self.declaration.owner {
            Owner::Formation => format!("formations/{of}/{key}"),
            Owner::Sink => format!("sinks/{}/{key}", of.to_ascii_lowercase()),
            Owner::Platform | Owner::Either if of.is_empty() => key.to_owned(),
            Owner::Platform | Owner::Either => format!("{key}/{of}"),
        }
    }

    /// Whether a new owner starts with this value.
    pub(super) fn is_default(&self) -> bool {
        self.declaration.shape == Shape::Fields
            && self.values == self.declaration.values(&Value::Null)
    }

    /// Whether `--prune` would change anything.
    pub(super) fn is_prunable(&self) -> bool {
        let is_reset = |name: &String| !self.declaration.keeps_omitted(name);
        self.declaration.is_prunable()
            && (self.declaration.shape != Shape::Fields
                || self.changed_values().keys().any(is_reset))
    }

    /// Whether the file removes the secret that the setting consists of.
    pub(super) fn is_removed(&self) -> bool {
        matches!(self.declaration.secrets, Secrets::Only(_))
            && matches!(self.secret, Some(SecretRef::Remove))
    }

    /// Returns the fields that differ from their defaults.
    pub(super) fn changed_values(&self) -> Map<String, Value> {
        let mut fields = self.values.clone();
        let defaults = self.declaration.values(&Value::Null);
        fields.retain(|name, value| defaults[name] != *value);
        fields
    }

    /// Returns the setting as the fields of an entry in a file.
    pub(super) fn entry(&self) -> Map<String, Value> {
        let mut fields = self.changed_values();
        if let Some(field) = self.declaration.secrets.field() {
            fields.insert(field.to_owned(), json!(self.secret));
        }
        if !self.credentials.is_empty() {
            fields.insert("credentials".to_owned(), json!(self.credentials));
        }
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

    /// Returns the request that sets the setting or, if it `is_stored`, changes it. `secrets` are further fields.
    pub(super) async fn write_request(
        &self,
        client: &Client,
        org: Option<&str>,
        is_stored: bool,
        secrets: Map<String, Value>,
    ) -> Result<Request<Value>, Error> {
        let Declaration { method, update_method, .. } = self.declaration;
        let method = if is_stored { update_method } else { method };
        let mut body = self.declaration.body(self.values.clone());
        body.extend(secrets);
        let id = self.id(client, org).await?;
        Ok(self.declaration.request(method.clone(), org, id.as_deref()).body(&body))
    }

    /// Returns the request that resets the setting.
    pub(super) async fn reset_request(
        &self,
        client: &Client,
        org: Option<&str>,
    ) -> Result<Request<Value>, Error> {
        let declaration = self.declaration;
        let id = self.id(client, org).await?;
        let request = |method| declaration.request(method, org, id.as_deref());
        Ok(match declaration.shape {
            Shape::Fields | Shape::Patch => {
                let defaults = declaration.body(declaration.values(&Value::Null));
                request(declaration.update_method.clone()).body(&defaults)
            }
            Shape::Optional(_) | Shape::Named => request(Method::DELETE),
        })
    }

    /// Returns the ID in the setting's URL. A sink's is generated, perhaps earlier in the same run.
    async fn id(&self, client: &Client, org: Option<&str>) -> Result<Option<String>, Error> {
        let is_of_sink = matches!(self.declaration.owner, Owner::Sink);
        let Some(org) = org.filter(|_| is_of_sink) else { return Ok(self.of.clone()) };
        let Some(name) = &self.of else { return Ok(None) };
        let sinks = client.list(requests::list_sinks(org)).await?.decode()?;
        let found = sinks.into_iter().find(|sink| {
            peat_gateway_api_types::derived_names::sink_name(sink.name.as_deref(), &sink.sink_id)
                .eq_ignore_ascii_case(name)
        });
        Ok(Some(found.map_or_else(|| name.clone(), |sink| sink.sink_id)))
    }
}
