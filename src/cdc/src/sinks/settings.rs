//! A sink's type together with its options, which add to the type's rules. Both are stored as one JSON object.

use std::collections::BTreeSet;
use std::sync::Arc;

use peat_gateway_api_types::{Partitioning, SaslMechanism, SinkOptions, SinkRoute};
use peat_gateway_crypto::tls;
use peat_gateway_state::query::proxied_sinks_from;
use peat_gateway_state::record::{Payload, Sink, SinkKind};
use peat_gateway_state::version_gates::{COVERAGE_FROM, DELETION_REASONS_FROM, SINK_ROUTES_FROM};
use peat_gateway_state::{ReadError, Reader};
use serde_json::json;

use super::credentials::SinkCredentials;
use super::{
    Destination, Invalid, Kind, NodeSettings, OpenContext, Server, SinkType, file, kafka, masking,
    missing_feature, nats, postgres, redis, server_url,
};

/// Everything that describes a sink's destination, apart from its credentials.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Settings {
    /// The type and its settings.
    pub sink_type: SinkType,
    /// The further settings.
    pub options: SinkOptions,
}

impl Settings {
    /// Combines a type with options.
    pub fn new(sink_type: SinkType, mut options: SinkOptions) -> Self {
        options.normalize();
        Self { sink_type, options }
    }

    /// Parses a stored form.
    ///
    /// # Errors
    /// This build doesn't understand the settings.
    pub fn read(stored: &SinkKind) -> Result<Self, Invalid> {
        let options = SinkOptions::read(stored).map_err(|error| {
            Invalid::new("", format!("could not read the sink's options: {error}"))
        })?;
        Ok(Self { sink_type: SinkType::read(stored)?, options })
    }

    /// Returns the stored form, which is that of the type alone if there are no options.
    pub fn stored(&self) -> SinkKind {
        if self.options == SinkOptions::default() {
            return self.sink_type.stored();
        }
        let kind = self.sink_type.name().to_owned();
        let mut settings = json!(self.sink_type)[&kind].take();
        settings[SinkOptions::STORED_KEY] = json!(self.options);
        SinkKind::Described { kind, settings: settings.to_string(), version: self.version() }
    }

    /// Validates the options, and applies the outbound policy to the servers that they name. Each error's field is
    /// relative to `options`.
    ///
    /// # Errors
    /// An option is invalid, or doesn't apply to the sink's type.
    pub fn check_options(&self, node: &NodeSettings, org: &str) -> Result<(), Invalid> {
        if let Some((field, known)) = self.options.unknown_value() {
            return Err(Invalid::of(field, &format!("must be {known}")));
        }
        let SinkOptions { kafka, nats, file, s3, .. } = &self.options;
        let only_for = |field, kind: &str| {
            Err(Invalid::of(field, &format!("applies only to a {kind} sink; remove it")))
        };
        if kafka.is_some() && !matches!(self.sink_type, SinkType::Kafka(_)) {
            return only_for("kafka", "Kafka");
        }
        if nats.is_some() && !matches!(self.sink_type, SinkType::Nats(_)) {
            return only_for("nats", "Nats");
        }
        let is_file = matches!(self.sink_type, SinkType::File(_));
        if file.is_some() && !is_file {
            return only_for("file", "File");
        }
        if s3.is_some() && !is_file {
            return only_for("s3", "File");
        }
        if self.options.aws_node_identity && !self.signs_for_aws() {
            return Err(Invalid::of("aws_node_identity", "requires s3 or kafka.msk_iam_region"));
        }
        if self.options.route.is_some() && self.http_server().is_none() {
            return Err(Invalid::of("route", "requires s3 or kafka.oauth_token_url"));
        }
        if self.options.partition_by.is_some() && !file::is_partitioned(&self.options) {
            return Err(Invalid::of("partition_by", "requires s3 or file.partitioned"));
        }
        match &self.sink_type {
            SinkType::Kafka(sink) => {
                kafka.iter().try_for_each(|options| kafka::check_options(sink, options))?
            }
            SinkType::Nats(_) => nats.iter().try_for_each(nats::check_options)?,
            SinkType::File(sink) => file::check_options(sink, &self.options)?,
            SinkType::Webhook(_) | SinkType::Redis(_) | SinkType::Postgres(_) => {}
        }
        let server = self.http_server().and_then(|url| server_url::server(&url, 0));
        let checked =
            server.map_or(Ok(()), |(host, port)| node.server_guard(org).check(&host, port));
        checked.map_err(|denied| Invalid::new("", denied.to_string()))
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
        let sends_token = self.token_url().is_some();
        match &mut self.sink_type {
            SinkType::Postgres(sink) if postgres::lacks_ssl_mode(sink) => {
                sink.url = sink.url_with_verified_tls();
            }
            SinkType::Kafka(sink)
                if sink.tls.is_none()
                    && (sends_token || sink.sasl == Some(SaslMechanism::Plain)) =>
            {
                let why = "is required, because SASL PLAIN and OAuth send a credential as it is; add --tls, or \
                           --tls=false to send it in plaintext";
                return Err(Invalid::of("tls", why));
            }
            _ => {}
        }
        Ok(())
    }

