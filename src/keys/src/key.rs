//! One of this node's keys, with its provider and name.

#[cfg(any(feature = "vault", feature = "aws-kms"))]
use futures_util::{FutureExt, future::BoxFuture};
use peat_gateway_crypto::{aead, random};
use zeroize::Zeroizing;

use super::Binding;
use super::cache::DataKey;
use super::envelope::{Envelope, KEY_BYTES, PROVIDER_AWS_KMS, PROVIDER_LOCAL, PROVIDER_VAULT};
use super::guard::Guard;
#[cfg(feature = "vault")]
use super::guard::LOG_IN;
#[cfg(feature = "aws-kms")]
use super::kms::KmsKey;
use super::local::{self, Local};
use super::provider_error::ProviderError;
#[cfg(feature = "vault")]
use super::transit::TransitKey;

/// The name of the pseudo-key that stores secrets unencrypted.
pub(super) const PLAINTEXT: &str = "plaintext";

/// The service or local key that wraps data keys.
pub(super) enum Provider {
    /// No provider: secrets are stored unencrypted.
    Plaintext,
    /// A key-encryption key stored on this node.
    Local(Local),
    /// Vault or OpenBao.
    #[cfg(feature = "vault")]
    Vault(TransitKey),
    /// A key in AWS KMS.
    #[cfg(feature = "aws-kms")]
    AwsKms(KmsKey),
}

/// A key that wraps data keys, and the name that identifies it in the cluster.
pub(super) struct Key {
    pub(super) provider: Provider,
    /// `plaintext`, or provider and ID: `local:83f1…`, `vault:transit/peat-gateway`, `aws-kms:arn:aws:kms:…`.
    pub(super) name: String,
    /// The timeout and circuit breaker for a remote provider; `None` for other providers.
    pub(super) guard: Option<Guard>,
}

/// Returns the provider name for an envelope's provider byte.
pub(super) fn provider_name(provider: u8) -> String {
    match provider {
        PROVIDER_LOCAL => "local".to_owned(),
        PROVIDER_VAULT => "vault".to_owned(),
        PROVIDER_AWS_KMS => "aws-kms".to_owned(),
        other => format!("provider {other}"),
    }
}

/// Returns the name of the key that encrypted an envelope.
pub(super) fn name_of(envelope: &Envelope<'_>) -> String {
    format!("{}:{}", provider_name(envelope.provider), envelope.key_id.escape_ascii())
}

/// Returns what the replicas of a multi-Region KMS key have in common: the partition, the account and the key ID.
fn multi_region_id(name: &str) -> Option<[&str; 3]> {
    match name.split(':').collect::<Vec<_>>()[..] {
        ["aws-kms", "arn", partition, "kms", _, account, key] if key.starts_with("key/mrk-") => {
            Some([partition, account, key])
        }
        _ => None,
    }
}

/// How messages and envelopes identify a key's provider.
pub(super) struct ProviderLabel {
    pub(super) name: &'static str,
    pub(super) envelope_byte: u8,
}

impl Key {
    pub(super) fn provider(&self) -> ProviderLabel {
        match &self.provider {
            Provider::Plaintext => ProviderLabel { name: PLAINTEXT, envelope_byte: 0 },
            Provider::Local(_) => ProviderLabel { name: "local", envelope_byte: PROVIDER_LOCAL },
            #[cfg(feature = "vault")]
            Provider::Vault(_) => ProviderLabel { name: "vault", envelope_byte: PROVIDER_VAULT },
            #[cfg(feature = "aws-kms")]
            Provider::AwsKms(_) => {
                ProviderLabel { name: "aws-kms", envelope_byte: PROVIDER_AWS_KMS }
            }
        }
    }

    /// Returns the key's ID at its provider; empty for `plaintext`.
    pub(super) fn id(&self) -> &str {
        match &self.provider {
            Provider::Plaintext => "",
            Provider::Local(key) => key.key_id(),
            #[cfg(feature = "vault")]
            Provider::Vault(key) => key.id(),
            #[cfg(feature = "aws-kms")]
            Provider::AwsKms(key) => key.arn(),
        }
    }

    /// Whether the envelope's header identifies this key as the one that wrapped its data key.
    pub(super) fn has_sealed(&self, envelope: &Envelope<'_>) -> bool {
        self.provider().envelope_byte == envelope.provider
            && self.id().as_bytes() == envelope.key_id
    }

    /// Whether this key can unwrap what the named key has wrapped: it is that key, or its replica in another region.
    pub(super) fn stands_for(&self, name: &str) -> bool {
        self.name == name
            || multi_region_id(&self.name).is_some_and(|id| Some(id) == multi_region_id(name))
    }

    /// Whether a data key is wrapped with the newest version of the key that this node has seen.
    pub(super) fn is_newest(&self, wrapped_key: &[u8]) -> bool {
        match &self.provider {
            #[cfg(feature = "vault")]
            Provider::Vault(key) => key.is_newest(wrapped_key),
            _ => !wrapped_key.is_empty(),
        }
    }

    /// Records which version of the key wrapped this data key.
    pub(super) fn record_version(&self, wrapped_key: &[u8]) {
        debug_assert!(!wrapped_key.is_empty(), "a wrapped key is never empty");
        #[cfg(feature = "vault")]
        if let Provider::Vault(key) = &self.provider {
            key.record_version(wrapped_key);
        }
    }

    /// Keeps this node logged in to the provider.
    pub(super) async fn stay_logged_in(&self) -> Result<(), ProviderError> {
        match &self.provider {
            #[cfg(feature = "vault")]
            Provider::Vault(key) => self.guarded(LOG_IN, key.stay_logged_in().boxed()).await,
            _ => Ok(()),
        }
    }

