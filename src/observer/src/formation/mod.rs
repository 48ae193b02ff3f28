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
mod links;
mod membership;
mod observation_task;
mod opening;
mod rounds;
mod work_queue;

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_state::ids::{AppId, PublicKey};
use peat_gateway_state::record::{Formation, Peer};
use tokio::sync::{Notify, mpsc};
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::journal::Journal;
use crate::journal::proposer::{Proposer, RestartRequired, blocking};
use crate::link::access::Access;
use crate::link::connection::{ARRIVALS_MAX, LinkServer};
use crate::link::dialing::{self, DialContext};
use crate::link::enrollment::EnrollmentHandler;
use crate::link::own_certificate::OwnCertificate;
use crate::link::peers::Peers;
use crate::link::stored_peers;
pub(crate) use admission::Admission;
pub(crate) use context::FormationContext;
#[cfg(test)]
pub(crate) use frames::observe;
#[cfg(test)]
pub(crate) use links::CATCHING_UP_MIN;
pub(crate) use links::Links;
use membership::Membership;
use observation_task::ObservationTask;
use opening::open_with_retries;

/// How often the connected devices are written to the state.
const PERSIST_INTERVAL: Duration = Duration::from_secs(60);
/// How long further connections are batched after one was written to the state.
const PERSIST_DELAY: Duration = Duration::from_secs(1);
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
    let Some((endpoint, key, secret)) = open_with_retries(&context, &formation).await else {
        return Ok(());
    };
    let (org, app) = (context.proposer.org.clone(), formation.app_id.clone());
    let metrics = context.proposer.metrics.clone();
    let _observed = metrics.count_formation();
    let stored_peers = {
        let (journal, org, app) = (context.proposer.journal.clone(), org.clone(), app.clone());
        blocking(move || journal.stored_peers(&org, &app)).await?
    };
    // With the identity that all tenants share, only devices that have authenticated here are dialed.
    let static_peers = if formation.uses_shared_port() { &[] } else { &formation.static_peers[..] };
    let (targets, unnamed) = dialing::targets(static_peers, &stored_peers, &secret, endpoint.id());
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
        (org.clone(), app.clone()),
        PublicKey(*endpoint.id().as_bytes()),
        context.proposer.journal.actor(),
    );
    let certifying_shutdown = links_shutdown.clone();
    tokio::spawn(async move { certifying_shutdown.run_until_cancelled(certifying).await });
    let peer_errors = context.observer.peer_errors.of(&org, &app, metrics.gaps.of(&org, &app));
    let access = Access::new(
        context.proposer.journal.clone(),
        context.observer.enrollment.clone(),
        context.observer.rejections.clone(),
        peer_errors.clone(),
        (org.clone(), app.clone()),
        endpoint.id(),
    );
    let mut server = LinkServer::new(arrivals);
    // Documents count too, because a leader may have crashed before it persisted its peers.
    if !stored_peers.is_empty() || formation.documents > 0 {
        server.record_failover();
    }
    let dial_context = DialContext {
        endpoint: endpoint.clone(),
        key: Arc::new(key),
        server,
        peer_errors: peer_errors.clone(),
        certificate: certificate.clone(),
        access: access.clone(),
        outbound: context.observer.formations.static_peer_guard(&org),
        shutdown: links_shutdown.clone(),
    };
    let dialing = tokio::spawn(dialing::run(dial_context, targets, Arc::new(enrollment)));
    let peers_changed = Arc::new(Notify::new());
    let persisting = tokio::spawn(persist_peers(
        context.proposer.clone(),
        app.clone(),
        access.clone(),
        context.observer.peers.clone(),
        stored_peers,
        Arc::clone(&peers_changed),
        links_shutdown.clone(),
    ));
    let formation_id = (org.clone(), app.clone());
    let links =
        Links::new(context.observer.clone(), formation_id.clone(), announcement, peers_changed);
    let journal = context.proposer.journal.clone();
    let membership =
        Membership::new(journal, formation_id, access, peer_errors.clone(), links.roster());
    let task_context = FormationContext { shutdown: links_shutdown.clone(), ..context.clone() };
    let observing = ObservationTask::new(task_context, app.clone(), links, inbox);
    let mut observing = AbortOnDropHandle::new(tokio::spawn(observing.run()));
    let outcome = tokio::select! {
        joined = &mut observing => joined.unwrap_or_else(|error| Err(RestartRequired(error.to_string()))),
        failure = membership.enforce() => {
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
        endpoint.close().await;
        drop((dialing.await, persisting.await));
    });
    if closing.await.is_err() {
        // The dialing task also holds the endpoint, and would keep the port bound.
        dialing_abort.abort();
        tracing::debug!(%org, %app, "timed out closing connections");
    }
    outcome
}

/// Writes the connected devices to the state, periodically and shortly after one connects or disconnects.
async fn persist_peers<J: Journal>(
    proposer: Proposer<J>,
    app: AppId,
    access: Access,
    peers: Peers,
    stored_peers: Vec<Peer>,
    peers_changed: Arc<Notify>,
    shutdown: CancellationToken,
) {
    let linked = stored_peers.into_iter().filter(|peer| peer.link.is_some());
    let mut linked = linked.map(|peer| (peer.peer_id.clone(), peer)).collect();
    let mut ticks = interval(PERSIST_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let work = async {
        loop {
            let has_changed = tokio::select! {
                _ = ticks.tick() => false,
                () = peers_changed.notified() => true,
            };
            let connected = peers.connected(&proposer.org, &app);
            stored_peers::persist_peers(&proposer, &app, &access, &connected, &mut linked).await;
            // The first change is written immediately, so that a device is listed by the time its events arrive.
            if has_changed {
                sleep(PERSIST_DELAY).await;
            }
        }
    };
    shutdown.run_until_cancelled(work).await;
}
