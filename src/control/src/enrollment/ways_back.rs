//! Finds what still admits a revoked device. A revocation ends a key, and the device can make another.

use peat_gateway_state::record::{AdmissionBasis, Certificate, EnrollmentPolicy, MeshAccess};
use peat_gateway_state::version_gates::SAFE_DEFAULTS_FROM;
use peat_gateway_state::{ReadError, Reader, query};

use crate::store::Store;

/// What an operator must know after a revocation.
#[derive(Clone, Debug, Default)]
pub struct WaysBack {
    /// The device's enrollment token, if it is revoked.
    pub revoked_token: Option<String>,
    /// The other devices that enrolled with that token, and present it to renew.
    pub token_devices: Vec<String>,
    /// One sentence, with its remedy, for each way in which the device can come back.
    pub next_steps: Vec<String>,
}

impl WaysBack {
    /// Examines the state after the revocation at `index`. `is_pending` is whether only the cluster's version has kept
    /// the token from being revoked.
    pub(super) async fn find(
        store: &Store,
        index: u64,
        certificate: Option<Certificate>,
        is_pending: bool,
    ) -> Self {
        let Some(certificate) = certificate else { return Self::default() };
        let reading = async {
            let snapshot = store.read_since(index).await?;
            snapshot
                .read_long(move |reader| Ok(Self::read(reader, &certificate, is_pending)?))
                .await
        };
        // The revocation has happened, so an error would say the opposite.
        reading.await.map(|reply| reply.value).unwrap_or_else(|error| Self {
            next_steps: vec![format!("could not check what still admits the device: {error}")],
            ..Self::default()
        })
    }

    fn read(
        reader: &dyn Reader,
        revoked: &Certificate,
        is_pending: bool,
    ) -> Result<Self, ReadError> {
        let Certificate { org_id: org, app_id: app, grounds, .. } = revoked;
        let mut found = Self::default();
        let Some(formation) = query::formation(reader, org, app)? else { return Ok(found) };
        let now = query::clock(reader)?.now;
        if let AdmissionBasis::Token(id) = grounds
            && let Some(token) = query::token(reader, org, id)?
        {
            if token.revoked {
                let mut others = query::certificates(reader, org, app, None, usize::MAX)?;
                others.retain(|other| other.grounds == *grounds && other.revoked_at.is_none());
                found.revoked_token = Some(id.to_string());
                found.token_devices =
                    others.iter().map(|other| other.node_id.to_string()).collect();
            } else if token.is_usable_at(now) {
                let why = if is_pending {
                    format!(
                        ", because revoking it with the device needs cluster version {SAFE_DEFAULTS_FROM}"
                    )
                } else {
                    String::new()
                };
                found.next_steps.push(format!(
                    "the device can enroll again with its token{why}; run `peat-gateway token revoke {id} --org {org}`"
                ));
            }
        }
        let update = format!("peat-gateway formation update {app} --org {org}");
        if formation.enrollment_policy == EnrollmentPolicy::Open {
            found.next_steps.push(format!(
                "the formation admits anyone, so the device can enroll again; run `{update} --policy controlled`"
            ));
        }
        if formation.enrollment_settings().mesh_access == Some(MeshAccess::Secret) {
            found.next_steps.push(format!(
                "the formation accepts any device that has its secret; run `{update} --mesh-access certified`"
            ));
        }
        if matches!(grounds, AdmissionBasis::Provider { .. }) {
            found.next_steps.push(format!(
                "the device's identity provider can admit it again; disable its account there, or run \
                 `peat-gateway rule create --org {org} --deny --claim NAME=VALUE`"
            ));
        }
        Ok(found)
    }
}
