//! Tests of the NATS sink against a real `nats-server`.

use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use async_nats::jetstream;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use peat_gateway_state::ids::{AppId, DocumentKey, Epoch, Hash32};
use peat_gateway_state::record::SinkKind;
use serde_json::json;
use tempfile::TempDir;

use super::subject;
use crate::sinks::credentials::{SecretText, SinkCredentials};
use crate::sinks::{Delivery, Destination, FailureClass, NodeSettings};
use crate::tests::{MemoryJournal, Received, Run, Target, check_contract, eventually, open};

/// A `nats-server` with JetStream on a free port. Its data persists across restarts.
pub(crate) struct Server {
    process: Option<Child>,
    directory: TempDir,
    port: u16,
    arguments: Vec<String>,
}

impl Server {
    pub(crate) async fn start(arguments: &[&str]) -> Self {
        let port = peat_gateway_harness::ports::free();
        let mut server = Self {
            process: None,
            directory: tempfile::tempdir().unwrap(),
            port,
            arguments: arguments.iter().map(|text| (*text).to_owned()).collect(),
        };
        server.restart().await;
        server
    }

    pub(crate) fn url(&self) -> String {
        format!("nats://127.0.0.1:{}", self.port)
    }

    /// Kills the server, simulating a crash.
    pub(crate) fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill().unwrap();
            process.wait().unwrap();
        }
    }

    /// Restarts the server with the same port and data.
    pub(crate) async fn restart(&mut self) {
        self.kill();
        let process = Command::new("nats-server")
            .args(["-js", "-a", "127.0.0.1", "-p", &self.port.to_string()])
            .arg("-sd")
            .arg(self.directory.path())
            .args(&self.arguments)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("these tests need a nats-server: run tests/servers/install");
        self.process = Some(process);
        let port = self.port;
        eventually("nats-server accepts connections", async || {
            let connected = tokio::net::TcpStream::connect(("127.0.0.1", port)).await;
            connected.map(drop).map_err(|error| error.to_string())
        })
        .await;
    }

    pub(crate) async fn context(&self) -> jetstream::Context {
        jetstream::new(async_nats::connect(self.url()).await.unwrap())
    }

    /// Returns all messages in a stream, in order, with their subjects.
    pub(crate) async fn messages(&self, stream: &str) -> Vec<(String, Received)> {
        let Ok(stream) = self.context().await.get_stream(stream).await else {
            return Vec::new();
        };
        let state = &stream.cached_info().state;
        let mut messages = Vec::new();
        for sequence in state.first_sequence.max(1)..=state.last_sequence {
            let message = stream.get_raw_message(sequence).await.unwrap();
            messages.push((message.subject.to_string(), Received::parse(&message.payload)));
        }
        messages
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}

fn open_with_credentials(
    server: &Server,
    credentials: Option<&[u8]>,
) -> Result<Arc<dyn Destination>, String> {
    let sink_type = json!({ "Nats": { "url": server.url(), "subject_prefix": "changes" } });
    open(sink_type, credentials, Epoch(1), &NodeSettings::default())
}

fn destination(server: &Server) -> Arc<dyn Destination> {
    open_with_credentials(server, None).unwrap()
}

const STREAM: &str = "peat-gw-cdc-acme-changes";

impl Target for Server {
    fn destination(&self, _epoch: Epoch) -> Arc<dyn Destination> {
        destination(self)
    }

    fn received(&self) -> BoxFuture<'_, Vec<Received>> {
        async {
            let messages = self.messages(STREAM).await;
            messages.into_iter().map(|(_, received)| received).collect()
        }
        .boxed()
    }
}

fn kind() -> SinkKind {
    SinkKind::Nats { url: String::new(), subject_prefix: "changes".into() }
}

fn documents(count: u64) -> Vec<String> {
    (0..count).map(|n| format!("units:{}", n % 9)).collect()
}

async fn cursor_reaches(journal: &MemoryJournal, sequence: u64) {
    eventually("the cursor moves", async || {
        let cursor = journal.committed();
        if cursor.acknowledged >= sequence { Ok(()) } else { Err(format!("{cursor:?}")) }
    })
    .await;
}

