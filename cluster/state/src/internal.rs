//! Shared with the gateway's other crates. Not part of the API: anything here can change in any release.

pub use crate::audit_text::{AuditTarget, DeviceTarget, QualifiedName, TokenPrincipal};
pub use crate::command::formation_settings::ChangeFormationSettings;
pub use crate::command::maintenance::{ChangeClock, ClockJump, ContinueDeletion};
pub use crate::command::recovery::{ChangeRecovery, RecordUptime};
pub use crate::command::security_settings::ChangeSecuritySettings;
pub use crate::description::{
    Approval, Audit, AuditName, Change, DEVICE_NAME_DETAIL, Description, Effect, OPERATION_DETAIL,
    Operation, Permission, Proposer, RESOURCE_NAME_DETAIL, Request, Target, device_names, quoted,
    resource_name,
};
pub use crate::keys::kinds::{Bound, Owner, Removal, RowKind};
pub use crate::memory_rows::MemoryRows;
pub use crate::query::coverage::deleted_sinks;
pub use crate::query::device_keys::{all_former_keys, current_key, device_keys, former_keys};
pub use crate::query::expiry::next_expiry;
pub use crate::query::formation_settings::formation_settings;
pub use crate::query::generated_keys::{GeneratedKey, KeyKind, keys_before_fips};
pub use crate::query::maintenance::{
    DELETION_IN_PROGRESS, clock_gaps, clock_jump, deleting_organizations, is_being_deleted,
    limits_versions, proxied_sinks_from, uptime,
};
pub use crate::query::presence::presence_after_removal;
pub use crate::query::recovery::{
    erased_after, erased_document, erased_documents, lacks_record, publishes_withheld,
    recovery_destinations, recovery_records,
};
pub use crate::query::restore::{
    all_formations, awaits_confirmation, cursor_lag, expected_log, is_held, predecessors,
    reopened_rotations, restore_state, unconfirmed_certificates,
};
pub use crate::query::security_settings::{
    IdleTimeouts, REQUIRE_FIPS, notice_id, requires_fips, security_settings,
};
pub use crate::record::device_keys::{FORMER_KEYS_MAX, FormerKey, FormerKeys, KeyChange};
pub use crate::record::differences::KnownDifferences;
pub use crate::record::erased::{ErasedDocument, ErasureTerms, ErasureTrace};
pub use crate::record::pending_deletion::PendingDeletion;
pub use crate::record::periods::{
    DeletedDestination, DeletedSink, DeliveryPeriod, DeliveryPeriods, SinkLocation,
};
pub use crate::record::presence::PRESENCE_ACTOR;
pub use crate::record::raise::raised_at_least;
pub use crate::record::recovery::{
    ExpectedLog, RecoveryFact, RecoveryLog, RecoveryRecord, RestoreState, Sighting,
};
pub use crate::record::response::{with_response, without_response};
pub use crate::record::uptime::Uptime;
pub use crate::record::withheld::WithheldContent;
pub use crate::version_gates::{
    APPROVED_FORMS_FROM, CLOCK_JUMPS_FROM, DELETION_REASONS_FROM, DELETION_STEPS_FROM,
    DELIVERY_PERIODS_FROM, DESCRIPTIONS_FROM, DEVICE_KEYS_FROM, DEVICE_NAMES_FROM,
    ERASURE_RECORDS_FROM, FORMATION_SETTINGS_FROM, LINEAGE_FROM, POSITION_FIELDS_FROM,
    PROBLEM_ENDINGS_FROM, RECOVERY_LOG_FROM, RETENTION_FROM, SAFE_DEFAULTS_FROM, SINK_ROUTES_FROM,
    UPTIME_FROM,
};
