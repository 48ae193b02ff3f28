//! Unwraps data keys, and caches those of remote providers.

use std::time::Duration;

use peat_gateway_crypto::sha256;

use super::{Keyring, Ring};
use crate::cache::{DATA_KEY_AGE_MAX, DataKey, Id};
use crate::envelope::Envelope;
use crate::key::Key;
use crate::{Binding, KeyError, plaintext};

impl Keyring {
    /// Caches an envelope's data key and refreshes it at half its maximum age, so that decrypting the
    /// envelope never waits for the provider.
    ///
    /// # Errors
    /// See [`KeyError`].
    pub async fn keep_warm(&self, binding: &Binding<'_>, envelope: &[u8]) -> Result<(), KeyError> {
        if plaintext::is_plaintext(envelope) {
            return Ok(());
        }
        let (key, parsed) = self.parse(binding, envelope)?;
        if key.guard.is_some() {
            self.data_key(key, binding, &parsed, DATA_KEY_AGE_MAX / 2).await?;
        }
        Ok(())
    }

    /// Has the provider unwrap an envelope's data key, bypassing the cache.
    ///
    /// # Errors
    /// See [`KeyError`].
    pub async fn probe(&self, binding: &Binding<'_>, envelope: &[u8]) -> Result<(), KeyError> {
        self.0.data_keys.forget_old();
        if plaintext::is_plaintext(envelope) {
            return Ok(());
        }
        let (key, parsed) = self.parse(binding, envelope)?;
        let opened = key.unwrap(binding, &parsed).await;
        let data_key = opened.map_err(|error| self.key_error(binding, error))?;
        self.keep(key, binding, parsed.wrapped_key, data_key);
        Ok(())
    }

    /// Returns an envelope's data key from the cache, or from the provider on a miss. While the provider is
    /// unavailable, an expired cache entry is used.
    pub(super) async fn data_key(
        &self,
        key: &Key,
        binding: &Binding<'_>,
        envelope: &Envelope<'_>,
        age_max: Duration,
    ) -> Result<DataKey, KeyError> {
        let Ring { data_keys, metrics, .. } = self.0.as_ref();
        let remote = key.guard.is_some();
        let id = id(key, binding, envelope.wrapped_key);
        if let Some(data_key) = remote.then(|| data_keys.get(&id, age_max)).flatten() {
            metrics.data_keys_used.inc();
            return Ok(data_key);
        }
        match key.unwrap(binding, envelope).await {
            Ok(data_key) => {
                self.keep(key, binding, envelope.wrapped_key, data_key.clone());
                Ok(data_key)
            }
            Err(error) => {
                if let Some(data_key) = data_keys.fallback(&error, &id) {
                    metrics.data_keys_used.inc();
                    return Ok(data_key);
                }
                Err(self.key_error(binding, error))
            }
        }
    }

    /// Caches a data key if its provider is remote.
    pub(super) fn keep(
        &self,
        key: &Key,
        binding: &Binding<'_>,
        wrapped_key: &[u8],
        data_key: DataKey,
    ) {
        if key.guard.is_some() {
            self.0.data_keys.keep(id(key, binding, wrapped_key), data_key);
        }
    }
}

fn id(key: &Key, binding: &Binding<'_>, wrapped_key: &[u8]) -> Id {
    let mut hasher = sha256::Hasher::new();
    for part in [key.name.as_bytes(), &binding.bytes(), wrapped_key] {
        hasher.update((part.len() as u64).to_be_bytes());
        hasher.update(part);
    }
    hasher.finish()
}
