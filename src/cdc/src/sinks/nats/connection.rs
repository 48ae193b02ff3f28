//! The connection to a NATS server, the setup of its stream, and the check for lost messages.

use std::fmt::Display;
use std::future::Future;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_nats::connection::State;
use async_nats::header::NATS_MESSAGE_ID;
use async_nats::jetstream::ErrorCode;
use async_nats::jetstream::context::{
    Context, ContextBuilder, CreateStreamErrorKind, GetStreamErrorKind,
};
use async_nats::jetstream::stream::{Config, RetentionPolicy, StorageType, Stream};
use async_nats::{Client, Event, ServerError};
use tokio::sync::watch;

use super::checkpoint::{Mark, Tracker};
use super::dial::{self, Dialer};
use super::target::{ACK_TIMEOUT, LANES, Target};
use super::{errors, subject};
use crate::sinks::Failure;
use crate::sinks::credentials::SinkCredentials;

/// The description of the streams that a gateway creates.
const DESCRIPTION: &str = "Document changes of Peat meshes";
/// Deduplication window of streams that the gateway creates. It covers a failover with a long outage.
const DUPLICATE_WINDOW: Duration = Duration::from_secs(10 * 60);
/// The deduplication window that NATS gives a stream, unless a limit lowers it.
const DEFAULT_DUPLICATE_WINDOW: Duration = Duration::from_secs(2 * 60);

/// The prefix of the server's message about a denied operation, in lowercase.
const DENIAL: &str = "permissions violation";
/// Maximum number of distinct permission violations recorded per connection.
const DENIALS_MAX: usize = 16;
/// Part of the subject of requests for a stream's configuration and state. `$JS.` and any domain precede it.
pub(super) const STREAM_INFO: &str = "API.STREAM.INFO";
/// Part of the subject of requests for a stored message.
pub(super) const MESSAGE_GET: &str = "API.STREAM.MSG.GET";
/// The value of `prepared_for` that matches no connection.
const UNPREPARED: u64 = u64::MAX;

/// An open connection. The client reconnects automatically for as long as this value exists.
pub(super) struct Connection {
    pub(super) client: Client,
    /// The context for JetStream API calls.
    pub(super) context: Context,
    /// The context for events, whose timeout is up to the [pipeline](super::pipeline).
    pub(super) publisher: Context,
    /// Counts lost connections.
    disconnects: watch::Receiver<u64>,
    /// Permission violations reported by the server. They arrive asynchronously, and the denied request never
    /// gets a response.
    denied: watch::Receiver<Vec<String>>,
    /// The value of `disconnects` when the stream last passed its checks.
    prepared_for: AtomicU64,
}

impl Connection {
    /// Connects to the server. The stream is verified separately, by [`Connection::prepare`].
    ///
    /// # Errors
    /// The credentials are invalid, or no server accepts the connection.
    pub(super) async fn open(
        target: &Target,
        credentials: &SinkCredentials,
    ) -> Result<Self, Failure> {
        let mut dialer = Dialer::new(credentials).map_err(|invalid| Failure::down(invalid.why))?;
        if target.ignores_discovered {
            dialer.options = dialer.options.ignore_discovered_servers();
        }
        let name = format!("peat-gateway {}", target.org);
        Self::connect(&target.url, &name, target.options.domain.as_deref(), dialer).await
    }

