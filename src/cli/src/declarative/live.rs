//! Reads the cluster's resources, in the form that files declare them.

use std::collections::{BTreeMap, BTreeSet};

use peat_gateway_api_types::derived_names::sink_name;
use peat_gateway_api_types::query::OwnerQuery;
use peat_gateway_api_types::{
    BindingView, FormationSpec, FormationView, OrganizationView, ProviderKind, ProviderView,
    RuleBody, RuleView, SinkSpec, SinkView, Spec as _,
};
use peat_gateway_client::{Client, Request, Response, requests};
use reqwest::Method;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::files::Desired;
use super::format::{Organization, Policies, Provider, RoleBinding};
use super::permissions::partly_hidden;
use super::resource::{Key, Kind, Resource, Scope, Spec, flatten};
use super::secret::{SecretRef, exported_credentials};
use super::setting::Setting;
use super::settings::{DECLARATIONS, Owner, Shape};
use crate::names::derived_rule_label;
use crate::{Exit, Failure, exit_of};

/// A resource in the cluster.
#[derive(Debug)]
pub(super) struct Stored {
    pub(super) resource: Resource,
    /// The ID in the resource's URL.
    pub(super) id: String,
    /// For `If-Match`, so that a concurrent change is never overwritten.
    pub(super) revision: Option<u64>,
}

/// The part of the cluster's state that has been read.
#[derive(Debug, Default)]
pub(super) struct Live {
    pub(super) resources: BTreeMap<Key, Stored>,
    /// The lists that have been read. A resource that they lack doesn't exist.
    pub(super) listed: BTreeSet<Scope>,
    /// The providers that the nodes' configuration defines, which the API can't change.
    pub(super) configured: BTreeSet<Key>,
    /// The fields that the gateway returned and this build doesn't know.
    unknown_fields: BTreeSet<String>,
    /// A warning for each covered list of which the caller sees only a part.
    hidden: Vec<String>,
}

impl Live {
    /// Reads one organization, or the whole cluster.
    pub(super) async fn read_all(client: &Client, org: Option<&str>) -> Result<Self, Failure> {
        let mut live = Self::default();
        let no_files = Desired::default();
        if let Some(org) = org {
            let view = live.decode(&client.send(requests::get_organization(org)).await?)?;
            live.add_organization(view)?;
        } else {
            for kind in [Kind::Organization, Kind::Provider, Kind::RoleBinding, Kind::Setting] {
                live.read(client, (None, kind), &no_files).await.map_err(suggest_org)?;
            }
        }
        let orgs = live.list(&(None, Kind::Organization)).map(|stored| stored.id.clone());
        for org in orgs.collect::<Vec<_>>() {
            for kind in Kind::OF_ORGANIZATION {
                live.read(client, (Some(org.clone()), kind), &no_files).await?;
            }
        }
        Ok(live)
    }

    /// Reads what the files cover or refer to, so that a caller needs no permissions for anything else.
    pub(super) async fn read_for(client: &Client, desired: &Desired) -> Result<Self, Failure> {
        let session = client.call(requests::get_session()).await?;
        let hidden = desired
            .covered
            .iter()
            .filter_map(|(org, kind)| partly_hidden(&session, org.as_ref(), *kind));
        let mut live = Self { hidden: hidden.collect(), ..Self::default() };
        live.read(client, (None, Kind::Organization), desired).await?;
        let resources = || desired.resources.iter().map(|declared| &declared.resource);
        let declared = resources().map(|resource| resource.key().scope);
        for scope in desired.covered.iter().cloned().chain(declared) {
            live.read(client, scope, desired).await?;
        }
        let referenced = resources().flat_map(Resource::references).map(|key| key.scope);
        for scope in referenced.collect::<BTreeSet<_>>() {
            match live.read(client, scope, desired).await {
                // An organization's admin can grant roles at a platform provider, but can't list those.
                Err(failure) if failure.exit() == Exit::Forbidden => {}
                result => result?,
            }
        }
        Ok(live)
    }