fn delivery(document: &str) -> Delivery {
    Delivery {
        sequence: 1,
        event_id: Hash32([0xab; 32]),
        app: AppId::from_trusted("alpha"),
        document: DocumentKey::from_trusted(document),
        observed_at: 0,
        body: r#"{"event_id":"x","document_id":"y","sequence":1}"#.into(),
        is_dead_letter: false,
        kind: "change",
        unjournaled: None,
        location: Default::default(),
    }
}

#[tokio::test]
async fn nats_sink_honors_the_contract() {
    check_contract("nats", async || Server::start(&[]).await).await;
}

#[tokio::test]
async fn redelivery_after_a_failover_leaves_no_duplicate_in_the_stream() {
    let server = Server::start(&[]).await;
    let journal = Arc::new(MemoryJournal::new());
    let sink = journal.put_sink(kind(), true, 1);
    let last = journal.append(&documents(200));
    let run = Run::start(&journal, &sink, destination(&server));
    cursor_reaches(&journal, last).await;
    run.crash().await;
    // The new leader has only a stale cursor.
    journal.state.lock().unwrap().cursors.clear();
    let run = Run::start(&journal, &sink, destination(&server));
    let last = journal.append(&documents(10));
    journal.put_sink(kind(), true, 1);
    cursor_reaches(&journal, last).await;
    run.stop().await;
    let messages = server.messages(STREAM).await;
    assert_eq!(messages.len() as u64, last, "each event once");
    let receipt = destination(&server).deliver(&[delivery("a:1")]).await.unwrap();
    assert_eq!(receipt.duplicates, 0);
    let receipt = destination(&server).deliver(&[delivery("a:1")]).await.unwrap();
    assert_eq!(receipt.duplicates, 1, "a recognized duplicate counts as a success");
}

#[tokio::test]
async fn killed_and_restarted_server_loses_nothing() {
    let mut server = Server::start(&[]).await;
    let journal = Arc::new(MemoryJournal::new());
    let sink = journal.put_sink(kind(), true, 1);
    let run = Run::start(&journal, &sink, destination(&server));
    let mut last = 0;
    for _ in 0..3 {
        last = journal.append(&documents(400));
        cursor_reaches(&journal, last - 300).await;
        server.kill();
        last = journal.append(&documents(50)).max(last);
        server.restart().await;
    }
    cursor_reaches(&journal, last).await;
    run.stop().await;
    let messages = server.messages(STREAM).await;
    let mut newest = std::collections::BTreeMap::new();
    for (_, received) in &messages {
        let before = newest.insert(received.document.clone(), received.sequence);
        assert!(before < Some(received.sequence), "{received:?} came after {before:?}");
    }
    assert_eq!(messages.len() as u64, last);
}

#[tokio::test]
async fn server_that_is_down_at_start_is_waited_for() {
    let mut server = Server::start(&[]).await;
    server.kill();
    let journal = Arc::new(MemoryJournal::new());
    let sink = journal.put_sink(kind(), true, 1);
    let last = journal.append(&documents(20));
    let destination = destination(&server);
    let failure = destination.deliver(&[delivery("a:1")]).await.unwrap_err();
    assert_eq!(failure.class, FailureClass::Down, "{failure}");
    let run = Run::start(&journal, &sink, destination);
    server.restart().await;
    cursor_reaches(&journal, last).await;
    run.stop().await;
}

