//! Diagnostic checks that report whether a provider is usable, and warn about what will go wrong later.

use super::client::{Method, unix_s};
use super::discovery::{DiscoveryData, Metadata, endpoint};
use super::flows::scope;
use super::keys::Key;
use super::{Checker, parse_secure_url};
use crate::{Error, Finding};

const DAY_S: u64 = 86_400;
/// How long before a certificate expires the check starts to warn.
const EXPIRY_WARNING_S: u64 = 30 * DAY_S;
/// The signature algorithms of ID tokens that the gateway accepts.
const ALGORITHMS: [&str; 10] =
    ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA", "Ed25519"];
/// Standard claims that users can usually edit in their profile.
const EDITABLE_CLAIMS: [&str; 4] = ["name", "nickname", "given_name", "family_name"];

impl Checker {
    /// Runs every check that needs no sign-in, bypassing the cache.
    pub async fn check(&self, redirect_uri: &str) -> Vec<Finding> {
        let DiscoveryData { metadata, keys } = match self.discovery.fetch().await {
            Ok(published) => published,
            Err(error) => return vec![Finding::failed(error.to_string())],
        };
        let issuer = &self.settings.issuer_url;
        let mut findings =
            vec![Finding::passed(format!("{issuer} responds and reports the same issuer"))];
        findings.extend(check_keys(&keys));
        findings.extend(self.check_claims(&metadata));
        if metadata.authorization_endpoint.is_none() {
            findings.push(Finding::passed(
                "the provider has no sign-in page, so only its tokens are accepted",
            ));
            return findings;
        }
        let (client, device, user_info) = tokio::join!(
            self.check_client(&metadata, redirect_uri),
            self.check_device_code(&metadata),
            self.user_info(&metadata, "peat-gateway-check"),
        );
        findings.extend([client, device]);
        findings.extend(user_info.err().map(|error| {
            Finding::warning(format!("sign-ins that need the UserInfo endpoint will fail: {error}"))
        }));
        findings.extend(self.check_client_auth(&metadata));
        findings.extend(check_protocol(&metadata, redirect_uri));
        findings.extend(self.check_scopes(&metadata));
        findings.extend(self.check_assurance(&metadata));
        findings.extend(self.check_logout(&metadata));
        findings
    }

    /// Redeems a fake code. Providers authenticate the client first, so a rejection of the code itself suggests
    /// that the client secret is correct.
    async fn check_client(&self, metadata: &Metadata, redirect_uri: &str) -> Finding {
        let credential = if self.method(metadata) == Method::Assertion { "key" } else { "secret" };
        match self.redeem(metadata, "peat-gateway-check", redirect_uri, [0; 32]).await {
            Err(Error::Rejected(_)) => Finding::passed(format!(
                "the provider did not reject the client ID and {credential}; the client must allow the redirect URI {redirect_uri}"
            )),
            Err(error) => Finding::failed(error.to_string()),
            Ok(_) => Finding::failed("the provider accepts a fake authorization code"),
        }
    }

    /// Requests a device code that is never used.
    async fn check_device_code(&self, metadata: &Metadata) -> Finding {
        if metadata.device_authorization_endpoint.is_none() {
            return Finding::warning(
                "the provider doesn't support device codes, so signing in requires a browser on the same machine",
            );
        }
        // Dex accepts any request for a code, and checks the secret only after the user has approved.
        let issuer = self.settings.issuer_url.trim_end_matches('/');
        if metadata.device_authorization_endpoint == Some(format!("{issuer}/device/code"))
            && self.secret.is_some()
        {
            return Finding::warning(match self.method(metadata) {
                Method::Post => {
                    "older versions of Dex show the client secret to anyone who enters a device code: with those, use a public client instead"
                }
                _ => {
                    "`--device-code` will fail, because Dex reads the client secret only from the form: set client_auth to client_secret_post, or use a public client, because older versions then show the secret in the browser"
                }
            });
        }
        match self.request_device_code(metadata).await {
            Ok(_) => Finding::passed("the provider issues device codes to the client"),
            Err(error) => Finding::warning(format!("`--device-code` will fail: {error}")),
        }
    }

