//! The gateway's certificate in a mesh whose devices require one.
//!
//! ```text
//!   a device rejects the gateway ──► the cluster certifies ──► the other devices receive the certificate
//!   ("certificate required")         the gateway's key         and relay it to the rejecting device
//! ```
//!
//! The certificate is written to a mesh only if some device requires one.

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_control::enrollment::GatewayCertificates;
use peat_gateway_mesh::announcement;
use peat_gateway_mesh::certificate::MeshCertificate;
use peat_gateway_mesh::frame::Frame;
use peat_gateway_state::Actor;
use peat_gateway_state::ids::{AppId, OrgId, PublicKey};
use peat_gateway_state::record::Certificate;
use tokio::sync::{Notify, watch};
use tokio::time::sleep;

/// Time allowed for a certificate to propagate through the mesh before another rejection triggers a new
/// check.
const PROPAGATION_TIME: Duration = Duration::from_secs(30);
/// Delay before retrying after the certificate could not be issued.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// The certificate to announce to devices, once it exists. Cheap to clone.
#[derive(Clone)]
pub(crate) struct OwnCertificate {
    announcement: watch::Sender<Option<Frame>>,
    issuance_requested: Arc<Notify>,
}

impl OwnCertificate {
    pub(crate) fn new() -> Self {
        Self { announcement: watch::Sender::new(None), issuance_requested: Arc::default() }
    }

    /// Records that a device rejected the gateway because it has no certificate.
    pub(crate) fn request_issuance(&self) {
        self.issuance_requested.notify_one();
    }

    /// Subscribes to the frame that announces the certificate to devices.
    pub(crate) fn announcement(&self) -> watch::Receiver<Option<Frame>> {
        self.announcement.subscribe()
    }

    /// Looks up the certificate for `key`, and issues one when a device requires it. Runs until dropped.
    pub(crate) async fn maintain(
        self,
        certificates: Arc<GatewayCertificates>,
        org: OrgId,
        app: AppId,
        key: PublicKey,
        actor: Actor,
    ) {
        let org = org.as_str();
        let app = app.as_str();
        match certificates.get(org, app, key).await {
            Ok(Some(certificate)) => self.announce(&certificate),
            Ok(None) => {}
            Err(error) => tracing::debug!(%error, "failed to look up the gateway's certificate"),
        }
        loop {
            self.issuance_requested.notified().await;
            match certificates.get_or_issue(org, app, key, actor.clone()).await {
                Ok(certificate) => {
                    self.announce(&certificate);
                    sleep(PROPAGATION_TIME).await;
                }
                Err(error) => {
                    tracing::warn!(
                        org, app, %error,
                        "failed to issue the gateway certificate that a device requires; retrying"
                    );
                    sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    fn announce(&self, certificate: &Certificate) {
        match MeshCertificate::decode(&certificate.encoded) {
            Ok(certificate) => {
                self.announcement.send_replace(Some(announcement::announce(&certificate)));
            }
            Err(error) => tracing::error!(%error, "the gateway's stored certificate is corrupt"),
        }
    }
}
