//! Opens the UDP port that formations share, and tells its endpoint which formation a device belongs to.
//!
//! The first formation binds the port and the last one closes it, so only a leader listens on it.

use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use peat_gateway_control::Caller;
use peat_gateway_control::formations::Formations;
use peat_gateway_control::rejections::RejectionLog;
use peat_gateway_mesh::admission::Enroll;
use peat_gateway_mesh::endpoint::{BindError, MeshEndpoint};
use peat_gateway_mesh::enrollment::{
    EnrollmentError, EnrollmentRequest, EnrollmentResponse, ExplainedResponse,
};
use peat_gateway_mesh::identity::EndpointId;
use peat_gateway_mesh::shared_endpoint::{Directory, SharedEndpoint};
use peat_gateway_state::ids::PublicKey;
use tokio::sync::Mutex;
use tokio::time::sleep;

use super::enrollment::{UNAVAILABLE, rejection_code, source};

/// How long a formation waits for a closed endpoint to release the port before it reports the failure.
const PORT_WAIT_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay between attempts to bind the port.
const BIND_RETRY_DELAY: Duration = Duration::from_millis(200);
/// The audit log's target for rejected connections that belong to no formation.
const AUDIT_TARGET: &str = "mesh shared port";

/// Why a formation can't use the shared port.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SharedPortError {
    #[error(
        "the formation uses the shared port, but the leader has none; set PEAT_MESH_SHARED_PORT on every node"
    )]
    NotConfigured,
    #[error(transparent)]
    Identity(#[from] peat_gateway_control::Error),
    #[error(transparent)]
    Bind(#[from] BindError),
}

/// This node's endpoint on the shared port, while any formation uses it. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedPort(Arc<Mutex<Weak<SharedEndpoint>>>);

impl SharedPort {
    /// Returns a formation's view of the shared endpoint, and binds the port if necessary. Cancel-safe.
    ///
    /// # Errors
    /// This node has no shared port, the port is in use, or its key can't be decrypted.
    pub(crate) async fn join(
        &self,
        formations: &Arc<Formations>,
        rejections: &RejectionLog,
        mesh_id: &str,
    ) -> Result<MeshEndpoint, SharedPortError> {
        let address = formations
            .shared_port()
            .map(|shared| shared.bind)
            .ok_or(SharedPortError::NotConfigured)?;
        let identity = formations.shared_port_identity().await?;
        let started = Instant::now();
        loop {
            // The lock is held while binding, so that formations don't compete for the port.
            let mut current = self.0.lock().await;
            if let Some(joined) = current.upgrade().and_then(|shared| shared.join(mesh_id)) {
                return Ok(joined);
            }
            let directory = Arc::new(StateDirectory {
                formations: formations.clone(),
                rejections: rejections.clone(),
            });
            match SharedEndpoint::bind(identity.clone(), address, directory).await {
                Ok(shared) => {
                    *current = Arc::downgrade(&shared);
                    return Ok(shared.join(mesh_id).expect("no formation has left a new endpoint"));
                }
                Err(error) if started.elapsed() >= PORT_WAIT_TIMEOUT => return Err(error.into()),
                Err(_) => drop(current),
            }
            sleep(BIND_RETRY_DELAY).await;
        }
    }
}

/// Attributes devices by the committed state.
struct StateDirectory {
    formations: Arc<Formations>,
    rejections: RejectionLog,
}

impl fmt::Debug for StateDirectory {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("StateDirectory").finish_non_exhaustive()
    }
}

impl StateDirectory {
    /// Counts a rejection for the audit log.
    fn audit(&self, from: Option<SocketAddr>, code: &str) {
        let target = AUDIT_TARGET.to_owned();
        let code = code.to_owned();
        self.rejections.counts().count(&source(from), &Caller::Anonymous, target, code);
    }
}

impl Directory for StateDirectory {
    fn meshes_of(
        &self,
        peer: EndpointId,
        from: Option<SocketAddr>,
    ) -> BoxFuture<'_, Option<Vec<String>>> {
        async move {
            let found = self.formations.shared_meshes_of(PublicKey(*peer.as_bytes())).await;
            let meshes = found
                .inspect_err(|error| {
                    tracing::error!(%peer, %error, "failed to look up the device's formation");
                })
                .ok()?;
            match meshes.len() {
                0 => self.audit(from, "certificate_required"),
                1 => {}
                _ => tracing::debug!(
                    %peer, ?meshes,
                    "several formations on the shared port have certified this key; trying them in turn"
                ),
            }
            Some(meshes)
        }
        .boxed()
    }
}

impl Enroll for StateDirectory {
    fn enroll(
        &self,
        request: EnrollmentRequest,
        from: Option<SocketAddr>,
    ) -> BoxFuture<'_, ExplainedResponse> {
        async move {
            let application = request.application();
            let timestamp_ms = application.timestamp_ms;
            match self.formations.is_on_shared_port(&application.mesh_id).await
            {
                Ok(false) => {
                    self.audit(from, "mesh_id_mismatch");
                    let reason = "mesh ID mismatch: no formation on this port has that mesh ID; check the \
                                  mesh ID and the port with `formation get`";
                    ExplainedResponse::from(EnrollmentResponse::denied(reason, timestamp_ms))
                }
                // Devices stop retrying after a denial.
                Ok(true) => ExplainedResponse::pending("the formation is starting or suspended", timestamp_ms),
                Err(_) => ExplainedResponse::pending(UNAVAILABLE, timestamp_ms),
            }
        }
        .boxed()
    }

    fn refused(&self, why: &EnrollmentError, from: Option<SocketAddr>) {
        self.audit(from, rejection_code(why));
    }
}