    fn check_client_auth(&self, metadata: &Metadata) -> Vec<Finding> {
        let mut findings = Vec::new();
        let method = match self.method(metadata) {
            Method::Public => None,
            Method::Basic | Method::BasicWithClientId => Some("client_secret_basic"),
            Method::Post => Some("client_secret_post"),
            Method::Assertion => Some("private_key_jwt"),
        };
        if let Some(method) = method
            && metadata.supports_client_auth(method) == Some(false)
        {
            findings.push(Finding::warning(format!(
                "the provider doesn't list the client authentication method {method}: set client_auth to one that it supports"
            )));
        }
        let Ok(Some(key)) = &self.key else { return findings };
        let now = unix_s();
        match key.certificate_expires_at_s() {
            None if metadata.is_microsoft(&self.settings) => findings.push(Finding::failed(
                "this provider identifies the client key by its certificate: append the certificate to the key file",
            )),
            Some(end) if end <= now => findings.push(Finding::failed(
                "the client certificate has expired: register a new one with the provider, then update the key here",
            )),
            Some(end) if end <= now + EXPIRY_WARNING_S => findings.push(Finding::warning(format!(
                "the client certificate expires in {} days: register a new one with the provider, then update the key here",
                (end - now).div_ceil(DAY_S)
            ))),
            _ => {}
        }
        findings
    }

    fn check_scopes(&self, metadata: &Metadata) -> Vec<Finding> {
        let mut warnings = Vec::new();
        let scope = scope(&self.settings);
        let is_requested = |name: &str| scope.split(' ').any(|one| one == name);
        let offers = |name: &str| metadata.lists("scopes_supported", name);
        // Scopes of APIs, such as `api://ID/access`, are never listed.
        for name in scope.split(' ').filter(|name| !name.contains([':', '/'])) {
            if offers(name) == Some(false) {
                warnings.push(format!(
                    "the provider doesn't list the scope {name}, and may reject sign-ins: remove it from scopes, or define it at the provider"
                ));
            }
        }
        for (name, claim) in
            [("groups", self.settings.groups_claim()), ("email", self.settings.name_claim())]
        {
            // Keycloak sends the claims of a client's default scopes without a request.
            if claim == name
                && offers(name) == Some(true)
                && !is_requested(name)
                && !self.is_keycloak()
            {
                warnings.push(format!(
                    "the provider sends the claim `{name}` only on request: add {name} to scopes"
                ));
            }
        }
        let needs_offline_access = !self.is_keycloak()
            && !metadata.is_ad_fs()
            && (offers("offline_access") == Some(true) || self.settings.entra_tenant().is_some());
        let consequence = "so sessions can't be revalidated and expire after an hour";
        if metadata.lists("grant_types_supported", "refresh_token") == Some(false) {
            warnings.push(format!("the provider issues no refresh tokens, {consequence}"));
        } else if needs_offline_access && !is_requested("offline_access") {
            warnings.push(format!(
                "the provider issues refresh tokens only on request, {consequence}: add offline_access to scopes"
            ));
        }
        warnings.into_iter().map(Finding::warning).collect()
    }

    fn check_claims(&self, metadata: &Metadata) -> Vec<Finding> {
        let settings = &self.settings;
        let name = settings.name_claim();
        let groups = settings.groups_claim();
        let mut warnings = Vec::new();
        if EDITABLE_CLAIMS.contains(&name) {
            warnings.push(format!(
                "users can usually edit the claim `{name}`, and could take over another user's roles: choose another name_claim"
            ));
        }
        let unnamed = "users will be named `sub:` followed by an opaque ID";
        if settings.entra_tenant().is_some() {
            if name == "email" {
                warnings.push(format!(
                    "Entra ID sends no `email_verified`: unless the app has the optional claims `email` and `xms_edov`, or `upn`, {unnamed}"
                ));
            }
            if groups == "groups" {
                warnings.push("Entra ID withholds the groups of users who have more than 200, and group roles and rules then reject those users: send only \"Groups assigned to the application\", or use app roles".to_owned());
            }
        } else if metadata.is_ad_fs() {
            if settings.subject_claim.is_none() {
                warnings.push("AD FS access tokens have no `sub`, or a different one than ID tokens: to use them, set subject_claim to a claim that both have, such as upn".to_owned());
            }
        } else if metadata.authorization_endpoint.is_some() && !self.is_keycloak() {
            // Keycloak's list of claims is fixed, and doesn't reflect the client's mappers.
            let is_unlisted = |path: &str| {
                let outer = path.split('.').next().unwrap_or(path);
                [path, outer]
                    .iter()
                    .all(|one| metadata.lists("claims_supported", one) == Some(false))
            };
            let verified = (name == "email").then_some("email_verified");
            if let Some(claim) = [name].into_iter().chain(verified).find(|one| is_unlisted(one)) {
                warnings.push(format!(
                    "the provider doesn't list the claim `{claim}`; without it, {unnamed}: check name_claim"
                ));
            }
            if is_unlisted(groups) && metadata.lists("scopes_supported", groups) != Some(true) {
                warnings.push(format!(
                    "the provider doesn't list the claim `{groups}`; without it, roles of groups have no effect: check groups_claim"
                ));
            }
        }
        warnings.into_iter().map(Finding::warning).collect()
    }

