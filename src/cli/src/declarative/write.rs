//! Makes one change through the API.

use std::sync::mpsc;
use std::time::Duration;

use peat_gateway_api_types::{
    self as api, ActApprovalBody, ApprovalAct, BindingBody, Credentials, FormationSpec,
    NewOrganization, OrganizationPatch, ProviderBody, SeekBody, SeekPosition, SinkSpec, Spec as _,
    SpecUsage, Start, Status, TwoPersonRule,
};
use peat_gateway_client::requests;
use peat_gateway_client::{Client, Error, Request};
use serde::Deserialize as _;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use super::format::{Organization, Provider, Sink};
use super::live::Stored;
use super::plan::{Action, Change};
use super::resource::{Resource, Spec};
use super::secret::read_fields;
use super::setting::Setting;
use super::{Confirmations, ports};

/// Delay after creating a rule. Rule IDs order rules of equal priority, but are random within one millisecond.
const RULE_SPACING: Duration = Duration::from_millis(1);

/// The secrets that one change sends, as fields of its request.
pub(super) struct SecretValues(Map<String, Value>);

impl SecretValues {
    /// Reads the secrets of a change, or returns one problem for each that can't be read.
    pub(super) fn read(change: &Change<'_>) -> Result<Self, Vec<String>> {
        let Some(declared) = change.declared() else { return Ok(Self(Map::new())) };
        let is_stored = change.stored().is_some();
        read_fields(&change.secrets.sent, declared.source.directory(), is_stored).map(Self)
    }

    fn credentials(&self) -> Option<Credentials> {
        let fields = self.0.get("credentials")?;
        Some(Credentials::deserialize(fields).expect("the names were validated with the file"))
    }

    fn client_secret(&self) -> Option<String> {
        self.0.get("client_secret")?.as_str().map(str::to_owned)
    }
}

/// The result of a change that didn't fail.
#[derive(Debug)]
pub(super) enum Written {
    /// The text says how the result differs from the files, if it does.
    Applied(Option<String>),
    /// The two-person rule blocks the change. The text says what has to happen.
    Pending(String),
}

/// Makes a change, or requests a second person's approval for it.
pub(super) async fn write(
    client: &Client,
    change: &Change<'_>,
    secrets: &SecretValues,
    confirmed: Confirmations,
) -> Result<Written, Error> {
    let (sender, required) = mpsc::sync_channel(1);
    let client = &client.clone().on_required_approval(move |one| drop(sender.try_send(one)));
    let org = change.resource().org.as_deref().unwrap_or_default();
    let writer = Writer { client, change, org };
    let result = match change.action {
        Action::Delete(stored) => writer.delete(stored).await.map(|()| None),
        _ => writer.put(secrets, confirmed).await,
    };
    match required.try_recv() {
        Ok(one) => request_approval(client, &one.org_id, one.act).await.map(Written::Pending),
        Err(_) => result.map(Written::Applied),
    }
}

/// Requests an approval, unless the caller already has an open request. Returns what has to happen next.
async fn request_approval(client: &Client, org: &str, act: ApprovalAct) -> Result<String, Error> {
    let principal = client.call(requests::get_session()).await?.holder.principal;
    let open = client.list(requests::list_approvals(org)).await?.decode()?;
    let own =
        open.into_iter().find(|one| one.requested_by == principal && json!(one.act) == json!(act));
    let body = ActApprovalBody { act, reason: "requested by `peat-gateway apply`".to_owned() };
    let approval = match own {
        Some(approval) => Ok(approval),
        None => client.call(requests::request_approval(org, &body)).await,
    };
    match approval {
        Ok(approval) => Ok(format!(
            "a second person must run `peat-gateway approval approve {} --org {org}`; then apply again",
            approval.approval_id
        )),
        Err(error) if error.code() == Some("person_needed") => {
            Ok("it needs a second person's approval, which only people can request; sign in with \
             `peat-gateway login` and apply again"
                .to_owned())
        }
        Err(error) => Err(error),
    }
}

struct Writer<'w> {
    client: &'w Client,
    change: &'w Change<'w>,
    /// Empty for the platform.
    org: &'w str,
}

