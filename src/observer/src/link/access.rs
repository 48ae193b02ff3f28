//! Decides which devices a formation accepts changes from, based on its certificates. A revocation also
//! closes established links.
//!
//! ```text
//!   a device connects or is about to be dialed ──┐
//!   after a change, all connected devices ───────┴─► Access ──► committed certificates and revocations
//! ```

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;

use peat_gateway_control::enrollment::Enrollment;
use peat_gateway_control::rejections::RejectionLog;
use peat_gateway_control::{Caller, Kind};
use peat_gateway_host::blocking::spawn_blocking;
use peat_gateway_host::causes::chain;
use peat_gateway_mesh::certificate::MeshCertificate;
use peat_gateway_mesh::identity::EndpointId;
use peat_gateway_mesh::link::{Link, LinkEvent};
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId, PublicKey};
use peat_gateway_state::query;
use peat_gateway_state::query::{current_key, former_keys};
use peat_gateway_state::space::{ReadError, Reader};

use super::enrollment::source;
use super::peer_errors::FormationPeerErrors;
use super::probation::{FirstContact, Probation};
use crate::journal::Journal;
use crate::journal::admission_status::AdmissionStatus;
use crate::journal::proposer::{RestartRequired, blocking};

type CheckFn = dyn Fn(PublicKey, bool) -> Result<AdmissionStatus, ReadError> + Send + Sync;

/// Decides which devices may connect to one formation. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Access {
    check: Arc<CheckFn>,
    is_expected: Arc<dyn Fn(PublicKey) -> Result<bool, ReadError> + Send + Sync>,
    expiry: Arc<dyn Fn(PublicKey) -> Result<Option<u64>, ReadError> + Send + Sync>,
    peer_errors: FormationPeerErrors,
    enrollment: Arc<Enrollment>,
    rejections: RejectionLog,
    formation_id: (OrgId, AppId),
    first_contact: Option<Arc<FirstContact>>,
}

impl Access {
    /// Creates a checker that reads the committed state; `own` is the gateway's key in the mesh.
    pub(crate) fn new<J: Journal>(
        journal: J,
        enrollment: Arc<Enrollment>,
        rejections: RejectionLog,
        peer_errors: FormationPeerErrors,
        formation_id: (OrgId, AppId),
        own: EndpointId,
    ) -> Self {
        let (org, app) = formation_id.clone();
        let own = PublicKey(*own.as_bytes());
        let reading = journal.clone();
        let (of_org, of_app) = formation_id.clone();
        let expiry = Arc::new(move |key| expiry(&*reading.view(), &of_org, &of_app, key));
        let reading = journal.clone();
        let (of_org, of_app) = formation_id.clone();
        let is_expected = Arc::new(move |key| is_expected(&*reading.view(), &of_org, &of_app, key));
        let check = Arc::new(move |key, is_connected| {
            journal.admission_status(&org, &app, &own, &key, is_connected)
        });
        Self {
            check,
            is_expected,
            expiry,
            peer_errors,
            enrollment,
            rejections,
            formation_id,
            first_contact: None,
        }
    }

    /// Returns the first Unix time in ms after `after` at which a certificate of these devices expires.
    ///
    /// # Errors
    /// The state can't be read.
    pub(crate) async fn next_expiry(
        &self,
        peers: Vec<EndpointId>,
        after: u64,
    ) -> Result<Option<u64>, RestartRequired> {
        let expiry = self.expiry.clone();
        let read = move || peers.iter().map(|peer| expiry(PublicKey(*peer.as_bytes()))).collect();
        let times: Vec<_> = blocking(read).await?;
        Ok(times.into_iter().flatten().filter(|at| *at > after).min())
    }

    /// Records that no device has connected since the cluster was restored.
    pub(crate) fn expect_first_contact(&mut self) {
        self.first_contact = Some(Arc::default());
    }

    /// Returns whether a device may connect, and reports a rejection. Denies access if the state can't be read.
    async fn admits(&self, peer: EndpointId, address: Option<SocketAddr>) -> bool {
        let admission_status = self.admission_status(peer).await;
        if let Some(admission_status) = admission_status {
            self.report_rejection(peer, admission_status, address);
        }
        admission_status.is_some_and(AdmissionStatus::is_admitted)
    }

