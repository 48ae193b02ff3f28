//! An erasure removes a document from every destination that may have it, or names the sink (INV-19).

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::consumer::wait_delivered;
use super::postgres_tables::{dump, psql, tables, url};
use super::verify::{assert_results, verify};
use super::{Fixture, TIMEOUT, run_in_bursts};
use crate::support::deliveries::text;
use crate::support::sink_servers::{Kind, Server};
use crate::support::webhook::Receiver;
use crate::support::{cli, wait_for};

const CONTENT: &str = "Erased Person";
pub(super) const MISSED: &str =
    "erased documents that a present or earlier destination may still have";

impl Fixture {
    /// Runs `peat-gateway document …`.
    fn document(&self, line: &str) -> cli::CommandOutput {
        let line = format!("document {line} --org acme --url {}", self.cluster.nodes[0].url());
        cli::run(&line.split_whitespace().collect::<Vec<_>>())
    }

    /// Erases a document, and returns each sink's state by name, once none is pending.
    pub(super) async fn erase(&self, key: &str) -> BTreeMap<String, String> {
        self.document(&format!("erase field {key} --yes")).failed(0);
        self.erasure_states(key).await
    }

    async fn erasure_states(&self, key: &str) -> BTreeMap<String, String> {
        let path = format!("/orgs/acme/formations/field/documents/{key}/status");
        wait_for("the sinks to reach the erasure", TIMEOUT, || async {
            let status = self.any.get_json(&path).await?;
            let sinks = status["sinks"].as_array().into_iter().flatten();
            let states: BTreeMap<_, _> =
                sinks.map(|one| (text(one, "name"), text(one, "state"))).collect();
            if states.values().any(|state| state == "pending") {
                Err(status.to_string())
            } else {
                Ok(states)
            }
        })
        .await
    }

    /// Returns a sink's explanation of a document.
    pub(super) fn explain(&self, sink: &str, key: &str) -> Value {
        self.sink(&format!("explain {sink} {key}")).json()[0].take()
    }

    /// Writes a document, and waits until these sinks have passed it.
    async fn deliver(&self, key: &str, value: &str, sinks: &BTreeMap<&str, String>) {
        self.field.put(key, value);
        let path = format!("/orgs/acme/formations/field/documents/{key}");
        wait_for("the write", TIMEOUT, || async {
            let found = self.any.get_json(&path).await?;
            if found["content"]["value"] == value { Ok(()) } else { Err(found.to_string()) }
        })
        .await;
        for sink in sinks.values() {
            wait_delivered(self, sink).await;
        }
    }
}

/// Returns the number of rows in a schema's tables that contain a text.
fn rows_with(url: &str, schema: &str, text: &str) -> String {
    let count =
        |table| format!("(SELECT count(*) FROM {schema}.{table} t WHERE t::text LIKE '%{text}%')");
    psql(url, &format!("SELECT {} + {}", count("documents"), count("events"))).trim().to_owned()
}