impl Writer<'_> {
    /// Sends a request on the condition that the resource is still as the plan saw it.
    async fn send<T>(&self, request: Request<T>) -> Result<(), Error> {
        let revision = self.change.stored().and_then(|stored| stored.revision);
        Box::pin(self.client.send(request.if_match(revision))).await.map(drop)
    }

    async fn delete(&self, Stored { resource, id, .. }: &Stored) -> Result<(), Error> {
        let org = self.org;
        match &resource.spec {
            Spec::Organization(_) => self.send(requests::delete_organization(id)).await,
            Spec::Formation(_) => self.send(requests::delete_formation(org, id)).await,
            Spec::Provider(_) if org.is_empty() => {
                self.send(requests::delete_provider_of_platform(id)).await
            }
            Spec::Provider(_) => self.send(requests::delete_provider(org, id)).await,
            Spec::Rule(_) => self.send(requests::delete_rule(org, id)).await,
            Spec::Sink(_) => self.send(requests::delete_sink(org, id)).await,
            Spec::Setting(setting) => {
                self.send(setting.reset_request(self.client, resource.org.as_deref()).await?).await
            }
            Spec::RoleBinding(_) => self.send(requests::delete_binding(id)).await,
            // These are settings, so no list covers them.
            Spec::CollectionPolicies(_) | Spec::HistoryRetention(_) | Spec::TwoPersonRule(_) => {
                Ok(())
            }
        }
    }

    /// Creates or updates the resource. Returns how the result differs from the files, if it does.
    async fn put(
        &self,
        secrets: &SecretValues,
        confirmed: Confirmations,
    ) -> Result<Option<String>, Error> {
        let org = self.org;
        let resource = self.change.resource();
        let result = match (&resource.spec, self.change.stored()) {
            (Spec::Organization(organization), _) => self.organization(organization).await,
            (Spec::Formation(formation), _) => return self.formation(formation, confirmed).await,
            (Spec::CollectionPolicies(own), _) => {
                self.send(requests::set_policies(org, &own.app_id, &own.body())).await
            }
            (Spec::Provider(provider), _) => self.provider(provider, secrets).await,
            (Spec::Sink(sink), _) => self.sink(sink, secrets).await,
            (Spec::Setting(setting), _) => self.setting(setting, secrets).await,
            (Spec::Rule(rule), Some(stored)) => {
                self.send(requests::replace_rule(org, &stored.id, rule)).await
            }
            (Spec::Rule(rule), None) => {
                self.send(requests::create_rule(org, rule)).await?;
                tokio::time::sleep(RULE_SPACING).await;
                Ok(())
            }
            (Spec::RoleBinding(binding), _) => {
                let body = BindingBody {
                    subject: binding.subject.clone(),
                    role: binding.role.clone(),
                    org_id: resource.org.clone(),
                    app_id: binding.app_id.clone(),
                    dry_run: None,
                };
                self.send(requests::create_binding(&body)).await
            }
            (Spec::HistoryRetention(_), _) if resource.fields().is_empty() => {
                self.send(requests::delete_history_retention(org)).await
            }
            (Spec::HistoryRetention(limits), _) => {
                self.send(requests::set_history_retention(org, limits)).await
            }
            (&Spec::TwoPersonRule(enabled), _) => {
                self.send(requests::set_two_person_rule(org, &TwoPersonRule { enabled })).await
            }
        };
        result.map(|()| None)
    }

    /// Returns a value if its field changes. Restating a value could need a permission that the caller lacks.
    fn changed<T: Clone>(&self, field: &str, value: &T) -> Option<T> {
        self.change.touches(field).then(|| value.clone())
    }

    async fn organization(&self, organization: &Organization) -> Result<(), Error> {
        let Organization { org_id, display_name, quotas, .. } = organization;
        if self.change.stored().is_none() {
            let body = NewOrganization {
                org_id: org_id.clone(),
                display_name: display_name.as_ref().unwrap_or(org_id).clone(),
                quotas: quotas.clone(),
            };
            return self.send(requests::create_organization(&body)).await;
        }
        let patch = OrganizationPatch {
            display_name: self.changed("display_name", display_name).flatten(),
            quotas: self.changed("quotas", quotas).flatten(),
        };
        self.send(requests::update_organization(org_id, &patch)).await
    }

    async fn formation(
        &self,
        formation: &FormationSpec,
        confirmed: Confirmations,
    ) -> Result<Option<String>, Error> {
        let app_id = self.change.resource().name();
        let is_new = self.change.stored().is_none();
        let mut mismatch = None;
        if is_new {
            let body = spec_of(formation.fields_for(SpecUsage::Create));
            let created =
                Box::pin(self.client.call(requests::create_formation(self.org, &body))).await?;
            mismatch = ports::mismatch(formation.mesh_port, created.mesh_port);
        } else if self.change.fields.iter().any(|one| one.field != "status") {
            let mut patch = changes(self.change, formation);
            patch.disconnect_devices = confirmed.disconnect_devices.then_some(true);
            // A PATCH would keep the omitted time.
            if self.change.touches("enrollment.unsigned_until") {
                patch.enrollment.get_or_insert_default().unsigned_until.get_or_insert(0);
            }
            self.send(requests::update_formation(self.org, &app_id, &patch)).await?;
        }
        let request = match self.changed("status", &formation.status).flatten() {
            Some(Status::Suspended) => requests::suspend_formation(self.org, app_id),
            Some(Status::Active) if !is_new => requests::resume_formation(self.org, app_id),
            _ => return Ok(mismatch),
        };
        self.client.send(request).await.map(|_| mismatch)
    }

    async fn setting(&self, setting: &Setting, secrets: &SecretValues) -> Result<(), Error> {
        let Change { secrets: plan, .. } = self.change;
        let org = self.change.resource().org.as_deref();
        if setting.is_removed() {
            return self.send(setting.reset_request(self.client, org).await?).await;
        }
        let stored = self.change.stored();
        let mut fields = secrets.0.clone();
        // Any other update keeps all credentials.
        let may_drop_one = plan.changes_any() || self.change.touches_destination();
        let keeps_credentials =
            setting.declaration.secrets.has_credentials() && stored.is_some() && may_drop_one;
        if keeps_credentials {
            fields.insert("keep_credentials".to_owned(), json!(plan.kept_credentials()));
        }
        let request = setting.write_request(self.client, org, stored.is_some(), fields).await?;
        self.send(request).await
    }

    async fn provider(&self, provider: &Provider, secrets: &SecretValues) -> Result<(), Error> {
        let stored = self.change.stored().map(|stored| &stored.resource);
        let id = &provider.idp_id;
        let mut body = provider_body(provider, stored, secrets);
        if !self.change.secrets.removed.is_empty() {
            body.remove_client_secret = Some(true);
        }
        let request = match (self.org, stored) {
            ("", None) => requests::create_provider_of_platform(&body),
            ("", Some(_)) => requests::update_provider_of_platform(id, &body),
            (org, None) => requests::create_provider(org, &body),
            (org, Some(_)) => requests::update_provider(org, id, &body),
        };
        self.send(request).await
    }

    async fn sink(&self, sink: &Sink, secrets: &SecretValues) -> Result<(), Error> {
        let Some(stored) = self.change.stored() else {
            let mut body = sink_body(self.change, sink, secrets);
            if sink.enabled == Some(true) {
                return self.send(requests::create_sink(self.org, &body)).await;
            }
            // A new sink runs, so it gets its start only once it is paused.
            let to = match body.start.replace(Start::Now).unwrap_or_default() {
                Start::Now => None,
                Start::Earliest => Some(SeekPosition::Beginning),
                Start::Snapshot => Some(SeekPosition::Snapshot),
            };
            let id = self.client.call(requests::create_sink(self.org, &body)).await?.sink_id;
            self.send(requests::pause_sink(self.org, &id)).await?;
            return match to {
                Some(to) => self.send(requests::seek_sink(self.org, id, &SeekBody { to })).await,
                None => Ok(()),
            };
        };
        let mut patch = sink_patch(self.change, sink);
        patch.credentials = secrets.credentials();
        let request = requests::update_sink(self.org, &stored.id, &patch);
        self.send(request).await
    }
}

