//! End-to-end test under faults: devices write while the leader is killed repeatedly, servers crash and
//! responses are lost. Every change must appear in the journal exactly once, and in every sink (INV-3, INV-4,
//! INV-5, INV-8, INV-10).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::json;

use crate::support::api::Api;
use crate::support::cluster::Cluster;
use crate::support::deliveries::{
    CursorWatch, check_journal, check_sink, create_file_and_webhook, file_lines, text,
};
use crate::support::device_fleet::DeviceFleet;
use crate::support::random::seeded_rng;
use crate::support::response_dropper::ResponseDropper;
use crate::support::sink_servers::{Kind, Server};
use crate::support::webhook::Receiver;
use crate::support::{self, ports, wait_for};

/// Total number of changes written by all devices. `PEAT_TEST_CHANGES` overrides it.
const CHANGES: usize = 40_000;
/// Minimum time that the devices write for, so that a fast gateway isn't idle by the time of the later kills.
const WRITING_SECONDS: u64 = 50;
/// Number of documents that the devices write to.
const DOCUMENTS: usize = 2_000;
/// Number of times the leader is killed.
const KILLS: usize = 12;
/// Number of devices that write concurrently.
const MESH_NODES: usize = 4;
/// Timeout for the stream to drain after the devices stop writing.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(300);

#[test]
fn every_change_arrives_while_the_leader_is_killed_repeatedly() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut rng = seeded_rng("repeated leader kills");
        let changes = std::env::var("PEAT_TEST_CHANGES")
            .map_or(CHANGES, |text| text.parse().expect("PEAT_TEST_CHANGES is a number"))
            .next_multiple_of(MESH_NODES);
        let mut servers = start_servers().await;
        let receiver = Receiver::start().await;
        let mut cluster = Cluster::prepare(3);
        for (server, _, port) in &servers {
            match server.kind {
                Kind::Kafka => cluster.set("PEAT_CDC_KAFKA_BROKERS", &server.kind.address(*port)),
                Kind::Nats => cluster.set("PEAT_CDC_NATS_URL", &server.kind.address(*port)),
                Kind::Redis | Kind::Postgres | Kind::Mqtt => {}
            }
        }
        cluster.start_all();
        cluster.wait_ready().await;
        let any = cluster.any();
        let mut field =
            DeviceFleet::start(&any, MESH_NODES, changes / MESH_NODES, DOCUMENTS / MESH_NODES)
                .await;
        let sinks = create_sinks(&any, &receiver, &servers).await;
        let watch = CursorWatch::start(any.clone(), sinks.values().cloned().collect());
        field.spread_writes_over(WRITING_SECONDS);
        field.begin_writing();

        for kill in 1..=KILLS {
            servers.iter().for_each(|(_, dropper, _)| dropper.arm());
            if let Some((server, ..)) = kill.checked_sub(3).and_then(|index| servers.get_mut(index))
            {
                server.stop_without_loss();
                server.restart().await;
            }
            let percent = changes as u64 / 100;
            let goal = journaled(&any).await + rng.u64(percent..=6 * percent);
            wait_for("journaled changes", DRAIN_TIMEOUT, || async {
                match journaled(&any).await {
                    now if now >= goal.min(changes as u64 - 1) => Ok(()),
                    now => Err(format!("{now} of {goal}")),
                }
            })
            .await;
            tokio::time::sleep(Duration::from_millis(rng.u64(0..300))).await;
            let leader = cluster.leader().await;
            cluster.nodes[leader].kill();
            println!("kill {kill}: node {} at about {goal} changes", leader + 1);
            tokio::time::sleep(Duration::from_millis(rng.u64(0..1_500))).await;
            cluster.nodes[leader].start();
            cluster.leader().await;
        }

        let expected_changes = field.finish_writing().await;
        assert_eq!(expected_changes.changes(), changes);
        wait_for("all changes in the journal", DRAIN_TIMEOUT, || async {
            match journaled(&any).await {
                now if now >= changes as u64 => Ok(()),
                now => Err(format!("{now} of {changes}; {}", field.status())),
            }
        })
        .await;
        wait_for("all cursors at the end", DRAIN_TIMEOUT, || async {
            for (name, sink) in &sinks {
                let cursor = any.get_json(&format!("/orgs/acme/sinks/{sink}/cursor")).await?;
                if cursor["acknowledged"] != changes {
                    return Err(format!("{name}: {cursor}"));
                }
            }
            Ok(())
        })
        .await;
        watch.finish().await;

        let journal = any.journal("acme").await;
        check_journal(&journal, &expected_changes.documents);
        let expected: BTreeMap<String, String> = journal
            .iter()
            .map(|event| (text(event, "event_id"), text(event, "document_id")))
            .collect();
        let file = file_lines(&cluster.sinks);
        let webhook: Vec<_> = receiver.accepted().into_iter().map(|(_, body)| body).collect();
        let mut bodies = BTreeMap::new();
        for (name, events) in [("file", &file), ("webhook", &webhook)] {
            check_sink(name, events, &expected, &mut bodies);
            println!("{name}: {} duplicates", events.len() - changes);
        }
        for (server, dropper, _) in &servers {
            let name = server.kind.word();
            let events = server.events().await;
            // A Postgres row is not a byte-for-byte copy of the event.
            let bodies =
                if server.kind == Kind::Postgres { &mut BTreeMap::new() } else { &mut bodies };
            check_sink(&name, &events, &expected, bodies);
            println!(
                "{name}: {} duplicates, {} lost responses",
                events.len() - changes,
                dropper.dropped()
            );
            assert!(dropper.dropped() > 0, "no response from {name} was dropped");
            assert!(
                matches!(server.kind, Kind::Kafka | Kind::Mqtt) || events.len() == changes,
                "{name} contains duplicates"
            );
        }
        assert_eq!(receiver.rejected(), Vec::<String>::new(), "bad signatures");
        cluster.wait_equal().await;
    });
}