#[test]
fn an_erasure_reaches_every_copy_or_names_its_sink() {
    run_in_bursts(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("fsync=off").await else {
            return;
        };
        let other_url = url("postgres", postgres.port, "template1");
        let limited_url = url("appender", postgres.port, "postgres");
        let url = url("postgres", postgres.port, "postgres");
        let grants = "CREATE ROLE appender LOGIN; GRANT USAGE ON SCHEMA appending TO appender;
            GRANT SELECT, INSERT ON appending.events TO appender;
            GRANT SELECT, INSERT, UPDATE ON appending.documents, appending.positions TO appender";
        psql(&url, &format!("{}; {grants}", tables("appending")));
        let mut sinks = BTreeMap::new();
        for (name, options) in [
            ("narrowed", "--payload state"),
            ("patches", ""),
            ("kinds", "--kind change,snapshot"),
            ("unrelated", "--collection units"),
            ("paused", ""),
            ("skipping", ""),
            ("moved", ""),
            ("rehomed", ""),
            ("deleted", ""),
        ] {
            let options = format!("--name {name} --postgres {url} --schema {name} {options}");
            sinks.insert(name, fixture.create_with(&options));
        }
        let options = format!("--name appending --postgres {limited_url} --schema appending");
        sinks.insert("appending", fixture.create_with(&options));
        sinks.insert("file", fixture.create_with("--name file --file events"));
        fixture.deliver("people:1", &format!("{CONTENT} 1"), &sinks).await;
        fixture.deliver("people:1", &format!("{CONTENT} 2"), &sinks).await;

        fixture.change(&sinks["narrowed"], "--collection units").await;
        fixture.change(&sinks["patches"], "--key-prefix units:").await;
        fixture.change(&sinks["moved"], "--schema elsewhere").await;
        fixture
            .change(&sinks["rehomed"], &format!("--postgres {other_url} --schema rehomed"))
            .await;
        fixture.sink("delete deleted").failed(0);
        fixture.create_with("--name later --file later --from-now");
        for name in ["paused", "skipping"] {
            fixture.pause(&sinks[name]).await;
            fixture.sink(&format!("update {name} --collection units")).json();
        }
        let output = fixture.document("erase field people:1 --yes");
        let has_row = |line: &str| line.starts_with("file ") && line.contains("retained");
        assert!(output.stdout.lines().any(has_row), "{output:?}");
        let warning =
            output.stderr.lines().find(|line| line.contains("may still have the content"));
        assert!(
            warning.is_some_and(|line| line.contains("file") && !line.contains("later")),
            "{output:?}"
        );
        let mut expected = json!({
            "narrowed": "removed", "patches": "removed", "kinds": "removed", "appending": "removed",
            "unrelated": "never_delivered", "later": "never_delivered", "paused": "blocked", "skipping": "blocked",
            "moved": "retained", "rehomed": "retained", "deleted": "retained", "file": "retained",
        });
        assert_eq!(json!(fixture.erasure_states("people:1").await), expected);

        fixture.sink("seek skipping --to end").json();
        for name in ["paused", "skipping"] {
            fixture.sink(&format!("resume {name}")).json();
        }
        expected["paused"] = "removed".into();
        expected["skipping"] = "retained".into();
        assert_eq!(json!(fixture.erasure_states("people:1").await), expected);
        for name in ["narrowed", "patches", "kinds", "paused"] {
            assert_eq!(rows_with(&url, name, CONTENT), "0", "{name}");
            assert_eq!(fixture.explain(name, "people:1")["state"], "delivered", "{name}");
        }
        assert_eq!(rows_with(&url, "unrelated", "people"), "0");
        fixture.wait_warnings(&sinks["appending"], &["appending.events still has content"]).await;
        for name in ["skipping", "moved", "rehomed"] {
            fixture.wait_warnings(&sinks[name], &[MISSED]).await;
            assert_eq!(fixture.explain(name, "people:1")["reason"], "erased", "{name}");
        }
        for name in ["narrowed", "patches", "kinds", "paused", "unrelated", "file"] {
            fixture.wait_warnings(&sinks[name], &[]).await;
        }

        let skipping = [sinks["skipping"].clone()];
        assert_results(
            &verify(&fixture, &skipping, false).await,
            "failed",
            "",
            &["people:1 extra"],
        );
        assert_results(
            &verify(&fixture, &skipping, true).await,
            "done",
            "repaired 1",
            &["people:1 extra"],
        );
        assert_eq!(rows_with(&url, "skipping", CONTENT), "0");
        fixture.sink("backfill skipping --dismiss").failed(0);
        fixture.wait_warnings(&sinks["skipping"], &[]).await;
    });
}

