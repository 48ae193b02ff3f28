//! A provider's public keys, and signature verification.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{AlgorithmFamily, DecodingKey, DecodingKeyKind};
use peat_gateway_crypto::signature::{Curve, Hash, RsaPadding, verify_curve, verify_rsa};
use serde::Deserialize;
use serde_json::Value;
use x509_cert::Certificate;
use x509_cert::der::Decode;

use super::quote::quoted;
use super::token::{Token, text};
use crate::Error;

/// Maximum number of keys per provider; further ones are ignored. A token without a key ID is tried with each.
const KEYS_MAX: usize = 64;
/// Minimum size of an RSA modulus in bytes. Signatures of smaller keys are rejected.
const RSA_BYTES_MIN: usize = 256;

/// An accepted algorithm. `none` and shared secrets are not accepted, because anyone could sign with a public
/// key as the secret.
#[derive(Clone, Copy)]
pub(super) enum Algorithm {
    Rsa(RsaPadding, Hash),
    Curve(AlgorithmFamily, Curve),
}

impl Algorithm {
    /// Returns the algorithm specified in a token's header.
    pub(super) fn of(token: &Token) -> Result<Self, Error> {
        if token.header.contains_key("crit") {
            let why = "the token requires extensions (`crit`) that the gateway doesn't support";
            return Err(Error::Rejected(why.to_owned()));
        }
        Ok(match text(&token.header, "alg").unwrap_or_default() {
            "RS256" => Self::Rsa(RsaPadding::Pkcs1, Hash::Sha256),
            "RS384" => Self::Rsa(RsaPadding::Pkcs1, Hash::Sha384),
            "RS512" => Self::Rsa(RsaPadding::Pkcs1, Hash::Sha512),
            "PS256" => Self::Rsa(RsaPadding::Pss, Hash::Sha256),
            "PS384" => Self::Rsa(RsaPadding::Pss, Hash::Sha384),
            "PS512" => Self::Rsa(RsaPadding::Pss, Hash::Sha512),
            "ES256" => Self::Curve(AlgorithmFamily::Ec, Curve::P256),
            "ES384" => Self::Curve(AlgorithmFamily::Ec, Curve::P384),
            "EdDSA" | "Ed25519" => Self::Curve(AlgorithmFamily::Ed, Curve::Ed25519),
            other => {
                return Err(Error::Rejected(format!(
                    "the token's algorithm {} is not accepted: configure the provider to sign with RS256, PS256, ES256 or EdDSA",
                    quoted(other)
                )));
            }
        })
    }
}

/// A public key for verifying signatures.
pub(super) struct Key {
    id: Option<String>,
    /// The only algorithm allowed with this key, if the provider specifies one.
    algorithm: Option<String>,
    public: DecodingKey,
    /// Unix time in seconds at which the key's certificate expires. It is reported, but not enforced.
    pub(super) expires_at_s: Option<u64>,
}

impl Key {
    /// Parses a key set (RFC 7517). Encryption keys and keys of unknown types are skipped.
    pub(super) fn read_set(set: &Value) -> Vec<Self> {
        set["keys"].as_array().into_iter().flatten().filter_map(Self::read).take(KEYS_MAX).collect()
    }

    fn read(key: &Value) -> Option<Self> {
        let member = |name: &str| key[name].as_str().map(str::to_owned);
        let public = DecodingKey::from_jwk(&Jwk::deserialize(key).ok()?).ok()?;
        let is_for_signing = member("use").is_none_or(|purpose| purpose == "sig");
        (is_for_signing && public.family() != AlgorithmFamily::Hmac).then(|| Self {
            id: member("kid"),
            algorithm: member("alg"),
            public,
            expires_at_s: key["x5c"][0].as_str().and_then(|text| {
                let certificate = Certificate::from_der(&STANDARD.decode(text).ok()?).ok()?;
                Some(certificate.tbs_certificate.validity.not_after.to_unix_duration().as_secs())
            }),
        })
    }

    /// Whether the token's header names this key.
    pub(super) fn is_named_by(&self, token: &Token) -> bool {
        self.id.as_deref() == text(&token.header, "kid")
    }

    /// Whether the key is too short to verify any token.
    pub(super) fn is_weak(&self) -> bool {
        matches!(self.public.kind(), DecodingKeyKind::RsaModulusExponent { n, .. } if n.len() < RSA_BYTES_MIN)
    }

    /// Whether this key signed the token. CPU-bound.
    pub(super) fn has_signed(&self, token: &Token, algorithm: Algorithm) -> bool {
        let agrees = |own: &Option<String>, name| {
            own.as_deref().zip(text(&token.header, name)).is_none_or(|(own, named)| own == named)
        };
        if !agrees(&self.id, "kid") || !agrees(&self.algorithm, "alg") {
            return false;
        }
        let message = token.signed.as_bytes();
        let signature = &token.signature;
        match (algorithm, self.public.kind()) {
            (Algorithm::Rsa(padding, hash), DecodingKeyKind::RsaModulusExponent { n, e }) => {
                // Some Java libraries put a sign byte before the modulus.
                let n = n.strip_prefix(&[0]).unwrap_or(n);
                verify_rsa(padding, hash, n, e, message, signature)
            }
            (Algorithm::Curve(family, curve), DecodingKeyKind::SecretOrDer(point)) => {
                family == self.public.family() && verify_curve(curve, point, message, signature)
            }
            _ => false,
        }
    }
}
