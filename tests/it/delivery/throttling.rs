//! The part of the contract for throttled destinations: they are slow, not broken.

use std::time::{Duration, Instant};

use axum::http::StatusCode;
use serde_json::json;

use super::{Fixture, kafka_admin, random_text, run_scenario};
use crate::support::sink_servers::{Kind, Server};
use crate::support::webhook::Receiver;
use crate::support::{slow_link, wait_for};

const EVENTS: u64 = 80;
const EVENT_BYTES: usize = 8000;
/// At this rate, Kafka delays the second request by far more than the timeout for a response, and the backlog takes
/// more than twice that timeout.
const BYTES_PER_SECOND: u32 = 15_000;
/// Redis and Postgres need a few timeouts to find a batch size that the link carries in time.
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(600);
const THROTTLED: &str = "throttles this sink";

#[test]
fn every_kind_of_sink_stores_each_event_once_while_it_is_throttled() {
    run_scenario(1, async |fixture| {
        let receiver = Receiver::start().await;
        receiver.fail(Some(StatusCode::TOO_MANY_REQUESTS));
        let webhook = fixture.webhook(&receiver, "");
        for number in 0..EVENTS {
            fixture.field.put(&format!("sensors:{number}"), random_text(EVENT_BYTES));
        }
        fixture.until(&webhook, "cursor", |cursor| cursor["head"] == EVENTS).await;
        fixture.wait_warnings(&webhook, &[THROTTLED]).await;
        receiver.fail(None);
        futures_util::future::join_all(Kind::ALL.map(|kind| deliver_slowly(&fixture, kind))).await;
        fixture.wait_cursor(&webhook, EVENTS, 0).await;
        assert_eq!(receiver.events().len() as u64, EVENTS);
        fixture.wait_warnings(&webhook, &[]).await;
    });
}

#[cfg(feature = "s3")]
#[test]
fn a_bucket_that_asks_to_slow_down_gets_each_event_once() {
    use crate::support::bucket_front::{BucketFront, Rules};
    use crate::support::object_store::ObjectStore;

    run_scenario(1, async |fixture| {
        let Some(store) = ObjectStore::start().await else { return };
        let front = BucketFront::start(&store).await;
        front.set(Rules { is_throttled: true, ..Rules::default() });
        let login = fixture.file("login", r#"{"user": "peat", "password": "secret"}"#);
        let bucket =
            format!("--s3 s3://lake/peat --s3-endpoint {} --credentials-file {login}", front.url);
        let sink = fixture.create_with(&format!("{bucket} --rotate-after 1s --attempts-max 2"));
        fixture.write(1, 1);
        fixture.wait_warnings(&sink, &[THROTTLED]).await;
        wait_for("more rejections than attempts_max", BACKLOG_TIMEOUT, || {
            let count = front.count("503 PUT", "/peat/acme/events/");
            std::future::ready(if count > 2 { Ok(()) } else { Err(count) })
        })
        .await;
        front.set(Rules::default());
        fixture.wait_cursor(&sink, 1, 0).await;
        assert_eq!(front.count("200 PUT", "/peat/acme/events/"), 1);
    });
}

/// Only Kafka has quotas. The other servers get a slow link.
async fn deliver_slowly(fixture: &Fixture, kind: Kind) {
    let settings = if kind == Kind::Redis { "appendfsync always" } else { "" };
    let Some(server) = Server::prepare(kind).started(settings).await else { return };
    let (port, _link) = slow_link::start(server.port, BYTES_PER_SECOND).await;
    let mut sink_type = kind.sink_type(port);
    if kind == Kind::Kafka {
        kafka_admin::limit_producers(&server, BYTES_PER_SECOND).await;
        sink_type = kind.sink_type(server.port);
        sink_type["Kafka"]["compression"] = json!("none");
    }
    let start = Instant::now();
    let sink = fixture.create(json!({ "sink_type": sink_type, "start": "earliest" })).await;
    if kind == Kind::Kafka {
        fixture.wait_warnings(&sink, &[THROTTLED]).await;
    }
    wait_for(&format!("the backlog of {kind:?}"), BACKLOG_TIMEOUT, || async {
        let cursor = fixture.any.get_json(&format!("/orgs/acme/sinks/{sink}/cursor")).await?;
        if cursor["acknowledged"] == EVENTS { Ok(()) } else { Err(cursor.to_string()) }
    })
    .await;
    fixture.wait_cursor(&sink, EVENTS, 0).await;
    println!("{kind:?} took {:?}", start.elapsed());
    assert_eq!(server.events().await.len() as u64, EVENTS, "{kind:?}");
    if matches!(kind, Kind::Kafka | Kind::Nats | Kind::Mqtt) {
        // These would spend the quota on what they have already sent.
        let attempts = fixture.sink(&format!("attempts {sink}")).json();
        assert!(
            attempts.as_array().unwrap().iter().all(|one| one["delivered"] == true),
            "{attempts}"
        );
    }
    let log = std::fs::read_to_string(&fixture.cluster.nodes[0].log).unwrap();
    assert!(!log.contains("has lost data"), "{}", fixture.cluster.nodes[0].log_tail());
    fixture.sink(&format!("delete {sink}")).failed(0);
}
