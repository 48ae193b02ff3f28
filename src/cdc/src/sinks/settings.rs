//! The server's operations on the settings of any sink.

use std::collections::BTreeSet;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use peat_gateway_api_types::{
    FileTarget, KafkaTarget, Partitioning, S3Target, SaslMechanism, SinkOptions, SinkRoute,
    SinkSettings, SinkType,
};
use peat_gateway_crypto::tls;
use peat_gateway_state::query::proxied_sinks_from;
use peat_gateway_state::record::{Payload, Sink};
use peat_gateway_state::{ReadError, Reader};
use serde_json::json;

use super::{
    Destination, Invalid, NodeSettings, OpenContext, Server, Target, file, have_common_server,
    kafka, masking, nats, postgres, redis, s3, server_url,
};

/// A sink's settings, with the operations that need the server's code.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings(pub(super) SinkSettings);

impl Deref for Settings {
    type Target = SinkSettings;

    fn deref(&self) -> &SinkSettings {
        &self.0
    }
}

impl DerefMut for Settings {
    fn deref_mut(&mut self) -> &mut SinkSettings {
        &mut self.0
    }
}

impl From<SinkType> for Settings {
    fn from(sink_type: SinkType) -> Self {
        Self(sink_type.into())
    }
}

impl Settings {
    /// Parses the two parts of a request.
    ///
    /// # Errors
    /// An option doesn't apply to the type. The error's field is relative to `options`.
    pub fn new(sink_type: SinkType, options: SinkOptions) -> Result<Self, Invalid> {
        let settings = SinkSettings::new(sink_type, options);
        settings.map(Self).map_err(|invalid| Invalid::of(invalid.field, invalid.why))
    }

    /// Validates what the API has in `sink_type` without connecting, and applies the outbound policy as far as that is
    /// possible without resolving names. Connections check the rest.
    ///
    /// # Errors
    /// A setting is invalid, the organization may not reach a server, or this build lacks the kind's feature.
    pub fn check(&self, node: &NodeSettings, org: &str) -> Result<(), Invalid> {
        self.client()?;
        self.kind().check(node)?;
        let field = if matches!(self.target, Target::Kafka(_)) { "brokers" } else { "url" };
        let guard = node.server_guard(org);
        let checked =
            self.kind().hosts().into_iter().try_for_each(|(host, port)| guard.check(&host, port));
        checked.map_err(|denied| Invalid::new(field, denied.to_string()))
    }

    /// Like [`Settings::check`], for what the API has in `options`. Each error's field is relative to those.
    ///
    /// # Errors
    /// An option is invalid, or the organization may not reach a server.
    pub fn check_options(&self, node: &NodeSettings, org: &str) -> Result<(), Invalid> {
        match &self.target {
            Target::Kafka(target) => kafka::check_options(&target.sink, &target.options)?,
            Target::Nats(target) => nats::check_options(&target.options)?,
            Target::File(target) => file::check_options(target)?,
            Target::S3(target) => s3::check_options(target)?,
            Target::Webhook(_) | Target::Redis(_) | Target::Postgres(_) | Target::Mqtt(_) => {}
        }
        let server = self.http_server().and_then(|url| server_url::server(&url, 0));
        let checked =
            server.map_or(Ok(()), |(host, port)| node.server_guard(org).check(&host, port));
        checked.map_err(|denied| Invalid::new("", denied.to_string()))
    }

    /// Whether the outbound list names every server of this sink for this organization in particular. The nodes' disks
    /// and the platform's default brokers are never named.
    pub fn is_named_for(&self, node: &NodeSettings, org: &str) -> bool {
        let mut servers = self.kind().hosts();
        if servers.is_empty() && !matches!(self.target, Target::S3(_)) {
            return false;
        }
        if let Some(url) = self.http_server() {
            let Some(server) = server_url::server(&url, 0) else { return false };
            servers.push(server);
        }
        let policy = node.outbound.get();
        servers.iter().all(|(host, port)| policy.names(org, host, *port))
    }

    /// Keeps a connection from being in plaintext only because its settings say nothing about TLS. Those of the `stored`
    /// destination stay as they are.
    ///
    /// # Errors
    /// A Kafka sink would send its credential as it is.
    pub fn secure_by_default(&mut self, stored: Option<&Self>) -> Result<(), Invalid> {
        if stored.is_some_and(|stored| self.uses_only_servers_of(stored)) {
            return Ok(());
        }
        match &mut self.target {
            Target::Postgres(sink) if postgres::lacks_ssl_mode(sink) => {
                sink.url = sink.url_with_verified_tls();
            }
            Target::Kafka(KafkaTarget { sink, options, .. })
                if sink.tls.is_none()
                    && (options.oauth_token_url.is_some()
                        || sink.sasl == Some(SaslMechanism::Plain)) =>
            {
                let why = "is required, because SASL PLAIN and OAuth send a credential as it is; add --tls, or \
                           --tls=false to send it in plaintext";
                return Err(Invalid::of("tls", why));
            }
            _ => {}
        }
        Ok(())
    }

    /// Prepares the type in an update of these settings that has no password, so that a stored user isn't taken for one.
    pub fn keep_user(&self, mut given: SinkType) -> SinkType {
        if let SinkType::Redis(new) = &mut given
            && let Target::Redis(stored) = &self.target
        {
            redis::keep_user(new, stored);
        }
        given
    }

