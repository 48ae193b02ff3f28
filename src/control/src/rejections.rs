//! Records rejected requests in the audit log.

pub use peat_gateway_auth::rejections::*;

#[doc(hidden)]
pub use crate::compat::run_rejection_log as record;