    /// Returns whether a device is expected, and would be admitted or could be once it has shown its certificate. With
    /// `reports`, a rejection is reported.
    pub(crate) async fn may_dial(&self, peer: EndpointId, reports: bool) -> bool {
        let is_expected = self.is_expected.clone();
        let key = PublicKey(*peer.as_bytes());
        if !matches!(spawn_blocking(move || is_expected(key)).await, Ok(Ok(true))) {
            return false;
        }
        self.awaits_adoption(peer).await
            || if reports {
                self.admits(peer, None).await
            } else {
                self.admission_status(peer).await.is_some_and(AdmissionStatus::is_admitted)
            }
    }

    /// Returns whether a device isn't admitted, but would be if it had a certificate to adopt.
    async fn awaits_adoption(&self, peer: EndpointId) -> bool {
        let relearns = self.relearns().await;
        (relearns || self.adopts().await)
            && match self.admission_status(peer).await {
                Some(AdmissionStatus::Uncertified | AdmissionStatus::Expired) => true,
                // The recovery log has the rotation, but not the renewals that followed it.
                Some(AdmissionStatus::Outdated) => relearns,
                _ => false,
            }
    }

    /// Like [`Access::admits`], but first adopts the device's certificate if that can admit it. Returns what the
    /// device has sent in the meantime, or `None` if it is rejected.
    pub(crate) async fn admit_link(&self, link: &mut Link) -> Option<Vec<LinkEvent>> {
        let (org, app) = &self.formation_id;
        let peer = link.peer_id();
        let address = link.remote_address();
        let mut probation = Probation::new(link);
        if self.awaits_adoption(peer).await
            && let Some(certificate) = probation.certificate().await
        {
            self.adopt(&certificate, address).await;
        }
        if let Some(first_contact) = &self.first_contact
            && self.relearns().await
        {
            let relearn = |document| async move { _ = self.relearn_revocation(&document).await };
            first_contact.hold(&mut probation, relearn).await;
        }
        if self.admits(peer, address).await {
            return Some(probation.into_received());
        }
        // TLS has proved the key, so a device that has no way to enroll can still ask to return.
        let key = PublicKey(*peer.as_bytes());
        let request_id = ulid::Ulid::generate().to_string();
        let device = (&*source(address), &*request_id);
        if let Err(error) = self.enrollment.record_return((org, app), key, device).await {
            tracing::debug!(%org, %app, %peer, %error, "failed to record the return of an expired device");
        }
        None
    }

    /// Reports a device that has dialed with a secret that a rotation has ended, if the formation would admit it with
    /// the new one. Anyone can dial, and a lost device is meant to stay out.
    pub(crate) async fn report_ended_secret(&self, peer: EndpointId) {
        let status = self.admission_status(peer).await;
        if matches!(status, Some(AdmissionStatus::Admitted | AdmissionStatus::Outdated)) {
            self.report_rejection(peer, AdmissionStatus::Outdated, None);
        }
    }

    /// Returns whether the cluster was restored recently enough to relearn from the mesh.
    pub(crate) async fn relearns(&self) -> bool {
        self.enrollment.relearns().await
    }

    /// Relearns from the journaled documents that have changed since they were last `seen`.
    pub(crate) async fn relearn_journaled(&self, seen: &mut HashMap<DocumentKey, u64>) {
        let (org, app) = &self.formation_id;
        if let Err(error) = self.enrollment.relearn_journaled((org, app), seen).await {
            tracing::warn!(%org, %app, %error, "failed to relearn certificates and revocations; retrying");
        }
    }

    /// Stores the revocation in a document, if the authority has signed it. Returns `false` if a retry may succeed.
    pub(crate) async fn relearn_revocation(&self, document: &serde_json::Value) -> bool {
        let (org, app) = &self.formation_id;
        let Err(error) = self.enrollment.relearn_revocation((org, app), document).await else {
            return true;
        };
        tracing::debug!(%org, %app, %error, "failed to relearn a revocation");
        !matches!(error.kind, Kind::Unavailable | Kind::UnknownOutcome | Kind::NoSpace)
    }

    /// Returns whether the formation adopts certificates.
    pub(crate) async fn adopts(&self) -> bool {
        self.enrollment.adopts(&self.formation_id.0, &self.formation_id.1).await
    }

    /// Returns the certificate that a device has published in the journaled documents.
    pub(crate) async fn stored_publication(&self, peer: EndpointId) -> Option<MeshCertificate> {
        let (org, app) = &self.formation_id;
        let key = PublicKey(*peer.as_bytes());
        self.enrollment.stored_publication((org, app), key).await.ok().flatten()
    }

