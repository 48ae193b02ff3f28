//! The signature of Standard Webhooks 1.0.0: HMAC-SHA256 over `{id}.{timestamp}.{body}`.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_crypto::{mac, random};
use zeroize::Zeroizing;

use crate::sinks::Invalid;
use crate::sinks::credentials::{SecretText, SinkCredentials};

/// The prefix of every signing secret.
const PREFIX: &str = "whsec_";
/// Allowed length of a decoded signing secret, in bytes.
const KEY_BYTES: std::ops::RangeInclusive<usize> = 24..=64;
/// Length of a generated signing secret, in bytes.
const GENERATED_KEY_BYTES: usize = 32;

/// Generates a signing secret.
///
/// # Errors
/// The operating system's random number generator failed.
pub fn generate_signing_secret() -> Result<SecretText, random::Error> {
    let mut bytes = Zeroizing::new([0; GENERATED_KEY_BYTES]);
    random::fill(bytes.as_mut_slice())?;
    let encoded = Zeroizing::new(STANDARD.encode(bytes.as_slice()));
    Ok(SecretText::new(format!("{PREFIX}{}", *encoded)))
}

/// Returns the keys of all signing secrets. Requests are signed with each, so during a rotation a receiver can
/// verify them with either the old or the new secret.
pub(super) fn keys(credentials: &SinkCredentials) -> Result<Vec<Zeroizing<Vec<u8>>>, Invalid> {
    let key = |secret: &SecretText| {
        let key = Zeroizing::new(STANDARD.decode(secret.expose().strip_prefix(PREFIX)?).ok()?);
        KEY_BYTES.contains(&key.len()).then_some(key)
    };
    credentials.signing_secrets.iter().map(key).collect::<Option<_>>().ok_or_else(|| {
        let min = KEY_BYTES.start();
        let max = KEY_BYTES.end();
        Invalid::of(
            "signing_secret",
            &format!("must be '{PREFIX}' followed by {min} to {max} bytes in base64"),
        )
    })
}

/// Returns the value of `webhook-signature`: one `v1,<base64>` per secret, separated by spaces.
pub(super) fn sign(
    secrets: &[Zeroizing<Vec<u8>>],
    id: &str,
    timestamp: u64,
    body: &[u8],
) -> String {
    let prefix = format!("{id}.{timestamp}.");
    let signatures: Vec<String> = secrets
        .iter()
        .map(|secret| mac::sign(secret, &[prefix.as_bytes(), body]))
        .map(|tag| format!("v1,{}", STANDARD.encode(tag)))
        .collect();
    signatures.join(" ")
}
