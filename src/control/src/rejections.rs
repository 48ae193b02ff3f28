//! Records rejected requests in the audit log.

pub use peat_gateway_auth::rejections::*;
