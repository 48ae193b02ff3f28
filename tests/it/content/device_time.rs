//! The time at which a device wrote a version, beside the time at which it arrived.

use peat_gateway_mesh::node::{Change, MeshNode};
use serde_json::{Value, json};

use super::{FORMATION, Fixture, TIMEOUT, put_fields, with_gateway};
use crate::support::random::seeded_rng;
use crate::support::{cli, now_ms, wait_for};

const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;

fn column(rows: &Value, pointer: &str) -> Vec<Value> {
    let rows = rows.as_array().expect("a list");
    rows.iter().map(|row| row.pointer(pointer).cloned().unwrap_or_default()).collect()
}

impl Fixture {
    /// Waits until the gateway has a document's step, and returns the document.
    async fn wait_step(&self, key: &str, step: u64) -> Value {
        wait_for(&format!("step {step} of {key}"), TIMEOUT, || async {
            let document = self.document(key).await?;
            let has_step = document["content"]["step"] == step;
            if has_step { Ok(document) } else { Err(document.to_string()) }
        })
        .await
    }

    /// Has a connected device write a step with this `timestamp`, and returns the document.
    async fn report(&self, device: &MeshNode, key: &str, step: u64, timestamp: Value) -> Value {
        let fields = json!({"step": step, "lat": 48, "lon": step, "timestamp": timestamp});
        put_fields(device, key, &fields);
        self.wait_step(key, step).await
    }

    async fn read(&self, path: &str) -> Value {
        self.cluster.any().read(&format!("{FORMATION}/{path}")).await
    }

    async fn text(&self, path: &str) -> String {
        let path = format!("{FORMATION}/{path}");
        self.cluster.any().get(&path).await.expect("a response").body
    }

    /// Runs a command for `acme`, with a table as its output.
    fn table(&self, line: &str) -> cli::CommandOutput {
        let line = format!("{line} --org acme --url {}", self.cluster.nodes[0].url());
        cli::run(&line.split(' ').collect::<Vec<_>>())
    }

    /// Waits until the file sinks have this many events of a document between them.
    async fn wait_events(&self, key: &str, count: usize) -> Vec<Value> {
        wait_for(&format!("{count} events of {key}"), TIMEOUT, || async {
            let events = self.events(key);
            if events.len() >= count { Ok(events) } else { Err(events) }
        })
        .await
    }
}

/// Writes a position in one of the forms that Peat's programs use.
fn write(device: &MeshNode, key: &str, form: usize, step: u64, unix_ms: u64) {
    let timestamp = match form % 3 {
        0 => json!(unix_ms),
        1 => json!({"seconds": unix_ms / 1000, "nanos": unix_ms % 1000 * 1_000_000}),
        _ => json!(unix_ms * 1000),
    };
    let content = json!({"step": step, "lat": 48, "lon": step, "timestamp": timestamp});
    match form / 3 {
        0 => put_fields(device, key, &content),
        1 => put_fields(device, key, &json!({"value": content.to_string()})),
        _ => {
            let change = Change::PutText { key: key.to_owned(), text: content.to_string() };
            device.write(&change).expect("the write succeeds");
        }
    }
}

#[test]
fn a_track_is_the_same_whether_the_device_was_connected_or_delivered_it_at_the_end() {
    with_gateway(async |fixture| {
        let mut random = seeded_rng("a track with and without a backlog");
        // Only one of the two collections has its versions kept too.
        fixture.ok("formation policy set field kept --keep-versions 1d");
        let connected = fixture.device("connected", &[&fixture.gateway]).await;
        let mut away = fixture.device("away", &[&fixture.gateway]).await;
        let mut cases = Vec::new();
        for form in 0..9 {
            let collection = if random.bool() { "kept" } else { "trips" };
            // Up to 3 years ago, and sometimes by a clock that is set back.
            let mut time = now_ms() - HOUR_MS - random.u64(..26_000 * HOUR_MS);
            let mut next = |_| {
                time = time + random.u64(..MINUTE_MS) - random.u64(..MINUTE_MS / 4);
                time
            };
            let times = Vec::from_iter((0..4 + form).map(&mut next));
            // The link may break before the document exists.
            let sent = random.usize(..3);
            cases.push((format!("{collection}:{form}"), form, times, sent));
        }
        for (key, form, times, sent) in &cases {
            for (step, time) in (1..).zip(times) {
                write(&connected, &format!("{key}-connected"), *form, step, *time);
                fixture.wait_step(&format!("{key}-connected"), step).await;
                if step <= *sent as u64 {
                    write(&away, &format!("{key}-away"), *form, step, *time);
                    fixture.wait_step(&format!("{key}-away"), step).await;
                }
            }
        }
        away.set_online(false).await.unwrap();
        for (key, form, times, sent) in &cases {
            for (step, time) in (1..).zip(times).skip(*sent) {
                write(&away, &format!("{key}-away"), *form, step, *time);
            }
        }
        away.set_online(true).await.unwrap();

        for (key, _, times, _) in &cases {
            fixture.wait_step(&format!("{key}-away"), times.len() as u64).await;
            let mut expected = Vec::from_iter(times.iter().copied().zip(1_u64..));
            expected.sort_unstable();
            let (at, _) = expected[random.usize(..expected.len() - 1)];
            let then = expected.iter().rfind(|(time, _)| *time <= at).unwrap().1;
            let then = if at == expected[expected.len() - 1].0 { times.len() as u64 } else { then };
            for key in [format!("{key}-connected"), format!("{key}-away")] {
                let path = format!("documents/{key}/versions/export?format=geojson");
                let features = &fixture.read(&path).await["features"];
                let steps = Vec::from_iter(expected.iter().map(|(_, step)| json!(step)));
                assert_eq!(column(features, "/properties/step"), steps, "{key}");
                let versions = fixture.read(&format!("documents/{key}/versions")).await;
                let times = expected.iter().rev().map(|(time, _)| json!({"unix_ms": time}));
                assert_eq!(column(&versions, "/device_time"), Vec::from_iter(times), "{key}");

                let document = fixture.read(&format!("documents/{key}?at={at}")).await;
                assert_eq!(document["content"]["step"], then, "{key}");
                let result = fixture.read(&format!("query?prefix={key}&at={at}")).await;
                assert_eq!(column(&result["documents"], "/content/step"), [then], "{key}");
                // The gateway knew nothing then.
                let path = format!("query?prefix={key}&at={at}&clock=gateway");
                assert_eq!(fixture.read(&path).await["documents"], json!([]), "{key}");

                let events = fixture.wait_events(&key, expected.len()).await;
                let mut delivered = column(&events.into(), "/device_time_ms");
                delivered.sort_by_key(Value::as_u64);
                assert_eq!(delivered, Vec::from_iter(expected.iter().map(|(time, _)| *time)));
            }
        }
    });
}