#[test]
fn no_acknowledged_change_is_lost_when_a_device_dies_right_after_the_ack() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut rng = seeded_rng("device killed after an ack");
        let mut cluster = Cluster::start(3).await;
        let any = cluster.any();
        for round in 1..=5 {
            let mut field =
                DeviceFleet::start_named(&any, &format!("fleet-{round}"), 1, 200, 20).await;
            field.begin_writing();
            let wanted = rng.usize(20..150);
            let acknowledged = wait_for("acks", Duration::from_secs(90), || async {
                let acknowledged = field.acknowledged();
                let count: usize = acknowledged.values().map(BTreeSet::len).sum();
                if count >= wanted { Ok(acknowledged) } else { Err(format!("{count} of {wanted}")) }
            })
            .await;
            let leader = cluster.leader().await;
            field.kill().await;
            cluster.nodes[leader].kill();
            cluster.leader().await;
            let journal = any.journal(&format!("fleet-{round}")).await;
            let have: BTreeSet<_> = journal
                .iter()
                .map(|event| (text(event, "document_id"), text(event, "change_hash")))
                .collect();
            for (document, hashes) in &acknowledged {
                for hash in hashes {
                    let change = (document.clone(), hash.clone());
                    assert!(have.contains(&change), "round {round}: acked {change:?} is missing");
                }
            }
            cluster.nodes[leader].start();
            cluster.wait_ready().await;
        }
        cluster.wait_equal().await;
    });
}

/// Starts a server of each kind behind a proxy that drops responses, and also returns the proxy's port.
async fn start_servers() -> Vec<(Server, ResponseDropper, u16)> {
    let mut servers = Vec::new();
    for kind in Kind::ALL {
        let port = ports::free();
        let (settings, storing): (_, &[u8]) = match kind {
            Kind::Kafka => (
                format!("advertised.listeners=PLAINTEXT://127.0.0.1:{port}\nnum.partitions=3"),
                b"sensors:",
            ),
            Kind::Nats => (String::new(), b"Nats-Msg-Id"),
            Kind::Mqtt => (String::new(), b"sensors:"),
            Kind::Redis => ("appendfsync always".to_owned(), b"EVAL"),
            Kind::Postgres => (String::new(), b"COMMIT\0"),
        };
        let Some(server) = Server::prepare(kind).started(&settings).await else { continue };
        let dropper = ResponseDropper::start(port, server.port, storing).await;
        servers.push((server, dropper, port));
    }
    servers
}

/// Creates a sink of every kind, and returns their IDs by name.
async fn create_sinks(
    any: &Api,
    receiver: &Receiver,
    servers: &[(Server, ResponseDropper, u16)],
) -> BTreeMap<String, String> {
    any.patch("/orgs/acme", &json!({ "quotas": { "max_cdc_sinks": 7 } })).await;
    let sinks = create_file_and_webhook(any, receiver).await.into_iter();
    let mut sinks: BTreeMap<_, _> = sinks.map(|(name, id)| (name.to_owned(), id)).collect();
    for (server, _, port) in servers {
        let sink_type = match server.kind {
            // The addresses of these two servers come from the nodes' configuration.
            Kind::Kafka => json!({ "Kafka": { "topic": "peat.field" } }),
            Kind::Nats => json!({ "Nats": { "subject_prefix": "peat" } }),
            kind => kind.sink_type(*port),
        };
        let sink = any.create("/orgs/acme/sinks", &json!({ "sink_type": sink_type })).await;
        sinks.insert(server.kind.word(), text(&sink, "sink_id"));
    }
    sinks
}

/// Returns the sequence number of the newest journaled event.
async fn journaled(any: &Api) -> u64 {
    wait_for("the journal's head", Duration::from_secs(60), || async {
        let sinks = any.get_json("/orgs/acme/sinks").await?;
        let sink = sinks[0]["sink_id"].as_str().ok_or("no sink")?.to_owned();
        let cursor = any.get_json(&format!("/orgs/acme/sinks/{sink}/cursor")).await?;
        cursor["head"].as_u64().ok_or_else(|| format!("no head in {cursor}"))
    })
    .await
}
