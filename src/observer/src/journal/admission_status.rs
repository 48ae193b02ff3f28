//! Decides whether a formation's committed certificates admit a device's key.

use peat_gateway_state::ids::{AppId, OrgId, PublicKey};
use peat_gateway_state::query;
use peat_gateway_state::record::MeshAccess;
use peat_gateway_state::space::{ReadError, Reader};

use crate::advice::Advice;

/// A device's admission status: whether the formation's certificates admit its key, and if not, why.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AdmissionStatus {
    /// The device may connect.
    Admitted,
    /// The device has no certificate, but may connect anyway.
    AdmittedUncertified,
    /// The key's certificate was revoked, or the node that signed it was ejected.
    Revoked,
    /// The key's certificate has expired.
    Expired,
    /// The device's secret, or the authority that signed its certificate, has been rotated.
    Outdated,
    /// The key was never certified, and the formation requires a certificate.
    Uncertified,
}

impl AdmissionStatus {
    /// Whether the device may connect.
    pub(crate) fn is_admitted(self) -> bool {
        matches!(self, Self::Admitted | Self::AdmittedUncertified)
    }

    /// Returns advice for the operator about a rejected device, or `None` for an admitted device.
    pub(crate) fn advice(self) -> Option<Advice> {
        match self {
            Self::Admitted | Self::AdmittedUncertified => None,
            Self::Revoked => Some(Advice::REVOKED),
            Self::Expired => Some(Advice::EXPIRED),
            Self::Outdated => Some(Advice::ROTATED),
            Self::Uncertified => Some(Advice::NO_CERTIFICATE),
        }
    }
}

/// A device that requests a link, or already has one.
#[derive(Clone, Copy)]
pub(crate) struct Candidate<'a> {
    pub key: &'a PublicKey,
    pub is_connected: bool,
}

/// Checks a key against a formation's committed certificates, at the given time (Unix ms).
pub(crate) fn check(
    reader: &dyn Reader,
    org: &OrgId,
    app: &AppId,
    own: &PublicKey,
    candidate: Candidate<'_>,
    now_ms: u64,
) -> Result<AdmissionStatus, ReadError> {
    let Candidate { key, is_connected } = candidate;
    if key == own {
        return Ok(AdmissionStatus::Admitted);
    }
    if query::revocation(reader, org, app, key)?.is_some() {
        return Ok(AdmissionStatus::Revoked);
    }
    let node = query::node_of_key(reader, org, app, key)?;
    let certificate = match node {
        Some(node) => query::certificate(reader, org, app, &node)?,
        None => None,
    };
    let rotation = query::rotation(reader, org, app)?;
    // Until a rotation is finished, a key that it has replaced stands for its successor.
    let certificate = certificate
        .filter(|certificate| certificate.subject == *key || rotation.accepts_previous_secret());
    let status_without_certificate = match certificate {
        Some(certificate) if certificate.revoked_at.is_some() => {
            return Ok(AdmissionStatus::Revoked);
        }
        Some(certificate) if certificate.is_valid_at(now_ms) => {
            if rotation.trusts(&certificate) {
                return Ok(AdmissionStatus::Admitted);
            } else {
                AdmissionStatus::Outdated
            }
        }
        Some(_) => AdmissionStatus::Expired,
        None => AdmissionStatus::Uncertified,
    };
    let settings = query::formation(reader, org, app)?.map(|found| found.enrollment_settings());
    let access = settings.and_then(|settings| settings.mesh_access);
    let is_required = match access {
        Some(MeshAccess::Secret) => false,
        Some(MeshAccess::Certified) => true,
        Some(MeshAccess::Automatic) | None
            if status_without_certificate != AdmissionStatus::Uncertified =>
        {
            true
        }
        // Another device's enrollment must not cut off a device that works, and may be unable to enroll.
        Some(MeshAccess::Automatic) | None => {
            let peer = query::peer(reader, org, app, &key.to_string())?;
            let was_admitted =
                is_connected || peer.is_some_and(|peer| peer.uncertified == Some(true));
            !was_admitted && query::has_admitted_by_certificate(reader, org, app, own)?
        }
    };
    Ok(match status_without_certificate {
        _ if is_required => status_without_certificate,
        AdmissionStatus::Uncertified => AdmissionStatus::AdmittedUncertified,
        _ => AdmissionStatus::Admitted,
    })
}
