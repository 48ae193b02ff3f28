//! Shared with the gateway's other crates. Not part of the API: anything here can change in any release.

pub use peat_gateway_documents::internal::devices_csv;
pub use peat_gateway_service::internal::{NeededApproval, expiry_time};

pub use crate::audit::filter::{Filter as AuditFilter, Searches as AuditSearches};
pub use crate::backups::recovery_log::RecoveryLog;
pub use crate::cluster::timekeeper::keep_time;
pub use crate::devices::reason::Reason as PresenceReason;
pub use crate::devices::rosters::ActiveRosters;
pub use crate::documents::version_fields::{Content, DELETED};
pub use crate::monitoring::problems::{
    Entry as ProblemEntry, of_node as problems_of_node, shared as shared_problems,
};
pub use crate::organizations::deletions::finish_deletions;
