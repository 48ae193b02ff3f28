//! Validates the sign-in settings.

use peat_gateway_host::missing_feature::missing_feature;
use peat_gateway_host::pem;
use peat_gateway_identity::oidc;
use reqwest::Url;
use reqwest::header::HeaderName;

use super::raw::RawConfig;
use super::{Environment, Identity, settings};

pub(super) fn identity(given: &mut RawConfig, identity: &Identity) {
    let is_valid = |text: &String| Url::parse(text).is_ok_and(|url| crate::is_public_url(&url));
    if !identity.public_url.iter().all(is_valid) {
        given.problem(
            "identity.public_url: must be an http or https URL without a query or the UI's /_/, such as https://gateway.example.com".into(),
        );
    }
    for (key, seconds) in [
        ("session_revalidation_s", identity.session_revalidation_s),
        ("session_grace_s", identity.session_grace_s),
        ("session_unverified_s", identity.session_unverified_s),
        ("api_token_unverified_s", identity.api_token_unverified_s),
    ] {
        if seconds == 0 {
            given.problem(format!("identity.{key}: must be at least 1"));
        }
    }
    if identity.client_certificates && !given.has("gateway.tls_cert") {
        given.problem(
            "identity.client_certificates: the gateway must terminate TLS itself; set PEAT_TLS_CERT and PEAT_TLS_KEY, or use PEAT_CLIENT_CERTIFICATE_HEADER behind a proxy".into(),
        );
    }
    if let Some(header) = &identity.client_certificate_header {
        if header.trim().parse::<HeaderName>().is_err() {
            given.problem(
                "identity.client_certificate_header: must be a header name, such as x-forwarded-client-cert".into(),
            );
        }
        if !given.has("gateway.trusted_proxies") && !given.has("gateway.trusted_proxy_names") {
            given.problem(
                "identity.client_certificate_header: only trusted proxies may send it; set PEAT_TRUSTED_PROXIES or PEAT_TRUSTED_PROXY_NAMES".into(),
            );
        }
    }
    if identity.crl_disk_mib_max == 0 {
        given.problem("identity.crl_disk_mib_max: must be greater than 0".into());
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
    let Some((issuer_url, client_id)) =
        identity.oidc_issuer_url.clone().zip(identity.oidc_client_id.clone())
    else {
        given.problem(format!(
            "{}: a provider requires both PEAT_OIDC_ISSUER_URL and PEAT_OIDC_CLIENT_ID",
            first.key
        ));
        return None;
    };
    if !cfg!(feature = "oidc") {
        given.problem(format!("identity.oidc_issuer_url {}", missing_feature("oidc")));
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
    let client_auth = identity.oidc_client_auth.as_ref().and_then(|text| {
        let parsed = text.parse::<oidc::ClientAuth>();
        parsed.map_err(|why| given.problem(format!("identity.oidc_client_auth: {why}"))).ok()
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
        client_auth,
        subject_claim: identity.oidc_subject_claim.clone(),
        acr_values: identity.oidc_acr_values.clone(),
        amr_values: identity.oidc_amr_values.clone(),
        max_age_s: identity.oidc_max_age_s,
        provider_logout: identity.oidc_provider_logout == Some(true),
    };
    let secret = identity.oidc_client_secret.as_ref().map(|secret| secret.expose());
    if let Err(why) = oidc::ClientKey::of(&provider, secret) {
        given.problem(format!("identity.oidc_client_secret: {why}"));
    }
    if let Err(error) = provider.normalize() {
        given.problem(format!("identity.oidc_{}: {error}", error.field()));
    }
    Some(provider)
}
