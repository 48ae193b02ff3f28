//! A new leader ends its predecessor's open transaction, and no other.

use super::postgres_tables::{psql, sink, url};
use super::{TIMEOUT, run_scenario};
use crate::support::sink_servers::{Kind, Server};
use crate::support::wait_for;

/// Holds each transaction of the schema `slow` while `gate` has a row. It also lifts the timeouts, so that only a new
/// leader can end the transaction.
const GATE: &str = "
    CREATE TABLE gate AS SELECT 1;
    CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        SET LOCAL idle_in_transaction_session_timeout = 0;
        WHILE EXISTS (SELECT FROM public.gate) LOOP PERFORM pg_sleep(0.05); END LOOP;
        RETURN NULL;
    END $$;
    CREATE TRIGGER hold AFTER INSERT ON slow.events EXECUTE FUNCTION hold()";

async fn wait_backend(url: &str, condition: &str) -> String {
    let query = format!("SELECT pid FROM pg_stat_activity WHERE usename = 'peat' AND {condition}");
    wait_for(condition, TIMEOUT, || {
        let pid = psql(url, &query).trim().to_owned();
        std::future::ready(if pid.is_empty() { Err("none") } else { Ok(pid) })
    })
    .await
}

#[test]
fn a_frozen_leaders_transaction_is_ended_and_a_slow_one_of_the_leader_is_not() {
    run_scenario(3, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("").await else { return };
        let [admin, own] = ["postgres", "peat"].map(|user| url(user, postgres.port, "postgres"));
        psql(&admin, "CREATE USER peat; GRANT CREATE ON DATABASE postgres TO peat");
        let slow = fixture.create(sink(&own, "slow", "state")).await;
        fixture.write(1, 1);
        fixture.wait_cursor(&slow, 1, 0).await;
        psql(&admin, &format!("{GATE}; GRANT SELECT ON gate TO peat"));

        // Another sink of this leader connects meanwhile.
        fixture.write(1, 2);
        let held = wait_backend(&admin, "wait_event = 'PgSleep'").await;
        let other = fixture.create(sink(&own, "other", "state")).await;
        fixture.wait_cursor(&other, 2, 0).await;
        assert_eq!(wait_backend(&admin, "wait_event = 'PgSleep'").await, held);

        let leader = fixture.cluster.leader().await;
        fixture.cluster.nodes[leader].freeze();
        psql(&admin, "DELETE FROM gate");
        wait_for("the new leader's transaction", TIMEOUT, || {
            let count = psql(&admin, "SELECT count(*) FROM slow.events");
            std::future::ready(if count == "2\n" { Ok(()) } else { Err(count) })
        })
        .await;
        fixture.cluster.nodes[leader].thaw();
    });
}