    /// Generates a data key and wraps it.
    pub(super) async fn fresh(
        &self,
        binding: &Binding<'_>,
    ) -> Result<(DataKey, Vec<u8>), ProviderError> {
        #[cfg(feature = "aws-kms")]
        if let Provider::AwsKms(key) = &self.provider
            && let Some(guard) = &self.guard
        {
            return guard.call("generate", key.generate(binding).boxed()).await;
        }
        let mut data_key = Zeroizing::new([0; KEY_BYTES]);
        fill(data_key.as_mut_slice())?;
        let wrapped = self.wrap(binding, &data_key).await?;
        Ok((data_key, wrapped))
    }

    /// Wraps a data key.
    pub(super) async fn wrap(
        &self,
        binding: &Binding<'_>,
        data_key: &DataKey,
    ) -> Result<Vec<u8>, ProviderError> {
        match &self.provider {
            Provider::Plaintext => Ok(Vec::new()),
            Provider::Local(key) => {
                let mut salt = [0; local::SALT_BYTES];
                fill(&mut salt)?;
                key.wrap(&binding.bytes(), data_key, &salt, aead::encrypt).map_err(no_randomness)
            }
            #[cfg(feature = "vault")]
            Provider::Vault(key) => self.guarded("wrap", key.wrap(binding, data_key).boxed()).await,
            #[cfg(feature = "aws-kms")]
            Provider::AwsKms(key) => {
                self.guarded("wrap", key.wrap(binding, data_key).boxed()).await
            }
        }
    }

    /// Unwraps the data key of an envelope that was encrypted with this key.
    pub(super) async fn unwrap(
        &self,
        binding: &Binding<'_>,
        envelope: &Envelope<'_>,
    ) -> Result<DataKey, ProviderError> {
        match &self.provider {
            Provider::Plaintext => {
                Err(ProviderError::Rejected("encryption is disabled on this node".into()))
            }
            Provider::Local(key) => key
                .unwrap(&binding.bytes(), envelope)
                .map_err(|fault| ProviderError::Rejected(fault.to_string())),
            #[cfg(feature = "vault")]
            Provider::Vault(key) => {
                self.guarded("unwrap", key.unwrap(binding, envelope.wrapped_key).boxed()).await
            }
            #[cfg(feature = "aws-kms")]
            Provider::AwsKms(key) => {
                self.guarded("unwrap", key.unwrap(binding, envelope.wrapped_key).boxed()).await
            }
        }
    }

    /// Unwraps the data key of a version 1 envelope, which has no binding.
    pub(super) async fn unwrap_v1(&self, wrapped_key: &[u8]) -> Result<DataKey, ProviderError> {
        match &self.provider {
            Provider::Plaintext => {
                Err(ProviderError::Rejected("encryption is disabled on this node".into()))
            }
            Provider::Local(key) => key
                .unwrap_v1(wrapped_key)
                .map_err(|fault| ProviderError::Rejected(fault.to_string())),
            #[cfg(feature = "vault")]
            Provider::Vault(key) => {
                self.guarded("unwrap", key.unwrap_v1(wrapped_key).boxed()).await
            }
            #[cfg(feature = "aws-kms")]
            Provider::AwsKms(key) => {
                self.guarded("unwrap", key.unwrap_v1(wrapped_key).boxed()).await
            }
        }
    }

    /// Requests a new version of the key from the provider.
    pub(super) async fn rotate(&self) -> Result<(), ProviderError> {
        match &self.provider {
            #[cfg(feature = "vault")]
            Provider::Vault(key) => self.guarded("rotate", key.rotate().boxed()).await,
            _ => Err(ProviderError::Rejected(
                "its provider does not support on-demand rotation".into(),
            )),
        }
    }

    /// Runs a request through the provider's guard, if it has one. The futures are large and requests are
    /// infrequent, so they are boxed.
    #[cfg(any(feature = "vault", feature = "aws-kms"))]
    async fn guarded<T>(
        &self,
        operation: &'static str,
        request: BoxFuture<'_, Result<T, ProviderError>>,
    ) -> Result<T, ProviderError> {
        match &self.guard {
            Some(guard) => guard.call(operation, request).await,
            None => request.await,
        }
    }
}

fn fill(target: &mut [u8]) -> Result<(), ProviderError> {
    random::fill(target).map_err(no_randomness)
}

fn no_randomness(error: random::Error) -> ProviderError {
    ProviderError::Unavailable(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::multi_region_id;

    #[test]
    fn only_a_multi_region_key_has_replicas() {
        let original = multi_region_id("aws-kms:arn:aws:kms:us-east-1:1:key/mrk-a");
        assert_eq!(original, Some(["aws", "1", "key/mrk-a"]));
        assert_eq!(multi_region_id("aws-kms:arn:aws:kms:us-west-2:1:key/mrk-a"), original);
        for other in [
            "aws:kms:us-west-2:2:key/mrk-a",
            "aws-cn:kms:cn-north-1:1:key/mrk-a",
            "aws:kms:us-east-1:1:key/mrk-b",
        ] {
            assert_ne!(multi_region_id(&format!("aws-kms:arn:{other}")), original, "{other}");
        }
        assert_eq!(multi_region_id("aws-kms:arn:aws:kms:us-east-1:1:key/a"), None);
        assert_eq!(multi_region_id("aws-kms:arn:aws:kms:us-east-1:1:alias/mrk-a"), None);
    }
}
