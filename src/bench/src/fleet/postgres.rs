//! The fleet's Postgres sinks, which share a schema. A change has arrived when a query returns its row.

use std::convert::Infallible;
use std::time::Duration;

use anyhow::Context;
use serde_json::{Value, json};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, NoTls};

use super::ledger::Ledger;
use crate::delivery::fresh_name;

/// Interval between queries, which compete with the sinks for the CPU. Latencies are too high by up to this much.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The query is planned while the table is empty, and without sorting only the primary key gives its order. Once the table
/// is large, the plan seems costly enough to compile for every execution, which would take a whole core.
const SETTINGS: &str = "
    SET plan_cache_mode = force_generic_plan; SET enable_seqscan = off; SET enable_sort = off; SET jit = off";

/// A new schema in a database.
#[derive(Clone)]
pub(super) struct Schema {
    url: String,
    name: String,
}

impl Schema {
    pub(super) fn new(url: &str) -> Self {
        Self { url: url.to_owned(), name: fresh_name() }
    }

    /// Returns a sink that has the default settings.
    pub(super) fn sink(&self) -> Value {
        json!({ "sink_type": { "Postgres": { "url": self.url, "schema": self.name } } })
    }

    /// Records the events of these organizations in the ledger, until the future is dropped.
    ///
    /// # Errors
    /// A query fails.
    pub(super) async fn follow(
        self,
        orgs: Vec<String>,
        ledger: Ledger,
    ) -> anyhow::Result<Infallible> {
        let client = self.connect().await?;
        client.batch_execute(SETTINGS).await?;
        let text = format!(
            "SELECT seen.number, new.sequence, new.change_hash \
             FROM unnest($1::text[], $2::bigint[]) WITH ORDINALITY AS seen (org_id, sequence, number), LATERAL (\
             SELECT sequence, change_hash FROM {}.events WHERE org_id = seen.org_id AND sequence > seen.sequence \
             ORDER BY sequence) AS new",
            self.name
        );
        let query = loop {
            match client.prepare(&text).await {
                Err(error) if error.code() == Some(&SqlState::UNDEFINED_TABLE) => {}
                prepared => break prepared?,
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        };
        let mut seen = vec![0_i64; orgs.len()];
        loop {
            for row in client.query(&query, &[&orgs, &seen]).await? {
                let last = &mut seen[row.get::<_, i64>(0) as usize - 1];
                *last = row.get::<_, i64>(1).max(*last);
                ledger.record_arrival(&row.get::<_, &str>(2).parse()?);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Drops the schema, so that later runs don't pay for its vacuuming.
    ///
    /// # Errors
    /// The statement fails.
    pub(super) async fn remove(self) -> anyhow::Result<()> {
        let statement = format!("DROP SCHEMA IF EXISTS {} CASCADE", self.name);
        Ok(self.connect().await?.batch_execute(&statement).await?)
    }

    async fn connect(&self) -> anyhow::Result<Client> {
        let connected = tokio_postgres::connect(&self.url, NoTls).await;
        let (client, connection) = connected.context("could not connect to Postgres")?;
        tokio::spawn(connection);
        Ok(client)
    }
}
