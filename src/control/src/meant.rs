//! Refuses implausible numbers, which were probably given in the wrong unit.

use std::ops::RangeInclusive;

use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::command::QuotaChanges;
use peat_gateway_state::record::EnrollmentSettings;

use super::Error;

/// The allowed validity of certificates, ms: 10 s to a hundred years. A smaller number was probably
/// meant as days or seconds.
pub(super) const VALIDITY_MS: RangeInclusive<u64> = 10_000..=100 * 365 * 24 * 3600 * 1000;
/// The smallest journal quota other than 0, in bytes. A smaller number was probably meant as MiB.
const JOURNAL_BYTES_MIN: u64 = 64 << 10;

/// Checks for how long certificates are to be valid; 0 is for ever.
///
/// # Errors
/// `implausible_value`, with the field.
pub(super) fn check_validity(pointer: &str, validity_ms: Option<u64>) -> Result<(), Error> {
    match validity_ms {
        Some(ms) if ms != 0 && !VALIDITY_MS.contains(&ms) => {
            let why = format!(
                "certificates can't be valid for {ms} ms: the field is in milliseconds, 30 days are 2592000000"
            );
            Err(implausible(pointer, &why))
        }
        _ => Ok(()),
    }
}

/// Checks the certificate validity in a formation's enrolment settings.
///
/// # Errors
/// `implausible_value`, with the field.
pub(super) fn check_enrollment(settings: Option<&EnrollmentSettings>) -> Result<(), Error> {
    let validity_ms = settings.map(|settings| settings.certificate_validity_ms);
    check_validity("/enrollment/certificate_validity_ms", validity_ms)
}

/// Checks that an expiry (Unix ms) lies within the next hundred years.
///
/// # Errors
/// `implausible_value`, with the field.
pub(super) fn check_end(pointer: &str, end_ms: Option<u64>) -> Result<(), Error> {
    let Some(end) = end_ms else { return Ok(()) };
    let now = unix_ms();
    if (now..now + VALIDITY_MS.end()).contains(&end) {
        return Ok(());
    }
    let why = format!(
        "{end} is over already, or never comes: the field is Unix time in milliseconds, now {now}"
    );
    Err(implausible(pointer, &why))
}

/// Checks an organisation's quotas.
///
/// # Errors
/// `implausible_value`, with the field.
pub(super) fn check_quotas(quotas: &QuotaChanges) -> Result<(), Error> {
    match quotas.max_journal_bytes {
        Some(bytes) if (1..JOURNAL_BYTES_MIN).contains(&bytes) => {
            let why = format!(
                "{bytes} bytes hold no journal: the field is in bytes, 512 MiB are 536870912"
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
    fn numbers_in_another_unit_are_refused_with_the_right_one() {
        for ms in [None, Some(0), Some(20_000), Some(30 * 24 * 3600 * 1000)] {
            assert!(check_validity("/v", ms).is_ok(), "{ms:?}");
        }
        for ms in [1, 30, 365, 3600, u64::MAX] {
            let refused = check_validity("/v", Some(ms)).unwrap_err();
            assert!(refused.detail.contains("milliseconds"), "{}", refused.detail);
            assert_eq!(refused.pointer.as_deref(), Some("/v"));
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