#[test]
fn a_deletion_beyond_the_filter_goes_only_where_the_document_has_certainly_been() {
    run_in_bursts(1, async |fixture| {
        let receiver = Receiver::start().await;
        let sink = &fixture.webhook(&receiver, "--name hook");
        let sinks = BTreeMap::from([("hook", sink.clone())]);
        for key in ["people:early", "people:changed", "people:trimmed"] {
            fixture.deliver(key, "1", &sinks).await;
        }
        fixture.change(sink, "--collection units").await;
        // Its delivery shows that the worker has recorded the new filter.
        fixture.deliver("units:1", "1", &sinks).await;
        for key in ["people:changed", "people:late"] {
            fixture.deliver(key, "2", &sinks).await;
        }
        assert_eq!(fixture.erase("people:late").await["hook"], "never_delivered");
        assert_eq!(fixture.erase("people:early").await["hook"], "retained");
        assert_eq!(fixture.erase("people:changed").await["hook"], "retained");
        fixture.wait_warnings(sink, &["still have: 1, most recently people:changed"]).await;
        wait_delivered(&fixture, sink).await;

        // A sink that catches up from the documents finds none in a deleted formation.
        fixture.pause(sink).await;
        fixture.erase("people:trimmed").await;
        let node = fixture.cluster.nodes[0].url();
        cli::run(&["formation", "delete", "field", "--org", "acme", "--url", &node]).failed(0);
        fixture.force_trim().await;
        fixture.sink("resume hook").json();
        wait_delivered(&fixture, sink).await;
        let events = receiver.events();
        let erased = events.iter().filter(|event| event["reason"] == "erased");
        let mut erased: Vec<_> = erased.map(|event| text(event, "document_id")).collect();
        erased.dedup();
        assert_eq!(erased, ["people:early", "people:trimmed"]);
    });
}

#[test]
fn discarding_an_erasures_dead_letter_names_the_sink() {
    run_in_bursts(1, async |fixture| {
        let receiver = Receiver::start().await;
        let sink = &fixture.webhook(&receiver, "--name hook");
        fixture.deliver("people:1", CONTENT, &BTreeMap::from([("hook", sink.clone())])).await;
        receiver.reject(Some("people:1"));
        fixture.erase("people:1").await;
        // A rejected event becomes a dead letter only if the endpoint accepts another.
        fixture.field.put("people:2", "accepted");
        fixture.wait_cursor(sink, 3, 1).await;

        fixture.sink("dead-letters discard hook 2 --reason test").json();
        fixture.wait_warnings(sink, &[MISSED]).await;
    });
}

#[test]
fn a_destination_that_is_restored_to_before_an_erasure_is_repaired_or_named() {
    run_in_bursts(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("fsync=off").await else {
            return;
        };
        let url = url("postgres", postgres.port, "postgres");
        let sinks = BTreeMap::from(["confirmed", "declined"].map(|name| {
            let options = format!("--postgres {url} --schema {name} --payload state");
            (name, fixture.create_with(&format!("--name {name} {options} --confirm-repairs")))
        }));
        fixture.deliver("people:1", CONTENT, &sinks).await;
        let backup = dump(&url, "--schema=confirmed|declined");
        let states = json!(fixture.erase("people:1").await);
        assert_eq!(states, json!({ "confirmed": "removed", "declined": "removed" }));

        psql(&url, &backup);
        for sink in sinks.values() {
            let is_waiting = |coverage: &Value| coverage["pending_repair"].is_string();
            fixture.until(sink, "coverage", is_waiting).await;
        }
        let states = json!(fixture.erasure_states("people:1").await);
        assert_eq!(states, json!({ "confirmed": "blocked", "declined": "blocked" }));

        fixture.sink("repair confirmed").failed(0);
        fixture.sink("repair declined --decline").failed(0);
        let states = json!(fixture.erasure_states("people:1").await);
        assert_eq!(states, json!({ "confirmed": "removed", "declined": "retained" }));
        assert_eq!(rows_with(&url, "confirmed", CONTENT), "0");
        assert_ne!(rows_with(&url, "declined", CONTENT), "0");
        fixture.wait_warnings(&sinks["declined"], &[MISSED]).await;
    });
}