#[test]
fn a_wrong_clock_falls_back_to_the_arrival_is_shown_and_decides_nothing_else() {
    with_gateway(async |fixture| {
        fixture.ok("formation policy set field trips --expire-after 1h --yes");
        let device = fixture.device("truck", &[&fixture.gateway]).await;
        let key = "trips:truck";
        // By this time, the document would have expired, and its device would be silent.
        let old = now_ms() - 48 * HOUR_MS;
        let ahead = json!(now_ms() + 2 * HOUR_MS + 30_000);
        let mut documents = Vec::new();
        for (step, timestamp) in (1..).zip([json!(old), Value::Null, json!(0), ahead]) {
            documents.push(fixture.report(&device, key, step, timestamp).await);
        }
        let documents = Value::from(documents);
        let fallbacks = [Value::Null, json!("missing"), json!("implausible"), json!("ahead")];
        let mut times = column(&documents, "/last_modified");
        times[0] = old.into();
        assert_eq!(column(&documents, "/device_time/fallback"), fallbacks);
        assert_eq!(column(&documents, "/device_time/unix_ms"), times);

        let history = fixture.table(&format!("document history field {key}"));
        for text in ["DEVICE TIME", "(2 hours", " ahead)", "(implausible)", "(missing)"] {
            assert!(history.stdout.contains(text), "{text}: {history:?}");
        }
        assert!(history.stderr.contains("going by the device's time"), "{history:?}");
        let csv = fixture.text(&format!("documents/{key}/versions/export?format=csv")).await;
        assert!(csv.contains("doc_id,last_modified,device_time,device_time_fallback,lat"), "{csv}");
        assert!(csv.contains("Z,,48,1,") && csv.contains("Z,ahead,48,4,"), "{csv}");
        let own = format!("trips:{}", device.id());
        fixture.report(&device, &own, 1, json!(now_ms() + 2 * HOUR_MS + 30_000)).await;
        let devices = fixture.read("devices?units=true").await;
        let ahead_ms = devices[0]["unit"]["device_time"]["ahead_ms"].as_u64();
        assert_eq!(ahead_ms.map(|ms| ms / MINUTE_MS), Some(120), "{devices}");

        // A version with an earlier time is still the latest, and is delivered last.
        let document = fixture.report(&device, key, 5, json!(old - HOUR_MS)).await;
        times.push((old - HOUR_MS).into());
        let events = Value::from(fixture.wait_events(key, 5).await);
        assert_eq!(column(&events, "/document_sequence"), [1, 2, 3, 4, 5]);
        assert_eq!(column(&events, "/device_time_ms"), times);
        assert_eq!(column(&events, "/device_time_fallback")[..4], fallbacks);
        assert_eq!(events[4]["timestamp_ms"], document["last_modified"]);
        let mut journal = fixture.cluster.any().journal("acme").await;
        journal.retain(|event| event["document_id"] == key);
        for field in ["/device_time_ms", "/device_time_fallback"] {
            assert_eq!(column(&json!(journal), field), column(&events, field));
        }
        let late = fixture.ok(&format!("document query field --filter @device_time<{old}"));
        assert_eq!(column(&late, "/doc_id"), [key]);
        fixture.wait_offers(&device, "truck").await;
        assert_eq!(fixture.read(&format!("documents/{key}?at={}", now_ms())).await, document);
        assert_eq!(fixture.read("devices").await[0]["state"], "connected");
    });
}

