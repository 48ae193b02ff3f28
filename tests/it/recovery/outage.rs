//! The changes that devices make while the site is lost reach a Postgres sink after the restore.

use super::{Site, TIMEOUT, run};
use crate::support::sink_servers::{Kind, Server};
use crate::support::wait_for;

async fn wait_days(postgres: &Server, schema: &str, expected: &str) {
    let query = format!(
        "SELECT string_agg(DISTINCT after->>'day', ' ' ORDER BY after->>'day') FROM {schema}.events \
         WHERE document_id = 'reports:1'"
    );
    wait_for(schema, TIMEOUT, || {
        let days = postgres.query(&[&query]);
        std::future::ready(if days.trim() == expected { Ok(()) } else { Err(days) })
    })
    .await;
}

/// A sink that reached its database after the device used to replace those changes with one snapshot.
#[test]
fn every_change_is_delivered_whether_the_device_or_the_sink_returns_first() {
    run(async || {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("").await else { return };
        let mut site = Site::start(1, Vec::new()).await;
        let address = Kind::Postgres.address(postgres.port);
        let create = |name: &str, options: &str| {
            site.json(&format!(
                "sink create --name {name} --postgres {address} --schema {name} --payload state --test {options}"
            ))
        };
        site.json("org update --max-cdc-sinks 10");
        create("early", "");
        create("late", "");
        create("emptied", "");
        let mut device = site.join("unit", "");
        site.receives(&mut device, "orders:1").await;
        device.write("reports:1", "1");
        for sink in ["early", "late", "emptied"] {
            site.until(&format!("sink cursor {sink}"), |cursor| {
                cursor["lag"] == 0 && site.has("reports:1")
            })
            .await;
            wait_days(&postgres, sink, "1").await;
        }
        // This one has written nothing by the time of the backup.
        create("fresh", "--from-now");
        site.cluster.wait_recovery_logs().await;
        site.operator.run("peat-gateway snapshot save night.snapshot");
        device.write("reports:1", "2");
        wait_days(&postgres, "fresh", "2").await;
        wait_days(&postgres, "late", "1 2").await;

        site.cluster.nodes[0].kill();
        ["3", "4", "5"].iter().for_each(|day| device.write("reports:1", day));
        postgres.query(&["DROP SCHEMA emptied CASCADE"]);
        site.operator.run("peat-gateway snapshot restore night.snapshot --data-dir restored");
        site.cluster.nodes[0].set_data_dir(site.operator.folder.join("restored"));
        site.cluster.start_all();
        site.cluster.wait_ready().await;
        let paused = [("late", "1 2 3 4 5"), ("emptied", "1 2 3 4 5"), ("fresh", "2 3 4 5")];
        for (sink, _) in paused {
            site.json(&format!("sink pause {sink}"));
        }
        site.operator.run("peat-gateway cluster release --force --yes");
        wait_days(&postgres, "early", "1 2 3 4 5").await;
        for (sink, days) in paused {
            site.json(&format!("sink resume {sink}"));
            site.until(&format!("sink cursor {sink}"), |cursor| cursor["lag"] == 0).await;
            wait_days(&postgres, sink, days).await;
        }
    });
}
