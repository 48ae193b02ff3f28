//! A typed client for the gateway's HTTP API, with failover, retries, pagination and idempotency keys.
//!
//! ```no_run
//! use peat_gateway_client::types::NewOrganization;
//! use peat_gateway_client::{Client, requests};
//!
//! # async fn example() -> Result<(), peat_gateway_client::Error> {
//! let client = Client::builder(["https://gateway-0:8080", "https://gateway-1:8080"]).token("…").build()?;
//! let acme = NewOrganization { org_id: "acme".into(), display_name: "Acme".into(), quotas: None };
//! client.call(requests::create_organization(&acme)).await?;
//! for organization in client.list(requests::list_organizations()).await?.decode()? {
//!     println!("{}", organization.display_name);
//! }
//! # Ok(())
//! # }
//! ```
//!
//! [`requests`] has a function for each operation of the OpenAPI document. [`Client::send`] describes when a request
//! is retried.

mod client;
mod error;
mod request;
pub mod requests;
mod response;
#[cfg(test)]
mod tests;

pub use client::{Builder, Client};
pub use error::Error;
pub use peat_gateway_api_types as types;
pub use request::Request;
pub use response::{Decoded, Response, STREAM_STALL_TIMEOUT, Stream};
