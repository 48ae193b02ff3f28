//! Whatever a sink knows to be wrong is in its status, and a backfill gets past what the destination rejects.

use serde_json::{Value, json};

use super::{Fixture, run_in_bursts};
use crate::support::webhook::Receiver;

impl Fixture {
    /// Waits until a sink has exactly one warning with each of these texts.
    pub(super) async fn wait_warnings(&self, sink: &str, parts: &[&str]) -> Vec<String> {
        let warnings = |status: &Value| -> Vec<String> {
            serde_json::from_value(status["warnings"].clone()).unwrap_or_default()
        };
        let is_wanted = |status: &Value| {
            let all = warnings(status);
            all.len() == parts.len()
                && parts.iter().all(|part| all.iter().any(|one| one.contains(part)))
        };
        warnings(&self.until(sink, "status", is_wanted).await)
    }

    /// Empties the journal, although halted sinks hold its events.
    pub(super) async fn force_trim(&self) {
        let quota = |bytes: u64| json!({ "quotas": { "max_journal_bytes": bytes } });
        self.any.patch("/orgs/acme", &quota(0)).await;
        crate::support::wait_for("the journal to be trimmed", super::TIMEOUT, || async {
            let journal = self.any.get_json("/orgs/acme/journal").await?;
            if journal == json!([]) { Ok(()) } else { Err(journal.to_string()) }
        })
        .await;
        self.any.patch("/orgs/acme", &quota(4 << 30)).await;
    }

    /// Updates a sink, and waits until the worker with the earlier settings has stopped.
    pub(super) async fn change(&self, sink: &str, options: &str) {
        self.pause(sink).await;
        self.sink(&format!("update {sink} {options} --yes")).json();
        self.sink(&format!("resume {sink}")).json();
    }
}

#[test]
fn a_backfill_continues_after_a_chunk_that_is_entirely_rejected() {
    run_in_bursts(1, async |fixture| {
        let receiver = Receiver::start().await;
        receiver.reject(Some("poison"));
        let sink = &fixture.webhook(&receiver, "--payload state --collection none");
        // Only the keys tell the two kinds apart, so the probe has to find an acceptable one within the collection.
        (0..1001).for_each(|number| fixture.field.put(&format!("sensors:-{number}"), "poison"));
        fixture.write(20, 1);
        fixture.wait_cursor(sink, 1021, 0).await;
        fixture.sink(&format!("update {sink} --collection sensors --backfill --yes")).json();
        fixture.until(sink, "coverage", |coverage| coverage["backfills"] == json!([])).await;
        fixture.wait_cursor(sink, 1021, 1001).await;
        assert!(receiver.events().len() >= 20);
    });
}

#[test]
fn a_new_url_a_filter_without_snapshots_and_a_shared_folder_have_warnings() {
    run_in_bursts(1, async |fixture| {
        let old = Receiver::start().await;
        let new = Receiver::start().await;
        let webhook = &fixture.webhook(&old, "");
        let kinds = &fixture.create_with("--file kinds --collection chat --kind change,tombstone");
        let apart = ["chat", "sensors"].map(|name| {
            fixture.create_with(&format!("--file apart --partitioned --collection {name}"))
        });
        let first = &fixture.create_with("--file shared --partitioned --name first");
        fixture.field.put("chat:1", 1);
        fixture.write(2, 1);
        for sink in [webhook, kinds, first] {
            fixture.wait_cursor(sink, 3, 0).await;
        }

        let secrets =
            fixture.file("secret", &json!({ "signing_secret": super::SIGNING_SECRET }).to_string());
        fixture
            .change(webhook, &format!("--webhook {} --credentials-file {secrets}", new.url))
            .await;
        fixture.change(kinds, "--collection chat,sensors --kind change,tombstone").await;
        let second =
            &fixture.create_with("--file shared --partitioned --drop-field value --name second");
        fixture.wait_warnings(webhook, &["destination was changed: 3;"]).await;
        fixture.wait_warnings(kinds, &["widened: 2; add the kind 'snapshot'"]).await;
        fixture.wait_warnings(first, &["the sink second writes to the same folder"]).await;
        fixture.wait_warnings(second, &["the sink first writes to the same folder"]).await;
        for sink in &apart {
            fixture.wait_warnings(sink, &[]).await;
        }

        fixture.sink(&format!("delete {second}")).failed(0);
        fixture.sink(&format!("backfill {kinds} --dismiss")).failed(0);
        for sink in [first, kinds] {
            fixture.wait_warnings(sink, &[]).await;
        }
    });
}
