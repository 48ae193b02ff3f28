//! The gateway's certificate in a mesh whose nodes demand one.
//!
//! ```text
//!   a node refuses us: "certificate required" ──► the cluster certifies our key ──► every other node is told,
//!                                                                                   and tells the one that refused
//! ```
//!
//! The certificate is written into a mesh only where some node demands one.

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_control::Service;
use peat_gateway_mesh::announcement;
use peat_gateway_mesh::certificate::MeshCertificate;
use peat_gateway_mesh::frame::Frame;
use peat_gateway_state::Actor;
use peat_gateway_state::ids::{AppId, OrgId, PublicKey};
use peat_gateway_state::record::Certificate;
use tokio::sync::{Notify, watch};
use tokio::time::sleep;

/// Time for a certificate to spread through the mesh, before a further refusal triggers another
/// check.
const SPREADING: Duration = Duration::from_secs(30);
/// Pause after the certificate could not be made.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// The certificate to tell nodes of, once there is one. Cheap to clone.
#[derive(Clone)]
pub(crate) struct OwnCertificate {
    announcement: watch::Sender<Option<Frame>>,
    demanded: Arc<Notify>,
}

impl OwnCertificate {
    pub(crate) fn new() -> Self {
        Self { announcement: watch::Sender::new(None), demanded: Arc::default() }
    }

    /// Notes that a node refused us for want of a certificate.
    pub(crate) fn is_demanded(&self) {
        self.demanded.notify_one();
    }

    /// Subscribes to the frame that announces the certificate to mesh nodes.
    pub(crate) fn announcement(&self) -> watch::Receiver<Option<Frame>> {
        self.announcement.subscribe()
    }

    /// Looks for a certificate of `key`, and makes one when a node demands it. Runs until it is dropped.
    pub(crate) async fn keep(
        self,
        service: Service,
        (org, app): (OrgId, AppId),
        key: PublicKey,
        actor: Actor,
    ) {
        let (org, app) = (org.as_str(), app.as_str());
        match service.own_certificate(org, app, key).await {
            Ok(Some(certificate)) => self.announce(&certificate),
            Ok(None) => {}
            Err(error) => tracing::debug!(%error, "could not look for the gateway's certificate"),
        }
        loop {
            self.demanded.notified().await;
            match service.certify_itself(org, app, key, actor.clone()).await {
                Ok(certificate) => {
                    self.announce(&certificate);
                    sleep(SPREADING).await;
                }
                Err(error) => {
                    tracing::warn!(
                        org, app, %error,
                        "a mesh node demands a certificate of the gateway, and none could be made; trying on"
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
            Err(error) => tracing::error!(%error, "the gateway's stored certificate is damaged"),
        }
    }
}