    /// Connects to one of the comma-separated servers in `url`.
    pub(super) async fn connect(
        url: &str,
        name: &str,
        domain: Option<&str>,
        mut dialer: Dialer,
    ) -> Result<Self, Failure> {
        let (disconnect_sender, disconnects) = watch::channel(0);
        let (deny, denied) = watch::channel(Vec::new());
        dialer.options = dialer.options.name(name).event_callback(move |event| {
            match &event {
                Event::Disconnected | Event::Closed => {
                    disconnect_sender.send_modify(|count| *count += 1);
                }
                // The server's permissions may have changed since the last connection.
                Event::Connected => deny.send_modify(Vec::clear),
                Event::ServerError(ServerError::Other(message))
                    if message.to_lowercase().contains(DENIAL) =>
                {
                    deny.send_modify(|denied| {
                        if denied.len() < DENIALS_MAX && !denied.contains(message) {
                            denied.push(message.clone());
                        }
                    });
                }
                _ => {}
            }
            let event = match &event {
                Event::ServerError(error) => errors::summary(error),
                other => other.to_string(),
            };
            tracing::debug!(event, "NATS connection");
            std::future::ready(())
        });
        let client = dialer.connect(url).await.map_err(|error| {
            let mut failure = errors::failure("connect", &error);
            if dial::is_silence(&error) {
                failure.reason +=
                    "; check the address, and use tls:// if the server has handshake_first";
            }
            failure
        })?;
        let api = domain.map_or_else(|| "$JS.API".to_owned(), |domain| format!("$JS.{domain}.API"));
        let context = ContextBuilder::new()
            .api_prefix(api)
            .timeout(ACK_TIMEOUT)
            .max_ack_inflight(4 * LANES)
            .backpressure_on_inflight(true)
            .build(client.clone());
        let mut publisher = context.clone();
        publisher.set_timeout(Duration::MAX);
        Ok(Self {
            client,
            context,
            publisher,
            disconnects,
            denied,
            prepared_for: AtomicU64::new(UNPREPARED),
        })
    }

    /// Whether the client is connected to a server.
    pub(super) fn is_connected(&self) -> bool {
        self.client.connection_state() == State::Connected
    }

    /// Returns a future that resolves the next time the connection is lost.
    pub(super) fn lost(&self) -> impl Future<Output = ()> + use<> {
        let mut disconnects = self.disconnects.clone();
        disconnects.mark_unchanged();
        async move {
            if disconnects.changed().await.is_err() {
                // The client and its callback were dropped, so no acknowledgment can arrive.
                tracing::debug!("the NATS client stopped");
            }
        }
    }

    /// Returns the reported permission violations as a suffix for an error message; empty if there are none.
    pub(super) fn permission_errors(&self) -> String {
        match self.denied.borrow().join(", ") {
            message if message.is_empty() => message,
            message => format!("; the server reported: {message}"),
        }
    }

    /// Builds the failure for a request. A denied one only times out, so this adds the reported violations.
    pub(super) fn failure(&self, attempted: &str, error: impl Display) -> Failure {
        errors::failure(attempted, format_args!("{error}{}", self.permission_errors()))
    }

