//! Observes one formation: opens its endpoint, starts its tasks, and stops them together.
//!
//! ```text
//!  dialing ──► a task per link ──arrivals──► observing ──jobs──► the organization's pipeline
//!                    ▲  ▲                     │   │  ▲                       │
//!                    │  └──replies, probes────┘   │  └────────notices────────┘
//!                    └──closes, revocations── membership ◄─ the open links
//! ```

mod admission;
mod context;
mod frames;
mod inline_budget;
mod links;
mod membership;
mod observation_task;
mod opening;
pub(crate) mod preflight;
mod progress;
mod revocations;
mod rounds;
mod stored_peers;
mod triggers;
mod work_queue;

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_mesh::identity::EndpointId;
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::query;
use peat_gateway_state::record::{Formation, Peer};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use crate::device::DeviceSummary;
use crate::journal::Journal;
use crate::journal::proposer::{RestartRequired, blocking};
use crate::link::access::Access;
use crate::link::connection::{ARRIVALS_MAX, LinkServer};
use crate::link::dialing::{self, DialContext};
use crate::link::enrollment::EnrollmentHandler;
use crate::link::own_certificate::OwnCertificate;
use crate::link::targets::{PassingClients, Targets, targets};
pub(crate) use admission::Admission;
pub(crate) use context::FormationContext;
#[cfg(test)]
pub(crate) use frames::observe;
pub(crate) use links::Links;
use membership::Membership;
use observation_task::ObservationTask;
use opening::{Opened, open_with_retries};
pub(crate) use progress::{Progress, Summaries};
use stored_peers::PeerWriter;
use triggers::Triggers;

