//! Webhooks that are told when a problem begins and when it ends. (ADR 0068)
//!
//! ```text
//!   every node's problem registry ──► sender (leader) ──► tracker: due? ──Queue──► pending message ──► webhook
//!                                                                                        └──◄ Delivered ◄──┘
//! ```

mod credentials;
mod message;
mod selection;
mod sender;
mod tracker;

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_api_types::{
    NotifierBody, NotifierTest, NotifierView, OpenProblem, SinkOptions, SinkType, WebhookSink,
};
use peat_gateway_cdc::attempt_log;
use peat_gateway_cdc::sinks::credentials::{SecretText, SinkCredentials};
use peat_gateway_cdc::sinks::{Destination, NodeSettings, OpenContext, Settings, Target};
use peat_gateway_host::live::Live;
use peat_gateway_host::problems::ProblemRegistry;
use peat_gateway_keys::{Binding, Keyring, SecretKind};
use peat_gateway_state::audit::{chain_name, chain_target};
use peat_gateway_state::command::{Command, SetNotifier};
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{
    AuditAction, Notifier, NotifierFormat, NotifierSettings, SealedSecret,
};
use peat_gateway_state::{keys, query};
use serde::{Deserialize, Serialize};
use url::Url;
use zeroize::Zeroizing;

use crate::access::{Operation, Resource, authorize};
use crate::audit::accesses::AccessLog;
use crate::cluster::vitals::Nodes;
use crate::devices::selectors;
use crate::monitoring::problems::{self, Entry};
pub use crate::monitoring::problems::{NodeProblem, PROBLEMS_QUERY};
use crate::requests::scope::Scope;
use crate::sinks::encryption::{checked_settings, complete};
use crate::sinks::kept_credentials::StoredCredentials;
use crate::sinks::sink_credentials;
use crate::store::Store;
use crate::{Call, Caller, Error, Reply, Snapshot, existing_organization, org_id, seal_domain};

/// The default of [`NotifierSettings::delay_ms`].
const DELAY_MS_DEFAULT: u64 = 30_000;
/// Maximum of [`NotifierSettings::delay_ms`].
const DELAY_MS_MAX: u64 = 86_400_000;
/// Minimum of [`NotifierSettings::heartbeat_interval_ms`].
const HEARTBEAT_INTERVAL_MS_MIN: u64 = 1000;
/// Maximum length of a notifier's name.
const NAME_BYTES_MAX: usize = 64;

/// What is encrypted. Whoever knows the URL of a chat's webhook can post to it.
#[derive(Serialize, Deserialize)]
pub(crate) struct Endpoint {
    url: SecretText,
    pub(crate) credentials: SinkCredentials,
}

/// Manages notifiers, and runs them on the leader.
#[derive(Clone)]
pub struct Notifiers {
    store: Store,
    keyring: Keyring,
    nodes: Nodes,
    sink_settings: Arc<NodeSettings>,
    access_log: AccessLog,
    /// The gateway's address, for links in messages.
    public_url: Live<String>,
}

impl Notifiers {
    pub(crate) fn new(
        store: Store,
        keyring: Keyring,
        nodes: Nodes,
        sink_settings: Arc<NodeSettings>,
        access_log: AccessLog,
        public_url: Live<String>,
    ) -> Self {
        Self { store, keyring, nodes, sink_settings, access_log, public_url }
    }

    /// Lists the current problems in `scope` that the caller may see. Without an organization, those of the cluster and
    /// its nodes come first.
    ///
    /// # Errors
    /// The caller isn't allowed to read any formation in `scope`, or its organization or formation doesn't exist.
    pub async fn problems(
        &self,
        call: &Call,
        scope: Scope,
        registry: &ProblemRegistry,
    ) -> Result<Reply<Vec<OpenProblem>>, Error> {
        if scope.org.is_some() || matches!(call.caller, Caller::Anonymous) {
            scope.authorize(&call.caller, Operation::ReadFormation)?;
        }
        // A node without a quorum has stale problems, so the read must fail there like any other.
        let index = {
            let snapshot = self.store.read(call).await?;
            scope.check_exists(snapshot.reader())?;
            snapshot.index()
        };
        let mut entries = problems::shared(registry);
        if scope.org.is_none() && call.caller.may(Operation::ReadCluster, Resource::Platform) {
            entries.extend(problems::of_members(&self.nodes, registry).await?);
        }
        entries.retain(|entry @ Entry { view, .. }| {
            let operation = entry.operation();
            entry.is_open()
                && match (view.org_id.as_str(), &view.app_id) {
                    ("", _) => {
                        scope.org.is_none() && call.caller.may(operation, Resource::Platform)
                    }
                    (org, None) => {
                        scope.is_visible(&call.caller, operation, Resource::Organization(org))
                    }
                    (org, Some(app)) => {
                        scope.is_visible(&call.caller, operation, Resource::Formation(org, app))
                    }
                }
        });
        entries.sort_by_key(|entry| !entry.view.org_id.is_empty());
        Ok(Reply { value: entries.into_iter().map(|entry| entry.view).collect(), index })
    }

