//! API types for members' vitals and backups.

use peat_gateway_control::backup::BackupStatus;
use peat_gateway_control::vitals::Vitals;
use serde::Serialize;
use utoipa::ToSchema;

/// A cluster member that was queried for its vitals or backups.
#[derive(Serialize, ToSchema)]
pub(crate) struct AskedMember {
    /// The member's node ID: 16 hexadecimal digits.
    pub(crate) node_id: String,
    /// The member's configured name.
    pub(crate) name: String,
    /// Why the member did not respond; null if it responded.
    pub(crate) problem: Option<String>,
}

/// A member's vitals.
#[derive(Serialize, ToSchema)]
pub(crate) struct MemberVitals {
    #[serde(flatten)]
    pub(crate) member: AskedMember,
    /// The member's uptime, disk, clock and certificates; null if the member did not respond.
    pub(crate) vitals: Option<Vitals>,
}

/// A member's backups.
#[derive(Serialize, ToSchema)]
pub(crate) struct MemberBackups {
    #[serde(flatten)]
    pub(crate) member: AskedMember,
    /// The member's backup schedule and snapshots; null if the member did not respond or has no
    /// `PEAT_BACKUP_DIR`.
    pub(crate) backups: Option<BackupStatus>,
}
