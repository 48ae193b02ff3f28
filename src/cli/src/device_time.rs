//! Chooses and shows the time at which a device wrote a version.

use clap::Args;
use peat_gateway_api_types::DeviceTimeView;
use peat_gateway_api_types::query::Clock;

use super::input::one_of;
use super::{amount, durations};

/// The option that chooses between a version's two times.
#[derive(Args, Clone, Copy, Debug)]
pub(super) struct ClockOption {
    /// Whose time to go by: when the device wrote a version, or when the gateway observed it [default: device, if the
    /// collection has a time field]
    #[arg(long, value_parser = one_of([("device", Clock::Device), ("gateway", Clock::Gateway)]))]
    pub(super) clock: Option<Clock>,
}

impl ClockOption {
    /// Says that the device's time has selected these versions, unless that was asked for or made no difference.
    pub(super) fn note<'t>(self, times: impl IntoIterator<Item = &'t Option<DeviceTimeView>>) {
        let mut times = times.into_iter().flatten();
        if self.clock.is_none() && times.any(|time| time.fallback.is_none()) {
            eprintln!("going by the device's time; add `--clock gateway` for the time of arrival");
        }
    }
}

/// Whether the time field had a value, even a wrong one.
pub(super) fn is_reported(time: &DeviceTimeView) -> bool {
    !matches!(time.fallback.as_deref(), Some("missing" | "unrecorded"))
}

/// Returns the time for a table, or why the time of arrival stands in for it.
pub(super) fn cell(time: &DeviceTimeView) -> String {
    match (&time.fallback, time.ahead_ms) {
        (_, Some(ms)) => format!("({} ahead)", durations::spell_out(ms - ms % 1000)),
        (Some(fallback), None) => format!("({fallback})"),
        (None, None) => amount::format_timestamp(time.unix_ms),
    }
}
