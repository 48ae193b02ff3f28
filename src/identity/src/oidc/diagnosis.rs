//! Says in words whether a provider can be used.

use super::Checker;
use super::discovery::{Metadata, Published};
use crate::{Error, Finding};

impl Checker {
    /// Runs every check that needs no sign-in, bypassing the cache.
    pub async fn check(&self, redirect_uri: &str) -> Vec<Finding> {
        let Published { metadata, keys } = match self.discovery.fetch().await {
            Ok(published) => published,
            Err(error) => return vec![Finding::bad(error.to_string())],
        };
        let mut findings = vec![
            Finding::good(format!("{} answers under its own name", self.settings.issuer_url)),
            match keys.len() {
                0 => Finding::bad(
                    "the provider publishes no public key for signatures: give it an RSA, EC or Ed25519 key",
                ),
                count => Finding::good(format!("keys for signatures: {count}")),
            },
        ];
        if metadata.authorization_endpoint.is_none() {
            findings.push(Finding::good(
                "the provider has no page for signing in, so only its tokens are taken",
            ));
            return findings;
        }
        findings.push(self.check_client(&metadata, redirect_uri).await);
        if metadata
            .code_challenge_methods_supported
            .is_some_and(|all| all.iter().all(|one| one != "S256"))
        {
            findings.push(Finding::bad("the provider doesn't offer PKCE with S256: switch it on"));
        }
        if metadata.device_authorization_endpoint.is_none() {
            findings.push(Finding::good("the provider has no device codes, so signing in needs a browser on the same machine"));
        }
        if metadata.backchannel_logout_supported != Some(true) {
            findings.push(Finding::good("the provider has no back-channel logout, so a leaver's session lasts until it expires or is ended here"));
        }
        findings
    }

    /// Redeems a made-up code. Providers authenticate the client first, so a refusal of the code speaks for the secret.
    async fn check_client(&self, metadata: &Metadata, redirect_uri: &str) -> Finding {
        match self.redeem(metadata, "peat-gateway-check", redirect_uri, [0; 32]).await {
            Err(Error::Refused(_)) => Finding::good(format!(
                "the provider has no objection to the client's id and secret; the client must allow the redirect URI {redirect_uri}"
            )),
            Err(error) => Finding::bad(error.to_string()),
            Ok(_) => Finding::bad("the provider accepts a made-up authorization code"),
        }
    }
}