    /// Lists the notifiers of an organization, or of the platform.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn list(
        &self,
        call: &Call,
        org: Option<&str>,
    ) -> Result<Reply<Vec<NotifierView>>, Error> {
        let owner =
            authorized_owner(call, org, [Operation::ReadOrganization, Operation::ReadSettings])?;
        let snapshot = self.store.read(call).await?;
        owner.iter().try_for_each(|org| existing_organization(&snapshot, org))?;
        let notifiers = query::notifiers(snapshot.reader(), owner.as_ref())?;
        Ok(Reply { value: notifiers.into_iter().map(view).collect(), index: snapshot.index() })
    }

    /// Creates a notifier, or replaces its settings.
    ///
    /// # Errors
    /// `not_found`, `invalid_settings`, `invalid_credentials`, `credentials_required`, `quota_exceeded`, `version_not_enabled`.
    pub async fn set(
        &self,
        call: &Call,
        ids: (Option<&str>, &str),
        body: NotifierBody,
        expected_revision: Option<u64>,
    ) -> Result<Reply<NotifierView>, Error> {
        let (org, name) = ids;
        let owner = owner_to_change(call, org)?;
        let name = parse_name(name)?;
        let mut settings = settings_of(&body)?;
        let stored =
            self.decrypt(self.store.read_linearizable(0).await?, owner.as_ref(), &name).await?;
        let version = stored.as_ref().map_or(1, |(_, version)| version + 1);
        let stored = stored.map(|(endpoint, _)| endpoint);
        let stored_url = stored.as_ref().map(|endpoint| endpoint.url.clone());
        let (endpoint, is_generated) = self.endpoint_of(call, owner.as_ref(), body, stored)?;
        let url = Url::parse(endpoint.url.expose()).map_err(Error::internal)?;
        settings.origin = url.origin().ascii_serialization();
        let record = keys::notifier_record(&name);
        let domain = seal_domain(&self.store.read_local().await?)?;
        let plaintext = Zeroizing::new(serde_json::to_vec(&endpoint).map_err(Error::internal)?);
        let envelope = self
            .keyring
            .seal(&binding(domain, owner.as_ref(), &record, version), &plaintext)
            .await?;
        let secret = SealedSecret { envelope, record_version: version };
        let mut command = SetNotifier::new(
            (owner.clone(), name.clone()),
            expected_revision,
            Some((settings, secret)),
        );
        command.is_redirected = stored_url != Some(endpoint.url);
        let index = self.store.propose(call, Command::SetNotifier(command)).await?.index;
        let snapshot = self.store.read_since(index).await?;
        let mut value = view(existing(&snapshot, owner.as_ref(), &name)?);
        if is_generated && value.revision == index {
            // After a retry, the stored secret is the one that the first attempt generated.
            let stored = self.decrypt(snapshot, owner.as_ref(), &name).await?;
            value.signing_secret = stored
                .and_then(|(endpoint, _)| endpoint.credentials.signing_secrets.into_iter().next());
        }
        Ok(Reply { value, index })
    }

    /// Deletes a notifier.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn delete(
        &self,
        call: &Call,
        ids: (Option<&str>, &str),
        expected_revision: Option<u64>,
    ) -> Result<Reply<()>, Error> {
        let (org, name) = ids;
        let command = SetNotifier::new(
            (owner_to_change(call, org)?, parse_name(name)?),
            expected_revision,
            None,
        );
        Ok(self.store.propose(call, Command::SetNotifier(command)).await?.map(drop))
    }

    /// Sends a test message from this node.
    ///
    /// # Errors
    /// `not_found`. A failure of the webhook is part of the result.
    pub async fn test(
        &self,
        call: &Call,
        ids: (Option<&str>, &str),
    ) -> Result<Reply<NotifierTest>, Error> {
        let (org, name) = ids;
        let owner = owner_to_change(call, org)?;
        let name = parse_name(name)?;
        let snapshot = self.store.read_linearizable(0).await?;
        let notifier = existing(&snapshot, owner.as_ref(), &name)?;
        let index = snapshot.index();
        let mut value = NotifierTest::default();
        let target = format!("{}: notifier {name}", chain_target(owner.as_ref()));
        self.access_log.record(
            call,
            snapshot.reader(),
            owner.as_ref(),
            AuditAction::TestNotifier,
            target,
        )?;
        let messages = [message::test(&notifier)];
        let result = self.open(snapshot, &notifier).await?.deliver(&messages).await;
        // The operator who tests the endpoint also gets its own words.
        value.failure = result
            .is_err()
            .then(|| attempt_log::attempt(&messages, &result, Duration::ZERO).answer);
        Ok(Reply { value, index })
    }

    /// Validates the URL and the credentials. Also returns whether a signing secret was generated.
    fn endpoint_of(
        &self,
        call: &Call,
        owner: Option<&OrgId>,
        body: NotifierBody,
        stored: Option<Endpoint>,
    ) -> Result<(Endpoint, bool), Error> {
        let has_url = body.url.is_some();
        let kept_url = stored.as_ref().filter(|_| body.keep_credentials.is_some());
        let kept_url = kept_url.map(|endpoint| endpoint.url.clone());
        let Some(url) = body.url.or(kept_url) else {
            let kept =
                stored.filter(|_| body.credentials.is_none()).map(|endpoint| (endpoint, false));
            let detail = "url is required for a new notifier, and together with credentials";
            return kept.ok_or_else(|| Error::field(code::INVALID_SETTINGS, "/url", detail));
        };
        let given = webhook(url.expose().trim());
        let mut credentials = body.credentials.map(sink_credentials);
        let checked = checked_settings(
            &self.sink_settings,
            call,
            chain_name(owner),
            given,
            SinkOptions::default(),
            None,
            &mut credentials,
        );
        let destination =
            checked.map_err(|error| Error { pointer: Some("/url".to_owned()), ..error })?;
        let Target::Webhook(WebhookSink { url, .. }) = &destination.target else {
            return Err(Error::internal("a webhook was normalized to another type"));
        };
        if let Some(names) = &body.keep_credentials {
            let old = stored.as_ref().map(|old| old.credentials.clone()).unwrap_or_default();
            let old_url = stored.as_ref().map_or(url.as_str(), |old| old.url.expose());
            let before = Settings::from(webhook(old_url));
            let kept = StoredCredentials { credentials: &old, settings: &before };
            let merged = kept.keep(names, credentials, &destination)?;
            // The URL is a secret too, and another CA could vouch for another server.
            if !has_url && merged.ca != old.ca {
                let detail = "the update changes the CA: provide url again";
                return Err(Error::field("credentials_required", "/url", detail));
            }
            credentials = Some(merged);
        }
        // Otherwise only the signing secret is kept, so that a new address never receives the previous one's token.
        let secrets =
            stored.map(|endpoint| endpoint.credentials.signing_secrets).unwrap_or_default();
        let (credentials, generated) = complete(credentials, secrets, &destination)?;
        let endpoint = Endpoint {
            url: SecretText::new(url.as_str()),
            credentials: credentials.unwrap_or_default(),
        };
        Ok((endpoint, generated.is_some()))
    }

    /// Returns a notifier's URL and credentials, with their version.
    async fn decrypt(
        &self,
        snapshot: Snapshot,
        owner: Option<&OrgId>,
        name: &str,
    ) -> Result<Option<(Endpoint, u64)>, Error> {
        let Some(sealed) = query::notifier_secret(snapshot.reader(), owner, name)? else {
            return Ok(None);
        };
        let record = keys::notifier_record(name);
        let domain = seal_domain(&snapshot)?;
        drop(snapshot);
        let opened = self
            .keyring
            .open(&binding(domain, owner, &record, sealed.record_version), &sealed.envelope)
            .await?;
        // The parser's message could quote the secret.
        let endpoint = serde_json::from_slice(&opened)
            .map_err(|_| Error::internal("a notifier's secret is malformed"))?;
        Ok(Some((endpoint, sealed.record_version)))
    }

    async fn open(
        &self,
        snapshot: Snapshot,
        notifier: &Notifier,
    ) -> Result<Arc<dyn Destination>, Error> {
        let owner = notifier.org_id.as_ref();
        let stored = self.decrypt(snapshot, owner, &notifier.name).await?;
        let (endpoint, _) = stored.ok_or_else(|| Error::not_found("notifier", &notifier.name))?;
        let org = OrgId::from_trusted(chain_name(owner));
        let context = OpenContext::standalone(&org, &endpoint.credentials, &self.sink_settings);
        let opened = Settings::from(webhook(endpoint.url.expose())).open(&context);
        opened.map_err(|invalid| Error::field(code::INVALID_SETTINGS, "/url", invalid.why))
    }
}