    /// Runs a request whose subject contains `subject`. Returns `None` if the user may not publish to it, and then
    /// doesn't repeat the request on this connection.
    pub(super) async fn if_permitted<T>(
        &self,
        subject: &str,
        request: impl Future<Output = T>,
    ) -> Option<T> {
        let mut denied = self.denied.clone();
        let denial = async move {
            let is_named = |denied: &Vec<String>| denied.iter().any(|line| line.contains(subject));
            if denied.wait_for(is_named).await.is_err() {
                // The client has stopped, which the concurrent request reports.
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            biased;
            () = denial => None,
            response = request => Some(response),
        }
    }

    /// Makes the next [`Connection::prepare`] verify the stream again.
    pub(super) fn invalidate_stream(&self) {
        self.prepared_for.store(UNPREPARED, Ordering::Relaxed);
    }

    /// Fails unless the client is connected.
    pub(super) fn require_connected(&self, target: &Target) -> Result<(), Failure> {
        if self.is_connected() {
            Ok(())
        } else {
            Err(Failure::down(format!("not connected to {}", redact_url(&target.url))))
        }
    }

    /// Checks, once after each reconnection, that nothing was lost and that a stream captures the sink's subjects.
    /// Creates the stream if it is missing.
    ///
    /// # Errors
    /// Describes the problem and its fix. An existing stream is never modified.
    pub(super) async fn prepare(&self, target: &Target, tracker: &Tracker) -> Result<(), Failure> {
        self.require_connected(target)?;
        let disconnects = *self.disconnects.borrow();
        if self.prepared_for.load(Ordering::Relaxed) != disconnects {
            // Several lanes may run these checks concurrently, which is harmless.
            Box::pin(self.check_streams(tracker)).await?;
            Box::pin(self.find_or_create_stream(target)).await?;
            self.prepared_for.store(disconnects, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Checks that the streams still have what they acknowledged, as far as the user may query them. Returns warnings
    /// about their settings.
    pub(super) async fn check_streams(&self, tracker: &Tracker) -> Result<Vec<String>, Failure> {
        let mut warnings = Vec::new();
        // The marks are read first, so every response is at least as recent as they are.
        for (name, mark) in tracker.marks()? {
            let lose = |cause: &str| Err(tracker.lose(&name, mark.sequence, cause));
            let stream = self.context.get_stream(&name);
            let stream = match self.if_permitted(STREAM_INFO, stream).await {
                None => continue,
                Some(Ok(stream)) => stream,
                Some(Err(error)) => match error.kind() {
                    GetStreamErrorKind::JetStream(response)
                        if response.error_code() == ErrorCode::STREAM_NOT_FOUND =>
                    {
                        return lose("no longer exists");
                    }
                    _ => return Err(self.failure(&format!("look up the stream {name}"), &error)),
                },
            };
            let info = stream.cached_info();
            warnings.extend(deduplication_warning(&info.config));
            // Without a leader, the response comes from a replica that may lag.
            if info.cluster.as_ref().is_some_and(|cluster| cluster.leader.is_none()) {
                continue;
            }
            let last = info.state.last_sequence;
            // Such a stream keeps no message, so it has none to lose. NATS 2.9 lowers its sequence in a restart.
            if info.config.retention == RetentionPolicy::Interest && info.state.consumer_count == 0
            {
                tracker.forget(&name);
                continue;
            }
            if last < mark.sequence {
                return lose(&format!("was recreated or restored, and is back at message {last}"));
            }
            let [created, written] = [info.created, info.state.last_timestamp]
                .map(|time| (time.unix_timestamp_nanos() / 1_000_000) as i64);
            // After a stream is edited, some servers report the time of an earlier restart as its creation time. A changed
            // time alone therefore proves nothing.
            let is_new =
                last != mark.sequence && mark.existed_at.is_some_and(|known| created > known);
            match self.has_message(&stream, &mark).await {
                Some(false) => {
                    return lose("was recreated or restored, and now has other messages");
                }
                None if is_new => return lose("was recreated"),
                _ => tracker.confirm(&name, created.max(written)),
            }
        }
        Ok(warnings)
    }

    /// Whether the message at the mark's sequence is the acknowledged one. `None` if it has been removed or can't be read.
    async fn has_message(&self, stream: &Stream, mark: &Mark) -> Option<bool> {
        let message = stream.get_raw_message(mark.sequence);
        let message = self.if_permitted(MESSAGE_GET, message).await?.ok()?;
        Some(message.headers.get(NATS_MESSAGE_ID).is_some_and(|id| id.as_str() == mark.id))
    }

    async fn find_or_create_stream(&self, target: &Target) -> Result<(), Failure> {
        let name = subject::stream_name(target);
        let wanted = subject::wildcard(target);
        let Some(found) = self.if_permitted(STREAM_INFO, self.context.get_stream(&name)).await
        else {
            // The operator manages the stream, and this user may only publish. Acks will show whether it exists.
            tracing::info!(
                stream = name,
                "no permission to inspect the stream; publishing without verifying it"
            );
            return Ok(());
        };
        match found {
            Ok(stream) => {
                let subjects = &stream.cached_info().config.subjects;
                if subjects.iter().any(|pattern| subject::covers(pattern, &wanted)) {
                    return Ok(());
                }
                if stream.cached_info().config.description.as_deref() == Some(DESCRIPTION) {
                    // The default name is taken by another organization or prefix.
                    return self
                        .create_stream(target, subject::unique_stream_name(target), wanted)
                        .await;
                }
                Err(Failure::down(format!(
                    "the stream {name} captures the subjects {subjects:?}, not {wanted}; add that subject to \
                     the stream, or change the sink's prefix"
                )))
            }
            Err(error) => match error.kind() {
                GetStreamErrorKind::JetStream(response)
                    if response.error_code() == ErrorCode::STREAM_NOT_FOUND =>
                {
                    self.create_stream(target, name, wanted).await
                }
                _ => {
                    let mut failure = self.failure(&format!("look up the stream {name}"), &error);
                    failure.reason += "; behind a leaf node, set the sink's nats.domain";
                    Err(failure)
                }
            },
        }
    }

    async fn create_stream(
        &self,
        target: &Target,
        name: String,
        wanted: String,
    ) -> Result<(), Failure> {
        let config = Config {
            name: name.clone(),
            subjects: vec![wanted.clone()],
            storage: StorageType::File,
            num_replicas: target.replicas,
            duplicate_window: DUPLICATE_WINDOW,
            max_bytes: target.options.max_bytes.map_or(-1, u64::cast_signed),
            description: Some(DESCRIPTION.into()),
            ..Config::default()
        };
        let mut created = self.context.create_stream(config.clone()).await;
        if let Err(CreateStreamErrorKind::JetStream(response)) =
            created.as_ref().map_err(|error| error.kind())
            && response.error_code() == ErrorCode::STREAM_INVALID_CONFIG
        {
            // The API doesn't reveal the server's limit for the window, but the default stays within it.
            let config = Config { duplicate_window: Duration::ZERO, ..config };
            created = self.context.create_stream(config).await;
        }
        let Err(error) = created else {
            tracing::info!(stream = name, subjects = wanted, "created a JetStream stream");
            return Ok(());
        };
        match error.kind() {
            // An operator-managed stream with a different name already captures these subjects.
            CreateStreamErrorKind::JetStream(response)
                if [ErrorCode::STREAM_SUBJECT_OVERLAP, ErrorCode::STREAM_NAME_EXIST]
                    .contains(&response.error_code()) =>
            {
                self.accept_stream_of_subject(&name, &wanted).await
            }
            CreateStreamErrorKind::JetStream(response)
                if response.error_code() == ErrorCode::STREAM_MAX_BYTES_REQUIRED =>
            {
                Err(Failure::down(format!(
                    "could not create the stream {name}: the account requires a maximum stream size (JetStream error 10113); set the \
                     sink's nats.max_bytes (--max-bytes), or create the stream \
                     yourself: nats stream add {name} --subjects '{wanted}' --storage file --max-bytes 10GB --defaults"
                )))
            }
            _ => Err(self.failure(&format!("create the stream {name}"), &error)),
        }
    }

    /// Accepts an existing stream with a different name if it captures all of the sink's subjects.
    async fn accept_stream_of_subject(&self, name: &str, wanted: &str) -> Result<(), Failure> {
        let found = self.context.stream_by_subject(wanted).await;
        let found = found.map_err(|error| self.failure("find the stream", error))?;
        let stream = self.context.get_stream(&found).await;
        let stream = stream.map_err(|error| self.failure(&format!("look up {found}"), error))?;
        let subjects = &stream.cached_info().config.subjects;
        if subjects.iter().any(|pattern| subject::covers(pattern, wanted)) {
            return Ok(());
        }
        Err(Failure::down(format!(
            "could not create the stream {name}: {found} captures {subjects:?}, which overlaps with \
             {wanted} without covering it; change one of them"
        )))
    }
}

/// Returns a warning if a limit has shortened a stream's deduplication window.
fn deduplication_warning(stream: &Config) -> Option<String> {
    let is_own = stream.description.as_deref() == Some(DESCRIPTION);
    let expected = if is_own { DUPLICATE_WINDOW } else { DEFAULT_DUPLICATE_WINDOW };
    (stream.duplicate_window < expected).then(|| {
        format!(
            "the stream {name} drops duplicates for only {} s, so a longer outage can store an event twice; raise any \
             duplicate_window limit of the server, and run: nats stream edit {name} --dupe-window {}s",
            stream.duplicate_window.as_secs(),
            expected.as_secs(),
            name = stream.name,
        )
    })
}

/// Returns a URL without any credentials, for messages.
fn redact_url(url: &str) -> &str {
    url.rsplit('@').next().unwrap_or(url)
}
