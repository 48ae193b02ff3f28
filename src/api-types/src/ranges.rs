//! Checks numbers against the bounds in their schemas.

use serde_json::{Map, Value, json};
use utoipa::PartialSchema;

/// A number outside of the range that its field's schema allows.
#[derive(Debug, thiserror::Error)]
#[error("{field} must be from {minimum} to {maximum}; its name ends with its unit")]
pub struct OutOfRange {
    /// The field's name.
    pub field: String,
    minimum: u64,
    maximum: u64,
}

/// Checks the numbers of an object against the `minimum` and `maximum` in the schema of `T`.
///
/// # Errors
/// The first field that is out of range.
pub fn check_ranges<T: PartialSchema>(fields: &Map<String, Value>) -> Result<(), OutOfRange> {
    let schema = json!(T::schema());
    fields.iter().try_for_each(|(field, value)| {
        let bound = |name| schema["properties"][field][name].as_u64();
        let minimum = bound("minimum").unwrap_or(0);
        let maximum = bound("maximum").unwrap_or(u64::MAX);
        if value.as_u64().is_none_or(|number| (minimum..=maximum).contains(&number)) {
            Ok(())
        } else {
            Err(OutOfRange { field: field.clone(), minimum, maximum })
        }
    })
}
