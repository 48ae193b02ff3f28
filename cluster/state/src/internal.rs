//! Shared with the gateway's other crates. Not part of the API: anything here can change in any release.

pub use crate::command::formation_settings::ChangeFormationSettings;
pub use crate::command::maintenance::{ChangeClock, ClockJump, ContinueDeletion};
pub use crate::command::recovery::{ChangeRecovery, RecordUptime};
pub use crate::description::{
    Approval, Audit, AuditName, Change, Description, Effect, OPERATION_DETAIL, Operation,
    Permission, Proposer, RESOURCE_NAME_DETAIL, Request, Target, audit_name, describe, quoted,
    resource_name,
};
pub use crate::keys::kinds::row_kind;
pub use crate::query::device_keys::{all_former_keys, current_key, device_keys, former_keys};
pub use crate::query::formation_settings::formation_settings;
pub use crate::query::maintenance::{
    clock_jump, deleting_organizations, is_being_deleted, limits_versions, proxied_sinks_from,
    uptime,
};
pub use crate::query::presence::presence_after_removal;
pub use crate::query::recovery::{
    erased_after, erased_document, lacks_record, recovery_destinations, recovery_records,
};
pub use crate::query::restore::{
    all_formations, awaits_confirmation, cursor_lag, is_held, reopened_rotations, restore_state,
    unconfirmed_certificates,
};
pub use crate::record::device_keys::{FORMER_KEYS_MAX, FormerKey, FormerKeys, KeyChange};
pub use crate::record::erased::{ErasedDocument, ErasureTerms};
pub use crate::record::pending_deletion::PendingDeletion;
pub use crate::record::presence::PRESENCE_ACTOR;
pub use crate::record::recovery::{RecoveryFact, RecoveryLog, RecoveryRecord, RestoreState};
pub use crate::record::response::{with_response, without_response};
pub use crate::record::uptime::Uptime;

/// The cluster version since which a sink can have the option `deletion_reasons`.
pub const DELETION_REASONS_FROM: u16 = 10;
/// The cluster version since which `apply` derives its guards from the commands' descriptions: a moving organization
/// accepts revocations, audit entries have true names, and an erasure removes the responses that may quote the document.
pub const DESCRIPTIONS_FROM: u16 = 10;
/// The cluster version since which a formation has settings that are stored by name.
pub const FORMATION_SETTINGS_FROM: u16 = 10;
/// The cluster version since which a notified problem has a link, and says how it ended.
pub const PROBLEM_ENDINGS_FROM: u16 = 10;

/// The cluster version since which a large deletion frees its rows in steps.
pub const DELETION_STEPS_FROM: u16 = 10;

/// The cluster version since which a jump of the clock is recorded, and can be undone.
pub const CLOCK_JUMPS_FROM: u16 = 10;

/// The cluster version since which a device's keys are linked, and its link and its versions are recorded in more detail.
pub const DEVICE_KEYS_FROM: u16 = 10;

/// The cluster version since which an erasure is applied at once, and leaves a permanent record.
pub const ERASURE_RECORDS_FROM: u16 = 10;

/// The cluster version since which nodes keep a recovery log, and a restore reuses no sequence of a lost organization or
/// document, withholds rotated secrets, and can block its release.
pub const RECOVERY_LOG_FROM: u16 = 10;

/// The cluster version since which the leader stores when it has observed a formation.
pub const UPTIME_FROM: u16 = 10;

/// The cluster version since which a size limit can cover kept versions, a trim can pass the gap that a restore leaves in
/// a document's sequences, and a deleted organization's audit chain has a retention.
pub const RETENTION_FROM: u16 = 10;

/// The code of a rejection because a deletion is still in progress.
pub const DELETION_IN_PROGRESS: &str = crate::outcome::code::DELETION_IN_PROGRESS;

/// Returns the size of the rows that were deleted in an overlay together with their organization or formation.
pub fn released_bytes(overlay: &crate::apply::Overlay<'_>) -> u64 {
    overlay.released_bytes
}

/// Returns a number that a restore raises `number` to, or beyond.
pub const fn raised_at_least(number: u64) -> u64 {
    crate::apply::restore::raised_at_least(number)
}

/// The cluster version since which a new sink uses the node's proxy, a change of its format needs a backfill or a
/// dismissal, and it can have the options for routes, partitions, server-side encryption and OAuth extensions.
pub const SINK_ROUTES_FROM: u16 = 10;

/// Converts a row of the old cluster. Every row must be converted, in any order, before the restoration's first step.
///
/// # Errors
/// The row can't be decoded as its key space's record type.
pub fn convert_row<'v>(
    restoration: &mut crate::apply::restore::Restoration,
    space: crate::Space,
    key: &[u8],
    value: &'v [u8],
) -> Result<std::borrow::Cow<'v, [u8]>, crate::ReadError> {
    restoration.convert(space, key, value)
}

/// The cluster version since which a collection policy can name the fields of a position.
pub const POSITION_FIELDS_FROM: u16 = 10;
