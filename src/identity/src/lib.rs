//! Checks what identity providers say of people and machines.
//!
//! Each kind of provider turns a proof (a token, an assertion, a certificate) into an [`Identity`], or into an [`Error`]
//! that says in words what is wrong. This crate knows neither organisations nor roles nor the replicated state.

pub mod certificate;
mod device_code;
mod error;
mod fetch;
mod finding;
pub mod oidc;
pub mod rules;
pub mod saml;
mod verified;

pub use device_code::{DeviceCode, Polled};
pub use error::Error;
pub use fetch::{Fetcher, Guard};
pub use finding::Finding;
pub use verified::{Claims, Identity};
