//! Administers a Kafka broker with requests of the wire protocol, because the broker's jars include no tools.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use super::{Fixture, TIMEOUT};
use crate::support::NOT_INSTALLED;
use crate::support::sink_servers::Server;
use crate::support::wait_for;

/// How long the broker may take for a request, in ms.
const REQUEST_TIMEOUT_MS: [u8; 4] = 30_000_i32.to_be_bytes();
/// Kafka's error codes.
const NO_ERROR: i16 = 0;
const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
/// The length of an array with one element.
const ONE: [u8; 4] = 1_i32.to_be_bytes();
const NONE: [u8; 4] = 0_i32.to_be_bytes();

/// A request type of the wire protocol.
#[derive(Clone, Copy, Debug)]
struct Api {
    key: i16,
    version: i16,
}

const CREATE_TOPICS: Api = Api { key: 19, version: 2 };
const CREATE_PARTITIONS: Api = Api { key: 37, version: 1 };
const DELETE_TOPICS: Api = Api { key: 20, version: 2 };
const LIST_OFFSETS: Api = Api { key: 2, version: 2 };
const DELETE_RECORDS: Api = Api { key: 21, version: 1 };
const CREATE_ACLS: Api = Api { key: 30, version: 1 };
const ALTER_CLIENT_QUOTAS: Api = Api { key: 49, version: 0 };

/// An operation that an ACL allows.
#[derive(Clone, Copy)]
pub(super) enum Operation {
    Read = 3,
    Write = 4,
    Describe = 8,
}

/// Creates a topic with `name=value` settings. If it has one replica, waits until its partitions accept requests.
pub(super) async fn create_topic(
    kafka: &Server,
    topic: &str,
    partitions: i32,
    replicas: i16,
    settings: &[&str],
) {
    let count = i32::try_from(settings.len()).expect("few settings").to_be_bytes();
    let pairs: Vec<u8> =
        settings.iter().flat_map(|pair| pair.split('=')).flat_map(string).collect();
    let shape = [&partitions.to_be_bytes()[..], &replicas.to_be_bytes(), &NONE].concat();
    let body = [&ONE[..], &string(topic), &shape, &count, &pairs, &REQUEST_TIMEOUT_MS, &[0]];
    request(kafka, CREATE_TOPICS, &body.concat(), 10 + topic.len()).await;
    if replicas > 1 {
        // Another broker may be the leader.
        return;
    }
    for partition in 0..partitions {
        wait_for_partition(kafka, topic, partition, NO_ERROR).await;
    }
}

/// Raises the number of a topic's partitions.
pub(super) async fn add_partitions(kafka: &Server, topic: &str, total: i32) {
    let no_assignments = (-1_i32).to_be_bytes();
    let body = [
        &ONE[..],
        &string(topic),
        &total.to_be_bytes(),
        &no_assignments,
        &REQUEST_TIMEOUT_MS,
        &[0],
    ];
    request(kafka, CREATE_PARTITIONS, &body.concat(), 10 + topic.len()).await;
    for partition in 0..total {
        wait_for_partition(kafka, topic, partition, NO_ERROR).await;
    }
}

/// Deletes a topic. The controller responds before the broker has removed it, so this also waits for the broker.
pub(super) async fn delete_topic(kafka: &Server, topic: &str) {
    let body = [&ONE[..], &string(topic), &REQUEST_TIMEOUT_MS];
    request(kafka, DELETE_TOPICS, &body.concat(), 10 + topic.len()).await;
    wait_for_partition(kafka, topic, 0, UNKNOWN_TOPIC_OR_PARTITION).await;
}

/// Repeats ListOffsets for a partition's end until the broker responds with `code`.
async fn wait_for_partition(kafka: &Server, topic: &str, partition: i32, code: i16) {
    let query = [&partition.to_be_bytes()[..], &(-1_i64).to_be_bytes()].concat();
    let body = [&(-1_i32).to_be_bytes()[..], &[0], &ONE, &string(topic), &ONE, &query];
    request_until(kafka, LIST_OFFSETS, &body.concat(), 18 + topic.len(), code).await;
}

/// Deletes all records in a topic's first partition.
pub(super) async fn delete_records(kafka: &Server, topic: &str) {
    let end = (-1_i64).to_be_bytes();
    let body = [&ONE[..], &string(topic), &ONE, &NONE, &end, &REQUEST_TIMEOUT_MS];
    request(kafka, DELETE_RECORDS, &body.concat(), 26 + topic.len()).await;
}

