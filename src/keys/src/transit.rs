//! A key in the Vault or OpenBao Transit engine.
//!
//! The key must have key derivation enabled. The server then encrypts with a key derived from a context, here
//! the secret's binding, so a wrapped data key can be unwrapped only for its own record. Create such a key
//! with `vault write -f transit/keys/peat-gateway derived=true`. The server ignores the context if derivation
//! is disabled, so derivation is verified before anything is wrapped.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_crypto::sha256;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::OnceCell;
use zeroize::Zeroizing;

use super::Binding;
use super::cache::DataKey;
use super::envelope::{KEY_BYTES, PROVIDER_VAULT, wrap_context};
use super::provider_error::ProviderError;
use super::vault::{Vault, ZeroizedString};

/// A key in the Transit engine.
pub struct TransitKey {
    vault: Arc<Vault>,
    mount: String,
    name: String,
    /// Namespace, mount and name.
    id: String,
    /// The latest key version seen in a wrapped data key.
    newest: AtomicU64,
    /// Set once key derivation has been verified.
    derived: OnceCell<()>,
}

#[derive(Serialize)]
struct Encrypt<'a> {
    plaintext: ZeroizedString,
    context: &'a str,
}

#[derive(Serialize)]
struct Decrypt<'a> {
    ciphertext: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    context: Option<&'a str>,
}

#[derive(Deserialize)]
struct TransitResponse<T> {
    data: T,
}

#[derive(Deserialize)]
struct Encrypted {
    ciphertext: String,
}

#[derive(Deserialize)]
struct Decrypted {
    plaintext: ZeroizedString,
}

impl TransitKey {
    /// Creates a reference to a Transit key, without contacting the server.
    pub fn new(vault: Arc<Vault>, mount: &str, name: &str) -> Self {
        // `vault secrets list` shows a mount with a trailing slash, as in `transit/`.
        let mount = mount.trim_matches('/');
        let mut id = format!("{mount}/{name}");
        if let Some(namespace) = vault.namespace() {
            id = format!("{}/{id}", namespace.trim_matches('/'));
        }
        Self {
            vault,
            mount: mount.to_owned(),
            name: name.to_owned(),
            id,
            newest: AtomicU64::new(0),
            derived: OnceCell::new(),
        }
    }

    pub(super) fn id(&self) -> &str {
        &self.id
    }

    /// Whether a data key was wrapped with the latest key version seen.
    pub(super) fn is_newest(&self, wrapped_key: &[u8]) -> bool {
        version(wrapped_key) >= self.newest.load(Ordering::Relaxed)
    }

    /// Records the key version of a wrapped data key.
    pub(super) fn record_version(&self, wrapped_key: &[u8]) {
        self.newest.fetch_max(version(wrapped_key), Ordering::Relaxed);
    }

    pub(super) async fn wrap(
        &self,
        binding: &Binding<'_>,
        data_key: &DataKey,
    ) -> Result<Vec<u8>, ProviderError> {
        self.derived.get_or_try_init(|| self.try_derived()).await?;
        self.encrypt(&self.context(binding), data_key).await
    }

    pub(super) async fn unwrap(
        &self,
        binding: &Binding<'_>,
        wrapped_key: &[u8],
    ) -> Result<DataKey, ProviderError> {
        self.decrypt(Some(&self.context(binding)), wrapped_key).await
    }

    /// Unwraps a data key from the earlier single-node gateway, which used a non-derived key and no context.
    pub(super) async fn unwrap_v1(&self, wrapped_key: &[u8]) -> Result<DataKey, ProviderError> {
        self.decrypt(None, wrapped_key).await
    }

    /// Requests a new version of the key from the server.
    pub(super) async fn rotate(&self) -> Result<(), ProviderError> {
        let path = format!("{}/keys/{}/rotate", self.mount, self.name);
        // Depending on its version, Vault returns either 204 or the key's metadata.
        let nothing = serde_json::Map::new();
        self.vault.post::<Option<Value>>(&path, &nothing).await.map(drop)
    }

    /// Renews the login when due.
    pub(super) async fn stay_logged_in(&self) -> Result<(), ProviderError> {
        self.vault.stay_logged_in().await
    }

    /// Verifies that key derivation is enabled: a sample encrypted with one context must not decrypt with
    /// another.
    async fn try_derived(&self) -> Result<(), ProviderError> {
        let sample = Zeroizing::new([0; KEY_BYTES]);
        let encrypted = self.encrypt(&STANDARD.encode("one context"), &sample).await?;
        match self.decrypt(Some(&STANDARD.encode("another one")), &encrypted).await {
            Err(ProviderError::Rejected(_)) => Ok(()),
            Err(error) => Err(error),
            Ok(_) => Err(ProviderError::Unavailable(format!(
                "the key {} does not have key derivation enabled: create another with derived=true",
                self.id
            ))),
        }
    }

    /// Returns the context from which the server derives the key, in base64.
    fn context(&self, binding: &Binding<'_>) -> String {
        let context = wrap_context(PROVIDER_VAULT, self.id.as_bytes(), &binding.bytes());
        STANDARD.encode(sha256::digest(context))
    }

    async fn encrypt(&self, context: &str, data_key: &DataKey) -> Result<Vec<u8>, ProviderError> {
        let path = format!("{}/encrypt/{}", self.mount, self.name);
        let plaintext = ZeroizedString(Zeroizing::new(STANDARD.encode(data_key.as_slice())));
        let response = self.vault.post(&path, &Encrypt { plaintext, context }).await;
        let TransitResponse { data: Encrypted { ciphertext } } =
            response.map_err(|error| match error {
                // An encrypt request has no ciphertext that could be invalid, so a rejection means that the
                // key is unusable.
                ProviderError::Rejected(reason) => ProviderError::Unavailable(reason),
                error => error,
            })?;
        self.record_version(ciphertext.as_bytes());
        Ok(ciphertext.into_bytes())
    }

    async fn decrypt(
        &self,
        context: Option<&str>,
        wrapped_key: &[u8],
    ) -> Result<DataKey, ProviderError> {
        let ciphertext = str::from_utf8(wrapped_key).map_err(|_| {
            ProviderError::Rejected("its data key is not a Vault ciphertext".to_owned())
        })?;
        let path = format!("{}/decrypt/{}", self.mount, self.name);
        let TransitResponse { data: Decrypted { plaintext } } =
            self.vault.post(&path, &Decrypt { ciphertext, context }).await?;
        let decoded = STANDARD.decode(plaintext.0.as_bytes()).ok().map(Zeroizing::new);
        super::local::data_key(decoded).map_err(|fault| ProviderError::Rejected(fault.to_string()))
    }
}

/// Returns the version in `vault:v12:…`, or 0 if there is none.
fn version(wrapped_key: &[u8]) -> u64 {
    let version = str::from_utf8(wrapped_key).ok().and_then(|text| text.split(':').nth(1));
    version.and_then(|text| text.strip_prefix('v')?.parse().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_of_a_wrapped_key_is_read_from_its_prefix() {
        assert_eq!(version(b"vault:v12:AAAA"), 12);
        for none in [&b"vault:x12:AAAA"[..], b"vault", b"", b"\xff:v1:", b"vault:v:AAAA"] {
            assert_eq!(version(none), 0);
        }
    }
}