    /// Adopts a connected device's certificate, and reports a failure. Returns `false` if a retry may succeed.
    pub(crate) async fn adopt(
        &self,
        certificate: &MeshCertificate,
        address: Option<SocketAddr>,
    ) -> bool {
        let (org, app) = &self.formation_id;
        let source = source(address);
        let request_id = ulid::Ulid::generate().to_string();
        let adopted = self.enrollment.adopt((org, app), certificate, (&source, &request_id));
        let Err(error) = adopted.await else { return true };
        let node = &certificate.claims().node_id;
        // A rejected device reconnects several times a second. The audit log counts its attempts.
        tracing::debug!(%org, %app, ?node, %error, "failed to adopt the device's certificate");
        if matches!(error.kind, Kind::Unavailable | Kind::UnknownOutcome | Kind::NoSpace) {
            return false;
        }
        let target = format!("mesh link {org}/{app}");
        let code = error.code.to_string();
        self.rejections.counts().count(&source, &Caller::Anonymous, target, code);
        true
    }

    async fn admission_status(&self, peer: EndpointId) -> Option<AdmissionStatus> {
        match self.admission_statuses(vec![peer], false).await {
            Ok(admission_statuses) => {
                admission_statuses.first().map(|(_, admission_status)| *admission_status)
            }
            Err(error) => {
                let error = chain(&error);
                tracing::error!(%peer, error, "failed to read the device's admission status; denying access");
                None
            }
        }
    }

    /// Checks several devices on a blocking thread. `are_connected` is set if they already have a link.
    ///
    /// # Errors
    /// The state can't be read.
    pub(crate) async fn admission_statuses(
        &self,
        peers: Vec<EndpointId>,
        are_connected: bool,
    ) -> Result<Vec<(EndpointId, AdmissionStatus)>, RestartRequired> {
        let check = self.check.clone();
        let statuses = tokio::task::spawn_blocking(move || {
            let statuses = peers
                .into_iter()
                .map(|peer| Ok((peer, check(PublicKey(*peer.as_bytes()), are_connected)?)));
            statuses.collect::<Result<Vec<_>, ReadError>>()
        });
        Ok(statuses.await??)
    }

    /// Reports a rejected device in this gateway's health status and in the audit log.
    pub(crate) fn report_rejection(
        &self,
        peer: EndpointId,
        admission_status: AdmissionStatus,
        address: Option<SocketAddr>,
    ) {
        let Some(advice) = admission_status.advice() else { return };
        self.peer_errors.record_rejected(peer, advice);
        let (org, app) = &self.formation_id;
        let source = address.map_or_else(String::new, |from| from.ip().to_canonical().to_string());
        let (code, detail) = match admission_status {
            AdmissionStatus::Revoked => ("key_revoked", "the device's certificate is revoked"),
            AdmissionStatus::Expired => {
                ("certificate_expired", "the device's certificate has expired")
            }
            AdmissionStatus::Outdated => {
                ("certificate_required", "the device's credentials were rotated")
            }
            _ => ("certificate_required", "the device has no certificate"),
        };
        // Excluding a revoked device is intended, so its content isn't missing.
        if admission_status != AdmissionStatus::Revoked {
            self.peer_errors.record_excluded(peer, detail, advice);
        }
        let target = format!("mesh link {org}/{app}");
        self.rejections.counts().count(&source, &Caller::Anonymous, target, code.to_owned());
    }
}

/// Returns the expiry time in the certificate that a key stands for, which is 0 if it doesn't expire.
fn expiry(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    key: PublicKey,
) -> Result<Option<u64>, ReadError> {
    let Some(node) = query::node_of_key(reader, org, app, &key)? else { return Ok(None) };
    Ok(query::certificate(reader, org, app, &node)?.map(|certificate| certificate.expires_at))
}

/// Whether a device may be found with this key: it isn't retired or replaced, and hasn't moved on to a later key.
fn is_expected(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    key: PublicKey,
) -> Result<bool, ReadError> {
    let current = current_key(reader, org, app, &key)?;
    let is_superseded = current != key
        && (!former_keys(reader, org, app, &current)?.has_kept_documents(key)
            || query::peer(reader, org, app, &current.to_string())?.is_some());
    Ok(!is_superseded && !query::device_presence(reader, (org, app), &current)?.is_retired)
}
