//! Reports from the audit log.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::audit::entry::AuditEntryView;

/// A device's most recent admission. Renewals don't change it.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DeviceAdmission {
    /// The device's ID in the mesh.
    pub node_id: String,
    /// The principal responsible for the admission: whoever approved or issued the certificate, created the
    /// token, made the formation open, admitted the delegate, or signed in with the identity provider. Null if
    /// that happened before cluster version 7 and left no record.
    pub admitted_by: Option<String>,
    /// Unix time in ms at which the device was admitted.
    pub admitted_at: u64,
    /// How the device was admitted: `request`, `operator`, `token`, `open`, `delegate` or
    /// `provider`.
    pub grounds: String,
    /// The device's Ed25519 key, hexadecimal.
    pub public_key: String,
    /// The audit entry that records the admission.
    pub entry: AuditEntryView,
}
