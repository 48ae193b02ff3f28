//! The limits, scopes and input checks that requests for different resources share.

pub mod limits;
pub mod scope;
pub(crate) mod specs;
pub(crate) mod unit_checks;
