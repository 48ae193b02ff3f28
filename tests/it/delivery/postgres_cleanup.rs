//! A Postgres sink leaves deliberate cleanup alone, asks before a repair if told to, and migrates older tables.

use serde_json::{Value, json};

use super::consumer::wait_delivered;
use super::postgres_tables::{psql, sink, tables, url};
use super::{Fixture, run_in_bursts};
use crate::support::cli;
use crate::support::sink_servers::{Kind, Server};

async fn repairs(fixture: &Fixture, sink: &str) -> usize {
    fixture.wait_state(sink, "running").await["repairs"].as_array().expect("a list").len()
}

#[test]
fn erased_and_pruned_rows_stay_away_even_if_a_real_loss_is_repaired() {
    run_in_bursts(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("fsync=off").await else {
            return;
        };
        let url = url("postgres", postgres.port, "postgres");
        let id = &fixture.create(sink(&url, "peat", "state")).await;
        fixture.field.put("people:ada", "555-0100");
        fixture.wait_cursor(id, 1, 0).await;
        for round in 1..=3 {
            fixture.write(5, round);
            fixture.wait_cursor(id, 1 + 5 * round, 0).await;
        }
        fixture.field.delete("people:ada");
        fixture.wait_cursor(id, 17, 0).await;

        // A new worker checks the tables before its first write.
        fixture.pause(id).await;
        psql(
            &url,
            "DELETE FROM peat.events WHERE sequence < 12 OR document_id = 'people:ada'; DELETE FROM peat.documents WHERE deleted",
        );
        fixture.sink(&format!("resume {id}")).json();
        fixture.write(1, 4);
        fixture.wait_cursor(id, 18, 0).await;
        let events = "SELECT count(*), bool_or(e::text LIKE '%555-0100%') FROM peat.events e";
        assert_eq!((psql(&url, events).as_str(), repairs(&fixture, id).await), ("6|f\n", 0));

        psql(&url, "TRUNCATE peat.documents");
        fixture.until(id, "status", |status| !status["repairs"][0].is_null()).await;
        wait_delivered(&fixture, id).await;
        assert_eq!(psql(&url, "SELECT count(*) FROM peat.documents WHERE NOT deleted"), "5\n");
        assert_eq!(psql(&url, events), "6|f\n");

        let node = fixture.cluster.nodes[0].url();
        cli::run(&["formation", "delete", "field", "--org", "acme", "--url", &node]).failed(0);
        assert!(
            fixture
                .sink(&format!("verify {id}"))
                .failed(1)
                .contains("differ from the gateway's: 5")
        );
        fixture.sink(&format!("verify {id} --repair")).json();
        assert_eq!(psql(&url, "SELECT count(*) FROM peat.documents WHERE NOT deleted"), "0\n");
    });
}

#[test]
fn a_repair_waits_for_its_confirmation_and_can_be_declined() {
    run_in_bursts(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("fsync=off").await else {
            return;
        };
        let url = url("postgres", postgres.port, "postgres");
        let create = |schema| {
            fixture.create_with(&format!("--postgres {url} --schema {schema} --confirm-repairs"))
        };
        let [confirmed, declined] = ["confirmed", "declined"].map(create);
        fixture.write(3, 1);
        for sink in [&confirmed, &declined] {
            fixture.wait_cursor(sink, 3, 0).await;
        }
        fixture.sink(&format!("repair {confirmed}")).failed(3);
        psql(&url, "TRUNCATE confirmed.documents, declined.documents");
        for sink in [&confirmed, &declined] {
            fixture
                .until(sink, "coverage", |coverage| coverage["pending_repair"].is_string())
                .await;
            fixture
                .until(sink, "status", |status| status.to_string().contains("sink repair"))
                .await;
        }
        let counts = "SELECT (SELECT count(*) FROM confirmed.documents), (SELECT count(*) FROM declined.documents)";
        assert_eq!(psql(&url, counts), "0|0\n");

        fixture.sink(&format!("repair {confirmed}")).failed(0);
        fixture.sink(&format!("repair {declined} --decline")).failed(0);
        fixture.write(1, 2);
        for sink in [&confirmed, &declined] {
            fixture.wait_cursor(sink, 4, 0).await;
        }
        assert_eq!(psql(&url, counts), "3|1\n");
        assert_eq!(
            fixture.sink(&format!("explain {declined} sensors:1")).json()[0]["reason"],
            "lost"
        );
        fixture.sink(&format!("backfill {declined}")).failed(0);
        assert_eq!(psql(&url, counts), "3|3\n");
    });
}

