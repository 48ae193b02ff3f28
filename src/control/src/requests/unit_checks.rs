//! Rejects implausible values, which were probably given in the wrong unit.

use std::ops::RangeInclusive;

use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::command::QuotaChanges;
use peat_gateway_state::record::EnrollmentSettings;

use crate::Error;

/// Maximum time for which unsigned enrollment can be allowed, in ms: 90 days, and an hour for the client's clock.
const UNSIGNED_MS_MAX: u64 = (90 * 24 + 1) * 3600 * 1000;
/// The lowest plausible Unix time in ms. A lower number is in seconds, or is a duration.
const UNIX_MS_MIN: u64 = 1_000_000_000_000;
/// Allowed certificate lifetimes in ms: 10 s to 100 years. A smaller value was probably meant as days or
/// seconds.
pub(crate) const VALIDITY_MS: RangeInclusive<u64> = 10_000..=100 * 365 * 24 * 3600 * 1000;
/// Minimum nonzero journal quota in bytes. A smaller value was probably meant as MiB.
const JOURNAL_BYTES_MIN: u64 = 64 << 10;

/// Validates a certificate lifetime. With 0, certificates never expire.
///
/// # Errors
/// `implausible_value`, with a pointer to the field.
pub(crate) fn check_validity(pointer: &str, validity_ms: Option<u64>) -> Result<(), Error> {
    match validity_ms {
        Some(ms) if ms != 0 && !VALIDITY_MS.contains(&ms) => {
            let why = format!(
                "a certificate lifetime of {ms} ms is out of range: the field is in milliseconds (30 days is 2592000000)"
            );
            Err(implausible(pointer, &why))
        }
        _ => Ok(()),
    }
}

/// Validates the certificate lifetime in a formation's enrollment settings.
///
/// # Errors
/// `implausible_value`, with a pointer to the field.
pub(crate) fn check_enrollment(settings: Option<&EnrollmentSettings>) -> Result<(), Error> {
    // A time that has passed is allowed, so that an old export can still be applied.
    let allowed = UNIX_MS_MIN..=unix_ms() + UNSIGNED_MS_MAX;
    if settings
        .and_then(|settings| settings.unsigned_until)
        .is_some_and(|at| !allowed.contains(&at))
    {
        let detail = "unsigned_until must be a Unix time in milliseconds at most 90 days from now, or 0 to turn \
                      unsigned enrollment off; it can be extended later";
        return Err(Error::field("implausible_value", "/enrollment/unsigned_until", detail));
    }
    let validity_ms = settings.map(|settings| settings.certificate_validity_ms);
    check_validity("/enrollment/certificate_validity_ms", validity_ms)
}

/// Checks that an expiry time (Unix ms) is within the next 100 years.
///
/// # Errors
/// `implausible_value`, with a pointer to the field.
pub(crate) fn check_end(pointer: &str, end_ms: Option<u64>) -> Result<(), Error> {
    let Some(end) = end_ms else { return Ok(()) };
    let now = unix_ms();
    if (now..now + VALIDITY_MS.end()).contains(&end) {
        return Ok(());
    }
    let why = format!(
        "{end} is in the past or too far in the future: the field is Unix time in milliseconds (currently {now})"
    );
    Err(implausible(pointer, &why))
}

/// Validates an organization's quotas.
///
/// # Errors
/// `implausible_value`, with a pointer to the field.
pub(crate) fn check_quotas(quotas: &QuotaChanges) -> Result<(), Error> {
    match quotas.max_journal_bytes {
        Some(bytes) if (1..JOURNAL_BYTES_MIN).contains(&bytes) => {
            let why = format!(
                "a journal quota of {bytes} bytes is too small: the field is in bytes (512 MiB is 536870912)"
            );
            Err(implausible("/quotas/max_journal_bytes", &why))
        }
        _ => Ok(()),
    }
}

fn implausible(pointer: &str, why: &str) -> Error {
    Error::field("implausible_value", pointer, why)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_in_the_wrong_unit_are_rejected_and_the_error_names_the_right_unit() {
        for ms in [None, Some(0), Some(20_000), Some(30 * 24 * 3600 * 1000)] {
            assert!(check_validity("/v", ms).is_ok(), "{ms:?}");
        }
        for ms in [1, 30, 365, 3600, u64::MAX] {
            let error = check_validity("/v", Some(ms)).unwrap_err();
            assert!(error.detail.contains("milliseconds"), "{}", error.detail);
            assert_eq!(error.pointer.as_deref(), Some("/v"));
        }
        let now = unix_ms();
        assert!(check_end("/e", None).is_ok() && check_end("/e", Some(now + 60_000)).is_ok());
        for end in [0, now / 1000 + 3600, now - 1, now * 1000] {
            assert!(check_end("/e", Some(end)).is_err(), "{end}");
        }
        let quotas = |bytes| QuotaChanges { max_journal_bytes: bytes, ..QuotaChanges::default() };
        for bytes in [None, Some(0), Some(400_000), Some(512 << 20)] {
            assert!(check_quotas(&quotas(bytes)).is_ok(), "{bytes:?}");
        }
        assert!(check_quotas(&quotas(Some(512))).is_err());
    }
}
