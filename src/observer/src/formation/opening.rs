//! Opens a formation: decrypts its genesis and binds the UDP port that its devices expect.

use std::net::{SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use backon::{BackoffBuilder, ExponentialBuilder};
use peat_gateway_api_types::GapReason;
use peat_gateway_control::formations::Formations;
use peat_gateway_host::causes::chain;
use peat_gateway_mesh::endpoint::{BindError, MeshEndpoint};
use peat_gateway_mesh::formation_key::{FormationKey, FormationKeyError};
use peat_gateway_mesh::genesis::Genesis;
use peat_gateway_mesh::identity::{self, SecretKey};
use peat_gateway_mesh::previous_secret::PreviousSecret;
use peat_gateway_state::record::Formation;
use peat_gateway_state::{ReadError, query};
use tokio::time::sleep;
use zeroize::Zeroizing;

use super::context::FormationContext;
use crate::journal::{GenesisError, Journal};
use crate::link::credentials::Credentials;
use crate::link::shared_port::SharedPortError;
use crate::node_state::NodeState;

/// Initial backoff before retrying a formation that failed to open. Doubles with each attempt.
const OPEN_DELAY_MIN: Duration = Duration::from_millis(200);
/// Maximum backoff before retrying a formation that failed to open.
const OPEN_DELAY_MAX: Duration = Duration::from_secs(5);
/// The delays between attempts to open a formation.
const OPEN_BACKOFF: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(OPEN_DELAY_MIN)
    .with_max_delay(OPEN_DELAY_MAX)
    .without_max_times();
/// How long a restarting formation waits for its previous port.
const PORT_WAIT_TIMEOUT: Duration = Duration::from_secs(10);

/// A formation whose endpoint is bound.
pub(super) struct Opened {
    pub(super) credentials: Credentials,
    /// The shared key, from which the IDs of static peers are derived.
    pub(super) secret: Zeroizing<Vec<u8>>,
    /// The previous shared key, while a rotation accepts it.
    pub(super) previous_secret: Option<Zeroizing<Vec<u8>>>,
}

/// Decrypts the genesis and binds the endpoint, retrying until both succeed. Logs each new error once.
/// Returns `None` at shutdown.
pub(super) async fn open_with_retries<J: Journal>(
    context: &FormationContext<J>,
    formation: &Formation,
) -> Option<Opened> {
    let org = &context.proposer.org;
    let app = &formation.app_id;
    let mut delays = OPEN_BACKOFF.build();
    let mut last_reason = None;
    let gaps = context.proposer.metrics.gaps.of(org, app);
    loop {
        match context.shutdown.run_until_cancelled(open(context, formation)).await? {
            Ok(opened) => {
                gaps.opened(Instant::now());
                return Some(opened);
            }
            Err(error) => {
                let reason = chain(&error);
                gaps.record(GapReason::FormationUnavailable, None, None, &reason);
                if last_reason.as_ref() != Some(&reason) {
                    tracing::error!(%org, %app, reason, "failed to open formation; retrying");
                    last_reason = Some(reason);
                }
            }
        }
        let delay = delays.next().unwrap_or(OPEN_DELAY_MAX);
        context.shutdown.run_until_cancelled(sleep(delay)).await?;
    }
}

/// Why a formation failed to open.
#[derive(Debug, thiserror::Error)]
enum OpenError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Genesis(#[from] GenesisError),
    #[error(transparent)]
    PreviousGenesis(#[from] peat_gateway_control::Error),
    #[error(transparent)]
    Key(#[from] FormationKeyError),
    #[error(transparent)]
    Bind(#[from] BindError),
    #[error(transparent)]
    SharedPort(#[from] SharedPortError),
}

async fn open<J: Journal>(
    context: &FormationContext<J>,
    formation: &Formation,
) -> Result<Opened, OpenError> {
    let org = &context.proposer.org;
    let app = &formation.app_id;
    let NodeState { ports, formations, rejections, node_name, .. } = &context.observer;
    let secrets = |genesis: Genesis| {
        let key = FormationKey::from_secret(genesis.mesh_name(), &genesis.formation_secret());
        key.map(|key| (key, genesis.shared_key()))
    };
    // A rotation after this read restarts the formation.
    let rotation = query::rotation(&*context.proposer.journal.view(), org, app)?;
    let (key, secret) = secrets(context.proposer.journal.genesis(org, app).await?)?;
    let former = match rotation.secret_generation {
        0 => Vec::new(),
        _ => formations.former_geneses(org, app).await?,
    };
    let identity_of =
        |genesis: &Genesis| identity::endpoint_secret(&genesis.shared_key(), node_name);
    let ip = formations.mesh_addresses().bind.ip();
    let mut previous = None;
    let mut previous_secret = None;
    if let Some(accepted) = former.first().filter(|_| rotation.accepts_previous_secret()) {
        let (key, secret) = secrets(accepted.clone())?;
        previous_secret = Some(secret);
        previous = Some(if formation.uses_shared_port() {
            PreviousSecret::with_same_id(key)
        } else {
            PreviousSecret::with_own_id(identity_of(accepted), key, ip).await?
        });
    } else if !former.is_empty() && !formation.uses_shared_port() {
        previous = Some(PreviousSecret::ended(former.iter().map(identity_of).collect(), ip).await?);
    }
    let endpoint = if formation.uses_shared_port() {
        ports.shared().join(formations, rejections, &formation.mesh_id).await?
    } else {
        let identity = identity::endpoint_secret(secret.as_slice(), node_name);
        let endpoint = bind(context, formation, &identity).await?;
        if let Some(address) = endpoint.local_addrs().first() {
            ports.note(org, app, address.port());
            formations.bound_ports().record(formation, address.port()).await;
        }
        endpoint
    };
    let credentials = Credentials::new(endpoint, key, previous, rotation.secret_generation);
    Ok(Opened { credentials, secret, previous_secret })
}

/// Binds the endpoint to the formation's assigned port if ports are fixed, or to the port that it first got if
/// they have a fallback. Otherwise prefers the port that it last used, and falls back to any port.
async fn bind<J: Journal>(
    context: &FormationContext<J>,
    formation: &Formation,
    identity: &SecretKey,
) -> Result<MeshEndpoint, BindError> {
    let bind = context.observer.formations.mesh_addresses().bind;
    let at = |port| MeshEndpoint::bind(identity.clone(), SocketAddr::new(bind.ip(), port));
    let formations = &context.observer.formations;
    let mut fixed = formations.mesh_addresses().port(formation.mesh_slot);
    if let Some(own) = fixed.filter(|_| formations.bound_ports().has_fallback()) {
        // Devices are configured with the port that a formation first got, so it never moves again.
        fixed = formations.bound_ports().of(formation);
        if fixed.is_none() {
            return bind_first_time(formations, formation, own, at).await;
        }
    }
    // A new leader keeps its predecessor's ephemeral port if it can, so that join strings stay valid.
    if let Some(port) = formations.bound_ports().of(formation).filter(|_| fixed.is_none())
        && let Ok(endpoint) = at(port).await
    {
        return Ok(endpoint);
    }
    let known =
        fixed.or_else(|| context.observer.ports.last(&context.proposer.org, &formation.app_id));
    if let Some(port) = known {
        let started = Instant::now();
        // A closed endpoint holds its port until its connections have finished closing or timed
        // out.
        loop {
            match at(port).await {
                Ok(endpoint) => return Ok(endpoint),
                Err(error) if started.elapsed() >= PORT_WAIT_TIMEOUT => {
                    if fixed.is_some() {
                        return Err(error);
                    }
                    break;
                }
                Err(_) => sleep(OPEN_DELAY_MIN).await,
            }
        }
    }
    // Ports aren't fixed, or this formation's slot has none.
    at(0).await
}

/// Binds a formation's `own` port, or a free port if that one is taken.
async fn bind_first_time<F: Future<Output = Result<MeshEndpoint, BindError>>>(
    formations: &Formations,
    formation: &Formation,
    own: u16,
    at: impl Fn(u16) -> F,
) -> Result<MeshEndpoint, BindError> {
    let is_shared = formations.shared_port().is_some_and(|shared| shared.bind.port() == own);
    if !is_shared {
        // The deleted formation that had this slot may still be closing its connections.
        let previous = formation.mesh_slot.and_then(|slot| formations.bound_ports().of_slot(slot));
        let patience = if previous == Some(own) { PORT_WAIT_TIMEOUT } else { Duration::ZERO };
        let started = Instant::now();
        loop {
            match at(own).await {
                Ok(endpoint) => return Ok(endpoint),
                Err(_) if started.elapsed() >= patience => break,
                Err(_) => sleep(OPEN_DELAY_MIN).await,
            }
        }
    }
    // With port 0, a wildcard address would get different ports for IPv4 and IPv6. If the probed port is lost
    // to another program, opening is retried.
    let probe = UdpSocket::bind((formations.mesh_addresses().bind.ip(), 0));
    let free = probe.and_then(|socket| socket.local_addr()).map_or(0, |address| address.port());
    let endpoint = at(free).await?;
    let org = &formation.org_id;
    let app = &formation.app_id;
    let addresses = endpoint.local_addrs();
    tracing::warn!(%org, %app, port = own, ?addresses, "UDP port is in use; the formation gets a free port instead");
    Ok(endpoint)
}