#[tokio::test]
async fn stream_is_created_as_documented_and_again_when_it_was_deleted() {
    let server = Server::start(&[]).await;
    let destination = destination(&server);
    let document = "notes:50% of a.b *>";
    destination.deliver(&[delivery(document)]).await.unwrap();
    let context = server.context().await;
    let stream = context.get_stream(STREAM).await.unwrap();
    let config = &stream.cached_info().config;
    assert_eq!(config.subjects, ["acme.changes.>"]);
    assert_eq!(config.storage, jetstream::stream::StorageType::File);
    assert!(config.duplicate_window >= Duration::from_secs(600));
    let subject = &server.messages(STREAM).await[0].0;
    assert_eq!(subject, "acme.changes.alpha.notes:50%25%20of%20a%2Eb%20%2A%3E");
    context.delete_stream(STREAM).await.unwrap();
    let failure = destination.deliver(&[delivery(document)]).await.unwrap_err();
    assert_eq!(failure.class, FailureClass::Down, "{failure}");
    destination.deliver(&[delivery(document)]).await.unwrap();
    assert_eq!(server.messages(STREAM).await.len(), 1);
}

#[tokio::test]
async fn operator_managed_streams_are_used_or_rejected_but_never_modified() {
    let server = Server::start(&[]).await;
    let context = server.context().await;
    let create = async |name: &str, subject: &str| {
        let subjects = vec![subject.to_owned()];
        let name = name.to_owned();
        let config = jetstream::stream::Config { name, subjects, ..Default::default() };
        context.create_stream(config).await.unwrap();
    };
    create(STREAM, "other.>").await;
    let failure = destination(&server).deliver(&[delivery("a:1")]).await.unwrap_err();
    assert_eq!(failure.class, FailureClass::Down);
    assert!(failure.reason.contains("acme.changes.>"), "{failure}");
    let stream = context.get_stream(STREAM).await.unwrap();
    assert_eq!(stream.cached_info().config.subjects, ["other.>"]);
    context.delete_stream(STREAM).await.unwrap();
    create("partial", "acme.changes.alpha.*").await;
    let failure = destination(&server).deliver(&[delivery("a:1")]).await.unwrap_err();
    assert!(failure.reason.contains("partial"), "{failure}");
    context.delete_stream("partial").await.unwrap();
    create("whole", "acme.>").await;
    destination(&server).deliver(&[delivery("a:1")]).await.unwrap();
    assert_eq!(server.messages("whole").await.len(), 1);
}

