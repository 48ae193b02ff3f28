//! The AWS identity with which a sink signs its requests: its own access key, or that of the node.

use std::time::{Duration, SystemTime};

use aws_credential_types::Credentials;
use aws_credential_types::provider::ProvideCredentials;
use peat_gateway_api_types::SinkOptions;
use peat_gateway_host::causes::chain;
use tokio::sync::Mutex;

use super::credentials::SinkCredentials;
use super::session::with_timeout;
use super::{Failure, Invalid};

/// The node's temporary credentials are renewed this long before they expire.
const RENEWAL_MARGIN: Duration = Duration::from_secs(5 * 60);

/// Provides AWS credentials.
#[derive(Debug)]
pub(super) struct Identity {
    region: String,
    /// The sink's access key, which never expires here, or the node's latest credentials.
    current: Mutex<Option<Credentials>>,
}

impl Identity {
    /// Builds the identity without any request. The node's is used only if the options say so.
    pub(super) fn new(
        region: &str,
        options: &SinkOptions,
        credentials: &SinkCredentials,
    ) -> Result<Self, Invalid> {
        let own = match (options.aws_node_identity, credentials.login()?) {
            (true, _) => None,
            (false, Some((id, secret))) => {
                let token = credentials.token.as_ref().map(|token| token.expose().to_owned());
                Some(Credentials::new(id, secret, token, None, "sink"))
            }
            (false, None) => return Err(Invalid::of("user", "and password are required")),
        };
        Ok(Self { region: region.to_owned(), current: Mutex::new(own) })
    }

    /// Returns credentials that are valid now.
    pub(super) async fn credentials(&self) -> Result<Credentials, Failure> {
        let mut current = self.current.lock().await;
        let soon = SystemTime::now() + RENEWAL_MARGIN;
        if let Some(valid) = current.as_ref().filter(|one| one.expiry().is_none_or(|at| at > soon))
        {
            return Ok(valid.clone());
        }
        let failed = |cause: String| {
            Failure::down(format!(
                "could not load the node's AWS credentials: {cause}; give the nodes an IAM role"
            ))
        };
        let loading = async {
            let config = peat_gateway_keys::aws_config(self.region.clone()).await;
            let provider =
                config.credentials_provider().ok_or_else(|| failed("no provider".into()))?;
            provider.provide_credentials().await.map_err(|error| failed(chain(&error)))
        };
        let loaded = with_timeout(Box::pin(loading)).await.map_err(|one| one.ambiguous(false))?;
        Ok(current.insert(loaded).clone())
    }
}
