//! What a Kafka sink writes, and how it handles topics and listeners that reject it.

use std::time::{Duration, Instant};

use peat_gateway_mesh::node::MeshNode;
use serde_json::{Value, json};

use super::consumer::{start_devices, wait_content, wait_delivered, write};
use super::kafka_admin::{Operation, allow, create_topic, produce, records, sink_to, verify};
use super::{Fixture, TIMEOUT, random_text, run_in_bursts};
use crate::support::sink_servers::{Kind, Server};
use crate::support::{ports, wait_for};

const BACKLOG_EVENTS: u64 = 600;
/// Half of the time that the backlog takes if each oversized record batch costs a new producer.
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(25);

/// A broker that creates no topics. Its main listener is unrestricted.
struct Broker {
    kafka: Server,
    /// The listener for the user `peat`, to whom ACLs apply.
    restricted: u16,
    /// A listener that advertises a port on which nothing listens.
    misadvertised: u16,
}

async fn start() -> Option<Broker> {
    let kafka = Server::prepare(Kind::Kafka);
    let port = kafka.port;
    let controller = kafka.second_port;
    let [restricted, misadvertised, closed] = [(); 3].map(|()| ports::free());
    let correct = format!("PLAINTEXT://127.0.0.1:{port},USERS://127.0.0.1:{restricted}");
    let settings = format!(
        "listeners={correct},WRONG://127.0.0.1:{misadvertised},CONTROLLER://127.0.0.1:{controller}
         advertised.listeners={correct},WRONG://127.0.0.1:{closed}
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,USERS:SASL_PLAINTEXT,WRONG:PLAINTEXT,CONTROLLER:PLAINTEXT
         sasl.enabled.mechanisms=PLAIN
         listener.name.users.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_peat=\"right\";
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
         super.users=User:ANONYMOUS
         auto.create.topics.enable=false"
    );
    Some(Broker { kafka: kafka.started(&settings).await?, restricted, misadvertised })
}

fn login(fixture: &Fixture, password: &str) -> String {
    let credentials = json!({ "user": "peat", "password": password }).to_string();
    format!("--credentials-file {}", fixture.file("login", &credentials))
}

async fn write_all(fixture: &Fixture, device: &MeshNode, key: &str, versions: &[Value]) {
    for content in versions {
        write(device, key, content);
        wait_content(fixture, "north", &key.replace('/', "%2F"), content).await;
    }
}

#[test]
fn kafka_sinks_write_tables_and_explain_or_work_around_what_the_broker_rejects() {
    run_in_bursts(1, async |fixture| {
        let Some(broker) = start().await else { return };
        let [north] = start_devices(&fixture, "north").await;
        state_is_a_table_that_can_be_verified(&fixture, &broker.kafka, &north).await;
        each_codec_is_used(&fixture, &broker.kafka).await;
        patches_in_a_compacted_topic_cause_a_warning(&fixture, &broker).await;
        offsets_that_stay_unread_cause_a_warning(&fixture, &broker).await;
        errors_name_a_remedy(&fixture, &broker);
        unusable_topics_stall_no_other_formation(&fixture, &broker, &north).await;
        a_small_message_limit_does_not_slow_a_backlog(&fixture, &broker.kafka).await;
    });
}

