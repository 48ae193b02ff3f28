//! Creates new versions of keys, and moves secrets to the active key.

use peat_gateway_crypto::constant_time;
use peat_gateway_crypto::mode::IS_FIPS;

use super::{Keyring, decrypt_error, sealed_with};
use crate::cache::DATA_KEY_AGE_MAX;
use crate::envelope::{Envelope, Fault};
use crate::key::{Key, Provider};
use crate::provider_error::ProviderError;
use crate::{Binding, KeyError, plaintext};

impl Keyring {
    /// Requests a new version of a key from its provider.
    ///
    /// # Errors
    /// `Unavailable` if the provider is unreachable or doesn't create a new version.
    pub async fn rotate(&self, name: &str) -> Result<(), KeyError> {
        self.named(name)?.rotate().await.map_err(|error| match error {
            ProviderError::Unavailable(reason)
            | ProviderError::Rejected(reason)
            | ProviderError::Denied(reason) => KeyError::Unavailable(reason),
        })
    }

    /// Rewraps a secret with the latest version of the active key. Returns `None` if the secret already uses
    /// that version.
    ///
    /// The secret is decrypted first, and the new wrap is verified by unwrapping it. As a result, an
    /// unreadable secret is never rewrapped, and a readable secret stays readable.
    ///
    /// The FIPS build also replaces the data key, which may have been generated outside the module.
    ///
    /// # Errors
    /// See [`KeyError`].
    pub async fn rewrap(
        &self,
        binding: &Binding<'_>,
        envelope: &[u8],
    ) -> Result<Option<Vec<u8>>, KeyError> {
        let to = self.sealing();
        if matches!(to.provider, Provider::Plaintext) || plaintext::is_plaintext(envelope) {
            if sealed_with(envelope).as_ref() == Some(&to.name) {
                return Ok(None);
            }
            let secret = self.open(binding, envelope).await?;
            return self.seal_under(to, binding, &secret).await.map(Some);
        }
        let (from, parsed) = self.parse(binding, envelope)?;
        if to.has_sealed(&parsed) && to.is_newest(parsed.wrapped_key) {
            return Ok(None);
        }
        if IS_FIPS {
            return self.encrypt_again(to, binding, envelope).await.map(Some);
        }
        let data_key = self.data_key(from, binding, &parsed, DATA_KEY_AGE_MAX).await?;
        parsed
            .decrypt(&data_key, &binding.bytes())
            .map_err(|fault| decrypt_error(binding, fault.to_string()))?;
        let error = |error| self.key_error(binding, error);
        let wrapped_key = to.wrap(binding, &data_key).await.map_err(error)?;
        let rewrapped = Envelope {
            provider: to.provider().envelope_byte,
            key_id: to.id().as_bytes(),
            wrapped_key: &wrapped_key,
            ..parsed
        };
        let again = to.unwrap(binding, &rewrapped).await.map_err(error)?;
        if !constant_time::equal(again.as_slice(), data_key.as_slice()) {
            return Err(decrypt_error(binding, Fault::Commitment.to_string()));
        }
        self.keep(to, binding, &wrapped_key, again);
        Ok(Some(rewrapped.encode()))
    }

    /// Encrypts a secret with a new data key, and verifies the result without the cache of data keys.
    async fn encrypt_again(
        &self,
        to: &Key,
        binding: &Binding<'_>,
        envelope: &[u8],
    ) -> Result<Vec<u8>, KeyError> {
        let secret = self.open(binding, envelope).await?;
        let sealed = self.seal_under(to, binding, &secret).await?;
        let (_, parsed) = self.parse(binding, &sealed)?;
        let data_key = to.unwrap(binding, &parsed).await;
        let data_key = data_key.map_err(|error| self.key_error(binding, error))?;
        parsed
            .decrypt(&data_key, &binding.bytes())
            .map_err(|fault| decrypt_error(binding, fault.to_string()))?;
        Ok(sealed)
    }
}
