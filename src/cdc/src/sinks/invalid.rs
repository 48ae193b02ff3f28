//! The error for invalid settings and credentials, and the checks that several sink types share.

use std::ops::RangeInclusive;

use thiserror::Error;

/// A setting or credential is invalid.
#[derive(Debug, Error)]
#[error("{why}")]
pub struct Invalid {
    /// The field's name in the API; empty if no single field is at fault.
    pub field: &'static str,
    /// What is wrong and how to fix it. Never contains a secret.
    pub why: String,
}

impl Invalid {
    /// Builds the error from a complete message.
    pub fn new(field: &'static str, why: impl Into<String>) -> Self {
        Self { field, why: why.into() }
    }

    /// Builds the error with a message that starts with the field name, followed by `predicate`.
    pub fn of(field: &'static str, predicate: &str) -> Self {
        Self::new(field, format!("{} {predicate}", field.replace('/', ".")))
    }
}

/// Rejects an optional number that is out of range.
pub(super) fn check_range(
    field: &'static str,
    value: Option<u64>,
    range: RangeInclusive<u64>,
) -> Result<(), Invalid> {
    match value.filter(|number| !range.contains(number)) {
        Some(number) => Err(Invalid::of(
            field,
            &format!("must be between {} and {}, got {number}", range.start(), range.end()),
        )),
        None => Ok(()),
    }
}

/// Rejects an optional AWS region that can't be part of a host name.
pub(super) fn check_region(field: &'static str, region: Option<&str>) -> Result<(), Invalid> {
    let is_valid = |text: &str| {
        (1..=63).contains(&text.len())
            && text.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
    };
    if region.is_none_or(is_valid) {
        Ok(())
    } else {
        Err(Invalid::of(field, "must be lowercase letters, digits and '-', such as eu-west-1"))
    }
}
