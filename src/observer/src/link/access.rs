//! Decides which devices a formation accepts changes from, based on its certificates. A revocation also
//! closes established links.
//!
//! ```text
//!   a device connects or is about to be dialed ──┐
//!   every half second, all connected devices ────┴─► Access ──► committed certificates and revocations
//! ```

use std::net::SocketAddr;
use std::sync::Arc;

use peat_gateway_control::{Caller, Service};
use peat_gateway_mesh::identity::EndpointId;
use peat_gateway_state::ids::{AppId, OrgId, PublicKey};
use peat_gateway_state::space::ReadError;

use super::peer_errors::FormationPeerErrors;
use crate::journal::Journal;
use crate::journal::admission_status::AdmissionStatus;

type Judge = dyn Fn(PublicKey, bool) -> Result<AdmissionStatus, ReadError> + Send + Sync;

/// Decides which devices may connect to one formation. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Access {
    judge: Arc<Judge>,
    troubles: FormationPeerErrors,
    service: Service,
    place: (OrgId, AppId),
}

impl Access {
    /// Creates a checker that reads the committed state; `own` is the gateway's key in the mesh.
    pub(crate) fn new<J: Journal>(
        journal: J,
        service: Service,
        troubles: FormationPeerErrors,
        place: (OrgId, AppId),
        own: EndpointId,
    ) -> Self {
        let (org, app) = place.clone();
        let own = PublicKey(*own.as_bytes());
        let judge = Arc::new(move |key, is_connected| {
            journal.standing(&org, &app, &own, &key, is_connected)
        });
        Self { judge, troubles, service, place }
    }

    /// Returns whether a device may connect, and reports a rejection. Denies access if the state can't be read.
    pub(crate) async fn admits(&self, peer: EndpointId, address: Option<SocketAddr>) -> bool {
        let standing = match self.standings(vec![peer], false).await {
            Ok(standings) => standings.first().map(|(_, standing)| *standing),
            Err(error) => {
                tracing::error!(%peer, error, "failed to read the device's admission status; denying access");
                None
            }
        };
        if let Some(standing) = standing {
            self.tell(peer, standing, address);
        }
        standing.is_some_and(AdmissionStatus::is_admitted)
    }

    /// Checks several devices on a blocking thread. `are_connected` is set if they already have a link.
    ///
    /// # Errors
    /// The state can't be read.
    pub(crate) async fn standings(
        &self,
        peers: Vec<EndpointId>,
        are_connected: bool,
    ) -> Result<Vec<(EndpointId, AdmissionStatus)>, String> {
        let judge = self.judge.clone();
        let judged = tokio::task::spawn_blocking(move || {
            let judged = peers
                .into_iter()
                .map(|peer| Ok((peer, judge(PublicKey(*peer.as_bytes()), are_connected)?)));
            judged.collect::<Result<Vec<_>, ReadError>>()
        });
        let judged = judged.await.map_err(|error| error.to_string())?;
        judged.map_err(|error| error.to_string())
    }

    /// Reports a rejected device in this gateway's health status and in the audit log.
    pub(crate) fn tell(
        &self,
        peer: EndpointId,
        standing: AdmissionStatus,
        address: Option<SocketAddr>,
    ) {
        let Some(advice) = standing.advice() else { return };
        self.troubles.refused(peer, advice);
        let (org, app) = &self.place;
        let source = address.map_or_else(String::new, |from| from.ip().to_canonical().to_string());
        let (code, detail) = match standing {
            AdmissionStatus::Revoked => ("key_revoked", "the device's certificate is revoked"),
            AdmissionStatus::Expired => {
                ("certificate_expired", "the device's certificate has expired")
            }
            _ => ("certificate_required", "the device has no certificate"),
        };
        // Excluding a revoked device is intended, so its content isn't missing.
        if standing != AdmissionStatus::Revoked {
            self.troubles.excluded(peer, detail, advice);
        }
        let target = format!("mesh link {org}/{app}");
        self.service.refusals().count(&source, &Caller::Anonymous, target, code.to_owned());
    }
}
