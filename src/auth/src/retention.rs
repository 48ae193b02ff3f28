//! Validates history retention, which is both a setting and the subject of approvals.

use peat_gateway_state::record::HistoryRetention;

use crate::Error;

/// Minimum age limit of document history in ms. A smaller value was probably meant as days or seconds.
const HISTORY_AGE_MS_MIN: u64 = 10_000;
/// Minimum size limit of document history in bytes. A smaller value was probably meant as MiB.
const HISTORY_BYTES_MIN: u64 = 64 << 10;

/// Validates a history retention setting, which is at `pointer` in the request.
///
/// # Errors
/// `implausible_value`, with a pointer to the field, or `invalid_settings` if there is no limit.
pub fn check_retention(pointer: &str, retention: HistoryRetention) -> Result<(), Error> {
    match retention {
        HistoryRetention { age_ms: None, bytes: None } => {
            let why = "a retention setting needs max_age_ms, max_bytes or both: to keep all history, delete the setting";
            Err(Error::field("invalid_settings", pointer, why))
        }
        HistoryRetention { age_ms: Some(ms @ ..HISTORY_AGE_MS_MIN), .. } => {
            let why = format!(
                "a history age of {ms} ms is too short: the field is in milliseconds (30 days is 2592000000); omit it for no limit"
            );
            Err(Error::field("implausible_value", &format!("{pointer}/max_age_ms"), why))
        }
        HistoryRetention { bytes: Some(bytes @ ..HISTORY_BYTES_MIN), .. } => {
            let why = format!(
                "a history size of {bytes} bytes is too small: the field is in bytes (10 GiB is 10737418240); omit it for no limit"
            );
            Err(Error::field("implausible_value", &format!("{pointer}/max_bytes"), why))
        }
        _ => Ok(()),
    }
}
