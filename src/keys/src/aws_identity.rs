//! This node's AWS credentials, for requests that don't go through the AWS SDK.

use std::time::{Duration, Instant, SystemTime};

use aws_sdk_kms::config::{Credentials, ProvideCredentials as _};
use tokio::sync::Mutex;

use super::aws_config;
use super::kms::aws_error_summary;

/// Temporary credentials are renewed this long before they expire.
const RENEWAL_MARGIN: Duration = Duration::from_secs(5 * 60);
/// Minimum time between two loads that a rejection causes. A denied folder must not flood the token service.
const RELOAD_INTERVAL: Duration = Duration::from_secs(5);

/// Loads credentials from the SDK's default chain, and caches them.
#[derive(Debug)]
pub struct AwsIdentity {
    region: String,
    current: Mutex<Option<Cached>>,
}

#[derive(Debug)]
struct Cached {
    credentials: Credentials,
    /// `None` for credentials that were given.
    loaded_at: Option<Instant>,
}

/// No source has credentials. Holds the SDK's reason.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct NoAwsCredentials(String);

impl AwsIdentity {
    /// Builds the identity without any request. `own` credentials without an expiry are never replaced.
    pub fn new(region: &str, own: Option<Credentials>) -> Self {
        let own = own.map(|credentials| Cached { credentials, loaded_at: None });
        Self { region: region.to_owned(), current: Mutex::new(own) }
    }

    /// Returns credentials that are valid now.
    ///
    /// # Errors
    /// No source has credentials.
    pub async fn credentials(&self) -> Result<Credentials, NoAwsCredentials> {
        let mut current = self.current.lock().await;
        let soon = SystemTime::now() + RENEWAL_MARGIN;
        let cached = current.as_ref().map(|cached| &cached.credentials);
        if let Some(valid) = cached.filter(|one| one.expiry().is_none_or(|at| at > soon)) {
            return Ok(valid.clone());
        }
        let config = Box::pin(aws_config(self.region.clone())).await;
        let provider = config
            .credentials_provider()
            .ok_or_else(|| NoAwsCredentials("no provider".to_owned()))?;
        let loaded = provider
            .provide_credentials()
            .await
            .map_err(|error| NoAwsCredentials(aws_error_summary(&error)))?;
        *current = Some(Cached { credentials: loaded.clone(), loaded_at: Some(Instant::now()) });
        Ok(loaded)
    }

    /// Records that a server has rejected this identity's credentials, so that they are loaded again. Those from a
    /// file have no expiry, but an agent may have replaced them.
    pub async fn reject_credentials(&self) {
        let is_due = |at: Instant| at.elapsed() >= RELOAD_INTERVAL;
        self.current.lock().await.take_if(|cached| cached.loaded_at.is_some_and(is_due));
    }
}
