//! Observes one formation: opens its endpoint, starts its tasks, and stops them together.
//!
//! ```text
//!  dialing ──► a task per link ──arrivals──► observing ──jobs──► the organization's pipeline
//!                    ▲  ▲                     │   │  ▲                       │
//!                    │  └──replies, probes────┘   │  └────────notices────────┘
//!                    └──closes, revocations── membership ◄─ the open links
//! ```

mod context;
mod frames;
mod links;
mod membership;
mod observing;
mod opening;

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
use crate::link::admission::EnrollmentHandler;
use crate::link::connection::{ARRIVALS_MAX, LinkServer};
use crate::link::credentials::OwnCertificate;
use crate::link::dialing::{self, DialContext};
use crate::link::peers::{self, Peers};
pub(crate) use context::FormationContext;
#[cfg(test)]
pub(crate) use frames::observe;
#[cfg(test)]
pub(crate) use links::CATCHING_UP_MIN;
pub(crate) use links::Links;
use membership::Membership;
use observing::ObservationTask;
use opening::begin;

/// How often the connected devices are written to the state.
const REMEMBER_INTERVAL: Duration = Duration::from_secs(60);
/// How long new connections are batched before their devices are written to the state.
const REMEMBER_DELAY: Duration = Duration::from_secs(1);
/// Timeout for closing the endpoint.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Observes a formation until `shutdown`.
///
/// # Errors
/// The committed state can't be read. All of the organization's tasks must restart.
pub(crate) async fn run<J: Journal>(
    around: FormationContext<J>,
    formation: Formation,
) -> Result<(), RestartRequired> {
    let _tracked = around.proposer.metrics.gaps.track(&around.proposer.org, &formation.app_id);
    let Some((endpoint, key, secret)) = begin(&around, &formation).await else {
        return Ok(());
    };
    let (org, app) = (around.proposer.org.clone(), formation.app_id.clone());
    let metrics = around.proposer.metrics.clone();
    metrics.formations.inc();
    let remembered = {
        let (journal, org, app) = (around.proposer.journal.clone(), org.clone(), app.clone());
        blocking(move || journal.remembered_peers(&org, &app)).await?
    };
    let (targets, nameless) =
        dialing::targets(&formation.static_peers, &remembered, &secret, endpoint.id());
    for peer in nameless {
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
    let links_shutdown = around.shutdown.child_token();
    let desk = EnrollmentHandler {
        service: around.observer.service.clone(),
        org: org.clone(),
        app: app.clone(),
        mesh_id: formation.mesh_id.clone(),
    };
    let certificate = OwnCertificate::new();
    let announcement = certificate.announcement();
    let certifying = certificate.clone().keep(
        around.observer.service.clone(),
        (org.clone(), app.clone()),
        PublicKey(*endpoint.id().as_bytes()),
        around.proposer.journal.actor(),
    );
    let certifying_ends = links_shutdown.clone();
    tokio::spawn(async move { certifying_ends.run_until_cancelled(certifying).await });
    let troubles = around.observer.troubles.of(&org, &app, metrics.gaps.of(&org, &app));
    let access = Access::new(
        around.proposer.journal.clone(),
        around.observer.service.clone(),
        troubles.clone(),
        (org.clone(), app.clone()),
        endpoint.id(),
    );
    let mut entrance = LinkServer::new(arrivals);
    // Documents count too, because a leader may have crashed before it persisted its peers.
    if !remembered.is_empty() || formation.documents > 0 {
        entrance.note_failover();
    }
    let dialling = DialContext {
        endpoint: endpoint.clone(),
        key: Arc::new(key),
        entrance,
        troubles: troubles.clone(),
        certificate: certificate.clone(),
        access: access.clone(),
        shutdown: links_shutdown.clone(),
    };
    let dialing = tokio::spawn(dialing::run(dialling, targets, Arc::new(desk)));
    let peers_changed = Arc::new(Notify::new());
    let remembering = tokio::spawn(remember(
        around.proposer.clone(),
        app.clone(),
        access.clone(),
        around.observer.peers.clone(),
        remembered,
        Arc::clone(&peers_changed),
        links_shutdown.clone(),
    ));
    let place = (org.clone(), app.clone());
    let links = Links::new(around.observer.clone(), place.clone(), announcement, peers_changed);
    let journal = around.proposer.journal.clone();
    let membership = Membership::new(journal, place, access, troubles.clone(), links.roster());
    let its_own = FormationContext { shutdown: links_shutdown.clone(), ..around.clone() };
    let observing = ObservationTask::new(its_own, app.clone(), links, inbox);
    let mut observing = AbortOnDropHandle::new(tokio::spawn(observing.run()));
    let outcome = tokio::select! {
        ended = &mut observing => ended.unwrap_or_else(|error| Err(RestartRequired(error.to_string()))),
        broken = membership.enforce() => {
            links_shutdown.cancel();
            // The observation must stop before its peers are cleared. Only the first failure is reported.
            drop(observing.await);
            Err(broken)
        }
    };
    links_shutdown.cancel();
    troubles.clear();
    around.observer.peers.clear(&org, &app);
    // Closing doesn't wait long for unresponsive devices, because the next leader dials them anyway.
    let dialing_goes_on = dialing.abort_handle();
    let closing = timeout(CLOSE_TIMEOUT, async {
        endpoint.close().await;
        drop((dialing.await, remembering.await));
    });
    if closing.await.is_err() {
        // The dialing task also holds the endpoint, and would keep the port bound.
        dialing_goes_on.abort();
        tracing::debug!(%org, %app, "timed out closing connections");
    }
    metrics.formations.dec();
    outcome
}

/// Writes the connected devices to the state, periodically and shortly after one connects or disconnects.
async fn remember<J: Journal>(
    proposer: Proposer<J>,
    app: AppId,
    access: Access,
    peers: Peers,
    remembered: Vec<Peer>,
    peers_changed: Arc<Notify>,
    shutdown: CancellationToken,
) {
    let linked = remembered.into_iter().filter(|peer| peer.link.is_some());
    let mut linked = linked.map(|peer| (peer.peer_id.clone(), peer)).collect();
    let mut regularly = interval(REMEMBER_INTERVAL);
    regularly.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let work = async {
        loop {
            tokio::select! {
                _ = regularly.tick() => {}
                () = peers_changed.notified() => sleep(REMEMBER_DELAY).await,
            }
            let connected = peers.connected(&proposer.org, &app);
            peers::remember(&proposer, &app, &access, &connected, &mut linked).await;
        }
    };
    shutdown.run_until_cancelled(work).await;
}