    fn check_assurance(&self, metadata: &Metadata) -> Vec<Finding> {
        let settings = &self.settings;
        let mut warnings = Vec::new();
        for value in &settings.acr_values {
            if metadata.lists("acr_values_supported", value) == Some(false) {
                warnings.push(format!(
                    "the provider doesn't list the acr value {value}, so users may be unable to sign in: check acr_values"
                ));
            }
        }
        let has_acr_list = metadata.lists("acr_values_supported", "").is_some();
        for (setting, claim, is_needed) in [
            ("acr_values", "acr", !settings.acr_values.is_empty() && !has_acr_list),
            ("amr_values", "amr", !settings.amr_values.is_empty()),
            ("max_age_s", "auth_time", settings.max_age_s.is_some()),
        ] {
            if is_needed && metadata.lists("claims_supported", claim) != Some(true) {
                warnings.push(format!(
                    "{setting} requires the claim `{claim}`, which the provider doesn't list; without it, nobody can sign in"
                ));
            }
        }
        warnings.into_iter().map(Finding::warning).collect()
    }

    fn check_logout(&self, metadata: &Metadata) -> Vec<Finding> {
        let stays = "signing out of the gateway leaves the session at the provider active";
        let mut findings = vec![match endpoint(metadata.end_session_endpoint(), "logout") {
            Err(error) => Finding::warning(format!("{error}, so {stays}")),
            Ok(_) if self.settings.provider_logout => Finding::passed(
                "signing out also signs out of the provider; the client must allow the post-logout redirect to /_/login",
            ),
            Ok(_) => Finding::passed(format!("{stays}; set provider_logout to end it")),
        }];
        if metadata.backchannel_logout_supported != Some(true) {
            findings.push(Finding::passed("the provider doesn't support back-channel logout, so a departed user's session lasts until it is next revalidated"));
        }
        findings
    }

    fn is_keycloak(&self) -> bool {
        self.settings.issuer_url.contains("/realms/")
    }
}

fn check_keys(keys: &[Key]) -> Vec<Finding> {
    let usable = keys.iter().filter(|key| !key.is_weak()).count();
    let mut findings = vec![match usable {
        0 => Finding::failed(
            "the provider publishes no public signing key that can be used: give it an RSA key of at least 2048 bits, or an EC or Ed25519 key",
        ),
        count => Finding::passed(format!("signing keys: {count}")),
    }];
    if (1..keys.len()).contains(&usable) {
        findings.push(Finding::warning(
            "the provider publishes an RSA key of less than 2048 bits; tokens signed with it will be rejected",
        ));
    }
    let soon = unix_s() + EXPIRY_WARNING_S;
    if usable > 0 && keys.iter().all(|key| key.expires_at_s.is_some_and(|end| end <= soon)) {
        findings.push(Finding::warning(
            "the certificates of all of the provider's signing keys have expired or expire within 30 days: add a new key at the provider",
        ));
    }
    findings
}

fn check_protocol(metadata: &Metadata, redirect_uri: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let Err(error) = endpoint(metadata.authorization_endpoint.as_deref(), "signing in") {
        findings.push(Finding::failed(error.to_string()));
    }
    if metadata.lists("code_challenge_methods_supported", "S256") == Some(false) {
        findings.push(Finding::failed("the provider doesn't offer PKCE with S256: enable it"));
    }
    if metadata.lists("response_types_supported", "code") == Some(false) {
        findings.push(Finding::warning(
            "the provider doesn't list the authorization code flow, which sign-in requires: enable it",
        ));
    }
    let is_unlisted =
        |name| metadata.lists("id_token_signing_alg_values_supported", name) == Some(false);
    if ALGORITHMS.into_iter().all(is_unlisted) {
        findings.push(Finding::failed(
            "the provider signs ID tokens with no accepted algorithm: enable RS256, PS256, ES256 or EdDSA",
        ));
    }
    if parse_secure_url(redirect_uri).is_err() {
        findings.push(Finding::warning(format!(
            "most providers reject the redirect URI {redirect_uri}, because it doesn't use https: set the public URL \
             with `peat-gateway cluster settings --public-url`"
        )));
    }
    findings
}
