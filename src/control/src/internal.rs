//! Shared with the gateway's other crates. Not part of the API: anything here can change in any release.

#[cfg(any(test, feature = "test-support"))]
pub use peat_gateway_service::internal::MemoryLifecycle;
pub use peat_gateway_service::internal::NeededApproval;

pub use crate::audit::filter::{Filter as AuditFilter, Searches as AuditSearches};
pub use crate::audit::forwarding_update::{
    credential_names as audit_forwarding_credential_names, update as update_audit_forwarding,
};
pub use crate::backups::recovery_log::RecoveryLog;
pub use crate::backups::restored::force::force_release;
pub use crate::cluster::clock::change_clock;
pub use crate::devices::view::{is_connected, link_report as device_link_report};
pub use crate::documents::erasure::erase_document;
pub use crate::documents::version_fields::{Content, DELETED};
pub use crate::formations::confirmation::confirm_devices;
pub use crate::formations::settings::{
    get as formation_settings, update as update_formation_settings,
};
pub use crate::monitoring::notifiers::credentials::names as notifier_credential_names;
pub use crate::monitoring::problems::{
    Entry as ProblemEntry, of_node as problems_of_node, shared as shared_problems,
};
pub use crate::organizations::deletions::finish_deletions;

/// Returns why an export may not be what was meant.
pub fn export_warnings(export: &crate::documents::queries::QueryExport) -> &[String] {
    &export.warnings
}
