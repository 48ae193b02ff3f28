//! API types for members' vitals and backups.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{BackupStatus, Vitals};

/// A cluster member that was queried for its vitals or backups.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AskedMember {
    /// The member's node ID: 16 hexadecimal digits.
    pub node_id: String,
    /// The member's configured name.
    pub name: String,
    /// Why the member did not respond; null if it responded.
    pub problem: Option<String>,
}

/// A member's vitals.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub struct MemberVitals {
    #[serde(flatten)]
    pub member: AskedMember,
    /// The member's uptime, disk, clock and certificates; null if the member did not respond.
    pub vitals: Option<Vitals>,
}

/// A member's backups.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub struct MemberBackups {
    #[serde(flatten)]
    pub member: AskedMember,
    /// The member's backup schedule and snapshots; null if the member did not respond or has no
    /// `PEAT_BACKUP_DIR`.
    pub backups: Option<BackupStatus>,
}
