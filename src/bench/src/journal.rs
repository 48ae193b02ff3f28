//! Measures the journal in isolation: three real nodes, whose leader appends ([`peat_gateway::measure`]).

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail};
use peat_gateway::measure::{Changes, FORMATION, LoadRequest, LoadResult, producer};
use serde_json::json;

use super::cluster::Cluster;
use super::gateway::prepare;
use super::sample::{Measured, Sample};
use super::servers::{Servers, wait_until};

/// Number of producers, for both the gateway and JetStream.
pub(super) const PRODUCERS: usize = 4;

/// Three nodes whose leader appends on request.
pub(super) struct Journal {
    pub(super) cluster: Cluster,
    orders: PathBuf,
    /// Sequence number of the next request.
    next: u64,
}

impl Journal {
    /// Starts the nodes, and creates the producers' organizations.
    ///
    /// # Errors
    /// The nodes don't start.
    pub(super) async fn start(directory: &Path) -> anyhow::Result<Self> {
        let orders = directory.join("orders");
        let mut cluster =
            prepare(directory, &["bench-journal-node".into(), "--orders".into(), orders.clone()])?;
        std::fs::create_dir_all(&orders)?;
        cluster.start().await?;
        for number in 0..PRODUCERS {
            let org = producer(number);
            let organization = json!({ "org_id": org.as_str(), "display_name": "Producer" });
            cluster.create("/orgs", &organization.to_string()).await?;
            let formation = json!({ "app_id": FORMATION });
            let path = format!("/orgs/{}/formations", org.as_str());
            cluster.create(&path, &formation.to_string()).await?;
        }
        Ok(Self { cluster, orders, next: 0 })
    }

    pub(super) fn servers(&self) -> &Servers {
        &self.cluster.servers
    }

    /// Measures the leader's appends with `in_flight` changes in flight per producer.
    ///
    /// # Errors
    /// The leader could not append.
    pub(super) async fn measure(
        &mut self,
        in_flight: usize,
        load: Duration,
    ) -> anyhow::Result<Sample> {
        let request = LoadRequest {
            number: self.next,
            producers: PRODUCERS,
            in_flight,
            duration_ms: u64::try_from(load.as_millis())
                .context("the load duration is too long")?,
            changes: None,
        };
        self.execute(request).await
    }

    /// Makes the leader append real changes to the journal, and waits until all are committed.
    ///
    /// # Errors
    /// The leader could not append.
    pub(super) async fn write(&mut self, changes: Changes) -> anyhow::Result<()> {
        self.execute(LoadRequest {
            number: self.next,
            changes: Some(changes),
            ..LoadRequest::default()
        })
        .await
        .map(drop)
    }

    async fn execute(&mut self, request: LoadRequest) -> anyhow::Result<Sample> {
        self.next += 1;
        request.submit(&self.orders)?;
        let result = request.result_file(&self.orders);
        let text = wait_until(&mut self.cluster.servers, "the leader to append", || async {
            std::fs::read(&result).ok()
        })
        .await?;
        let done: LoadResult = serde_json::from_slice(&text).context("the result can't be read")?;
        if let Some(failure) = done.failure {
            bail!("the journal load stopped early: {failure}");
        }
        let latencies = done.latencies_us.iter().map(|us| Duration::from_micros((*us).into()));
        let measured = Measured {
            latencies: latencies.collect(),
            failed: 0,
            requests: done.latencies_us.len() as u64,
            seconds: done.seconds,
        };
        Ok(measured.sample())
    }
}
