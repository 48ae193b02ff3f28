//! Decrypts the secrets of the single-node gateway.

use zeroize::Zeroizing;

use super::Keyring;
use crate::KeyError;
use crate::envelope::EnvelopeV1;
use crate::key::provider_name;
use crate::provider_error::ProviderError;

impl Keyring {
    /// Decrypts a version 1 envelope, as written by the earlier single-node gateway.
    ///
    /// These envelopes have no binding, so this must only be called during an import, on data that an
    /// operator exported from that gateway's store. `record` is used only in error messages.
    /// [`Keyring::open`] never falls back to this format.
    ///
    /// # Errors
    /// `Rejected` for anything other than a version 1 envelope encrypted with one of this keyring's keys.
    /// `Unavailable` if its provider is unreachable.
    pub async fn open_v1(
        &self,
        record: &str,
        envelope: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, KeyError> {
        let kind = "version 1 secret";
        let record = record.to_owned();
        let decrypt_error = |reason| KeyError::Rejected { kind, record: record.clone(), reason };
        let parsed =
            EnvelopeV1::parse(envelope).map_err(|fault| decrypt_error(fault.to_string()))?;
        let provider = parsed.provider();
        let mut failure = decrypt_error(format!(
            "this node has no key for the provider that encrypted it: {}",
            provider_name(provider)
        ));
        for key in self.0.keys.iter().filter(|key| key.provider().envelope_byte == provider) {
            // A version 1 envelope doesn't identify its key, so try them all.
            match key.unwrap_v1(parsed.wrapped_key).await {
                Ok(data_key) => {
                    return parsed
                        .decrypt(&data_key)
                        .map_err(|fault| decrypt_error(fault.to_string()));
                }
                Err(ProviderError::Unavailable(reason) | ProviderError::Denied(reason)) => {
                    failure = KeyError::Unavailable(reason);
                }
                // An unavailable provider may have the right key, so keep its error.
                Err(ProviderError::Rejected(_)) if matches!(failure, KeyError::Unavailable(_)) => {}
                Err(ProviderError::Rejected(reason)) => failure = decrypt_error(reason),
            }
        }
        Err(failure)
    }
}
