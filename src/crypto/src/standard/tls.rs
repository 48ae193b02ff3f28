//! rustls with `ring`.

pub(crate) use rustls::crypto::ring::default_provider as provider;
pub(crate) use rustls::crypto::ring::sign::any_supported_type as signing_key;