#[test]
fn a_formation_without_defaults_is_unchanged_until_a_policy_names_a_time_field() {
    with_gateway(async |fixture| {
        fixture.ok("formation policy defaults field off");
        fixture.ok("formation policy set field platforms --keep-versions 1d");
        let device = fixture.device("truck", &[&fixture.gateway]).await;
        let key = "platforms:truck";
        let before = fixture.report(&device, key, 1, json!(now_ms() - HOUR_MS)).await;
        assert_eq!(before.get("device_time"), None);
        assert_eq!(fixture.wait_events(key, 1).await[0].get("device_time_ms"), None);
        assert!(fixture.text("query/export?format=csv").await.contains("last_modified,lat"));

        let invalid = fixture.run("formation policy update field platforms --time-field a..b");
        assert!(invalid.stderr.contains("must be a dotted path"), "{invalid:?}");
        fixture.ok("formation policy update field platforms --time-field gps.time");
        let start = before["last_modified"].as_u64().unwrap();
        let mut step = 1;
        // The leader reads the new policy shortly after it is stored.
        let time = wait_for("a version with a time", TIMEOUT, || {
            step += 1;
            let fixture = &fixture;
            put_fields(&device, key, &json!({"step": step, "gps": {"time": start + step}}));
            async move {
                let time = fixture.wait_step(key, step).await["device_time"].clone();
                if time["fallback"].is_null() { Ok(time) } else { Err(time) }
            }
        })
        .await;
        assert_eq!(time, json!({"unix_ms": start + step}));
        // These are latest-only versions, which the policy has kept.
        put_fields(&device, key, &json!({"step": 0, "gps": {"time": start + MINUTE_MS}}));
        fixture.wait_step(key, 0).await;
        let then = fixture.ok(&format!("document history field {key}"));
        assert_eq!(column(&then, "/device_time/fallback").last().unwrap(), "unrecorded");
        let then = fixture.read(&format!("documents/{key}?at={}", start + MINUTE_MS - 1)).await;
        assert_eq!(then["content"]["step"], step);
    });
}

#[test]
fn only_a_sink_that_opts_in_and_delivers_the_field_gets_the_time_with_the_same_bytes_each_time() {
    with_gateway(async |fixture| {
        let device = fixture.device("truck", &[&fixture.gateway]).await;
        let time = (now_ms() - HOUR_MS) / 1000 * 1000;
        let cases = [
            ("plain", "", true),
            ("state", " --payload state --drop-field lat", true),
            ("keeps", " --keep-field timestamp", true),
            ("old", " --device-time=false", false),
            ("drops", " --drop-field timestamp", false),
            ("part", " --payload state --drop-field timestamp.nanos", false),
            ("hashes", " --hash-field timestamp", false),
            ("others", " --keep-field step", false),
        ];
        let lines = async |name: &str, count: usize| {
            let folder = fixture.cluster.sinks.join("acme").join(name);
            wait_for(&format!("{count} events in {name}"), TIMEOUT, || async {
                let lines = crate::support::deliveries::file_lines(&folder);
                let events = lines.iter().map_while(|line| serde_json::from_slice(line).ok());
                let events: Vec<Value> = events.collect();
                if events.len() >= count { Ok(events) } else { Err(events) }
            })
            .await
        };
        let quotas = json!({"quotas": {"max_cdc_sinks": 10}});
        fixture.cluster.any().patch("/orgs/acme", &quotas).await;
        // The first version reaches the sinks in their snapshot, and the second as a change.
        fixture.report(&device, "trips:1", 1, json!({"seconds": time / 1000, "nanos": 0})).await;
        for (name, options, _) in cases {
            fixture.ok(&format!("sink create --file {name} --name {name}{options}"));
        }
        for (name, ..) in cases {
            lines(name, 1).await;
        }
        let next = json!({"seconds": time / 1000, "nanos": 5_000_000});
        fixture.report(&device, "trips:1", 2, next).await;
        for (name, _, has_time) in cases {
            let times = column(&lines(name, 2).await.into(), "/device_time_ms");
            let expected = [time, time + 5].map(|time| json!(has_time.then_some(time)));
            assert_eq!(times, expected, "{name}");
        }

        // Neither a redelivery nor another time field changes an event.
        fixture.ok("formation policy set field trips --time-field step");
        let seek = |name: &str| fixture.ok(&format!("sink seek {name} --sequence 2"));
        seek("plain");
        let events = lines("plain", 3).await;
        assert_eq!(events[2], events[1]);
        // With other bytes, it has another ID.
        fixture.ok("sink update old --device-time");
        seek("old");
        let events = lines("old", 3).await;
        assert_eq!(events[2]["device_time_ms"], time + 5);
        assert_ne!(events[2]["event_id"], events[1]["event_id"]);
    });
}