/// Sets the default produce quota of every client.
pub(super) async fn limit_producers(kafka: &Server, bytes_per_second: u32) {
    let default_client = [&string("client-id")[..], &(-1_i16).to_be_bytes()].concat();
    let quota =
        [&string("producer_byte_rate")[..], &f64::from(bytes_per_second).to_be_bytes(), &[0]]
            .concat();
    let body = [&ONE[..], &ONE, &default_client, &ONE, &quota, &[0]];
    request(kafka, ALTER_CLIENT_QUOTAS, &body.concat(), 8).await;
}

/// Allows the user `peat` an operation on a topic.
pub(super) async fn allow(kafka: &Server, topic: &str, operation: Operation) {
    let resource_topic = [2];
    let literal = [3];
    let allowed = 3;
    let who = [string("User:peat"), string("*")].concat();
    let what = [operation as u8, allowed];
    let body = [&ONE[..], &resource_topic, &string(topic), &literal, &who, &what];
    request(kafka, CREATE_ACLS, &body.concat(), 8).await;
}

/// Repeats a request until the error code at `error_at` in its response is zero.
async fn request(kafka: &Server, api: Api, body: &[u8], error_at: usize) {
    request_until(kafka, api, body, error_at, NO_ERROR).await;
}

/// Repeats a request until the error code at `error_at` in its response is `expected`.
async fn request_until(kafka: &Server, api: Api, body: &[u8], error_at: usize, expected: i16) {
    let head =
        [&api.key.to_be_bytes()[..], &api.version.to_be_bytes(), &ONE, &string("test")].concat();
    let length = i32::try_from(head.len() + body.len()).expect("a small request").to_be_bytes();
    let send = || -> std::io::Result<()> {
        let mut link = TcpStream::connect(("127.0.0.1", kafka.port))?;
        link.write_all(&[&length[..], &head, body].concat())?;
        // The response's length and correlation ID come first.
        let mut response = vec![0; 8 + error_at + 2];
        link.read_exact(&mut response)?;
        match i16::from_be_bytes([response[8 + error_at], response[9 + error_at]]) {
            code if code == expected => Ok(()),
            code => Err(std::io::Error::other(format!("Kafka's error code {code}"))),
        }
    };
    wait_for(&format!("Kafka request {api:?}"), TIMEOUT, || std::future::ready(send())).await;
}

fn string(text: &str) -> Vec<u8> {
    let length = i16::try_from(text.len()).expect("a short text");
    [&length.to_be_bytes(), text.as_bytes()].concat()
}

/// Writes `key|value` lines to a topic as another producer. An empty value is a tombstone.
pub(super) fn produce(kafka: &Server, topic: &str, lines: &str) {
    produce_with_headers(kafka, topic, lines, &[]);
}

/// Like [`produce`], with headers that are given as `name=value`.
pub(super) fn produce_with_headers(kafka: &Server, topic: &str, lines: &str, headers: &[&str]) {
    let address = kafka.kind.address(kafka.port);
    let mut kcat = Command::new("kcat")
        .args(["-P", "-b", &address, "-t", topic, "-K|", "-Z", "-Xpartitioner=murmur2_random"])
        .args(headers.iter().flat_map(|header| ["-H", header]))
        .stdin(Stdio::piped())
        .spawn()
        .expect(NOT_INSTALLED);
    kcat.stdin.take().expect("a pipe").write_all(lines.as_bytes()).expect("kcat reads");
    assert!(kcat.wait().expect("kcat's status").success());
}

/// Returns a topic's records as `key|value`, with `NULL` as a tombstone's value.
pub(super) fn records(kafka: &Server, topic: &str) -> Vec<String> {
    let options = ["-t", topic, "-Z", "-f", "%k|%s\n", "-Xfetch.wait.max.ms=10"];
    kafka.query(&options).lines().map(str::to_owned).collect()
}

/// Creates a sink that delivers the whole journal to a topic, and returns its ID.
pub(super) fn sink_to(fixture: &Fixture, port: u16, topic: &str, options: &str) -> String {
    let line = format!("create --kafka {topic} --brokers 127.0.0.1:{port} {options}");
    let start = if options.contains("--from-") { "" } else { " --from-earliest" };
    fixture.sink(&(line + start)).json()["sink_id"].as_str().expect("an ID").to_owned()
}

/// Verifies a sink, and returns the numbers of equal and different documents.
pub(super) fn verify(fixture: &Fixture, sink: &str, options: &str) -> Value {
    let comparison = fixture.sink(&format!("verify {sink} {options}")).json()["comparison"].take();
    json!([comparison["equal"], comparison["different"]])
}
