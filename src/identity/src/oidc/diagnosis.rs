//! Diagnostic checks that report whether a provider is usable.

use super::Checker;
use super::discovery::{DiscoveryData, Metadata};
use crate::{Error, Finding};

impl Checker {
    /// Runs every check that needs no sign-in, bypassing the cache.
    pub async fn check(&self, redirect_uri: &str) -> Vec<Finding> {
        let DiscoveryData { metadata, keys } = match self.discovery.fetch().await {
            Ok(published) => published,
            Err(error) => return vec![Finding::failed(error.to_string())],
        };
        let mut findings = vec![
            Finding::passed(format!(
                "{} responds and reports the same issuer",
                self.settings.issuer_url
            )),
            match keys.len() {
                0 => Finding::failed(
                    "the provider publishes no public signing key: give it an RSA, EC or Ed25519 key",
                ),
                count => Finding::passed(format!("signing keys: {count}")),
            },
        ];
        if metadata.authorization_endpoint.is_none() {
            findings.push(Finding::passed(
                "the provider has no sign-in page, so only its tokens are accepted",
            ));
            return findings;
        }
        findings.push(self.check_client(&metadata, redirect_uri).await);
        if metadata
            .code_challenge_methods_supported
            .is_some_and(|all| all.iter().all(|one| one != "S256"))
        {
            findings.push(Finding::failed("the provider doesn't offer PKCE with S256: enable it"));
        }
        if metadata.device_authorization_endpoint.is_none() {
            findings.push(Finding::passed("the provider doesn't support device codes, so signing in requires a browser on the same machine"));
        }
        if metadata.backchannel_logout_supported != Some(true) {
            findings.push(Finding::passed("the provider doesn't support back-channel logout, so a departed user's session lasts until it expires or is revoked here"));
        }
        findings
    }

    /// Redeems a fake code. Providers authenticate the client first, so a rejection of the code itself suggests
    /// that the client secret is correct.
    async fn check_client(&self, metadata: &Metadata, redirect_uri: &str) -> Finding {
        match self.redeem(metadata, "peat-gateway-check", redirect_uri, [0; 32]).await {
            Err(Error::Refused(_)) => Finding::passed(format!(
                "the provider did not reject the client ID and secret; the client must allow the redirect URI {redirect_uri}"
            )),
            Err(error) => Finding::failed(error.to_string()),
            Ok(_) => Finding::failed("the provider accepts a fake authorization code"),
        }
    }
}