    /// Builds the destination without connecting.
    ///
    /// # Errors
    /// As for [`SinkType::open`].
    pub fn open(&self, context: &OpenContext<'_>) -> Result<Arc<dyn Destination>, Invalid> {
        tls::install_provider();
        let destination = match &self.sink_type {
            #[cfg(feature = "kafka")]
            SinkType::Kafka(sink) => kafka::open(sink, &self.options, context),
            #[cfg(feature = "nats")]
            SinkType::Nats(sink) => {
                nats::open(sink, self.options.nats.clone().unwrap_or_default(), context)
            }
            SinkType::File(sink) => file::open(sink, &self.options, context),
            other => other.client().map_err(missing_feature)?.open(context),
        }?;
        let url = self.token_url().and_then(|url| url.parse().ok());
        Ok(masking::masked(destination, context.credentials.with_secrets_in(url.as_ref())))
    }

    /// Whether these settings send credentials only to servers that received them under the `old` settings.
    pub fn uses_only_servers_of(&self, old: &Self) -> bool {
        self.sink_type.name() == old.sink_type.name() && self.servers().is_subset(&old.servers())
    }

    /// Names the topic, table, stream or folder that the sink fills. It omits the server if the sink notices by itself
    /// that another server lacks its data. Its fingerprint is stored, so the text must not change between releases.
    pub fn place(&self) -> String {
        let place = match (&self.sink_type, &self.options) {
            (SinkType::Kafka(sink), _) => format!("{} {}", sink.topic, sink.needs_state_payload()),
            (SinkType::Nats(sink), _) => sink.subject_prefix.clone(),
            (SinkType::Redis(sink), _) => sink.stream.clone(),
            (SinkType::Postgres(sink), _) => sink.schema.clone(),
            (SinkType::Webhook(sink), _) => {
                sink.url.split('?').next().unwrap_or_default().to_owned()
            }
            (SinkType::File(sink), SinkOptions { s3: Some(s3), .. }) => {
                format!("{} {}/{}", s3.endpoint.as_deref().unwrap_or_default(), s3.url, sink.name)
            }
            (SinkType::File(sink), options) => {
                format!(
                    "{} {}",
                    sink.name,
                    options.file.as_ref().is_some_and(|file| file.partitioned)
                )
            }
        };
        place + if self.options.partition_by == Some(Partitioning::Date) { " date" } else { "" }
    }

    /// Names everything that decides whether a deletion lands on a document's earlier events: the servers, the
    /// [place](Self::place) on them, and the format of the keys. Its fingerprint is stored too.
    pub(crate) fn location(&self, payload: Payload) -> String {
        let detail = match &self.sink_type {
            SinkType::Kafka(sink) => {
                let omits_schema = self.options.kafka.as_ref().is_some_and(|own| own.omit_schema);
                format!(
                    "{} {}",
                    payload == Payload::State,
                    omits_schema && sink.needs_state_payload()
                )
            }
            SinkType::Postgres(sink) => postgres::database(sink),
            SinkType::Redis(sink) => redis::database(sink).unwrap_or(0).to_string(),
            SinkType::Nats(_) | SinkType::Webhook(_) | SinkType::File(_) => String::new(),
        };
        let hosts: BTreeSet<Server> = self.hosts().into_iter().collect();
        json!([hosts, self.place(), detail]).to_string()
    }