/// Returns an update with the fields of a spec that change.
fn changes<S: api::Spec + DeserializeOwned>(change: &Change<'_>, spec: &S) -> S {
    let mut fields = S::resets().fields_for(SpecUsage::Update);
    fields.extend(spec.fields_for(SpecUsage::Update));
    fields.retain(|name, _| change.touches(name));
    spec_of(fields)
}

/// Returns the request that updates a sink, without its credentials.
pub(super) fn sink_patch(change: &Change<'_>, sink: &Sink) -> SinkSpec {
    let mut patch: SinkSpec = changes(change, &sink.clone().with_credentials(None));
    // This also stores a derived name.
    patch.name = sink.name.clone();
    patch.accept_similar_fields = change.has_similar_fields.then_some(true);
    // The field is sent only if the result depends on it.
    let plan = &change.secrets;
    let would_drop_one = plan.sends() && plan.keeps_provided_credential();
    if would_drop_one || !plan.removed.is_empty() {
        patch.keep_credentials = Some(plan.kept_credentials());
    }
    patch
}

fn spec_of<S: DeserializeOwned>(fields: Map<String, Value>) -> S {
    serde_json::from_value(fields.into()).expect("every field of a spec is optional")
}

/// Returns the request that creates a sink.
pub(super) fn sink_body(change: &Change<'_>, sink: &Sink, secrets: &SecretValues) -> SinkSpec {
    let mut body = sink.clone().with_credentials(secrets.credentials());
    body.accept_similar_fields = change.has_similar_fields.then_some(true);
    spec_of(body.fields_for(SpecUsage::Create))
}

/// Returns the request that creates a provider or, given the stored one, updates it.
pub(super) fn provider_body(
    provider: &Provider,
    stored: Option<&Resource>,
    secrets: &SecretValues,
) -> ProviderBody {
    let (kind, mut settings) = provider.settings();
    if let Some(Resource { spec: Spec::Provider(old), .. }) = stored {
        // An update keeps a setting unless it is `null`.
        for name in old.settings().1.into_keys() {
            settings.entry(name).or_insert(Value::Null);
        }
    }
    ProviderBody {
        idp_id: stored.is_none().then(|| provider.idp_id.clone()),
        kind: stored.is_none().then_some(kind),
        display_name: provider.display_name.clone(),
        enabled: Some(provider.enabled),
        used_for: provider.used_for.clone(),
        client_secret: secrets.client_secret(),
        remove_client_secret: None,
        settings,
    }
}
