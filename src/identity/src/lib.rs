//! Verifies user and machine credentials issued by identity providers.
//!
//! Each kind of provider converts a credential (a token, an assertion or a certificate) into an [`Identity`], or
//! into an [`Error`] that describes the problem. This crate is independent of organizations, roles and the
//! replicated state.

pub mod certificate;
mod error;
mod failure;
mod fetch;
pub mod oidc;
pub mod probe;
pub mod saml;
mod verified;

pub use error::{Error, InvalidSetting};
pub use fetch::{Fetcher, Guard};
pub use peat_gateway_api_types::identity::{
    Claims, DeviceCode, Finding, PollResult, rules, withheld,
};
pub use verified::Identity;
