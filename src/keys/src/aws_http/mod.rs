//! The HTTP client under the AWS SDK, with the environment's proxy for HTTPS and `AWS_CA_BUNDLE`.

#[cfg(feature = "fips")]
mod fips;
#[cfg(not(feature = "fips"))]
mod standard;

#[cfg(feature = "fips")]
pub(crate) use fips::client;
#[cfg(not(feature = "fips"))]
pub(crate) use standard::client;
