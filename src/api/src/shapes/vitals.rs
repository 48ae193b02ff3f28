//! The JSON of members' vitals and backups.

use peat_gateway_control::backup::BackupStatus;
use peat_gateway_control::vitals::Vitals;
use serde::Serialize;
use utoipa::ToSchema;

/// A cluster member that was asked for its vitals or backups.
#[derive(Serialize, ToSchema)]
pub(crate) struct AskedMember {
    /// The member's node id: 16 hexadecimal digits.
    pub(crate) node_id: String,
    /// What the operator calls the member.
    pub(crate) name: String,
    /// Why the member didn't answer; null where it did.
    pub(crate) problem: Option<String>,
}

/// A member's vitals.
#[derive(Serialize, ToSchema)]
pub(crate) struct MemberVitals {
    #[serde(flatten)]
    pub(crate) member: AskedMember,
    /// The member's uptime, disk, clock and certificates; null if the member didn't answer.
    pub(crate) vitals: Option<Vitals>,
}

/// A member's backups.
#[derive(Serialize, ToSchema)]
pub(crate) struct MemberBackups {
    #[serde(flatten)]
    pub(crate) member: AskedMember,
    /// The member's backup schedule and snapshots; null if the member didn't answer or has no
    /// `PEAT_BACKUP_DIR`.
    pub(crate) backups: Option<BackupStatus>,
}
