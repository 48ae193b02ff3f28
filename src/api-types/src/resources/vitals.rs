//! API types for members' vitals, backups and diagnostics.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{BackupStatus, HealthView, Vitals};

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

/// A member's health.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub struct MemberHealth {
    #[serde(flatten)]
    pub member: AskedMember,
    /// The member's readiness, alarms and problems; null if the member did not respond.
    pub health: Option<HealthView>,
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

/// A member's diagnostics.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub struct MemberDiagnostics {
    #[serde(flatten)]
    pub member: AskedMember,
    /// The member's health, configuration, metrics and recent problems; null if the member did not respond.
    pub diagnostics: Option<Diagnostics>,
}

/// What a node reports about itself for a support bundle. Contains no secrets.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Diagnostics {
    /// The node's readiness, alarms and current problems.
    pub health: HealthView,
    /// The settings that the node started with, by their keys in the configuration file; null if unset. Secrets,
    /// and the credentials and queries in URLs, are replaced with `[redacted]`.
    pub configuration: BTreeMap<String, Option<String>>,
    /// The node's metrics in the Prometheus text format; null if `metrics_problem` is set.
    pub metrics: Option<String>,
    /// Why the metrics are missing; null if they are present.
    pub metrics_problem: Option<String>,
    /// The last 200 warnings and errors that the node has logged since it started, oldest first.
    pub recent_problems: Vec<String>,
}
