//! This node's AWS credentials, for requests that don't go through the AWS SDK.

use std::time::{Duration, SystemTime};

use aws_sdk_kms::config::{Credentials, ProvideCredentials as _};
use peat_gateway_host::causes::chain;
use tokio::sync::Mutex;

use super::aws_config;

/// Temporary credentials are renewed this long before they expire.
const RENEWAL_MARGIN: Duration = Duration::from_secs(5 * 60);

/// Loads credentials from the SDK's default chain, and caches them.
#[derive(Debug)]
pub struct AwsIdentity {
    region: String,
    current: Mutex<Option<Credentials>>,
}

impl AwsIdentity {
    /// Builds the identity without any request. `own` credentials without an expiry are never replaced.
    pub fn new(region: &str, own: Option<Credentials>) -> Self {
        Self { region: region.to_owned(), current: Mutex::new(own) }
    }

    /// Returns credentials that are valid now.
    ///
    /// # Errors
    /// The reason why no source has credentials.
    pub async fn credentials(&self) -> Result<Credentials, String> {
        let mut current = self.current.lock().await;
        let soon = SystemTime::now() + RENEWAL_MARGIN;
        if let Some(valid) = current.as_ref().filter(|one| one.expiry().is_none_or(|at| at > soon))
        {
            return Ok(valid.clone());
        }
        let config = Box::pin(aws_config(self.region.clone())).await;
        let provider = config.credentials_provider().ok_or("no provider")?;
        let loaded = provider.provide_credentials().await.map_err(|error| chain(&error))?;
        Ok(current.insert(loaded).clone())
    }
}