    /// Builds the destination without connecting, because the server may be down at startup.
    ///
    /// # Errors
    /// The settings or credentials are invalid, or this build lacks the kind's feature.
    pub fn open(&self, context: &OpenContext<'_>) -> Result<Arc<dyn Destination>, Invalid> {
        // Some client libraries use the process-wide crypto provider. It may already be installed.
        tls::install_provider();
        let destination = self.client()?.open(context)?;
        let url = self.http_server().and_then(|url| url.parse().ok());
        Ok(masking::masked(destination, context.credentials.with_secrets_in(url.as_ref())))
    }

    /// Whether these settings send credentials only to servers that received them under the `old` settings.
    pub fn uses_only_servers_of(&self, old: &Self) -> bool {
        self.sink_type().name() == old.sink_type().name()
            && self.kind().servers().is_subset(&old.kind().servers())
    }

    /// Names the topic, table, stream or folder that the sink fills. It omits the server if the sink notices by itself
    /// that another server lacks its data. Its fingerprint is stored, so the text must not change between releases.
    pub fn place(&self) -> String {
        let suffix = |by: &Option<_>| if *by == Some(Partitioning::Date) { " date" } else { "" };
        match &self.target {
            Target::Kafka(KafkaTarget { sink, .. }) => {
                format!("{} {}", sink.topic, sink.needs_state_payload())
            }
            Target::Nats(target) => target.sink.subject_prefix.clone(),
            Target::Redis(sink) => sink.stream.clone(),
            Target::Postgres(sink) => sink.schema.clone(),
            Target::Mqtt(sink) => format!("{} {}", sink.topic, sink.retain),
            Target::Webhook(sink) => sink.url.split('?').next().unwrap_or_default().to_owned(),
            Target::S3(S3Target { sink, bucket, partition_by, .. }) => {
                let endpoint = bucket.endpoint.as_deref().unwrap_or_default();
                format!("{endpoint} {}/{}{}", bucket.url, sink.name, suffix(partition_by))
            }
            Target::File(FileTarget { sink, options, partition_by }) => {
                format!("{} {}{}", sink.name, options.partitioned, suffix(partition_by))
            }
        }
    }

    /// Names everything that decides whether a deletion lands on a document's earlier events: the servers, the
    /// [place](Self::place) on them, and the format of the keys. Its fingerprint is stored too.
    pub(crate) fn location(&self, payload: Payload) -> String {
        let detail = match &self.target {
            Target::Kafka(KafkaTarget { sink, options, .. }) => {
                let omits_schema = options.omit_schema && sink.needs_state_payload();
                format!("{} {omits_schema}", payload == Payload::State)
            }
            _ => self.database(),
        };
        let hosts: BTreeSet<Server> = self.kind().hosts().into_iter().collect();
        json!([hosts, self.place(), detail]).to_string()
    }

    /// Names the database on the servers that has the [place](Self::place); empty if they have none.
    fn database(&self) -> String {
        match &self.target {
            Target::Postgres(sink) => postgres::database(sink),
            Target::Redis(sink) => redis::database(sink).unwrap_or(0).to_string(),
            Target::Kafka(_)
            | Target::Nats(_)
            | Target::Webhook(_)
            | Target::File(_)
            | Target::S3(_)
            | Target::Mqtt(_) => String::new(),
        }
    }

    /// Whether two sinks may fill the same table, topic or stream. The platform's default servers count as any.
    pub(crate) async fn may_share_destination(&self, other: &Self) -> bool {
        let is_same_place = self.sink_type().name() == other.sink_type().name()
            && self.place() == other.place()
            && self.database() == other.database();
        let ours: BTreeSet<Server> = self.kind().hosts().into_iter().collect();
        let theirs: BTreeSet<Server> = other.kind().hosts().into_iter().collect();
        is_same_place
            && (ours.is_empty() || theirs.is_empty() || have_common_server(&ours, &theirs).await)
    }

    /// Whether the deletion of an erased document removes its content from the destination.
    pub(crate) fn removes_content(&self, payload: Payload) -> bool {
        match &self.target {
            Target::Postgres(_) => true,
            Target::Mqtt(sink) => sink.retain,
            // Only this payload has Kafka's tombstones.
            Target::Kafka(_) => payload == Payload::State,
            Target::Nats(_)
            | Target::Redis(_)
            | Target::Webhook(_)
            | Target::File(_)
            | Target::S3(_) => false,
        }
    }

    /// Whether the destination receives whole documents with any payload, so that it needs no earlier patches.
    pub fn writes_documents(&self) -> bool {
        match self.target {
            Target::Postgres(_) => true,
            Target::Nats(_)
            | Target::Webhook(_)
            | Target::File(_)
            | Target::S3(_)
            | Target::Kafka(_)
            | Target::Redis(_)
            | Target::Mqtt(_) => false,
        }
    }

    /// Returns the URL of the bucket's server, or of the issuer of tokens.
    pub(crate) fn http_server(&self) -> Option<String> {
        match &self.target {
            Target::S3(target) => Some(s3::endpoint(&target.bucket)),
            Target::Kafka(target) => target.options.oauth_token_url.clone(),
            Target::Nats(_)
            | Target::Webhook(_)
            | Target::File(_)
            | Target::Redis(_)
            | Target::Postgres(_)
            | Target::Mqtt(_) => None,
        }
    }

    /// Makes a stored sink that names no route keep the one that it had when it was created.
    ///
    /// # Errors
    /// The state can't be read.
    pub fn keep_route(&mut self, view: &dyn Reader, sink: &Sink) -> Result<(), ReadError> {
        if let Target::S3(S3Target { access, .. }) | Target::Kafka(KafkaTarget { access, .. }) =
            &mut self.target
            && sink.created_at < proxied_sinks_from(view)?
        {
            access.route.get_or_insert(SinkRoute::Direct);
        }
        Ok(())
    }
}