#[tokio::test]
async fn credentials_authenticate() {
    let server = Server::start(&["--user", "gateway", "--pass", "pa55"]).await;
    let deliver = async |credentials: Option<&str>| {
        let credentials = credentials.map(str::as_bytes);
        let destination = open_with_credentials(&server, credentials).unwrap();
        destination.deliver(&[delivery("a:1")]).await
    };
    let stored = SinkCredentials {
        user: Some(SecretText::new("gateway")),
        password: Some(SecretText::new("pa55")),
        ..SinkCredentials::default()
    };
    deliver(Some(std::str::from_utf8(&stored.encode()).unwrap())).await.unwrap();
    for credentials in [None, Some("{}"), Some(r#"{"user":"gateway","password":"wr0ng"}"#)] {
        let failure = deliver(credentials).await.unwrap_err();
        assert_eq!(failure.class, FailureClass::Down, "{failure}");
        assert!(!failure.reason.contains("wr0ng"), "{failure}");
    }
    for credentials in [r#"{"creds":"s3cret"}"#, r#"{"user":"s3cret"}"#, "s3cret"] {
        let built = open_with_credentials(&server, Some(credentials.as_bytes()));
        let reason = built.err().unwrap();
        assert!(!reason.contains("s3cret"), "{reason}");
    }
}

#[tokio::test]
async fn message_over_the_servers_limit_is_rejected_alone() {
    let server = Server::start(&[]).await;
    let destination = destination(&server);
    let large = Delivery { body: vec![b' '; 2 << 20].into(), ..delivery("a:1") };
    let failure = destination.deliver(&[large]).await.unwrap_err();
    assert_eq!(failure.class, FailureClass::Rejected, "{failure}");
    destination.deliver(&[delivery("a:2")]).await.unwrap();
}

#[test]
fn subject_patterns_cover_the_subjects_they_match() {
    for (pattern, wanted, covers) in [
        ("acme.changes.>", "acme.changes.>", true),
        ("acme.>", "acme.changes.>", true),
        (">", "acme.changes.>", true),
        ("*.changes.>", "acme.changes.>", true),
        ("acme.*.>", "acme.changes.>", true),
        ("acme.changes.*", "acme.changes.>", false),
        ("acme.changes", "acme.changes.>", false),
        ("acme.other.>", "acme.changes.>", false),
        ("acme.changes.a.>", "acme.changes.>", false),
    ] {
        assert_eq!(subject::covers(pattern, wanted), covers, "{pattern}");
    }
    assert_eq!(subject::token("ü\n"), "%C3%BC%0A");
}

/// Starts a server with this configuration, and builds a sink that authenticates as `peat`.
async fn start_with_config(config: &str) -> (Server, Arc<dyn Destination>, TempDir) {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("rules.conf");
    std::fs::write(&file, config).unwrap();
    let server = Server::start(&["-c", file.to_str().unwrap()]).await;
    let credentials = br#"{"user":"peat","password":"peat"}"#;
    let destination = open_with_credentials(&server, Some(credentials)).unwrap();
    (server, destination, directory)
}

#[tokio::test]
async fn user_who_may_only_publish_delivers_into_the_operators_stream() {
    let config = r#"authorization { users: [
        { user: admin, password: admin }
        { user: peat, password: peat, permissions: { publish: ["acme.>"], subscribe: ["_INBOX.>"] } }
        { user: deaf, password: deaf, permissions: { publish: ["acme.>"], subscribe: ["nothing"] } }
    ] }"#;
    let (server, destination, _directory) = start_with_config(config).await;
    let options =
        async_nats::ConnectOptions::with_user_and_password("admin".into(), "admin".into());
    let admin = jetstream::new(options.connect(server.url()).await.unwrap());
    let stream = jetstream::stream::Config {
        name: STREAM.into(),
        subjects: vec!["acme.changes.>".into()],
        ..Default::default()
    };
    admin.create_stream(stream).await.unwrap();
    destination.deliver(&[delivery("units:1")]).await.unwrap();
    let state = admin.get_stream(STREAM).await.unwrap().cached_info().state.clone();
    assert_eq!(state.messages, 1);
    // Without permission to subscribe to replies, delivery fails and the error names the permission.
    let deaf = br#"{"user":"deaf","password":"deaf"}"#;
    let deaf = open_with_credentials(&server, Some(deaf)).unwrap();
    let failure = deaf.deliver(&[delivery("units:1")]).await.unwrap_err();
    assert!(failure.reason.contains("permissions violation"), "{failure}");
    assert!(failure.stored_text().contains("Subscription to"), "{failure}");
}

#[tokio::test]
async fn error_includes_the_create_command_if_the_account_requires_a_stream_size() {
    let config = r#"accounts {
        A { users: [{ user: peat, password: peat }], jetstream: { max_store: 1G, max_bytes_required: true } }
        SYS { users: [{ user: sys, password: sys }] }
    }
    system_account: SYS"#;
    let (_server, destination, _directory) = start_with_config(config).await;
    let failure = destination.deliver(&[delivery("units:1")]).await.unwrap_err();
    assert!(failure.reason.contains("nats stream add peat-gw-cdc-acme-changes"), "{failure}");
}

#[tokio::test]
async fn sinks_with_colliding_default_names_get_separate_streams_with_cloudevents_headers() {
    let server = Server::start(&[]).await;
    let context = server.context().await;
    for prefix in ["a.b", "a-b", "a-b"] {
        let sink_type = json!({ "Nats": { "url": server.url(), "subject_prefix": prefix, "cloudevents": true } });
        open(sink_type, None, Epoch(1), &NodeSettings::default())
            .unwrap()
            .deliver(&[delivery("a:ü 1")])
            .await
            .unwrap();
        let name = context.stream_by_subject(format!("acme.{prefix}.>")).await.unwrap();
        assert_eq!(name == "peat-gw-cdc-acme-a-b", prefix == "a.b", "{name}");
        let message = context.get_stream(name).await.unwrap().get_raw_message(1).await.unwrap();
        assert_eq!(message.headers.get("ce-subject").unwrap().as_str(), "a:%C3%BC%201");
    }
}
