//! Validates which fields a request's spec has.

use peat_gateway_api_types::{Spec, SpecUsage};

use crate::{Error, Kind};

/// Rejects a spec that lacks a required field or has one that isn't allowed, as the parser does for an unknown field.
pub(crate) fn check_usage(spec: &impl Spec, usage: SpecUsage) -> Result<(), Error> {
    spec.check(usage).map_err(|misplaced| Error {
        pointer: Some(format!("/{}", misplaced.field())),
        ..Error::new(Kind::Unprocessable, "invalid_body", misplaced.to_string())
    })
}
