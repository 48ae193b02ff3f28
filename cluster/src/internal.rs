//! Shared with the gateway's other crates. Not part of the API: anything here can change in any release.

pub use crate::alarm_kinds::AlarmKind;
pub use crate::repair::startup::describe_start_error;

/// Returns the highest log index that this node's disk had at startup, whether or not it was committed.
pub fn index_at_startup(handle: &crate::Handle) -> u64 {
    handle.parts.index_at_startup
}

/// Returns the Unix time in ms by which old data is removed. It stands still while a jump of the clock is unresolved.
pub fn retention_time(handle: &crate::Handle) -> u64 {
    handle.parts.core.jumps.retention_time(&handle.local_view())
}

/// Returns by how many ms the wall clock is ahead of [`retention_time`], which is 0 unless it has jumped.
pub fn clock_lead_ms(handle: &crate::Handle) -> u64 {
    let wall_ms = handle.parts.core.clocks.now_ms();
    wall_ms.saturating_sub(retention_time(handle))
}