    /// Returns the resources of one list, ordered by name.
    pub(super) fn list<'l>(&'l self, scope: &Scope) -> impl Iterator<Item = &'l Stored> + use<'l> {
        let first = Key { scope: scope.clone(), name: String::new() };
        let found = self.resources.range(&first..);
        found.take_while(move |(key, _)| key.scope == first.scope).map(|(_, stored)| stored)
    }

    /// Returns the length of a list, without adding it to what has been read.
    pub(super) async fn count(&self, client: &Client, scope: &Scope) -> Result<usize, Failure> {
        if self.listed.contains(scope) {
            return Ok(self.list(scope).count());
        }
        let mut other = Self::default();
        let no_files = Desired::default();
        Box::pin(other.fetch(client, scope, &no_files)).await?;
        // The cluster's own settings always exist, so they are no surprise.
        let is_added = |stored: &&Stored| !matches!(&stored.resource.spec, Spec::Setting(one) if one.declaration.shape == Shape::Patch);
        Ok(other.resources.values().filter(is_added).count())
    }

    /// Returns a warning for each reason why what has been read may be incomplete.
    pub(super) fn warnings(&self) -> Vec<String> {
        let fields = Vec::from_iter(self.unknown_fields.iter().map(String::as_str)).join(", ");
        let unknown = (!fields.is_empty()).then(|| {
            format!("the gateway has fields that this build ignores: {fields}; use the gateway's version")
        });
        self.hidden.iter().cloned().chain(unknown).collect()
    }

    async fn read(
        &mut self,
        client: &Client,
        scope: Scope,
        files: &Desired,
    ) -> Result<(), Failure> {
        let key = |org: &str| Key::new(None, Kind::Organization, org);
        let has_owner = scope.0.as_ref().is_none_or(|org| self.resources.contains_key(&key(org)));
        if has_owner && !self.listed.contains(&scope) {
            // Boxed, because the future holds a request of every kind.
            Box::pin(self.fetch(client, &scope, files)).await?;
        }
        self.listed.insert(scope);
        Ok(())
    }

    async fn fetch(
        &mut self,
        client: &Client,
        scope: &Scope,
        files: &Desired,
    ) -> Result<(), Failure> {
        let owner = scope.0.as_deref();
        let org = owner.unwrap_or_default();
        match scope.1 {
            Kind::Organization => {
                for view in self.pages(client, requests::list_organizations()).await? {
                    self.add_organization(view)?;
                }
            }
            Kind::Formation => {
                for view in self.pages(client, requests::list_formations(org)).await? {
                    self.add_formation(view);
                }
            }
            Kind::CollectionPolicies => {
                let is_wanted = |app: &str| {
                    files.resources.is_empty()
                        || files.get(&Key::new(owner, scope.1, app)).is_some()
                };
                for formation in client.list(requests::list_formations(org)).await?.decode()? {
                    let app_id = formation.app_id;
                    if !is_wanted(&app_id) {
                        continue;
                    }
                    let view = match client.send(requests::get_policies(org, &app_id)).await {
                        // The formation has just been deleted.
                        Err(error) if error.code() == Some("not_found") => continue,
                        response => self.decode(&response?)?,
                    };
                    let policies = Policies {
                        app_id: app_id.clone(),
                        policies: view.policies,
                        preset: false,
                        peat_defaults: Some(view.peat_defaults),
                    };
                    self.add(
                        scope.0.clone(),
                        Spec::CollectionPolicies(policies),
                        app_id,
                        Some(view.revision),
                    );
                }
            }
            Kind::Provider => {
                let request = owner
                    .map_or_else(requests::list_providers_of_platform, requests::list_providers);
                for view in self.pages(client, request).await? {
                    self.add_provider(view)?;
                }
            }
            Kind::Rule => {
                let mut views = self.pages(client, requests::list_rules(org)).await?;
                views.sort_by(|a, b| a.rule_id.cmp(&b.rule_id));
                views.into_iter().for_each(|view| self.add_rule(view, files));
            }
            Kind::Sink => {
                for view in self.pages(client, requests::list_sinks(org)).await? {
                    let names = client.call(requests::get_credential_names(org, &view.sink_id));
                    self.add_sink(view, names.await?.fields)?;
                }
            }
            Kind::Setting => self.fetch_settings(client, owner).await?,
            Kind::RoleBinding => {
                let request =
                    requests::list_bindings().query(&OwnerQuery { org_id: scope.0.clone() });
                let views = self.pages(client, request).await?.into_iter();
                views
                    .filter(|view| view.grant.org_id == scope.0)
                    .for_each(|view| self.add_binding(view));
            }
            Kind::HistoryRetention => {
                let view = self.decode(&client.send(requests::get_history(org)).await?)?;
                let limits = Spec::HistoryRetention(view.retention.unwrap_or_default());
                self.add(scope.0.clone(), limits, String::new(), None);
            }
            Kind::TwoPersonRule => {
                let rule = client.call(requests::get_two_person_rule(org)).await?;
                self.add(scope.0.clone(), Spec::TwoPersonRule(rule.enabled), String::new(), None);
            }
        }
        Ok(())
    }

    async fn fetch_settings(&mut self, client: &Client, org: Option<&str>) -> Result<(), Failure> {
        // Each owner's name in a file, and its ID in a URL.
        let mut formations = Vec::new();
        let mut sinks = Vec::new();
        if let Some(org) = org {
            for one in client.list(requests::list_formations(org)).await?.decode()? {
                formations.push(Some((one.app_id.clone(), one.app_id)));
            }
            for one in client.list(requests::list_sinks(org)).await?.decode()? {
                sinks.push(Some((sink_name(one.name.as_deref(), &one.sink_id), one.sink_id)));
            }
        }
        for declaration in DECLARATIONS.iter().filter(|one| one.exists_in(org)) {
            let owners = match declaration.owner {
                Owner::Formation => &formations[..],
                Owner::Sink => &sinks[..],
                Owner::Platform | Owner::Either => &[None],
            };
            for owner in owners {
                let (of, id) = owner.as_ref().map(|(of, id)| (of.as_str(), id.as_str())).unzip();
                let response = match client.send(declaration.request(Method::GET, org, id)).await {
                    // The owner has just been deleted.
                    Err(error) if exit_of(&error) == Exit::NotFound => continue,
                    Err(error) if exit_of(&error) == Exit::Forbidden => {
                        let key = declaration.key;
                        let owner = org.unwrap_or("the platform");
                        self.hidden
                            .push(format!("your roles can't read the setting {key} of {owner}"));
                        break;
                    }
                    response => response?,
                };
                for setting in Setting::all_stored(declaration, org, of, response.json()) {
                    self.add_setting(client, org, setting).await?;
                }
            }
        }
        Ok(())
    }

    async fn add_setting(
        &mut self,
        client: &Client,
        org: Option<&str>,
        mut setting: Setting,
    ) -> Result<(), Failure> {
        setting.list_credentials(client, org).await?;
        let revision = setting.revision;
        self.add(org.map(str::to_owned), Spec::Setting(Box::new(setting)), String::new(), revision);
        Ok(())
    }

    async fn pages<T: Serialize + DeserializeOwned>(
        &mut self,
        client: &Client,
        request: Request<Vec<T>>,
    ) -> Result<Vec<T>, Failure> {
        self.decode(&client.list(request).await?)
    }

    /// Decodes a response, and records the fields that were lost in doing so.
    fn decode<T: Serialize + DeserializeOwned>(
        &mut self,
        response: &Response<T>,
    ) -> Result<T, Failure> {
        let decoded = response.decode()?;
        let paths = |value: Value| -> BTreeSet<String> {
            let items = if let Value::Array(items) = value { items } else { vec![value] };
            items.into_iter().flat_map(|item| flatten(item).into_keys()).collect()
        };
        let received = paths(response.json().clone());
        let known = paths(json!(decoded));
        self.unknown_fields.extend(received.difference(&known).cloned());
        Ok(decoded)
    }

    fn add(&mut self, org: Option<String>, spec: Spec, id: String, revision: Option<u64>) {
        let resource = Resource { org, spec };
        self.resources.insert(resource.key(), Stored { resource, id, revision });
    }

    fn add_organization(&mut self, view: OrganizationView) -> Result<(), Failure> {
        let organization = Organization {
            org_id: view.org_id.clone(),
            display_name: Some(view.display_name),
            quotas: Some(convert(&view.org_id, json!(view.quotas))?),
            ..Organization::default()
        };
        self.add(
            None,
            Spec::Organization(Box::new(organization)),
            view.org_id,
            Some(view.revision),
        );
        Ok(())
    }

    fn add_formation(&mut self, view: FormationView) {
        let mut spec = FormationSpec::from(&view);
        spec.normalize();
        self.add(
            Some(view.org_id),
            Spec::Formation(Box::new(spec)),
            view.app_id,
            Some(view.revision),
        );
    }

    fn add_provider(&mut self, view: ProviderView) -> Result<(), Failure> {
        let org = view.org_id.as_deref();
        let id = view.idp_id.as_str();
        if view.from_configuration {
            self.configured.insert(Key::new(org, Kind::Provider, id));
            return Ok(());
        }
        let settings = |kind| if view.kind == kind { json!(view.settings) } else { Value::Null };
        let provider = Provider {
            idp_id: id.to_owned(),
            oidc: convert(id, settings(ProviderKind::Oidc))?,
            saml: convert(id, settings(ProviderKind::Saml))?,
            certificate: convert(id, settings(ProviderKind::Certificate))?,
            client_secret: (view.has_secret)
                .then(|| SecretRef::exported(org, "idp", id, "client_secret")),
            display_name: Some(view.display_name),
            enabled: view.enabled,
            used_for: Some(view.used_for),
        };
        self.add(view.org_id, Spec::Provider(Box::new(provider)), view.idp_id, Some(view.revision));
        Ok(())
    }

    /// Adds a rule. The API allows empty and repeated labels, so all but the oldest rule of a label get a derived one.
    fn add_rule(&mut self, view: RuleView, files: &Desired) {
        let key = |label: &str| Key::new(Some(&view.org_id), Kind::Rule, label);
        let is_blank = view.label.trim().is_empty();
        let derived = derived_rule_label(Some(&view.label), &view.rule_id);
        // A rule keeps its derived label in the files even after the older rule has been deleted.
        let is_derived = is_blank
            || self.resources.contains_key(&key(&view.label))
            || files.get(&key(&derived)).is_some();
        let rule = RuleBody {
            label: if is_derived { derived } else { view.label },
            when: Some(view.when),
            effect: view.effect,
            tier: view.tier,
            permissions: view.permissions,
            certificate_validity_ms: view.certificate_validity_ms,
            priority: Some(view.priority),
            app_id: view.app_id,
            idp_id: view.idp_id,
            ..RuleBody::default()
        };
        let revision = Some(view.stamp.revision);
        self.add(Some(view.org_id), Spec::Rule(Box::new(rule)), view.rule_id, revision);
    }

    fn add_sink(&mut self, view: SinkView, credentials: Vec<String>) -> Result<(), Failure> {
        // `apply` stores a derived name when it next writes the sink.
        let name = sink_name(view.name.as_deref(), &view.sink_id);
        let references = exported_credentials(Some(&view.org_id), "sink", &name, credentials);
        let references = Some(references).filter(|references| !references.is_empty());
        let mut sink = SinkSpec::from(&view).with_credentials(references);
        sink.sink_type = convert(&name, view.sink_type)?;
        sink.name = Some(name);
        sink.normalize();
        self.add(Some(view.org_id), Spec::Sink(Box::new(sink)), view.sink_id, Some(view.revision));
        Ok(())
    }

    fn add_binding(&mut self, BindingView { binding_id, subject, grant, .. }: BindingView) {
        let binding = RoleBinding { role: grant.role, subject, app_id: grant.app_id };
        self.add(grant.org_id, Spec::RoleBinding(binding), binding_id, None);
    }
}

/// Converts settings that the API returns as plain JSON. An unknown setting is an error, so that it isn't lost.
pub(super) fn convert<T: DeserializeOwned>(name: &str, settings: Value) -> Result<T, Failure> {
    serde_json::from_value(settings).map_err(|error| {
        let message =
            format!("could not read the settings of {name}: {error}; use the gateway's version");
        Failure::new(Exit::Failed, message)
    })
}

fn suggest_org(failure: Failure) -> Failure {
    match failure.exit() {
        Exit::Forbidden => {
            let message = format!("{}; to export one organization, use --org", failure.message());
            Failure::new(Exit::Forbidden, message)
        }
        _ => failure,
    }
}
