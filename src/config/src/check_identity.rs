//! Validates the sign-in settings.

use peat_gateway_cluster::pem;
use peat_gateway_identity::oidc;
use reqwest::Url;

use super::raw::RawConfig;
use super::{Environment, Identity, settings};

pub(super) fn identity(given: &mut RawConfig, identity: &Identity) {
    // Cookies and redirects use absolute paths, so the gateway can't be served under a path prefix.
    let is_origin = |url: Url| {
        matches!(url.scheme(), "http" | "https")
            && url.as_str() == url.origin().ascii_serialization() + "/"
    };
    if identity.public_url.as_ref().is_some_and(|url| !Url::parse(url).is_ok_and(is_origin)) {
        given.problem(
            "identity.public_url: must be an http or https URL without a path, such as https://gateway.example.com".into(),
        );
    }
    if identity.client_certificates && !given.has("gateway.tls_cert") {
        given.problem(
            "identity.client_certificates: the gateway must terminate TLS itself; set PEAT_TLS_CERT and PEAT_TLS_KEY".into(),
        );
    }
}

/// Returns the platform's OpenID provider, if one is configured.
pub(super) fn provider(
    given: &mut RawConfig,
    identity: &Identity,
    environment: &dyn Environment,
) -> Option<oidc::Settings> {
    let first = settings()
        .find(|setting| setting.key.starts_with("identity.oidc_") && given.has(setting.key))?;
    let (Some(issuer_url), Some(client_id)) =
        (identity.oidc_issuer_url.clone(), identity.oidc_client_id.clone())
    else {
        given.problem(format!(
            "{}: a provider requires both PEAT_OIDC_ISSUER_URL and PEAT_OIDC_CLIENT_ID",
            first.key
        ));
        return None;
    };
    if !cfg!(feature = "oidc") {
        given.problem("identity.oidc_issuer_url: this build lacks the feature `oidc`".into());
    }
    let ca_pem = identity.oidc_ca.as_ref().and_then(|file| {
        let text = environment.read_file(file).map_err(|error| error.to_string());
        text.and_then(|text| {
            pem::parse_certificates(text.as_bytes())
                .map(|_| text)
                .map_err(|error| error.to_string())
        })
        .map_err(|why| given.problem(format!("identity.oidc_ca: {}: {why}", file.display())))
        .ok()
    });
    let mut provider = oidc::Settings {
        issuer_url,
        client_id,
        audiences: identity.oidc_audiences.clone(),
        scopes: identity.oidc_scopes.clone(),
        name_claim: identity.oidc_name_claim.clone(),
        groups_claim: identity.oidc_groups_claim.clone(),
        clock_skew_s: None,
        ca_pem,
    };
    if let Err(error) = provider.normalize() {
        given.problem(format!("identity.oidc_{}: {error}", error.field()));
    }
    Some(provider)
}