fn webhook(url: &str) -> SinkType {
    SinkType::Webhook(WebhookSink {
        url: url.to_owned(),
        format: None,
        batch_max: None,
        requests_max: None,
    })
}

fn binding<'b>(
    seal_domain: [u8; 16],
    owner: Option<&'b OrgId>,
    record: &'b str,
    version: u64,
) -> Binding<'b> {
    Binding {
        seal_domain,
        org: owner.map_or("", OrgId::as_str),
        kind: SecretKind::ForwardingCredentials,
        record,
        version,
    }
}

/// Authorizes the first operation on an organization, or the second on the platform.
fn authorized_owner(
    call: &Call,
    org: Option<&str>,
    [of_org, of_platform]: [Operation; 2],
) -> Result<Option<OrgId>, Error> {
    match org {
        Some(org) => authorize(&call.caller, of_org, Resource::Organization(org))?,
        None => authorize(&call.caller, of_platform, Resource::Platform)?,
    }
    org.map(org_id).transpose()
}

fn owner_to_change(call: &Call, org: Option<&str>) -> Result<Option<OrgId>, Error> {
    authorized_owner(call, org, [Operation::UpdateOrganization, Operation::UpdateSettings])
}

fn existing(snapshot: &Snapshot, owner: Option<&OrgId>, name: &str) -> Result<Notifier, Error> {
    query::notifier(snapshot.reader(), owner, name)?
        .ok_or_else(|| Error::not_found("notifier", name))
}

