//! A key in AWS KMS.
//!
//! Credentials, endpoint and proxy come from the standard AWS sources: `AWS_*` variables, profiles with SSO or
//! `credential_process`, web identity, and instance metadata. A secret's binding is sent as the encryption
//! context, which AWS logs to CloudTrail in plaintext; it contains only IDs. AWS's automatic yearly rotation
//! keeps the ARN and can still unwrap older data keys, so it doesn't require rewrapping.

use std::collections::HashMap;

use aws_config::BehaviorVersion;
use aws_sdk_kms::Client;
use aws_sdk_kms::config::Region;
use aws_sdk_kms::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_kms::operation::decrypt::DecryptError;
use aws_sdk_kms::primitives::Blob;
use aws_sdk_kms::types::DataKeySpec;
use peat_gateway_host::causes::chain;
use peat_gateway_host::redaction::summarize;
use tokio::sync::OnceCell;
use zeroize::Zeroizing;

use super::cache::DataKey;
use super::provider_error::ProviderError;
use super::{Binding, aws_http};

/// AWS KMS error codes that concern the key or this node's permissions rather than the service's health.
const DENIED: [&str; 5] = [
    "AccessDeniedException",
    "DisabledException",
    "KMSInvalidStateException",
    "NotFoundException",
    "InvalidKeyUsageException",
];

/// The other errors of AWS KMS, and those of the sources of credentials, that may be logged.
const KNOWN_ERRORS: &[&str] = &[
    "AccessDenied",
    "DependencyTimeoutException",
    "ExpiredToken",
    "ExpiredTokenException",
    "IDPCommunicationError",
    "IncompleteSignature",
    "InvalidArnException",
    "InvalidClientTokenId",
    "InvalidIdentityToken",
    "InvalidSignatureException",
    "KeyUnavailableException",
    "KMSInternalException",
    "RegionDisabledException",
    "ServiceUnavailable",
    "ThrottlingException",
    "UnrecognizedClientException",
    "ValidationException",
    "no credentials found",
    "no providers in chain provided credentials",
    "no such file or directory",
    "not enabled",
    "not properly configured",
    "timeout",
];

/// A key in AWS KMS.
pub struct KmsKey {
    arn: String,
    client: OnceCell<Client>,
}

impl KmsKey {
    /// Creates a reference to a key by its ARN, without contacting AWS.
    pub fn new(arn: &str) -> Self {
        Self { arn: arn.to_owned(), client: OnceCell::new() }
    }

    pub(super) fn arn(&self) -> &str {
        &self.arn
    }

    /// Requests a new data key from AWS.
    pub(super) async fn generate(
        &self,
        binding: &Binding<'_>,
    ) -> Result<(DataKey, Vec<u8>), ProviderError> {
        let request = self.client().await.generate_data_key().key_id(&self.arn);
        let request = request.key_spec(DataKeySpec::Aes256);
        let response = request.set_encryption_context(Some(context(binding))).send().await;
        let response = response.map_err(|error| unavailable(&error))?;
        Ok((data_key(response.plaintext)?, wrapped(response.ciphertext_blob)?))
    }

    pub(super) async fn wrap(
        &self,
        binding: &Binding<'_>,
        data_key: &DataKey,
    ) -> Result<Vec<u8>, ProviderError> {
        let request = self.client().await.encrypt().key_id(&self.arn);
        let request = request.plaintext(Blob::new(data_key.as_slice()));
        let response = request.set_encryption_context(Some(context(binding))).send().await;
        wrapped(response.map_err(|error| unavailable(&error))?.ciphertext_blob)
    }

    pub(super) async fn unwrap(
        &self,
        binding: &Binding<'_>,
        wrapped_key: &[u8],
    ) -> Result<DataKey, ProviderError> {
        self.decrypt(Some(context(binding)), wrapped_key).await
    }

    /// Unwraps a data key from the earlier single-node gateway, which used no encryption context.
    pub(super) async fn unwrap_v1(&self, wrapped_key: &[u8]) -> Result<DataKey, ProviderError> {
        self.decrypt(None, wrapped_key).await
    }

    async fn decrypt(
        &self,
        context: Option<HashMap<String, String>>,
        wrapped_key: &[u8],
    ) -> Result<DataKey, ProviderError> {
        // Specifying the key makes AWS reject a data key that was wrapped by another key.
        let request = self.client().await.decrypt().key_id(&self.arn);
        let request = request.ciphertext_blob(Blob::new(wrapped_key));
        let response = request.set_encryption_context(context).send().await;
        let response = response.map_err(|error| match error.as_service_error() {
            Some(
                DecryptError::InvalidCiphertextException(_)
                | DecryptError::IncorrectKeyException(_),
            ) => ProviderError::Rejected(
                "its data key could not be unwrapped: it is corrupt, or belongs to another record or cluster"
                    .to_owned(),
            ),
            _ => unavailable(&error),
        })?;
        data_key(response.plaintext)
    }

    async fn client(&self) -> &Client {
        self.client
            .get_or_init(|| async {
                // Use the region in the ARN, regardless of this machine's region.
                let region = self.arn.split(':').nth(3).unwrap_or_default().to_owned();
                Client::new(&aws_config(region).await)
            })
            .await
    }
}

/// Returns the AWS SDK's configuration for this node, with its default credential chain and the environment's proxy.
pub async fn aws_config(region: String) -> aws_config::SdkConfig {
    aws_config::defaults(BehaviorVersion::latest())
        .http_client(aws_http::client())
        .region(Region::new(region))
        .load()
        .await
}

fn context(binding: &Binding<'_>) -> HashMap<String, String> {
    let mut context = HashMap::from(
        [
            ("domain", hex::encode(binding.seal_domain)),
            ("kind", binding.kind.name().to_owned()),
            ("record", binding.record.to_owned()),
            ("version", binding.version.to_string()),
        ]
        .map(|(name, value)| (format!("peat:{name}"), value)),
    );
    if !binding.org.is_empty() {
        context.insert("peat:org".to_owned(), binding.org.to_owned());
    }
    context
}

fn data_key(plaintext: Option<Blob>) -> Result<DataKey, ProviderError> {
    let plaintext = plaintext.map(|blob| Zeroizing::new(blob.into_inner()));
    super::local::data_key(plaintext).map_err(|fault| ProviderError::Rejected(fault.to_string()))
}

fn wrapped(ciphertext: Option<Blob>) -> Result<Vec<u8>, ProviderError> {
    let none = || ProviderError::Unavailable("AWS KMS returned no wrapped key".to_owned());
    ciphertext.map(Blob::into_inner).ok_or_else(none)
}

/// Describes an error of the SDK, whose causes may quote a response.
pub(super) fn aws_error_summary(error: &dyn std::error::Error) -> String {
    format!("{error}: {}", summarize(&chain(error), KNOWN_ERRORS))
}

fn unavailable<E, R>(error: &SdkError<E, R>) -> ProviderError
where
    E: ProvideErrorMetadata + std::error::Error + 'static,
    R: std::fmt::Debug + 'static,
{
    let reason = match error.code() {
        Some(code) if DENIED.contains(&code) => code.to_owned(),
        Some(code) => summarize(code, KNOWN_ERRORS),
        None => aws_error_summary(error),
    };
    match error.code() {
        Some(code) if DENIED.contains(&code) => ProviderError::Denied(reason),
        _ => ProviderError::Unavailable(reason),
    }
}
