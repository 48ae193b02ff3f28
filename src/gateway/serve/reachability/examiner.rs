//! Produces this node's evidence, in the same way whether or not it is the leader.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use peat_gateway_cdc::check_sink;
use peat_gateway_cdc::sinks::NodeSettings;
use peat_gateway_cluster::Handle;
use peat_gateway_control::formations::Formations;
use peat_gateway_host::causes::chain;
use peat_gateway_keys::Keyring;
use peat_gateway_observer::{check_formation, listen_address};
use peat_gateway_state::ids::{AppId, OrgId, SinkId};
use peat_gateway_state::record::Formation;
use peat_gateway_state::{ReadError, Reader, query};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::probe::{LastContact, PROBE_TIMEOUT, last_contacts, recent_devices, responds};
use super::rule::{Evidence, Target};
use super::search::Report;

/// How long a node that has given up leadership because of a probe doesn't take it back because of one.
const COOLDOWN: Duration = Duration::from_secs(600);
/// Maximum number of packets per probe of a connected device. A lost one would rule this node out.
const DEVICE_PACKETS_MAX: u32 = 2;
/// The alarms that are about the whole cluster. They are no reason to prefer the current leader, unlike all others.
const SHARED_ALARMS: [&str; 3] = ["slow_network", "clock_jumped", "clock_ahead"];

/// The leader's query. Its response is a [`Report`], or null from a node that shouldn't lead.
#[derive(Deserialize, Serialize)]
pub(super) struct Query {
    examine: Vec<Target>,
    /// The leader's [`network_stack`].
    network_stack: Option<String>,
    /// The sockets of these targets that the leader would close. On its host, they look like those of another program.
    sockets: Vec<SocketAddr>,
}

/// Cheap to clone.
#[derive(Clone)]
pub(in crate::serve) struct Examiner {
    pub(super) handle: Handle,
    keyring: Keyring,
    sinks: NodeSettings,
    formations: Formations,
    network_stack: Option<String>,
    yielded_at: Arc<Mutex<Option<Instant>>>,
}

impl Examiner {
    pub(in crate::serve) fn new(
        handle: Handle,
        keyring: Keyring,
        sinks: NodeSettings,
        formations: Formations,
    ) -> Self {
        let network_stack = network_stack();
        Self { handle, keyring, sinks, formations, network_stack, yielded_at: Arc::default() }
    }

    /// Builds the query about `targets`. This leader has opened the endpoints among them for which `is_open` holds.
    pub(super) async fn query(
        &self,
        targets: &[Target],
        is_open: impl Fn(&Target) -> bool,
    ) -> Option<Query> {
        let active = self.active_formations(targets).await?;
        let open = targets.iter().filter(|target| is_open(target));
        let sockets = open
            .filter_map(|target| listen_address(&self.formations, find(&active, target)?))
            .collect();
        Some(Query {
            examine: targets.to_vec(),
            network_stack: self.network_stack.clone(),
            sockets,
        })
    }

    /// Returns the response to the leader's query.
    pub(super) async fn report(&self, query: Query) -> Option<Report> {
        if !self.may_lead() {
            return None;
        }
        let is_same_host =
            self.network_stack.is_some() && query.network_stack == self.network_stack;
        let vacated = if is_same_host { query.sockets } else { Vec::new() };
        let evidence = self.examine(&query.examine, &vacated).await?;
        Some(Report { evidence, has_yielded: self.has_yielded() })
    }

    pub(super) fn may_lead(&self) -> bool {
        let alarms = self.handle.health().alarms;
        self.handle.check_readiness().is_ok()
            && alarms.iter().all(|alarm| SHARED_ALARMS.contains(&alarm.code.as_str()))
    }

    pub(super) fn has_yielded(&self) -> bool {
        let yielded_at = self.yielded_at.lock().unwrap_or_else(PoisonError::into_inner);
        yielded_at.is_some_and(|at| at.elapsed() < COOLDOWN)
    }

    /// Starts the cooldown, so that a link that comes and goes can't pass leadership back and forth.
    pub(super) fn record_yield(&self) {
        *self.yielded_at.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }

    /// Returns the evidence for each target, assuming that the `vacated` sockets are free. Returns `None` if this node's
    /// state can't be read, or lacks one of the sinks or formations.
    pub(super) async fn examine(
        &self,
        targets: &[Target],
        vacated: &[SocketAddr],
    ) -> Option<Vec<Evidence>> {
        let active = self.active_formations(targets).await?;
        let checks = targets.iter().map(|target| Box::pin(self.check(target, &active, vacated)));
        join_all(checks).await.into_iter().collect()
    }

    /// Reads the active formations, if one of the targets needs them.
    async fn active_formations(&self, targets: &[Target]) -> Option<Vec<Formation>> {
        if !targets.iter().any(|target| matches!(target, Target::Endpoint { .. })) {
            return Some(Vec::new());
        }
        self.read(query::active_formations).await
    }

    async fn check(
        &self,
        target: &Target,
        active: &[Formation],
        vacated: &[SocketAddr],
    ) -> Option<Evidence> {
        let result = match target.clone() {
            Target::Sink { org, id } => {
                let org = OrgId::from_trusted(org);
                let id = SinkId::from_trusted(id);
                let sink = self.read(move |view| query::sink(view, &org, &id)).await??;
                let check =
                    check_sink(&self.handle, &self.keyring, &self.sinks, &sink, PROBE_TIMEOUT);
                check.await.map_err(|error| chain(&error))
            }
            Target::Endpoint { .. } => {
                let formation = find(active, target)?;
                let Self { handle, keyring, formations, .. } = self;
                let check =
                    check_formation(handle, keyring, formations, formation, active, vacated);
                match timeout(PROBE_TIMEOUT, check).await {
                    Ok(result) => result.map(|()| true).map_err(|error| chain(&error)),
                    Err(_) => Err("timed out decrypting the genesis".to_owned()),
                }
            }
            Target::Fleet { org, app } => {
                let org = OrgId::from_trusted(org);
                let app = AppId::from_trusted(app);
                let devices = self.read(move |view| recent_devices(view, &org, &app)).await?;
                Ok(self.reaches_any(&devices, 1).await)
            }
            Target::Device { org, app, id } => {
                let org = OrgId::from_trusted(org);
                let app = AppId::from_trusted(app);
                let devices = self.read(move |view| {
                    let stored = query::peer(view, &org, &app, &id)?;
                    last_contacts(view, &org, &app, Vec::from_iter(stored))
                });
                Ok(self.reaches_any(&devices.await?, DEVICE_PACKETS_MAX).await)
            }
        };
        Some(match result {
            Ok(true) => Evidence::Passed,
            Ok(false) => Evidence::NoResponse,
            Err(reason) => {
                tracing::info!(subject = %target, reason, "this node has a local failure");
                Evidence::LocalFailure
            }
        })
    }

    async fn reaches_any(&self, devices: &[LastContact], packets: u32) -> bool {
        let mesh_ip = self.formations.mesh_addresses().bind.ip();
        let probes = devices.iter().map(|device| responds(mesh_ip, device.address, packets));
        join_all(probes).await.contains(&true)
    }

    /// Reads this node's state. A failure only postpones the decision.
    pub(super) async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&dyn Reader) -> Result<T, ReadError> + Send + 'static,
    ) -> Option<T> {
        let result = self.handle.query_local(read).await;
        result.inspect_err(|error| tracing::debug!(%error, "failed to read the state")).ok()
    }
}

/// Returns the formation of an endpoint.
fn find<'f>(active: &'f [Formation], target: &Target) -> Option<&'f Formation> {
    let Target::Endpoint { org, app } = target else { return None };
    active.iter().find(|one| one.org_id.as_str() == org && one.app_id.as_str() == app)
}

/// Identifies the kernel and the network namespace, within which processes compete for ports. `None` outside Linux.
fn network_stack() -> Option<String> {
    let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    let namespace = std::fs::read_link("/proc/self/ns/net").ok()?;
    Some(format!("{} {}", boot.trim(), namespace.display()))
}