async fn state_is_a_table_that_can_be_verified(
    fixture: &Fixture,
    kafka: &Server,
    north: &MeshNode,
) {
    create_topic(kafka, "state", 1, 1, &["cleanup.policy=compact"]).await;
    create_topic(kafka, "debezium", 3, 1, &[]).await;
    let plain = sink_to(fixture, kafka.port, "state", "--payload state");
    let debezium = sink_to(fixture, kafka.port, "debezium", "--payload state --envelope debezium");
    write_all(fixture, north, "notes:a/b", &[json!({ "text": "ab".repeat(1000) })]).await;
    write_all(fixture, north, "notes:gone", &[json!({ "n": 1 }), Value::Null]).await;
    for sink in [&plain, &debezium] {
        wait_delivered(fixture, sink).await;
    }
    let stored = records(kafka, "state");
    let keys: Vec<_> = stored.iter().filter_map(|line| line.split('|').next()).collect();
    assert_eq!(keys, ["a/b", "gone", "gone", "gone"].map(|id| format!("acme/north/notes:{id}")));
    assert!(stored[2].contains(r#""op":"delete""#) && stored[3].ends_with("|NULL"), "{stored:?}");

    let stored = records(kafka, "debezium");
    let key = stored.iter().find(|line| line.contains("a/b")).and_then(|one| one.split('|').next());
    for (sink, topic, key) in
        [(&plain, "state", keys[0]), (&debezium, "debezium", key.expect("the document's record"))]
    {
        produce(kafka, topic, "junk|not JSON\nother/north/notes:a/b|\n");
        let intact = verify(fixture, sink, "");
        assert!(intact[0] != 0 && intact[1] == 0, "{intact}");
        produce(kafka, topic, &format!("{key}|\n"));
        assert_eq!(verify(fixture, sink, "--repair")[1], 1);
        assert_eq!(verify(fixture, sink, ""), intact);
        let status = fixture.sink(&format!("status {sink}")).json();
        assert!(is_empty(&status["warnings"]) && is_empty(&status["repairs"]), "{status}");
        fixture.sink(&format!("delete {sink}"));
    }
}

fn is_empty(list: &Value) -> bool {
    list.as_array().is_none_or(Vec::is_empty)
}

async fn each_codec_is_used(fixture: &Fixture, kafka: &Server) {
    let options = ["--compression none", "--compression gzip", "--compression snappy", ""];
    let mut sinks = Vec::new();
    for (codec, option) in options.iter().enumerate() {
        create_topic(kafka, &format!("codec{codec}"), 1, 1, &[]).await;
        sinks.push(sink_to(fixture, kafka.port, &format!("codec{codec}"), option));
    }
    for (codec, sink) in sinks.iter().enumerate() {
        wait_delivered(fixture, sink).await;
        let segment = kafka.directory().join(format!("data/codec{codec}-0/{:020}.log", 0));
        // The low bits of the first record batch's attributes.
        assert_eq!(usize::from(std::fs::read(segment).expect("a segment")[22] & 7), codec);
        fixture.sink(&format!("delete {sink}"));
    }
}

async fn patches_in_a_compacted_topic_cause_a_warning(fixture: &Fixture, broker: &Broker) {
    let kafka = &broker.kafka;
    create_topic(kafka, "compacted", 1, 1, &["cleanup.policy=compact,delete"]).await;
    allow(kafka, "compacted", Operation::Write).await;
    let sink = sink_to(fixture, kafka.port, "compacted", "");
    let is_warned = |status: &Value| status["warnings"].to_string().contains("is compacted");
    fixture.until(&sink, "status", is_warned).await;
    assert!(fixture.sink(&format!("test {sink}")).json().to_string().contains("is compacted"));

    let options = format!("--tls=false --sasl PLAIN {}", login(fixture, "right"));
    let write_only = sink_to(fixture, broker.restricted, "compacted", &options);
    wait_delivered(fixture, &write_only).await;
    assert!(!fixture.sink(&format!("test {write_only}")).json().to_string().contains("warning"));
    let denied = fixture.sink(&format!("verify {write_only}"));
    assert!(format!("{denied:?}").contains("allow the user to read the topic"), "{denied:?}");
    allow(kafka, "compacted", Operation::Read).await;
    assert_intact_once_readable(fixture, &write_only).await;
    for sink in [sink, write_only] {
        fixture.sink(&format!("delete {sink}"));
    }
}

/// The broker applies an ACL some time after the controller has confirmed it.
async fn assert_intact_once_readable(fixture: &Fixture, sink: &str) {
    let job = wait_for("the permission to read", TIMEOUT, || async {
        let output = fixture.sink(&format!("verify {sink}"));
        let is_denied = format!("{output:?}").contains("allow the user to read the topic");
        if is_denied { Err(output) } else { Ok(output.json()) }
    })
    .await;
    assert_eq!(job["comparison"]["different"], 0);
}

async fn offsets_that_stay_unread_cause_a_warning(fixture: &Fixture, broker: &Broker) {
    let kafka = &broker.kafka;
    let user = format!("--tls=false --sasl PLAIN {}", login(fixture, "right"));
    let warned_sink = async |topic: &str, (port, options): (u16, &str), others, cause: &str| {
        create_topic(kafka, topic, 1, 1, &[]).await;
        allow(kafka, topic, Operation::Write).await;
        let sink = sink_to(fixture, port, topic, &format!("--payload state {options}"));
        wait_delivered(fixture, &sink).await;
        assert!(is_empty(&fixture.sink(&format!("status {sink}")).json()["warnings"]));
        produce(kafka, topic, &"key|from another producer\n".repeat(others));
        let is_warned = |status: &Value| status["warnings"].to_string().contains(cause);
        fixture.until(&sink, "status", is_warned).await;
        sink
    };
    let (crowded, denied) = tokio::join!(
        warned_sink("crowded", (kafka.port, ""), 10_000, "other producers write"),
        warned_sink("denied", (broker.restricted, &user), 1, "may not read"),
    );

    allow(kafka, "denied", Operation::Read).await;
    assert_intact_once_readable(fixture, &denied).await;
    fixture.pause(&denied).await;
    fixture.sink(&format!("resume {denied}")).json();
    fixture.until(&denied, "status", |status| is_empty(&status["warnings"])).await;
    for sink in [crowded, denied] {
        fixture.sink(&format!("delete {sink}"));
    }
}

fn errors_name_a_remedy(fixture: &Fixture, broker: &Broker) {
    let open = broker.kafka.port;
    let restricted = broker.restricted;
    for (port, options, password, remedy) in [
        (restricted, "--tls=false --sasl PLAIN", "wrong", "check the sink's user, password"),
        (restricted, "--sasl SCRAM-SHA-256", "right", "a mechanism that the broker supports"),
        (restricted, "--tls=false --sasl PLAIN", "right", "allow the user to write to the topic"),
        (restricted, "", "", "set the sink's sasl"),
        (open, "--tls=false --sasl PLAIN", "right", "remove the sink's sasl"),
        (open, "--tls", "", "turn off the sink's tls"),
        (broker.misadvertised, "", "", "advertised.listeners"),
    ] {
        let login = if password.is_empty() { String::new() } else { login(fixture, password) };
        let line =
            format!("create --kafka state --brokers 127.0.0.1:{port} {options} {login} --test");
        let error = fixture.sink(&line).failed(1);
        assert!(error.contains(remedy), "{line}: {error}");
    }
}

async fn unusable_topics_stall_no_other_formation(
    fixture: &Fixture,
    broker: &Broker,
    north: &MeshNode,
) {
    let kafka = &broker.kafka;
    for topic in ["missing.field", "denied.field", "denied.north"] {
        create_topic(kafka, topic, 1, 1, &[]).await;
    }
    allow(kafka, "denied.field", Operation::Write).await;
    allow(kafka, "denied.north", Operation::Describe).await;
    let options = format!("--tls=false --sasl PLAIN {}", login(fixture, "right"));
    let sinks = [
        (sink_to(fixture, kafka.port, "missing.{app_id}", ""), "create the topic"),
        (sink_to(fixture, broker.restricted, "denied.{app_id}", &options), "allow the user"),
    ];
    for number in 0..20 {
        write(north, &format!("notes:{number}"), &json!({ "n": 0 }));
        fixture.field.put(&format!("sensors:{number}"), 0);
    }
    // An event is dead-lettered only while others are accepted.
    for (sink, remedy) in &sinks {
        let rounds = std::cell::Cell::new(0);
        let is_passed = |status: &Value| {
            fixture.field.put("sensors:0", rounds.replace(rounds.get() + 1));
            status["dead_letters"] != 0
        };
        fixture.until(sink, "status", is_passed).await;
        let attempts = fixture.sink(&format!("dead-letters list {sink}")).json().to_string();
        assert!(attempts.contains(remedy), "{attempts}");
    }
    for topic in ["missing.field", "denied.field"] {
        let stored = records(kafka, topic).concat();
        assert!((0..20).all(|number| stored.contains(&format!("sensors:{number}|"))), "{topic}");
    }
    create_topic(kafka, "missing.north", 1, 1, &[]).await;
    allow(kafka, "denied.north", Operation::Write).await;
    for (sink, _) in &sinks {
        // Redriving spares the test the wait for the automatic retry.
        let is_drained = |status: &Value| {
            fixture.sink(&format!("dead-letters redrive {sink} --all"));
            status["dead_letters"] == 0 && status["behind_events"] == 0
        };
        fixture.until(sink, "status", is_drained).await;
        fixture.sink(&format!("delete {sink}"));
    }
    assert_eq!(records(kafka, "missing.north").len(), 23);
}

async fn a_small_message_limit_does_not_slow_a_backlog(fixture: &Fixture, kafka: &Server) {
    create_topic(kafka, "small", 1, 1, &["max.message.bytes=20000"]).await;
    let sink = sink_to(fixture, kafka.port, "small", "");
    wait_delivered(fixture, &sink).await;
    let head = fixture.sink(&format!("cursor {sink}")).json()["head"].as_u64().expect("a number");
    fixture.pause(&sink).await;
    for number in 0..BACKLOG_EVENTS {
        fixture.field.put(&format!("backlog:{number}"), random_text(1000));
    }
    fixture.until(&sink, "cursor", |cursor| cursor["head"] == head + BACKLOG_EVENTS).await;
    let resumed_at = Instant::now();
    fixture.sink(&format!("resume {sink}")).json();
    fixture.wait_cursor(&sink, head + BACKLOG_EVENTS, 0).await;
    println!("drained {BACKLOG_EVENTS} events in {:?}", resumed_at.elapsed());
    assert!(resumed_at.elapsed() < BACKLOG_TIMEOUT);
}
