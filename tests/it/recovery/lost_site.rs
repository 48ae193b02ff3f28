//! Runs "Recover from a lost site" after devices have enrolled, renewed and been revoked since the backup.

use serde_json::Value;

use super::{Site, TIMEOUT, bucket, run};
use crate::support::object_store::ObjectStore;
use crate::support::sink_servers::{Kind, Server};
use crate::support::{now_ms, wait_for};

async fn wait_rows(postgres: &Server, expected: &str) {
    let query = "SELECT string_agg(substr(document_id, 9) || '=' || (content->>'day'), ' ' ORDER BY document_id) \
                 FROM peat.documents WHERE document_id LIKE 'reports:%' AND NOT deleted";
    wait_for("the rows", TIMEOUT, || {
        let rows = postgres.query(&[query]);
        std::future::ready(if rows.trim() == expected { Ok(()) } else { Err(rows) })
    })
    .await;
}

#[test]
fn a_restore_does_not_undo_what_happened_after_the_backup() {
    run(async || {
        let Some(store) = ObjectStore::start().await else { return };
        let Some(postgres) = Server::prepare(Kind::Postgres).started("").await else { return };
        let mut site = Site::start(1, bucket::variables(&store)).await;
        site.json(&format!(
            "sink create --name warehouse --postgres {} --test",
            Kind::Postgres.address(postgres.port)
        ));
        let [mut steady, mut captured, mut destroyed] =
            ["steady", "captured", "destroyed"].map(|name| site.join(name, ""));
        site.receives(&mut captured, "orders:captured-before").await;
        site.receives(&mut steady, "orders:steady-before").await;
        ["reports:1", "reports:2"].iter().for_each(|key| destroyed.write(key, "monday"));
        wait_rows(&postgres, "1=monday 2=monday").await;
        site.json("formation update field --valid-for 25s");
        let mut renewing = site.join("renewing", "");
        site.receives(&mut renewing, "orders:renewing-before").await;
        site.operator.run("peat-gateway cluster backups --now");
        let expired_in_backup = now_ms() + 25_000;
        site.json("formation update field --valid-for 30d");

        ["reports:2", "reports:3"].iter().for_each(|key| destroyed.write(key, "tuesday"));
        wait_rows(&postgres, "1=monday 2=tuesday 3=tuesday").await;
        drop(destroyed);
        let is_renewed = |one: &Value| one["expires_at"].as_u64() > Some(now_ms() + 86_400_000);
        site.until("certificate get renewing --formation field", is_renewed).await;
        let mut recent = site.join("recent", "");
        site.receives(&mut recent, "orders:recent-before").await;
        site.json("certificate revoke captured --formation field --reason captured --eject --yes");
        // The gateway journals the revocation when a device that has stored it sends it back.
        site.until("document list field", |all| all.to_string().contains("revocations:")).await;
        site.until("certificate get renewing --formation field", |_| now_ms() > expired_in_backup)
            .await;
        site.cluster.nodes[0].kill();
        captured.write("orders:captured-after", "wednesday");

        site.operator.url = format!("http://{}", site.operator.bind);
        let _node = site.operator.run_page("../reference/by-hand/lost-site.md").await;
        for (device, name) in
            [(&mut steady, "steady"), (&mut recent, "recent"), (&mut renewing, "renewing")]
        {
            site.receives(device, &format!("orders:{name}-after")).await;
        }
        site.until("certificate get captured --formation field", |one| one["revoked"] == true)
            .await;
        site.until("certificate get renewing --formation field", is_renewed).await;
        assert!(!site.has("orders:captured-after"));
        let audit = site.json("audit list");
        let entries = || audit.as_array().expect("a list").iter().map(Value::to_string);
        for (name, how) in
            [("recent", "relearn"), ("renewing", "relearn"), ("captured", "replay_recovery_record")]
        {
            assert!(
                entries().any(|entry| entry.contains(name) && entry.contains(how)),
                "{name}: {audit:#}"
            );
        }

        let warns = |status: &Value| {
            status
                .to_string()
                .contains("newer than the backup that this gateway was restored from: 2.")
        };
        site.until("sink status warehouse", warns).await;
        wait_rows(&postgres, "1=monday 2=tuesday 3=tuesday").await;
        site.cli("sink verify warehouse --org acme --repair");
        wait_rows(&postgres, "1=monday 2=monday").await;
        site.until("sink status warehouse", |status| {
            !status.to_string().contains("newer than the backup")
        })
        .await;
    });
}