fn parse_name(text: &str) -> Result<String, Error> {
    let name = text.trim().to_ascii_lowercase();
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    if (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_allowed) {
        return Ok(name);
    }
    let detail =
        format!("a notifier's name must be 1 to {NAME_BYTES_MAX} letters, digits, '-' and '_'");
    Err(Error::field(code::INVALID_SETTINGS, "/name", detail))
}

fn settings_of(body: &NotifierBody) -> Result<NotifierSettings, Error> {
    let reject = |field: &str, rule: &str| {
        Err(Error::field(
            code::INVALID_SETTINGS,
            &format!("/{field}"),
            format!("{field} must be {rule}"),
        ))
    };
    let mut settings = NotifierSettings::default();
    settings.format =
        match body.format.as_deref().unwrap_or("json").trim().to_ascii_lowercase().as_str() {
            "json" => NotifierFormat::Json,
            "slack" | "mattermost" => NotifierFormat::Slack,
            _ => return reject("format", "'json' or 'slack'"),
        };
    settings.delay_ms = body.delay_ms.unwrap_or(DELAY_MS_DEFAULT);
    settings.heartbeat_interval_ms = body.heartbeat_interval_ms.filter(|ms| *ms > 0);
    let selector = body.selector.as_deref().map(str::trim).filter(|text| !text.is_empty());
    selector.map(selectors::standing).transpose()?;
    settings.selector = selector.map(str::to_owned);
    if settings.delay_ms > DELAY_MS_MAX {
        return reject("delay_ms", &format!("at most {DELAY_MS_MAX}"));
    }
    if settings.heartbeat_interval_ms.is_some_and(|ms| ms < HEARTBEAT_INTERVAL_MS_MIN) {
        return reject("heartbeat_interval_ms", &format!("at least {HEARTBEAT_INTERVAL_MS_MIN}"));
    }
    Ok(settings)
}

fn view(notifier: Notifier) -> NotifierView {
    let mut view = NotifierView::default();
    let settings = notifier.settings;
    view.name = notifier.name;
    view.origin = settings.origin;
    view.format = settings.format.word().to_owned();
    view.delay_ms = settings.delay_ms;
    view.heartbeat_interval_ms = settings.heartbeat_interval_ms;
    view.selector = settings.selector;
    view.open_problems = notifier.open.len() as u64;
    view.revision = notifier.revision;
    view.delivered_at = notifier.delivered_at;
    view.failure = notifier.failure;
    view
}
