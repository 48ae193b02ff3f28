//! Runs an organization's reader, relay and executor, and restarts them after an error.

use std::convert::Infallible;
use std::sync::Arc;

use peat_gateway_host::causes::chain;

use crate::ingress::error::Error;
use crate::ingress::relay::{self, Copies};
use crate::ingress::subject::ORGANIZATION;
use crate::ingress::worker::Worker;
use crate::ingress::{RESTART_DELAY, executor, reader, subject};

/// Consumes the organization's commands until the task is aborted.
pub(super) async fn run(worker: Arc<Worker>) {
    loop {
        let Err(error) = Box::pin(consume(&worker)).await;
        let error = chain(&error);
        tracing::debug!(org = %worker.org, error, "restarting an ingress worker");
        worker.status().record_failure(error);
        tokio::time::sleep(RESTART_DELAY).await;
    }
}

async fn consume(worker: &Worker) -> Result<Infallible, Error> {
    let org = &worker.org;
    let client = worker.connection.client();
    let commands =
        client.subscribe(subject::commands(org, "*")).await.map_err(Error::nats("subscribe"))?;
    let requests =
        client.subscribe(format!("{org}.*.req.>")).await.map_err(Error::nats("subscribe"))?;
    let stream = worker.connection.jetstream().get_stream(&worker.ingress.settings.stream_name);
    let last = stream.await.map_or(0, |stream| stream.cached_info().state.last_sequence);
    let copies = Copies::after(last);
    let own = subject::commands(org, ORGANIZATION);
    let mut subjects = worker.subjects.clone();
    let stored = async {
        // The supervisor reports why the subject is missing.
        let is_captured = subjects.wait_for(|now| now.captured.contains(&own)).await.is_ok();
        if !is_captured {
            return Err(Error::ConnectionClosed);
        }
        tokio::select! {
            failed = Box::pin(reader::run(worker, &copies)) => failed,
            failed = Box::pin(relay::requests(worker, requests)) => failed,
        }
    };
    tokio::select! {
        biased;
        failed = copies.collect(worker, commands) => failed,
        failed = stored => failed,
        failed = Box::pin(executor::run(worker)) => failed,
    }
}
