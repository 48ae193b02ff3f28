//! The private key with which the gateway authenticates to a provider (`private_key_jwt`, RFC 7523).
//!
//! Signing goes through rustls, which reads every common key format and signs in constant time.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use peat_gateway_crypto::{checksum, sha256, tls};
use rustls::SignatureScheme;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::SigningKey;
use serde_json::{Value, json};
use x509_cert::Certificate;
use x509_cert::der::asn1::UintRef;
use x509_cert::der::{Decode, Encode};
use x509_cert::spki::SubjectPublicKeyInfoRef;

use super::{ClientAuth, Settings};

/// The supported algorithms in order of preference, each with its curve and the size of a coordinate in bytes.
const ALGORITHMS: [Algorithm; 4] = [
    ("RS256", SignatureScheme::RSA_PKCS1_SHA256, None),
    ("PS256", SignatureScheme::RSA_PSS_SHA256, None),
    ("ES256", SignatureScheme::ECDSA_NISTP256_SHA256, Some(("P-256", 32))),
    ("ES384", SignatureScheme::ECDSA_NISTP384_SHA384, Some(("P-384", 48))),
];

type Algorithm = (&'static str, SignatureScheme, Option<(&'static str, usize)>);

/// Why a client secret doesn't suit the settings. The message completes the sentence "client_secret …".
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClientKeyError {
    /// There is no unencrypted private key.
    #[error(
        "must contain an unencrypted private key as PEM when client_auth is private_key_jwt; \
         `openssl pkey` decrypts a key, and `openssl pkcs12 -nodes` converts a PFX file"
    )]
    Missing,
    /// The key's type or size is not supported.
    #[error("must be an RSA key with 2048 to 4096 bits, or an EC key on P-256 or P-384")]
    Unsupported,
    /// None of the certificates belongs to the key.
    #[error("contains a certificate that is malformed or belongs to another key")]
    ForeignCertificate,
    /// A private key would be sent to the provider as a password.
    #[error("is a private key: set client_auth to private_key_jwt")]
    NotASecret,
}

/// A private key, and optionally its certificate.
pub struct ClientKey {
    key: Arc<dyn SigningKey>,
    /// The public key as a JWK, with the members that identify it.
    public: Value,
    certificate_expires_at_s: Option<u64>,
}

impl ClientKey {
    /// Returns the key in `secret` if the settings select `private_key_jwt`.
    ///
    /// # Errors
    /// See [`ClientKeyError`].
    pub fn of(settings: &Settings, secret: Option<&str>) -> Result<Option<Self>, ClientKeyError> {
        let secret = secret.unwrap_or_default();
        match settings.client_auth {
            Some(ClientAuth::PrivateKeyJwt) => Self::parse(secret.as_bytes()).map(Some),
            _ if secret.contains("PRIVATE KEY-----") => Err(ClientKeyError::NotASecret),
            _ => Ok(None),
        }
    }

    fn parse(pem: &[u8]) -> Result<Self, ClientKeyError> {
        let der = PrivateKeyDer::from_pem_slice(pem).map_err(|_| ClientKeyError::Missing)?;
        let key = tls::signing_key(&der).map_err(|_| ClientKeyError::Unsupported)?;
        let info = key.public_key().ok_or(ClientKeyError::Unsupported)?.to_vec();
        let mut public = public_jwk(key.as_ref(), &info).ok_or(ClientKeyError::Unsupported)?;
        let encode = |hash: &[u8]| Value::from(URL_SAFE_NO_PAD.encode(hash));
        // Keycloak derives the same ID from a public key that is pasted into it.
        public["kid"] = encode(&sha256::digest(&info));
        public["use"] = "sig".into();
        let certificates = CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>();
        let certificates = certificates.map_err(|_| ClientKeyError::ForeignCertificate)?;
        let own = certificates.iter().find_map(|der| {
            let fields = Certificate::from_der(der).ok()?.tbs_certificate;
            let expires_at_s = fields.validity.not_after.to_unix_duration().as_secs();
            (fields.subject_public_key_info.to_der().ok()? == info).then_some((der, expires_at_s))
        });
        match own {
            // Entra ID and AD FS look up the registered certificate by a thumbprint.
            Some((der, _)) => {
                public["x5t"] = encode(&checksum::sha1_thumbprint(der));
                public["x5t#S256"] = encode(&sha256::digest(der));
                public["kid"] = public["x5t"].clone();
                public["x5c"] = json!([STANDARD.encode(der)]);
            }
            None if certificates.is_empty() => {}
            None => return Err(ClientKeyError::ForeignCertificate),
        }
        Ok(Self { key, public, certificate_expires_at_s: own.map(|(_, seconds)| seconds) })
    }

    /// Returns the public key as a JWK Set (RFC 7517).
    pub fn key_set(&self) -> Value {
        json!({"keys": [self.public]})
    }

    /// Returns the Unix time in seconds at which the certificate expires, if there is one.
    pub fn certificate_expires_at_s(&self) -> Option<u64> {
        self.certificate_expires_at_s
    }

    /// Signs claims as a JWT with the first algorithm that `is_accepted`. Returns `None` if the key supports none.
    pub fn sign(&self, claims: &Value, is_accepted: impl Fn(&str) -> bool) -> Option<String> {
        let mut accepted = ALGORITHMS.into_iter().filter(|(name, ..)| is_accepted(name));
        let (name, signer, curve) = accepted.find_map(|(name, scheme, curve)| {
            Some((name, self.key.choose_scheme(&[scheme])?, curve))
        })?;
        let mut header = json!({"alg": name, "typ": "JWT"});
        for member in ["kid", "x5t", "x5t#S256"] {
            if let Some(value) = self.public.get(member) {
                header[member] = value.clone();
            }
        }
        let signed =
            [&header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let mut signature = signer.sign(signed.as_bytes()).ok()?;
        if let Some((_, size)) = curve {
            // TLS encodes the two numbers in DER, and JWS as fixed-size fields.
            let mut fixed = Vec::new();
            for number in Vec::<UintRef<'_>>::from_der(&signature).ok()? {
                fixed.resize(fixed.len() + size.checked_sub(number.as_bytes().len())?, 0);
                fixed.extend(number.as_bytes());
            }
            signature = fixed;
        }
        Some(format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }
}

/// Converts a key's `SubjectPublicKeyInfo` to a JWK.
fn public_jwk(key: &dyn SigningKey, info: &[u8]) -> Option<Value> {
    let bytes = SubjectPublicKeyInfoRef::from_der(info).ok()?.subject_public_key.as_bytes()?;
    let (.., curve) =
        ALGORITHMS.into_iter().find(|(_, scheme, _)| key.choose_scheme(&[*scheme]).is_some())?;
    let text = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
    Some(match curve {
        Some((curve, size)) => {
            let (x, y) = bytes.get(1..)?.split_at_checked(size)?;
            json!({"kty": "EC", "crv": curve, "x": text(x), "y": text(y)})
        }
        None => {
            let numbers = Vec::<UintRef<'_>>::from_der(bytes).ok()?;
            let [n, e] = numbers.as_slice() else { return None };
            json!({"kty": "RSA", "n": text(n.as_bytes()), "e": text(e.as_bytes())})
        }
    })
}
