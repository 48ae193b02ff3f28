//! The gateway's RSA keys for one provider.
//!
//! OpenSSL generates keys and decrypts, which the libraries of `peat-gateway-crypto` can't do safely. The `rsa` crate must
//! never get a private key, because its timing leaks the key (RUSTSEC-2023-0071). In the FIPS build, the `openssl` crate
//! calls AWS-LC instead.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use openssl::asn1::Asn1Time;
use openssl::bn::{BigNum, MsbOption};
use openssl::error::ErrorStack;
use openssl::hash::MessageDigest;
use openssl::pkey::{Id, PKey, Private};
use openssl::pkey_ctx::PkeyCtx;
use openssl::x509::extension::{BasicConstraints, KeyUsage};
use openssl::x509::{X509, X509Name};
use peat_gateway_crypto::signature::RsaSigner;
use serde::{Deserialize, Serialize};
use zeroize::{ZeroizeOnDrop, Zeroizing};

use super::metadata::expiration_ms;
use crate::Error;
use crate::error::InvalidSetting;

const KEY_BITS: u32 = 3072;
/// Providers pin the certificate and most of them can't refetch it, so it must not expire unnoticed.
const CERTIFICATE_LIFE_S: i64 = 10 * 365 * 86_400;
/// A certificate is backdated by this much, for providers whose clock is slow.
const BACKDATING_S: i64 = 86_400;
/// Maximum number of keys: the current one and its successor. Each is tried on every encrypted assertion.
const KEYS_MAX: usize = 2;
/// Maximum length of a key's name, which is part of the certificate's common name.
const NAME_BYTES_MAX: usize = 32;

/// A key as it is stored in the provider's secret: both fields are base64-encoded DER.
#[derive(Serialize, Deserialize, ZeroizeOnDrop)]
struct StoredKey {
    certificate: String,
    pkcs8: String,
}

/// A private key with its self-signed certificate.
pub(super) struct Key {
    pub(super) name: String,
    /// The certificate in base64.
    pub(super) certificate: String,
    pub(super) expires_at_ms: u64,
    pub(super) private: PKey<Private>,
    signer: RsaSigner,
}

/// Returns the secret that holds exactly the named keys. Keys in `secret` are kept, and the others are
/// generated, which takes up to several seconds of CPU time.
///
/// # Errors
/// [`Error::Unavailable`] if a key can't be generated or `secret` can't be parsed.
pub fn update_keys(
    secret: Option<&str>,
    names: &[String],
    now_ms: u64,
) -> Result<Zeroizing<String>, Error> {
    let mut keys = secret.map(parse).transpose()?.unwrap_or_default();
    keys.retain(|name, _| names.contains(name));
    for name in names {
        if !keys.contains_key(name) {
            let key = generate(name, now_ms).map_err(|error| {
                Error::Unavailable(format!("failed to generate a SAML key: {error}"))
            })?;
            keys.insert(name.clone(), key);
        }
    }
    serde_json::to_string(&keys).map(Zeroizing::new).map_err(|_| unreadable())
}

pub(super) fn check_names(names: &[String]) -> Result<(), InvalidSetting> {
    let is_valid = |(position, name): (usize, &String)| {
        (1..=NAME_BYTES_MAX).contains(&name.len())
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
            && !names[..position].contains(name)
    };
    if (1..=KEYS_MAX).contains(&names.len()) && names.iter().enumerate().all(is_valid) {
        return Ok(());
    }
    let why = format!(
        "must have 1 to {KEYS_MAX} different names, each of at most {NAME_BYTES_MAX} letters, digits, \
         dots, hyphens or underscores"
    );
    Err(InvalidSetting::new("key_names", why))
}

/// Loads the named keys from a secret, in that order.
pub(super) fn load(secret: &str, names: &[String]) -> Result<Vec<Key>, Error> {
    let stored = parse(secret)?;
    let load = |name: &String| {
        let StoredKey { certificate, pkcs8 } = stored.get(name)?;
        let pkcs8 = Zeroizing::new(STANDARD.decode(pkcs8).ok()?);
        Some(Key {
            name: name.clone(),
            certificate: certificate.clone(),
            expires_at_ms: expiration_ms(certificate)?,
            private: PKey::private_key_from_pkcs8(&pkcs8).ok()?,
            signer: RsaSigner::from_pkcs8(&pkcs8)?,
        })
    };
    names.iter().map(|name| load(name).ok_or_else(unreadable)).collect()
}

impl Key {
    /// Returns the RSA-SHA256 signature of a message, in base64.
    pub(super) fn sign(&self, message: &str) -> Result<String, Error> {
        let signature = self
            .signer
            .sign(message.as_bytes())
            .ok_or_else(|| Error::Unavailable("failed to sign the SAML request".to_owned()))?;
        Ok(STANDARD.encode(signature))
    }

    pub(super) fn certificate_pem(&self) -> String {
        let lines = self.certificate.as_bytes().chunks(64).map(String::from_utf8_lossy);
        let lines = lines.collect::<Vec<_>>().join("\n");
        format!("-----BEGIN CERTIFICATE-----\n{lines}\n-----END CERTIFICATE-----\n")
    }
}

/// The parser's error is dropped, because it could quote the secret.
fn parse(secret: &str) -> Result<BTreeMap<String, StoredKey>, Error> {
    serde_json::from_str(secret).map_err(|_| unreadable())
}

fn unreadable() -> Error {
    Error::Unavailable("failed to load the gateway's SAML keys for this provider".to_owned())
}

fn generate(name: &str, now_ms: u64) -> Result<StoredKey, ErrorStack> {
    // The FIPS module approves this way of generating a key, and not `Rsa::generate`.
    let mut generator = PkeyCtx::new_id(Id::RSA)?;
    generator.keygen_init()?;
    generator.set_rsa_keygen_bits(KEY_BITS)?;
    let key = generator.keygen()?;
    let mut subject = X509Name::builder()?;
    subject.append_entry_by_text("CN", &format!("peat-gateway SAML key {name}"))?;
    let subject = subject.build();
    let mut serial = BigNum::new()?;
    serial.rand(127, MsbOption::ONE, false)?;
    let now_s = i64::try_from(now_ms / 1000).unwrap_or_default();

    let mut certificate = X509::builder()?;
    certificate.set_version(2)?;
    certificate.set_serial_number(serial.to_asn1_integer()?.as_ref())?;
    certificate.set_subject_name(&subject)?;
    certificate.set_issuer_name(&subject)?;
    certificate.set_not_before(Asn1Time::from_unix(now_s - BACKDATING_S)?.as_ref())?;
    certificate.set_not_after(Asn1Time::from_unix(now_s + CERTIFICATE_LIFE_S)?.as_ref())?;
    certificate.set_pubkey(&key)?;
    certificate.append_extension(BasicConstraints::new().build()?)?;
    certificate
        .append_extension(KeyUsage::new().digital_signature().key_encipherment().build()?)?;
    certificate.sign(&key, MessageDigest::sha256())?;
    Ok(StoredKey {
        certificate: STANDARD.encode(certificate.build().to_der()?),
        pkcs8: STANDARD.encode(Zeroizing::new(key.private_key_to_pkcs8()?)),
    })
}