#[test]
fn older_tables_keep_their_rows_and_get_the_collection_and_a_new_schema_is_backfilled() {
    run_in_bursts(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("fsync=off").await else {
            return;
        };
        let url = url("postgres", postgres.port, "postgres");
        let released = "DROP INDEX old.events_by_document, old.events_by_time;
            ALTER TABLE old.events DROP collection; ALTER TABLE old.documents DROP collection;
            INSERT INTO old.events VALUES (1, 'e', 'other', 'a', 'notes:1', 1, 'change', 'h', 'x', now())";
        psql(&url, &format!("{} {released}", tables("old")));
        let id = &fixture.create(sink(&url, "old", "state")).await;
        fixture.write(2, 1);
        fixture.wait_cursor(id, 2, 0).await;
        let collections = "SELECT collection, count(*) FROM old.events GROUP BY 1 ORDER BY 1;
            SELECT DISTINCT collection FROM old.documents";
        assert_eq!(psql(&url, collections), "notes|1\nsensors|2\nsensors\n");
        let indexes = "SELECT string_agg(indexname, ' ' ORDER BY indexname) FROM pg_indexes WHERE indexname LIKE '%\\_by\\_%' AND schemaname = 'old'";
        assert_eq!(
            psql(&url, indexes),
            "devices_by_id documents_by_collection events_by_device events_by_document events_by_time\n"
        );

        fixture.sink(&format!("update {id} --schema moved")).json();
        let is_warned =
            |status: &Value| status["warnings"].to_string().contains("destination was changed: 2;");
        fixture.until(id, "status", is_warned).await;
        fixture.sink(&format!("backfill {id} --dismiss")).failed(0);
        fixture.until(id, "status", |status| status["warnings"] == json!([])).await;
        fixture.sink(&format!("update {id} --schema filled --backfill")).json();
        fixture.until(id, "coverage", |coverage| coverage["backfills"] == json!([])).await;
        assert_eq!(psql(&url, "SELECT count(*) FROM filled.documents"), "2\n");
    });
}

#[test]
fn the_newest_rows_are_restored_only_if_an_operator_says_that_they_were_lost() {
    run_in_bursts(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("fsync=off").await else {
            return;
        };
        let url = url("postgres", postgres.port, "postgres");
        let id = &fixture.create(sink(&url, "peat", "state")).await;
        fixture.write(3, 1);
        fixture.wait_cursor(id, 3, 0).await;
        let people = ["people:ada", "people:bob"];
        people.iter().for_each(|key| fixture.field.put(key, "555-0100"));
        fixture.wait_cursor(id, 5, 0).await;
        people.iter().for_each(|key| fixture.field.delete(key));
        fixture.wait_cursor(id, 7, 0).await;
        psql(&url, "DELETE FROM peat.events WHERE collection = 'people'");
        fixture.write(3, 2);
        fixture.wait_cursor(id, 10, 0).await;
        let events = "SELECT count(*) FROM peat.events WHERE org_id = 'acme'";
        assert_eq!((psql(&url, events).as_str(), repairs(&fixture, id).await), ("6\n", 0));

        // Other organizations' rows must not end the search for the newest event that is left.
        psql(
            &url,
            "INSERT INTO peat.events SELECT 9, n, 'large', 'app', 'a:1', n, 'change', '', '', now() FROM generate_series(1, 100001) n;
             DELETE FROM peat.events WHERE sequence > 8 AND org_id = 'acme'",
        );
        fixture
            .until(id, "status", |status| {
                status["reason"].to_string().contains("deleted on purpose")
            })
            .await;
        assert_eq!(psql(&url, events), "4\n");
        fixture.sink(&format!("repair {id}")).failed(0);
        fixture.until(id, "status", |status| !status["repairs"][0].is_null()).await;
        wait_delivered(&fixture, id).await;
        assert_eq!(psql(&url, events), "6\n", "the repair leaves the earlier cleanup alone");
    });
}

#[test]
fn an_unfinished_migration_has_warnings_whose_statements_finish_it() {
    run_in_bursts(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("fsync=off").await else {
            return;
        };
        let owner = url("postgres", postgres.port, "postgres");
        let user = url("peat", postgres.port, "postgres");
        let released = "ALTER TABLE old.events DROP collection; ALTER TABLE old.documents DROP collection; CREATE USER peat;
            GRANT USAGE ON SCHEMA old TO peat; GRANT SELECT, INSERT, UPDATE ON ALL TABLES IN SCHEMA old TO peat";
        psql(&owner, &format!("{} {released}", tables("old")));
        let id = &fixture.create(sink(&user, "old", "state")).await;
        fixture.write(2, 1);
        fixture.wait_cursor(id, 2, 0).await;
        let follow = |warning: &String| {
            let statements = warning.split_once("run: ").expect("a remedy").1.split_inclusive(';');
            statements.for_each(|statement| drop(postgres.query(&[statement])));
        };
        follow(
            &fixture
                .wait_warnings(id, &["events lacks the column", "documents lacks the column"])
                .await[0],
        );
        psql(&owner, "ALTER TABLE old.documents ADD collection text");
        let warnings = fixture.wait_warnings(id, &["documents lack their collection"]).await;
        fixture.write(1, 2);
        fixture.wait_cursor(id, 3, 0).await;
        let counts =
            "SELECT count(collection) FROM old.events; SELECT count(collection) FROM old.documents";
        assert_eq!(psql(&owner, counts), "3\n1\n");
        follow(&warnings[0]);
        fixture.wait_warnings(id, &[]).await;
        assert_eq!(psql(&owner, counts), "3\n2\n");
    });
}