    /// Whether the deletion of an erased document removes its content from the destination.
    pub(crate) fn removes_content(&self, payload: Payload) -> bool {
        match self.sink_type {
            SinkType::Postgres(_) => true,
            // Only this payload has Kafka's tombstones.
            SinkType::Kafka(_) => payload == Payload::State,
            SinkType::Nats(_) | SinkType::Redis(_) | SinkType::Webhook(_) | SinkType::File(_) => {
                false
            }
        }
    }

    fn signs_for_aws(&self) -> bool {
        self.options.s3.is_some() || self.msk_region().is_some()
    }

    fn msk_region(&self) -> Option<&String> {
        self.options.kafka.as_ref()?.msk_iam_region.as_ref()
    }

    fn token_url(&self) -> Option<&String> {
        self.options.kafka.as_ref()?.oauth_token_url.as_ref()
    }

    /// Returns the URL of the HTTP server that the options name.
    pub(crate) fn http_server(&self) -> Option<String> {
        self.options.s3.as_ref().map(file::endpoint).or_else(|| self.token_url().cloned())
    }

    /// Makes a stored sink that names no route keep the one that it had when it was created.
    ///
    /// # Errors
    /// The state can't be read.
    pub fn keep_route(&mut self, view: &dyn Reader, sink: &Sink) -> Result<(), ReadError> {
        if sink.created_at < proxied_sinks_from(view)? {
            self.options.route.get_or_insert(SinkRoute::Direct);
        }
        Ok(())
    }
}

impl Kind for Settings {
    fn version(&self) -> u16 {
        let SinkOptions { route, partition_by, s3, kafka, .. } = &self.options;
        if self.options == SinkOptions::default() {
            self.sink_type.kind().version()
        } else if route.is_some()
            || partition_by.is_some()
            || s3.as_ref().is_some_and(|s3| s3.sse.is_some() || s3.kms_key_id.is_some())
            || kafka.as_ref().is_some_and(|kafka| {
                kafka.oauth_audience.is_some() || !kafka.oauth_extensions.is_empty()
            })
        {
            SINK_ROUTES_FROM
        } else if self.options.deletion_reasons {
            DELETION_REASONS_FROM
        } else {
            COVERAGE_FROM
        }
    }

    fn normalize(&mut self, credentials: &mut Option<SinkCredentials>) {
        self.sink_type.kind_mut().normalize(credentials);
    }

    fn check(&self, node: &NodeSettings) -> Result<(), Invalid> {
        self.sink_type.check(node)
    }

    fn credential_fields(&self) -> &'static [&'static str] {
        match (self.signs_for_aws(), self.options.aws_node_identity) {
            (true, true) => &[],
            (true, false) => &["user", "password", "token"],
            (false, _) => self.sink_type.kind().credential_fields(),
        }
    }

    fn accepts_certificates(&self) -> bool {
        match &self.options.s3 {
            Some(s3) => file::endpoint(s3).starts_with("https:"),
            None => self.msk_region().is_some() || self.sink_type.kind().accepts_certificates(),
        }
    }

    fn check_credentials(&self, credentials: &mut SinkCredentials) -> Result<(), Invalid> {
        let meaning = match (self.signs_for_aws(), self.token_url()) {
            (true, _) if self.options.aws_node_identity => return Ok(()),
            (true, _) => {
                "the access key ID and the secret access key, unless aws_node_identity is set"
            }
            (false, Some(_)) => "the OAuth client ID and secret",
            (false, None) => return self.sink_type.kind().check_credentials(credentials),
        };
        let login = credentials.login()?.map(drop);
        login.ok_or_else(|| Invalid::of("user", &format!("and password are required: {meaning}")))
    }

    fn servers(&self) -> BTreeSet<String> {
        // The method is part of each entry, because the brokers never see a client secret or a secret access key.
        let method = (self.token_url(), self.msk_region(), self.options.aws_node_identity);
        let endpoint = self.options.s3.as_ref().map(|s3| server_url::origin(&file::endpoint(s3)));
        let servers = self.sink_type.kind().servers().into_iter().chain(endpoint);
        servers.map(|server| format!("{server} {method:?}")).collect()
    }

    fn hosts(&self) -> Vec<Server> {
        self.sink_type.kind().hosts()
    }

    fn request(&self) -> String {
        match &self.options.s3 {
            Some(s3) => format!("upload to {}", s3.url),
            None => self.sink_type.kind().request(),
        }
    }
}
