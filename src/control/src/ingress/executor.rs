//! Runs an organization's queued commands one at a time, and publishes their results.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use crate::{self as control, Kind};
use async_nats::HeaderMap;
use async_nats::header::NATS_MESSAGE_ID;
use peat_gateway_state::command::IngressUpdate;
use peat_gateway_state::query;
use peat_gateway_state::record::{IngressCommand, IngressFailure, IngressState};

use crate::ingress::error::Error;
use crate::ingress::subject::{self, Address};
use crate::ingress::worker::Worker;
use crate::ingress::{command, result};

/// Delay after the first failed attempt. It doubles with each further one.
const BACKOFF_FIRST: Duration = Duration::from_millis(500);
/// Maximum delay between attempts.
const BACKOFF_MAX: Duration = Duration::from_secs(30);
/// Maximum size in bytes of a stored error message.
const DETAIL_BYTES_MAX: usize = 1024;

/// Runs until an error requires the worker to restart. Every step continues from the replicated state.
pub(super) async fn run(worker: &Worker) -> Result<Infallible, Error> {
    loop {
        let org = worker.org.clone();
        let first = worker.leader.read(move |reader| query::ingress_queue(reader, &org, 1)).await?;
        let Some(first) = first.into_iter().next() else {
            worker.status().busy_since = None;
            worker.queued.notified().await;
            continue;
        };
        worker.status().busy_since.get_or_insert_with(Instant::now);
        if first.state == IngressState::Queued {
            attempt(worker, &first).await?;
        } else {
            publish(worker, &first).await?;
            worker.report(IngressUpdate::Finish { id: first.id }).await?;
            worker.status().busy_since = None;
            worker.finished.notify_one();
        }
    }
}

async fn attempt(worker: &Worker, queued: &IngressCommand) -> Result<(), Error> {
    if let Some(earlier) = queued.attempts.checked_sub(1) {
        let delay = BACKOFF_FIRST.saturating_mul(2_u32.saturating_pow(earlier));
        tokio::time::sleep(delay.min(BACKOFF_MAX)).await;
    }
    let error = match command::run(&worker.ingress.service, &worker.org, queued).await {
        Ok(index) => {
            worker.leader.wait_for(index).await;
            return Ok(());
        }
        Err(error) => error,
    };
    let id = queued.id;
    let attempt = queued.attempts.saturating_add(1);
    let is_final = !may_heal(&error) || u64::from(attempt) >= worker.ingress.settings.max_deliver;
    let control::Error { code, mut detail, source, .. } = error;
    detail.truncate(detail.floor_char_boundary(DETAIL_BYTES_MAX));
    tracing::warn!(
        org = %worker.org, request_id = format!("ingress-{id}"), attempt, is_final, %code, ?detail, ?source,
        "ingress command failed"
    );
    // If the outcome was unknown and the command did take effect, this changes nothing.
    let failure = IngressFailure { code: code.into_owned(), detail };
    worker.report(IngressUpdate::Fail { id, attempt, failure, is_final }).await
}

/// Whether time alone, or a concurrent API request, can make the command succeed.
fn may_heal(error: &control::Error) -> bool {
    use Kind::{Internal, NoSpace, NotFound, TooMany, Unavailable, UnknownOutcome};
    matches!(error.kind, Internal | NoSpace | NotFound | TooMany | Unavailable | UnknownOutcome)
}

async fn publish(worker: &Worker, command: &IngressCommand) -> Result<(), Error> {
    let org = &worker.org;
    let address = Address::of(&command.message.subject);
    let result = result::of(org, command);
    if address.kind() == Some(subject::Kind::CreateFormation) {
        // The publisher may address the new formation as soon as it has the result.
        worker.wait_for_subjects().await;
    }
    let mut headers = HeaderMap::new();
    // A stream that stores results drops the copy that a failover may cause.
    headers.insert(NATS_MESSAGE_ID, format!("{org}-{}-{}", command.id, command.changed_at));
    let client = worker.connection.client();
    let action = "publish a result";
    for subject in [address.result(org)].into_iter().chain(command.message.reply.clone()) {
        let sent = client.publish_with_headers(subject, headers.clone(), result.to_string().into());
        sent.await.map_err(Error::nats(action))?;
    }
    client.flush().await.map_err(Error::nats(action))?;
    let status = result::status(command);
    worker.ingress.metrics.commands.with_label_values(&[address.label(), status]).inc();
    Ok(())
}
