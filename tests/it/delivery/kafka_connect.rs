//! Scenarios that need a second JVM: a Kafka Connect worker, or another broker. `.ci/kafka-connect` runs them.

use std::fs;
use std::path::Path;
use std::process::{Child, Command};

use peat_gateway_mesh::node::Change;
use serde_json::{Value, json};

use super::consumer::{start_devices, wait_content, wait_delivered, write};
use super::kafka_admin::{create_topic, records, sink_to};
use super::{TIMEOUT, run_scenario};
use crate::support::deliveries::text;
use crate::support::sink_servers::{Kind, Server};
use crate::support::{log_tail, ports, root, wait_for};

/// Changes if a number is converted to a float, or printed again.
const EXACT: &str = r#"{"big":123456789012345678901234567890.10,"name":"é\n"}"#;

/// A `connect-standalone` process.
struct Worker(Child);

impl Worker {
    /// Starts a worker whose stock file connector writes the rows that Debezium's transform unwraps to `rows`.
    fn start(directory: &Path, kafka: &Server) -> Self {
        let converter = "org.apache.kafka.connect.json.JsonConverter";
        let worker = format!(
            "bootstrap.servers=127.0.0.1:{}\nlisteners=http://127.0.0.1:{}
             key.converter={converter}\nvalue.converter={converter}
             offset.storage.file.filename=offsets\noffset.flush.interval.ms=200\nplugin.discovery=service_load",
            kafka.port,
            ports::free()
        );
        let connector =
            "name=rows\nconnector.class=org.apache.kafka.connect.file.FileStreamSinkConnector
             topics=changes\nfile=rows\ntransforms=unwrap
             transforms.unwrap.type=io.debezium.transforms.ExtractNewRecordState
             transforms.unwrap.delete.tombstone.handling.mode=rewrite-with-tombstone
             transforms.unwrap.add.fields=op,source.sequence";
        fs::write(directory.join("worker.properties"), worker).expect("a file");
        fs::write(directory.join("rows.properties"), connector).expect("a file");
        let libraries = ["connect", "debezium"].map(|part| {
            let output = Command::new(root().join("tests/servers/kafka")).arg(part).output();
            let output = output.expect("tests/servers/kafka runs");
            assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
            format!("{}/*", String::from_utf8_lossy(&output.stdout).trim())
        });
        let log = fs::File::create(directory.join("connect.log")).expect("a log file");
        let mut java = Command::new("java");
        java.args([
            "-XX:+UseSerialGC",
            "-XX:TieredStopAtLevel=1",
            "-Xmx512m",
            "-Dfile.encoding=UTF-8",
        ])
        .args(["-cp", &libraries.join(":"), "org.apache.kafka.connect.cli.ConnectStandalone"])
        .args(["worker.properties", "rows.properties"])
        .current_dir(directory)
        .stdout(log.try_clone().expect("the log twice"))
        .stderr(log);
        Self(java.spawn().expect("Java starts"))
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

#[test]
#[ignore = "run by .ci/kafka-connect"]
fn kafka_connect_unwraps_snapshots_creates_updates_and_deletes_with_debeziums_transform() {
    run_scenario(1, async |fixture| {
        let settings = "group.initial.rebalance.delay.ms=0\noffsets.topic.num.partitions=1";
        let kafka = Server::prepare(Kind::Kafka).started(settings).await.expect("a broker");
        let [device] = start_devices(&fixture, "north").await;
        let text = Change::PutText { key: "notes:old".to_owned(), text: EXACT.to_owned() };
        device.write(&text).expect("a local write");
        let exact = serde_json::from_str(EXACT).expect("JSON");
        wait_content(&fixture, "north", "notes:old", &exact).await;
        let options = "--payload state --envelope debezium --from-snapshot";
        let sink = sink_to(&fixture, kafka.port, "changes", options);
        wait_for("the snapshot", TIMEOUT, || {
            let segment = kafka.directory().join(format!("data/changes-0/{:020}.log", 0));
            std::future::ready(fs::metadata(segment).ok().filter(|file| file.len() > 0).ok_or(()))
        })
        .await;
        for content in [json!({ "n": 1 }), json!({ "n": 2 }), Value::Null] {
            write(&device, "notes:new", &content);
            wait_content(&fixture, "north", "notes:new", &content).await;
        }
        wait_delivered(&fixture, &sink).await;
        fixture.sink(&format!("test {sink}")).json();

        let directory = fixture.cluster.directory();
        let _worker = Worker::start(directory, &kafka);
        let rows = wait_for("the connector's rows", TIMEOUT, || {
            let rows = fs::read_to_string(directory.join("rows")).unwrap_or_default();
            std::future::ready(match rows.matches('\n').count() {
                7.. => Ok(rows),
                _ => Err(rows + &log_tail(&directory.join("connect.log"))),
            })
        })
        .await;
        let row = |id: &str, document: &str, op: &str, sequence: u64| {
            format!(
                "Struct{{org_id=acme,app_id=north,document_id=notes:{id},collection=notes,document={document},__deleted={},__op={op},__source_sequence={sequence}}}",
                op == "d"
            )
        };
        let rows: Vec<_> = rows.lines().collect();
        let expected = [
            row("old", EXACT, "r", 1),
            row("new", r#"{"n":1}"#, "c", 2),
            row("new", r#"{"n":2}"#, "u", 3),
            row("new", r#"{"n":2}"#, "d", 4),
            "null".to_owned(),
        ];
        assert_eq!(rows[..5], expected);
        assert!(rows[5].contains("peat:test") && rows[6..] == ["null"], "{rows:?}");
    });
}

#[test]
#[ignore = "run by .ci/kafka-connect"]
fn too_few_replicas_are_reported_as_such_until_the_broker_returns() {
    run_scenario(1, async |fixture| {
        let first = Server::prepare(Kind::Kafka).started("").await.expect("a broker");
        let second = Server::prepare(Kind::Kafka);
        let settings = format!(
            "process.roles=broker\nnode.id=2\ncontroller.quorum.voters=1@127.0.0.1:{}
             listeners=PLAINTEXT://127.0.0.1:{}
             listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
            first.second_port, second.port
        );
        let mut second = second.started(&settings).await.expect("a broker");
        create_topic(&first, "changes", 1, 2, &["min.insync.replicas=2"]).await;
        let sink = sink_to(&fixture, first.port, "changes", "");
        fixture.write(3, 1);
        fixture.wait_cursor(&sink, 3, 0).await;
        second.kill();
        fixture.write(3, 2);
        let is_named =
            |status: &Value| status["reason"].to_string().contains("NOT_ENOUGH_REPLICAS");
        let status = fixture.until(&sink, "status", is_named).await;
        assert!(text(&status, "reason").contains("min.insync.replicas"), "{status}");
        second.restart().await;
        fixture.wait_cursor(&sink, 6, 0).await;
        assert!(records(&first, "changes").len() >= 6);
        let status = fixture.sink(&format!("status {sink}")).json();
        assert!(status["repairs"].as_array().is_none_or(Vec::is_empty), "{status}");
    });
}
