//! The AWS identity with which a sink signs its requests: its own access key, or that of the node.

use std::sync::Arc;

use aws_credential_types::Credentials;
use peat_gateway_api_types::HttpAccess;
use peat_gateway_keys::AwsIdentity;

use super::credentials::SinkCredentials;
use super::session::with_timeout;
use super::{Failure, Invalid};

/// Provides AWS credentials.
#[derive(Debug)]
pub(super) struct Identity(pub(super) Arc<AwsIdentity>);

impl Identity {
    /// Builds the identity without any request. The node's is used only if `access` says so.
    pub(super) fn new(
        region: &str,
        access: HttpAccess,
        credentials: &SinkCredentials,
    ) -> Result<Self, Invalid> {
        let own = match (access.aws_node_identity, credentials.login()?) {
            (true, _) => None,
            (false, Some((id, secret))) => {
                let token = credentials.token.as_ref().map(|token| token.expose().to_owned());
                Some(Credentials::new(id, secret, token, None, "sink"))
            }
            (false, None) => return Err(Invalid::of("user", "and password are required")),
        };
        Ok(Self(Arc::new(AwsIdentity::new(region, own))))
    }

    /// Returns credentials that are valid now.
    pub(super) async fn credentials(&self) -> Result<Credentials, Failure> {
        let failed = |cause| {
            Failure::down(format!(
                "could not load the node's AWS credentials: {cause}; give the nodes an IAM role"
            ))
        };
        let loading = async { self.0.credentials().await.map_err(failed) };
        with_timeout(Box::pin(loading)).await.map_err(|one| one.ambiguous(false))
    }
}