/// Timeout for closing the endpoint.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Observes a formation until `shutdown`.
///
/// # Errors
/// The committed state can't be read. All of the organization's tasks must restart.
pub(crate) async fn run<J: Journal>(
    context: FormationContext<J>,
    formation: Formation,
) -> Result<(), RestartRequired> {
    let _tracked = context.proposer.metrics.gaps.track(&context.proposer.org, &formation.app_id);
    let Some(opened) = open_with_retries(&context, &formation).await else {
        return Ok(());
    };
    let credentials = opened.credentials.clone();
    let endpoint = opened.credentials.endpoint.clone();
    let org = context.proposer.org.clone();
    let app = formation.app_id.clone();
    let metrics = context.proposer.metrics.clone();
    let _observed = metrics.count_formation();
    let (stored_peers, stored_summaries, origin) = {
        let journal = context.proposer.journal.clone();
        let org = org.clone();
        let app = app.clone();
        let read = move || {
            let peers = journal.stored_peers(&org, &app)?;
            let summaries = stored_peers::read_summaries(&journal, &org, &app, &peers)?;
            Ok((peers, summaries, query::origin(&*journal.view())?))
        };
        blocking(read).await?
    };
    // With the identity that all tenants share, only devices that have authenticated here are dialed.
    let static_peers = if formation.uses_shared_port() { &[] } else { &formation.static_peers[..] };
    let (targets, unnamed) = select_targets(opened, static_peers, &stored_peers, &stored_summaries);
    for peer in unnamed {
        tracing::warn!(
            %org, %app, peer,
            "cannot dial a static peer without its name or endpoint ID; use name@host:port"
        );
    }
    tracing::info!(
        %org, %app, id = %endpoint.id(), addresses = ?endpoint.local_addrs(), peers = targets.len(),
        "observing a formation"
    );
    let (arrivals, inbox) = mpsc::channel(ARRIVALS_MAX);
    let links_shutdown = context.shutdown.child_token();
    let enrollment = EnrollmentHandler {
        enrollment: context.observer.enrollment.clone(),
        rejections: context.observer.rejections.clone(),
        org: org.clone(),
        app: app.clone(),
        mesh_id: formation.mesh_id.clone(),
    };
    let certificate = OwnCertificate::new();
    let announcement = certificate.announcement();
    let certifying = certificate.clone().maintain(
        context.observer.gateway_certificates.clone(),
        org.clone(),
        app.clone(),
        PublicKey(*endpoint.id().as_bytes()),
        context.proposer.journal.actor(),
    );
    let certifying_shutdown = links_shutdown.clone();
    tokio::spawn(async move { certifying_shutdown.run_until_cancelled(certifying).await });
    let peer_errors = context.observer.peer_errors.of(&org, &app, metrics.gaps.of(&org, &app));
    let mut access = Access::new(
        context.proposer.journal.clone(),
        context.observer.enrollment.clone(),
        context.observer.rejections.clone(),
        peer_errors.clone(),
        (org.clone(), app.clone()),
        endpoint.id(),
    );
    if origin
        .is_some_and(|origin| stored_peers.iter().all(|peer| peer.last_seen <= origin.restored_at))
    {
        access.expect_first_contact();
    }
    let mut server = LinkServer::new(arrivals, context.observer.metrics.memory.clone());
    // Documents count too, because a leader may have crashed before it persisted its peers.
    if !stored_peers.is_empty() || formation.documents > 0 {
        server.record_failover();
    }
    let dial_context = DialContext {
        credentials: credentials.clone(),
        server,
        peer_errors: peer_errors.clone(),
        certificate: certificate.clone(),
        access: access.clone(),
        passing: PassingClients::new(
            context.proposer.journal.clone(),
            context.observer.formations.clone(),
            formation.clone(),
        ),
        outbound: context.observer.formations.static_peer_guard(&org),
        shutdown: links_shutdown.clone(),
    };
    let dialing = tokio::spawn(dialing::run(dial_context, targets, Arc::new(enrollment)));
    let summaries = Summaries::default();
    let writer = PeerWriter {
        proposer: context.proposer.clone(),
        app: app.clone(),
        access: access.clone(),
        peers: context.observer.peers.clone(),
        summaries: summaries.clone(),
        credentials: credentials.clone(),
    };
    let persisting =
        tokio::spawn(links_shutdown.clone().run_until_cancelled_owned(writer.run(stored_peers)));
    let metrics = &context.observer.metrics;
    let connected = &context.observer.peers;
    let links =
        Links::new(metrics.clone(), connected.clone(), org.clone(), app.clone(), announcement);
    let progress =
        Progress::new(metrics.clone(), connected.clone(), org.clone(), app.clone(), summaries);
    let journal = context.proposer.journal.clone();
    let triggers = Triggers::new(links.roster(), context.observer.settings.subscribe());
    let announcing = revocations::announce(
        journal,
        context.observer.enrollment.clone(),
        org.clone(),
        app.clone(),
        triggers.clone(),
    );
    let membership = Membership::new(access, peer_errors.clone(), triggers);
    let task_context = FormationContext { shutdown: links_shutdown.clone(), ..context.clone() };
    let mut observing =
        ObservationTask::new(task_context, app.clone(), links, progress, stored_summaries, inbox);
    let revocations = observing.watch_revocations();
    let mut observing = AbortOnDropHandle::new(tokio::spawn(observing.run()));
    let outcome = tokio::select! {
        joined = &mut observing => joined.unwrap_or_else(|error| Err(error.into())),
        failure = membership.enforce(announcing, revocations) => {
            links_shutdown.cancel();
            // The observation must stop before its peers are cleared. Only the first failure is reported.
            drop(observing.await);
            Err(failure)
        }
    };
    links_shutdown.cancel();
    peer_errors.clear();
    context.observer.peers.clear(&org, &app);
    // Closing doesn't wait long for unresponsive devices, because the next leader dials them anyway.
    let dialing_abort = dialing.abort_handle();
    let closing = timeout(CLOSE_TIMEOUT, async {
        credentials.close().await;
        drop((dialing.await, persisting.await));
    });
    if closing.await.is_err() {
        // The dialing task also holds the endpoint, and would keep the port bound.
        dialing_abort.abort();
        tracing::debug!(%org, %app, "timed out closing connections");
    }
    outcome
}

/// Returns the devices to dial and the static peers that can't be, and records who has the previous secret.
fn select_targets(
    Opened { credentials, secret, previous_secret }: Opened,
    static_peers: &[String],
    stored_peers: &[Peer],
    summaries: &[(PublicKey, DeviceSummary)],
) -> (Targets, Vec<String>) {
    let own = credentials.endpoint.id();
    let (mut found, unnamed) = targets(static_peers, stored_peers, &secret, own);
    for (key, summary) in summaries {
        if let Ok(id) = EndpointId::from_bytes(&key.0)
            && found.get(&id).is_none_or(|target| !target.is_named)
        {
            credentials
                .record(id, summary.report.secret_generation.unwrap_or(0) < credentials.generation);
        }
    }
    if let Some(previous) = previous_secret {
        let (before, _) = targets(static_peers, stored_peers, &previous, own);
        for (id, target) in before.into_iter().filter(|(_, target)| target.is_named) {
            credentials.record(id, true);
            found.insert(id, target);
        }
    }
    (found, unnamed)
}
